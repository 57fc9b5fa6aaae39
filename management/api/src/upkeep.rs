//! The cluster's settings, maintenance, and rebalancing.

use crate::evacuation::ReplicaMove;
use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// The settings of the whole cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterSettings {
    /// The replicas of a node that has been gone for this long are rebuilt on other nodes; 0 for never.
    pub rebuild_after_seconds: u32,
    /// The most that a site may have provisioned, in percent of its disks; 0 for no limit.
    pub overcommit_limit_percent: u32,
    /// The failover policy; omitted while the node that decides it runs an older version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover: Option<FailoverSettings>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// Whether a lost site is deactivated without an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FailoverPolicy {
    /// Whether it is.
    pub automatic: bool,
    /// How long the site must be silent for that.
    pub after_ms: u64,
    /// Whether it is also activated again without an operator.
    pub auto_activate: bool,
}

/// The failover policy that applies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct FailoverSettings {
    /// The policy.
    #[serde(flatten)]
    pub policy: FailoverPolicy,
    /// Whether it comes from the configuration of kvdb's leader, because the cluster has no such setting.
    pub from_configuration: bool,
    /// The nodes whose configuration has another policy, which would apply if one of them led.
    pub differing_nodes: Vec<String>,
}

/// The values of the setting `failover`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum FailoverChoice {
    /// An operator deactivates a lost site.
    Manual,
    /// The cluster does, if no volume would lose data.
    Automatic,
    /// Removes the setting, so that the nodes' configuration applies.
    Configuration,
}

/// Changes the settings that are given.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ChangeSettings {
    /// From 5 seconds to 30 days; 0 turns rebuilds off.
    pub rebuild_after_seconds: Option<u32>,
    /// From 10 to 100,000; 0 removes the limit.
    pub overcommit_limit_percent: Option<u32>,
    /// The failover policy. This and the next two need level 4, and override `[failover]` in the nodes' configuration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failover: Option<FailoverChoice>,
    /// How long a site must be silent before an automatic failover; from 3 to 3,600.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failover_after_seconds: Option<u32>,
    /// Whether a site that was deactivated automatically is also activated automatically.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auto_activate: Option<bool>,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// Begins, extends or ends the maintenance of a node or a machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ChangeMaintenance {
    /// The name of the node or the machine.
    pub name: String,
    /// Whether the name is a machine's.
    #[serde(default)]
    pub machine: bool,
    /// How long the maintenance lasts from now, at most 7 days; 0 ends it.
    pub seconds: u32,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default)]
    pub reason: String,
}

/// A node in maintenance. It can be stopped once nothing is moving and there is no obstacle.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Maintenance {
    /// The node's name.
    pub node: String,
    /// The name of its machine.
    pub machine: String,
    /// When the maintenance expires, in ms since 1970.
    pub until_ms: u64,
    /// The number of primaries that are still moving away.
    pub moving: u32,
    /// The harm that stopping the node would do, and how to avoid it; at most 10.
    pub obstacles: Vec<String>,
}

/// The nodes in maintenance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct MaintenanceList {
    /// The nodes.
    pub items: Vec<Maintenance>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// Asks whether a node may be stopped, and if so, puts it into maintenance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RequestStopPermit {
    /// The node starts again at once. Then no other node may be in maintenance, and `suspend` volumes may wait for it.
    pub is_restart: bool,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// Whether a node may be stopped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct StopPermit {
    /// Whether it may be stopped now.
    pub may_stop: bool,
    /// Why not; at most 10. Empty while it only waits for its primaries to move.
    pub obstacles: Vec<String>,
}

/// Evens out how full the disks of each site are.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct BeginRebalance {
    /// Show the plan, and change nothing.
    pub dry_run: bool,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// The plan of a rebalancing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Rebalance {
    /// The moves; empty if none would help.
    pub moves: Vec<ReplicaMove>,
    /// The job that makes them; null for a dry run, or without moves.
    pub job: Option<String>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// Acknowledges that volumes have lost writes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct AcknowledgeLosses {
    /// The volumes' names; empty for all.
    pub volumes: Vec<String>,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// The losses that a request has acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct AcknowledgedLosses {
    /// The volumes' names; without those that had no unacknowledged loss.
    pub volumes: Vec<String>,
}
