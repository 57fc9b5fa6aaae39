//! The move of one replica, as a plan reports it.

use isthmus_catalog::{Misfit, MoveStep};
use isthmus_engine::{NodeId, VolumeId};

/// The move of one replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// Its volume.
    pub volume: VolumeId,
    /// The node that it leaves.
    pub from: NodeId,
    /// The node that takes it, if there is one.
    pub to: Option<NodeId>,
    /// How far it is.
    pub state: State,
    /// The space that the replica takes.
    pub bytes: u64,
    /// Of these, how many the successor has.
    pub copied_bytes: u64,
    /// What to commit now, in order.
    pub steps: Vec<MoveStep>,
}

/// How far a move is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// It can't go on. While one move is blocked, no other family of an evacuation begins.
    Blocked(Obstacle),
    /// It has not begun, or is being withdrawn.
    Waiting,
    /// The successor is being brought in sync.
    Copying,
    /// The successor is in sync; the old replica is about to go.
    Switching {
        /// Whether the volume's clones have to leave first.
        waits_for_clones: bool,
    },
}

/// Why a move can't go on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The node's site is not active.
    InactiveSite,
    /// No replica has been chosen after a forced generation.
    Unproven,
    /// The replicas differ, and the old one may be right.
    ReplicasDiffer,
    /// The successor, on this node, has bad blocks that the old replica may have intact.
    BadBlocks(NodeId),
    /// The volume is published to the old node.
    Published,
    /// The replica on this node of the same site is being moved.
    OtherMove(NodeId),
    /// The primary, on this node, does not answer.
    SilentPrimary(NodeId),
    /// No in-sync replica can serve.
    NoSource,
    /// The policy `suspend` keeps the volume waiting for the lost node, so it can't be copied.
    Suspended,
    /// No node of the site can take the replica.
    NoTarget {
        /// Why each of the site's other data nodes can't.
        unfit: Vec<(NodeId, Unfit)>,
        /// Whether the site has another sound replica.
        has_mate: bool,
    },
    /// A clone's origin moves to a node that has a replica of the clone already.
    TargetHasClone {
        /// That node.
        target: NodeId,
        /// Whether the site has another sound replica.
        has_mate: bool,
    },
    /// The successor, on this node, does not answer or can't use its replica.
    FailingTarget(NodeId),
    /// The catalog refuses the next step, with this message.
    Refused(String),
}

/// Why a node can't take a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unfit {
    /// It has a replica of the volume already.
    HasReplica,
    /// The volume is published to it.
    Published,
    /// It has room for only so many bytes.
    Room(u64),
    /// It has failed as this volume's target in this job.
    Failed,
    /// It is being evacuated itself.
    Evacuating,
    /// It is in maintenance.
    Maintenance,
    /// A rule of placement is against it.
    Misfit(Misfit),
    /// It does not answer.
    Silent,
    /// It has reached a limit of its machine.
    AtLimit,
    /// Its disk does not report its size.
    SilentDisk,
}
