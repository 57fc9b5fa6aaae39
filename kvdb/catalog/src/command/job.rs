//! Commands about jobs. A restore's job begins with [`super::SnapshotCommand::Restore`].

use crate::record::{IntakePlan, JobId, JobStage, VolumeIdentity};
use isthmus_engine::{NodeId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// About a job. A command with a `fence` is refused unless the job is running and has that fencing number.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobCommand {
    /// Begins a node's evacuation, unless one is running.
    Evacuate {
        /// The node to empty.
        node: NodeId,
    },
    /// Begins to flatten a clone, unless that is running.
    Flatten {
        /// The clone.
        volume: VolumeId,
    },
    /// Begins an export, whose worker ends it with [`JobCommand::End`].
    Export {
        /// What it reads.
        what: crate::ExportJob,
        /// The node that has the client's request.
        node: NodeId,
    },
    /// Begins a restore whose content comes from outside. Answered with the first volume; [`crate::Jobs::restore_of`] finds the job.
    /// The worker gives up with [`JobCommand::End`].
    Receive {
        /// Its arguments.
        plan: Box<IntakePlan>,
    },
    /// Records how far the worker of such a restore is.
    Received {
        /// The job.
        job: JobId,
        /// Its fencing number.
        fence: u64,
        /// The step.
        step: IntakeStep,
    },
    /// Records a job's stage and worker, and whether it is blocked. Another worker gets a new fencing number.
    Advance {
        /// The job.
        job: JobId,
        /// Its fencing number.
        fence: u64,
        /// One of its [stages](crate::JobRecord::stages).
        stage: JobStage,
        /// The node that moves its bytes.
        worker: Option<NodeId>,
        /// Whether it is blocked or makes no progress.
        is_blocked: bool,
    },
    /// Takes one step of an evacuation.
    Move {
        /// The job.
        job: JobId,
        /// Its fencing number.
        fence: u64,
        /// The volume whose replica moves.
        volume: VolumeId,
        /// The space that the replica takes.
        bytes: u64,
        /// The step.
        step: MoveStep,
    },
    /// Ends a job. Without a failure, this is refused while the job has work left.
    End {
        /// The job.
        job: JobId,
        /// Its fencing number.
        fence: u64,
        /// Why it gives up.
        failure: Option<String>,
    },
    /// Makes a running job undo its unfinished work.
    Cancel {
        /// The job.
        job: JobId,
    },
}

/// One step in moving a replica from its old node to a successor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveStep {
    /// Adds the successor on this node.
    Begin(NodeId),
    /// Removes the successor.
    Withdraw {
        /// Its node.
        target: NodeId,
        /// An in-sync replica of the same site, if one can serve.
        stays: Option<NodeId>,
    },
    /// Relocates the primary to the successor.
    HandOver {
        /// Its node.
        to: NodeId,
        /// Whether clients will follow.
        has_clients: bool,
    },
    /// Removes the old replica, which the successor on this node replaces.
    Finish(NodeId),
    /// Ends the move and keeps both replicas. Only for a cancelled job, a deleted volume, or a job that need not empty its node.
    Keep,
    /// Takes the lost replica out of the set of a `suspend` volume, so that its successor can be copied.
    Evict,
}

/// What the worker of an intake has achieved. It has flushed what it reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum IntakeStep {
    /// A later worker may resume at this offset.
    Reached {
        /// The volume.
        volume: VolumeId,
        /// In bytes.
        offset: u64,
    },
    /// This volume is complete.
    Done(VolumeId),
    /// All volumes are done, and may take clients.
    Finish {
        /// A remark that the job shows; may be empty.
        note: String,
    },
    /// The same, and records where the content came from. Level 4.
    FinishFrom {
        /// The remark.
        note: String,
        /// See [`crate::VolumeRecord::restored_from`].
        originals: BTreeMap<VolumeId, VolumeIdentity>,
        /// See [`crate::SnapshotRecord::original_ms`].
        original_ms: Option<u64>,
    },
}
