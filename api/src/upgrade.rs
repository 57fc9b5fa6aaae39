//! Changing a cluster to a new version, node by node.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// What a node's version can do, and for how long its grants last: said by the node itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    /// The newest level that it knows.
    pub level: u16,
    /// Its `timing.lease_ms`.
    pub lease_ms: u32,
}

/// How far the change to a new version is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upgrade {
    /// The cluster's level: each node may go back to any version that knows it.
    pub level: u16,
    /// The newest level that the version of the answering node knows.
    pub newest: u16,
    /// The level to which the cluster can rise now: the newest that all its nodes know.
    pub ready_for: u16,
    /// In how many seconds it rises by itself, if nothing changes; none while a node keeps it from rising.
    pub by_itself_in_seconds: Option<u64>,
    /// The nodes, in the order of their ids.
    pub nodes: Vec<UpgradeNode>,
    /// What to do next; empty when the cluster is at the newest level.
    pub next: String,
    /// How fresh this is.
    pub observed: Observed,
}

/// What a node runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UpgradeNode {
    /// Its name.
    pub name: String,
    /// The program's version, as it said last.
    pub version: Option<String>,
    /// The newest level that this version knows; none while the node does not answer.
    pub level: Option<u16>,
    /// Why the cluster's level can't rise because of it; empty when it can.
    pub reason: String,
}

/// Asks for the cluster's level to rise.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FinishUpgrade {
    /// Why, for the audit trail.
    #[serde(default)]
    pub reason: String,
}
