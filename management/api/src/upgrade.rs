//! Changing a cluster to a new version, node by node.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// The level that a node's version supports, and the duration of its grants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Terms {
    /// The highest level that the node's version supports.
    pub level: u16,
    /// Its `timing.lease_ms`.
    pub lease_ms: u32,
}

/// The progress of an upgrade.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Upgrade {
    /// The cluster's level. Each node may go back to any version that supports it.
    pub level: u16,
    /// The highest level that the answering node supports.
    pub newest: u16,
    /// The highest level that all nodes support.
    pub ready_for: u16,
    /// The time until the level rises automatically, if nothing changes; null while a node blocks that.
    pub by_itself_in_seconds: Option<u64>,
    /// The nodes, in the order of their ids.
    pub nodes: Vec<UpgradeNode>,
    /// What to do next; empty when the cluster is at the newest level.
    pub next: String,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// A node's version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UpgradeNode {
    /// Its name.
    pub name: String,
    /// The program's version, as last reported.
    pub version: Option<String>,
    /// The highest level that its version supports; null while the node does not answer.
    pub level: Option<u16>,
    /// Why this node blocks raising the cluster's level; empty if it does not.
    pub reason: String,
}

/// Raises the cluster's level.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct FinishUpgrade {
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default)]
    pub reason: String,
}
