//! The space that is promised, used and free.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// The space of one node, or the sum over a site's nodes. Each replica counts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Capacity {
    /// The size of the file systems, as last reported.
    pub size_bytes: u64,
    /// The sizes of the volumes, without deleted ones.
    pub provisioned_bytes: u64,
    /// The data of volumes, their snapshots and deleted volumes, on the nodes that answer.
    pub used_bytes: u64,
    /// The part of that data that only snapshots refer to.
    pub snapshot_bytes: u64,
    /// The free space on the nodes that answer.
    pub free_bytes: u64,
}

/// The space of one data node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeCapacity {
    /// The node's name.
    pub node: String,
    /// Whether it has reported its disk just now.
    pub answers: bool,
    /// Its space.
    pub space: Capacity,
}

/// The space of one data site.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SiteCapacity {
    /// The site's domain.
    pub domain: String,
    /// The sum over its nodes.
    pub space: Capacity,
    /// The most that may be provisioned; null without a limit.
    pub limit_bytes: Option<u64>,
    /// The mean growth of its data over the last week at most; null until an hour has been measured.
    pub growth_bytes_per_day: Option<i64>,
    /// Whole days until that growth has taken the free space; null without growth, or while a node with replicas does not answer.
    pub days_left: Option<u64>,
    /// Says so if the site or one of its nodes is overcommitted; otherwise empty.
    pub warning: String,
    /// Its data nodes.
    pub nodes: Vec<NodeCapacity>,
    /// The hourly samples of the last week from which the growth is computed, oldest first. Omitted while there are none, as below level 3.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub history: Vec<UsageSample>,
}

/// A site's data at one time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UsageSample {
    /// When it was measured, in ms since 1970.
    pub at_ms: u64,
    /// The data of volumes and their snapshots, without deleted volumes. Each replica counts like the volume's largest in-sync one.
    pub used_bytes: u64,
}

/// The space of all data sites.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CapacityList {
    /// The sites.
    pub items: Vec<SiteCapacity>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// Selects how much is measured.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct CapacityQuery {
    /// Do not ask the replicas, which is faster with many volumes. The used and snapshot bytes are then 0.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub brief: bool,
}
