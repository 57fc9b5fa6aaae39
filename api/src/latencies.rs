//! How long things took in the last hours. Each node keeps its own in memory, from its start on.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// What was timed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LatencyKind {
    /// Clients' writes, at the primary.
    Write,
    /// Clients' reads, at the primary.
    Read,
    /// Making a record durable in the node's journal.
    Journal,
    /// The median round trip to another node.
    RoundTrip,
}

/// A stretch of time in which something was timed. Where nothing was, there is no point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LatencyPoint {
    /// Its end, in ms since 1970 by the node's clock.
    pub at_ms: u64,
    /// Its length.
    pub seconds: u32,
    /// Requests, records or medians in it.
    pub count: u32,
    /// Their mean, in microseconds.
    pub mean_us: u32,
    /// The mean of its slowest ten seconds.
    pub worst_us: u32,
}

/// One thing that one node timed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LatencySeries {
    /// The node's name.
    pub node: String,
    /// What it timed.
    pub kind: LatencyKind,
    /// The other end of a round trip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// Oldest first.
    pub points: Vec<LatencyPoint>,
}

/// The series of the nodes that answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LatencyList {
    /// By node and kind.
    pub items: Vec<LatencySeries>,
    /// How far this can be trusted.
    pub observed: Observed,
}
