//! How long things took in the last week. Each node keeps its own.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// How long a node keeps its latencies and events.
pub const HISTORY_SECONDS: u64 = 7 * 86_400;

/// Selects latencies.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LatencyQuery {
    /// List only the items of this volume.
    pub volume: Option<String>,
    /// How far back to list; six hours by default. Nodes keep a week.
    pub seconds: Option<u64>,
}

impl LatencyQuery {
    /// Six hours.
    pub const SECONDS_DEFAULT: u64 = 6 * 3600;
}

/// The measured operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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

/// An interval of ten seconds; up to two minutes after ten minutes, and up to an hour after six hours. Intervals without measurements have no point.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LatencyPoint {
    /// Its end, in ms since 1970 by the node's clock.
    pub at_ms: u64,
    /// Its length in seconds.
    pub seconds: u32,
    /// The number of requests, records or medians in it.
    pub count: u32,
    /// Their mean latency, in microseconds.
    pub mean_us: u32,
    /// The mean of its slowest ten seconds.
    pub worst_us: u32,
    /// The bytes that these reads or writes moved. Omitted for other kinds, and by nodes before 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// The median latency over the whole interval, in microseconds; for an hour, the mean of its medians. It is interpolated within histogram buckets
    /// that are a factor of two apart, and is at most 34 s. Omitted for round trips, and by nodes before 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p50_us: Option<u32>,
    /// The 99th percentile, estimated like `p50_us`; for an hour, the highest of any two minutes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p99_us: Option<u32>,
}

/// The latencies of one operation at one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LatencySeries {
    /// The node's name.
    pub node: String,
    /// The measured operation.
    pub kind: LatencyKind,
    /// The other end of a round trip.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub peer: Option<String>,
    /// Oldest first.
    pub points: Vec<LatencyPoint>,
}

/// The series of the nodes that answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LatencyList {
    /// By node and kind.
    pub items: Vec<LatencySeries>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}
