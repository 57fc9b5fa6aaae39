//! Starting a pass of the scrub, and its progress.

use serde::{Deserialize, Serialize};

/// A replica's scrub. A pass reads the volume, compares it with the other in-sync replicas if all are reachable, and then reads its snapshots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ScrubState {
    /// Whether a pass is running.
    pub running: bool,
    /// The offset that the running pass has reached; the volume's size while it reads snapshots. Omitted if no pass is running.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub position_bytes: Option<u64>,
    /// When the last pass ended, in ms since 1970; null if none has ended since the node started.
    pub finished_at_ms: Option<u64>,
}

/// Starts a pass of the scrub over a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ScrubVolume {
    /// The reason to record in the answering node's log; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// What each replica did when it was asked to scrub.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ScrubBegun {
    /// The volume's name.
    pub volume: String,
    /// All its replicas.
    pub replicas: Vec<ReplicaScrub>,
}

/// What one replica did when it was asked to scrub.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReplicaScrub {
    /// Its node's name.
    pub node: String,
    /// The result of the request on that node.
    pub outcome: ScrubOutcome,
    /// Why it is not being scrubbed, and what to do; empty if it is.
    pub reason: String,
}

/// The result of asking a replica to scrub.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ScrubOutcome {
    /// A pass has started at the volume's first block.
    Started,
    /// A pass was running, and continues from its position. Unless it was requested too, a whole pass follows.
    AlreadyRunning,
    /// The node's configuration turns the scrub off.
    Disabled,
    /// The replica is not open, or its disk has a fault.
    Unable,
    /// The node does not answer.
    Unreachable,
    /// The node's version can't start a pass on request.
    TooOld,
}
