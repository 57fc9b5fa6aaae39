//! Moving all replicas off a node.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// Begins or joins an evacuation. Below level 3, repeat the request until no move is left.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct EvacuateNode {
    /// Show the plan, and change nothing.
    pub dry_run: bool,
    /// Move no replica to another node of this node's machine. Send such a request for each of its nodes.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub whole_machine: bool,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
    /// The `cancelled_job` of an earlier answer, to begin again despite that cancellation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after_job: Option<String>,
}

/// The progress of one replica's move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum MoveState {
    /// The move can't continue. While one move is blocked, no other starts.
    Blocked,
    /// The move has not started.
    Waiting,
    /// The new replica is being brought in sync.
    Copying,
    /// The new replica is in sync; the old one is about to be removed.
    Switching,
    /// The old replica was removed.
    Done,
}

/// The move of one volume's replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReplicaMove {
    /// The volume's name.
    pub volume: String,
    /// The node that the replica leaves; only in a rebalancing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The node that takes the replica; null if no node can.
    pub to: Option<String>,
    /// The move's progress.
    pub state: MoveState,
    /// The space that the replica takes.
    pub bytes: u64,
    /// Bytes that the new replica already has.
    pub copied_bytes: u64,
    /// What delays the move; empty if nothing does.
    pub reason: String,
    /// What to do about it; empty if no action is needed.
    pub next: String,
}

/// The replicas that a node still held at the time of the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Evacuation {
    /// The node's name.
    pub node: String,
    /// One move for each replica; empty once the node holds no replica.
    pub moves: Vec<ReplicaMove>,
    /// The job that evacuates the node; left out if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// The node's last job, if it was cancelled within the last minute. Until then, only a request that names it begins another.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cancelled_job: Option<String>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}
