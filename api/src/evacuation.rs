//! Moving all replicas off a node.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// Asks for the next steps of an evacuation. It is repeated until no move is left.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct EvacuateNode {
    /// Change nothing, show the plan.
    pub dry_run: bool,
    /// Why, for the audit trail; at most 512 bytes.
    pub reason: String,
}

/// How far the move of one replica is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveState {
    /// It can't go on. While one is blocked, no other begins.
    Blocked,
    /// It has not begun.
    Waiting,
    /// The new replica is being brought in sync.
    Copying,
    /// The new replica is in sync; the old one is about to go.
    Switching,
    /// The old replica is gone.
    Done,
}

/// The move of one volume's replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaMove {
    /// The volume's name.
    pub volume: String,
    /// The node that takes the replica; none where there is none.
    pub to: Option<String>,
    /// How far it is.
    pub state: MoveState,
    /// The space that the replica takes.
    pub bytes: u64,
    /// Of these, how many the new replica has.
    pub copied_bytes: u64,
    /// What holds it up; empty when nothing does.
    pub reason: String,
    /// What to do about it; empty when there is nothing.
    pub next: String,
}

/// The replicas that a node still had when it was asked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evacuation {
    /// The node's name.
    pub node: String,
    /// One for each replica; empty once the node holds none.
    pub moves: Vec<ReplicaMove>,
    /// How far this can be trusted.
    pub observed: Observed,
}
