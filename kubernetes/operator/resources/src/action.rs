//! `Action`: one failover or failback of an application.

use crate::kind::kind;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

kind! {
    /// Moves the applications of a MigrationSchedule to the destination, or back.
    Action {
        /// Which way, and what.
        spec: ActionSpec,
        /// How far it is.
        status: ActionStatus,
    }
    plural: "actions", scope: Namespaced, short: [],
    columns: [
        ("Type", "string", ".spec.actionType"),
        ("Stage", "string", ".status.stage"),
        ("Status", "string", ".status.status"),
        ("Reason", "string", ".status.reason"),
    ]
}

/// Which way, and what.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub struct ActionSpec {
    /// Which way.
    pub action_type: ActionType,
    /// What.
    #[serde(default)]
    pub action_parameter: Parameters,
}

impl ActionSpec {
    /// The point that a failover asks for.
    #[must_use]
    pub fn point(&self) -> Option<i64> {
        let point = self.action_parameter.failover_parameter.point;
        point.filter(|_| self.action_type != ActionType::Failback)
    }

    /// The name of its schedule.
    #[must_use]
    pub fn schedule(&self) -> &str {
        let Parameters {
            failover_parameter,
            failback_parameter,
        } = &self.action_parameter;
        match self.action_type {
            ActionType::Failback => &failback_parameter.migration_schedule_reference,
            ActionType::Failover | ActionType::TestFailover | ActionType::NearsyncFailover => {
                &failover_parameter.migration_schedule_reference
            }
        }
    }

    /// The namespaces that it names; none stands for all of the schedule's.
    #[must_use]
    pub fn namespaces(&self) -> &[String] {
        let Parameters {
            failover_parameter,
            failback_parameter,
        } = &self.action_parameter;
        match self.action_type {
            ActionType::Failback => &failback_parameter.failback_namespaces,
            ActionType::Failover | ActionType::TestFailover | ActionType::NearsyncFailover => {
                &failover_parameter.failover_namespaces
            }
        }
    }
}

/// Which way applications move.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase")]
pub enum ActionType {
    /// To the destination.
    #[default]
    Failover,
    /// Back to the source.
    Failback,
    /// Not supported: such an action fails.
    NearsyncFailover,
    /// Isthmus only, for an asynchronous pair: starts the applications on clones in another namespace.
    TestFailover,
}

/// What an action moves. Only the part for its type counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Parameters {
    /// For a failover.
    pub failover_parameter: FailoverParameter,
    /// For a failback.
    pub failback_parameter: FailbackParameter,
}

/// What a failover moves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct FailoverParameter {
    /// Some of the schedule's namespaces; if empty, all.
    pub failover_namespaces: Vec<String>,
    /// A MigrationSchedule in this namespace.
    pub migration_schedule_reference: String,
    /// Does not wait for the source to stop its applications. Its cluster domain is still deactivated.
    pub skip_source_operations: bool,
    /// Isthmus only, for an asynchronous pair: goes back to this point, even if the source is alive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub point: Option<i64>,
    /// Isthmus only, for a testFailover: the new namespace. With several namespaces, it is the prefix of their names.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub test_namespace: String,
}

/// What a failback moves.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct FailbackParameter {
    /// Some of the namespaces that failed over; if empty, all.
    pub failback_namespaces: Vec<String>,
    /// A MigrationSchedule in this namespace.
    pub migration_schedule_reference: String,
}

/// How far an action is. A restarted operator goes on from here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct ActionStatus {
    /// The step that it is at.
    pub stage: ActionStage,
    /// The outcome so far.
    pub status: ActionState,
    /// What it waits for, or why it failed.
    pub reason: String,
    /// When it ended.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub finish_timestamp: Option<Timestamp>,
    /// Isthmus only: when all the started workloads were Ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub ready_timestamp: Option<Timestamp>,
    /// Isthmus only: the workloads that were not Ready in time.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub not_ready: String,
    /// The outcome for each namespace.
    pub summary: Option<ActionSummary>,
    /// Isthmus only: what the operators of the two clusters have agreed on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub progress: Option<Progress>,
}

/// What the operators need in order to go on, or to undo.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Progress {
    /// The schedule that failed over, or is to.
    pub schedule: String,
    /// The namespaces that move.
    pub namespaces: Vec<String>,
    /// The source's cluster domain.
    pub source_domain: String,
    /// The destination's cluster domain.
    pub destination_domain: String,
    /// Rises while the source's operator works on this action.
    pub source_beat: i64,
    /// The source's storage served nothing when the failover began, so there is no going back to it.
    pub source_is_down: bool,
    /// The destination has gone on without the source's operator.
    pub without_source: bool,
    /// Applications have run at the destination, so no last migration replaces its objects.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keeps_copies: bool,
    /// Warnings that the action shows once it has succeeded.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// This action deactivated the source's cluster domain, so undoing it activates the domain.
    pub deactivated: bool,
    /// The proof that the source's cluster domain serves no more.
    pub fence: String,
    /// Why the action is being undone.
    pub failure: String,
    /// Only for an asynchronous pair.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub far: Option<FarProgress>,
}

/// What moves between two storage clusters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct FarProgress {
    /// The protection of the volumes; empty if the application has none.
    pub protection: String,
    /// The point that the volumes go back to; absent for a relocation, which loses nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub point: Option<i64>,
}

/// The steps of an action.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum ActionStage {
    /// Checking that it can work.
    #[default]
    #[serde(rename = "")]
    Initial,
    /// Stopping the source's workloads.
    ScaleDownSource,
    /// Isthmus only: activating the source's cluster domain, or reversing its protection, and waiting until it is in sync.
    ActivateSource,
    /// Stopping the destination's workloads.
    ScaleDownDestination,
    /// Waiting until no pod uses the volumes.
    WaitAfterScaleDown,
    /// Copying the objects once more.
    LastMileMigration,
    /// Isthmus only: deactivating the source's cluster domain and waiting for the proof, or taking its protection over.
    DeactivateSource,
    /// Starting the destination's workloads.
    ScaleUpDestination,
    /// Starting the source's workloads.
    ScaleUpSource,
    /// Isthmus only: calling the schedule's hook.
    PostFailover,
    /// Ended.
    Final,
}

impl Action {
    /// Its stage as tables show it.
    #[must_use]
    pub fn shown_stage(&self) -> &'static str {
        let is_far = self
            .status
            .progress
            .as_ref()
            .is_some_and(|it| it.far.is_some());
        match self.status.stage {
            ActionStage::DeactivateSource if is_far => "Take Over Volumes (on destination)",
            ActionStage::ActivateSource if is_far => "Resync Volumes (on source)",
            stage => stage.shown(self.spec.action_type),
        }
    }
}

impl ActionStage {
    const fn shown(self, action: ActionType) -> &'static str {
        let is_failback = matches!(action, ActionType::Failback);
        match (self, is_failback) {
            (Self::Initial, _) => "Validations",
            (Self::ScaleDownSource, false) => "Scale Down (on source)",
            (Self::ScaleDownSource, true) => "Rolling Back Scale Up (on source)",
            (Self::ActivateSource, false) => "Rolling Back Deactivation (on source)",
            (Self::ActivateSource, true) => "Activate Cluster Domain (on source)",
            (Self::ScaleDownDestination, false) => "Rolling Back Scale Up (on destination)",
            (Self::ScaleDownDestination, true) => "Scale Down (on destination)",
            (Self::WaitAfterScaleDown, false) => "Waiting for Apps to Scale Down (on source)",
            (Self::WaitAfterScaleDown, true) => "Waiting for Apps to Scale Down (on destination)",
            (Self::LastMileMigration, false) => "Last Mile Migration (from source -> destination)",
            (Self::LastMileMigration, true) => "Last Mile Migration (from destination -> source)",
            (Self::DeactivateSource, _) => "Deactivate Cluster Domain (on source)",
            (Self::ScaleUpDestination, false) => "Scale Up (on destination)",
            (Self::ScaleUpDestination, true) => "Rolling Back Scale Down (on destination)",
            (Self::ScaleUpSource, false) => "Rolling Back Scale Down (on source)",
            (Self::ScaleUpSource, true) => "Scale Up (on source)",
            (Self::PostFailover, _) => "Post Failover Hook",
            (Self::Final, _) => "Completed",
        }
    }
}

/// The outcome of an action, or of one of its namespaces.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum ActionState {
    /// Not seen yet.
    #[default]
    #[serde(rename = "")]
    Initial,
    /// Waiting for an earlier action.
    Scheduled,
    /// Under way.
    #[serde(rename = "In-Progress")]
    InProgress,
    /// The applications did not move.
    Failed,
    /// The applications moved.
    Successful,
    /// A namespace runs where it ran before.
    RollbackSuccessful,
    /// A namespace could not be started where it ran before.
    RollbackFailed,
}

/// The outcome for each namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct ActionSummary {
    /// Of a failover.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failover_summary: Vec<NamespaceSummary>,
    /// Of a failback.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failback_summary: Vec<NamespaceSummary>,
}

/// The outcome for one namespace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct NamespaceSummary {
    /// Its name.
    pub namespace: String,
    /// The outcome.
    pub status: ActionState,
    /// The outcome in words.
    pub reason: String,
}
