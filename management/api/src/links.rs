//! The links between nodes: how long a round trip takes, how many probes are lost, and what is done about a link that is too slow.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// A link's state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum LinkState {
    /// No probe was answered yet, or neither node reports on the link.
    #[default]
    Unknown,
    /// Probes are answered in time.
    Good,
    /// The median round trip exceeds the limit.
    LatencyExceeded,
    /// Probes are not answered, or a fault keeps writes from crossing.
    Down,
}

/// The action taken when a link is too slow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum LinkAction {
    /// The link is only reported.
    #[default]
    Report,
    /// No volumes are created across the link.
    RefuseNew,
    /// Replicas behind the link leave the in-sync sets.
    Degrade,
}

/// The median round trip of a ten-second interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RoundTrip {
    /// When the interval ended, in ms since 1970 by the measuring node's clock.
    pub at_ms: u64,
    /// In microseconds; null when no probe was answered.
    pub p50_us: Option<u64>,
}

/// A link changed its state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LinkChange {
    /// When it happened, in ms since 1970 by the measuring node's clock.
    pub at_ms: u64,
    /// The new state.
    pub state: LinkState,
    /// The cause or the consequence; may be empty.
    pub reason: String,
}

/// Why replicas behind a link stay out of the in-sync sets (action `degrade`).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KeptOut {
    /// When this began, in ms since 1970 by the measuring node's clock.
    pub since_ms: u64,
    /// The reason at that time.
    pub reason: String,
    /// When the link became good again; null while it is not good.
    pub good_since_ms: Option<u64>,
    /// How long the link must stay good.
    pub hold_down_seconds: u64,
}

impl KeptOut {
    /// How many seconds are left if it stays good; none while it is not.
    #[must_use]
    pub fn seconds_left(&self, now_ms: u64) -> Option<u64> {
        let since_ms = self.good_since_ms?;
        let good_ms = now_ms.saturating_sub(since_ms);
        let hold_down_ms = self.hold_down_seconds.saturating_mul(1000);
        Some(hold_down_ms.saturating_sub(good_ms).div_ceil(1000))
    }
}

/// What is wrong with one path of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum PathFaultKind {
    /// TCP connections do not open, or carry nothing.
    TcpBlocked,
    /// Small TCP packets pass, and full-size ones do not.
    TcpPacketSize,
    /// UDP does not pass in at least one direction.
    UdpBlocked,
    /// Small UDP packets pass, and full-size ones do not.
    UdpPacketSize,
    /// Packets arrive from the peer, but none reach it.
    OneWay,
    /// One that only a newer version knows.
    #[serde(other)]
    Other,
}

/// The peer runs, but the network drops some of what is sent to or from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PathFault {
    /// What kind.
    pub kind: PathFaultKind,
    /// What fails: the protocol, and the direction, port or packet size.
    pub reason: String,
    /// What to do about it.
    pub next: String,
    /// Since when, in ms since 1970 by the measuring node's clock.
    pub since_ms: u64,
}

/// A node's link to another node, probed once a second over the last 60 s.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LinkRuntime {
    /// The other node's id.
    pub peer: u32,
    /// The link's state.
    pub state: LinkState,
    /// Why it is not good; empty when it is.
    pub reason: String,
    /// When it entered this state, in ms since 1970.
    pub since_ms: u64,
    /// The median round trip in microseconds; null when no probe was answered.
    pub p50_us: Option<u64>,
    /// The 99th percentile.
    pub p99_us: Option<u64>,
    /// Probes sent.
    pub probes: u32,
    /// Probes that were not answered.
    pub lost: u32,
    /// The round trip as the control connection estimates it, in microseconds; null without a connection.
    pub transport_us: Option<u64>,
    /// When the last probe was answered or timed out, in ms since 1970 by this node's clock.
    pub observed_at_ms: u64,
    /// The highest acceptable median, in microseconds; 0 if unknown.
    #[serde(default)]
    pub max_rtt_us: u64,
    /// The action that this node takes when the link is too slow.
    #[serde(default)]
    pub action: LinkAction,
    /// Why replicas behind it stay out of the in-sync sets of this node's volumes, if they do.
    #[serde(default)]
    pub kept_out: Option<KeptOut>,
    /// The last ten minutes, a point for each ten seconds, oldest first.
    #[serde(default)]
    pub history: Vec<RoundTrip>,
    /// Its last changes since the node was started, oldest first.
    #[serde(default)]
    pub changes: Vec<LinkChange>,
    /// What the probes with full-size packets have found. `state` goes by small UDP packets alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<PathFault>,
}

/// The link between two nodes of different data domains.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Link {
    /// The node that measures it.
    pub from: String,
    /// Its domain.
    pub from_domain: String,
    /// The other node.
    pub to: String,
    /// Its domain.
    pub to_domain: String,
    /// The link's state.
    pub state: LinkState,
    /// Why it is not good; empty when it is.
    pub reason: String,
    /// What to do about it; empty if no action is needed.
    pub next: String,
    /// When it entered this state, in ms since 1970; null if unknown.
    pub since_ms: Option<u64>,
    /// The median round trip of the last 60 s in microseconds; null when no probe was answered.
    pub p50_us: Option<u64>,
    /// The 99th percentile.
    pub p99_us: Option<u64>,
    /// Probes sent in the last 60 s.
    pub probes: u32,
    /// Probes that were not answered.
    pub lost: u32,
    /// When it was measured last, in ms since 1970 by the measuring node's clock; null if unknown.
    pub observed_at_ms: Option<u64>,
    /// The highest acceptable median, in microseconds; 0 if unknown.
    #[serde(default)]
    pub max_rtt_us: u64,
    /// The action taken when the link is too slow.
    #[serde(default)]
    pub action: LinkAction,
    /// Why replicas behind it stay out of the in-sync sets, if they do.
    #[serde(default)]
    pub kept_out: Option<KeptOut>,
    /// The last ten minutes, a point for each ten seconds, oldest first.
    #[serde(default)]
    pub history: Vec<RoundTrip>,
    /// What the probes with full-size packets have found, at either end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault: Option<PathFault>,
}

/// The links between the data domains.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LinkList {
    /// The links, each once.
    pub items: Vec<Link>,
    /// The links between data nodes and witnesses. They carry only votes, so their round trip has no limit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub to_witnesses: Vec<Link>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}
