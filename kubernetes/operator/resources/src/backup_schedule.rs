//! `ApplicationBackupSchedule`: application backups on a policy. They form a backup set, which has one writer.

use crate::backup::{BackupSpec, Disposal};
use crate::kind::kind;
use crate::migration::MigrationState;
use crate::schedule::Run;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An annotation that asks once for a takeover of the backup set. Its value is `UID/REQUEST`: with another schedule's UID, as in a
/// restored copy, it has no effect.
pub const TAKE_OVER: &str = "isthmus.dev/take-over";

kind! {
    /// Backs up an application at set times, and deletes its old backups.
    ApplicationBackupSchedule {
        /// What to back up, and when.
        spec: BackupScheduleSpec,
        /// Its health, and the runs that are kept.
        status: BackupScheduleStatus,
    }
    plural: "applicationbackupschedules", scope: Namespaced, short: [],
    columns: [
        ("PolicyName", "string", ".spec.schedulePolicyName"),
        ("BackupLocation", "string", ".spec.template.spec.backupLocation"),
        ("Phase", "string", ".status.phase"),
        ("Reason", "string", ".status.reason"),
    ]
}

/// What to back up, and when.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct BackupScheduleSpec {
    /// The template of each backup.
    pub template: BackupTemplate,
    /// A NamespacedSchedulePolicy or a SchedulePolicy.
    pub schedule_policy_name: String,
    /// Isthmus only: instead of a policy, a cron expression such as "0 */2 * * *", @daily or "@every 1h". It may begin with CRON_TZ=ZONE.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub cron: String,
    /// Isthmus only: deletes backups older than this, such as 120h, except the last complete one. With cron, the default is 720h.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub ttl: String,
    /// Starts and deletes no more backups.
    pub suspend: bool,
    /// Whether deleting the schedule deletes its ApplicationBackups. If empty, Retain.
    pub reclaim_policy: Disposal,
    /// Ignored.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub backup_type: String,
}

/// The template of each backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct BackupTemplate {
    /// What to back up.
    pub spec: BackupSpec,
}

/// A schedule's health and runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct BackupScheduleStatus {
    /// Oldest first, under Interval, Daily, Weekly, Monthly and Cron.
    pub items: BTreeMap<String, Vec<Run>>,
    /// Isthmus only: its health.
    pub phase: SchedulePhase,
    /// Isthmus only: what is wrong, and what to do.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Isthmus only: the answer to the last annotation isthmus.dev/take-over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub takeover: Option<Takeover>,
}

/// The answer to a request for a takeover.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Takeover {
    /// The annotation's text after the UID and a slash.
    pub request: String,
    /// Whether this cluster became the writer.
    pub succeeded: bool,
}

impl BackupScheduleStatus {
    /// The newest run that made a complete backup.
    #[must_use]
    pub fn last_success(&self) -> Option<&Run> {
        let runs = self.items.values().flatten();
        runs.filter(|it| it.status == MigrationState::Successful)
            .max_by_key(|it| it.finish_timestamp)
    }
}

/// A schedule's health.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum SchedulePhase {
    /// Not checked yet.
    #[default]
    #[serde(rename = "")]
    Initial,
    /// It takes backups.
    Enabled,
    /// It is suspended, or waits for a restore or for its application.
    Paused,
    /// A complete backup is overdue.
    Late,
    /// Its last backup is not complete, or it can't start one.
    Failed,
    /// Its template or its policy is invalid.
    FailedValidation,
    /// Another cluster writes its backup set.
    BackupCollision,
}
