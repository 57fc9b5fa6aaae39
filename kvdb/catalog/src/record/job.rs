//! A job: an operation of several steps that the cluster finishes by itself (decision 62).

use super::drill::DrillJob;
use super::intake::Intake;
use super::repository::{RepositoryJob, RepositoryTask};
use super::schedule::RunState;
use super::work_owner::WorkOwner;
use crate::job_id::JobId;
use isthmus_engine::{NodeId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// One job, running or ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobRecord {
    /// What it does, and to what.
    pub kind: JobKind,
    /// The same for people, with the names at its start: `evacuate node a1`.
    pub title: String,
    /// Its current stage; the last one if it has ended.
    pub stage: JobStage,
    /// The node that moves its bytes, if a single node does.
    pub worker: Option<NodeId>,
    /// Rises when the worker changes and when the job is cancelled. Commands that carry another number are refused.
    pub fence: u64,
    /// Who began it.
    pub who: String,
    /// Their reason; may be empty.
    pub why: String,
    /// The owner that its client has named. From level 4; stored apart from this released form.
    #[serde(skip)]
    pub owner: Option<WorkOwner>,
    /// When it began, in ms of wall-clock time since 1970.
    pub begun_ms: u64,
    /// Who cancelled it. A cancelled job keeps running until it has undone its work.
    pub cancelled_by: Option<String>,
    /// Since when its controller has seen it blocked or without progress.
    pub blocked_since_ms: Option<u64>,
    /// Set once it has ended.
    pub end: Option<JobEnd>,
}

/// The kinds of jobs, each with its arguments and its own state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobKind {
    /// Moves replicas off a node.
    Evacuation(EvacuationJob),
    /// Holds snapshots while its worker sends a difference stream to a client.
    Export(ExportJob),
    /// Mirrors the [`crate::Restore`] of some volumes, and ends in the commit that ends the last one.
    Restore {
        /// One volume, or a group that takes clients again only when all are restored.
        volumes: Vec<VolumeId>,
        /// Identifies the restore: see [`crate::Restore::since_ms`].
        since_ms: u64,
        /// Set if the content comes from outside, and not from a snapshot.
        intake: Option<Box<Intake>>,
    },
    /// Makes a clone independent of its origin (decision 64).
    Flatten {
        /// The clone.
        volume: VolumeId,
    },
    /// Writes a backup, or maintains a repository (decision 73).
    Repository(Box<RepositoryJob>),
    /// Reads one copy of some volumes (decision 54). From level 4.
    Drill(Box<DrillJob>),
}

/// The state of an evacuation. The moves under way are in [`crate::VolumeRecord::successors`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EvacuationJob {
    /// The node that the replicas leave.
    pub node: NodeId,
    /// Why they leave.
    pub purpose: Purpose,
    /// Volumes whose primary is being relocated to the successor, for as long as that relocation lasts.
    pub switching: BTreeMap<VolumeId, Switch>,
    /// The finished moves, oldest first; at most [`crate::Catalog::VOLUMES_MAX`].
    pub moved: Vec<MovedReplica>,
    /// Volumes that kept both replicas when the job was cancelled.
    pub kept: Vec<VolumeId>,
    /// Targets that have failed for a volume. The job does not try them again, so two failing nodes can't take turns forever.
    pub failed: BTreeSet<(VolumeId, NodeId)>,
}

/// Why replicas leave a node (decision 79).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// An operator empties it.
    Evacuate,
    /// It is gone.
    Rebuild,
    /// It is fuller than others. The job takes the plan's sources one after the other.
    Rebalance(RebalancePlan),
    /// It runs, but can't use the replicas of these volumes, or of their clones. From level 4.
    Repair(BTreeSet<VolumeId>),
}

/// For each source, the volumes that leave it and their targets. Clones are not listed: they follow their origin.
pub type RebalancePlan = BTreeMap<NodeId, BTreeMap<VolumeId, NodeId>>;

impl Purpose {
    /// Whether only some replicas leave.
    #[must_use]
    pub fn is_partial(&self) -> bool {
        matches!(self, Purpose::Rebalance(_) | Purpose::Repair(_))
    }

    /// Whether the cluster has begun it to restore redundancy.
    #[must_use]
    pub fn is_rebuild(&self) -> bool {
        matches!(self, Purpose::Rebuild | Purpose::Repair(_))
    }

    /// Whether it evens out the disks.
    #[must_use]
    pub fn is_rebalance(&self) -> bool {
        matches!(self, Purpose::Rebalance(_))
    }
}

/// What an export reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExportJob {
    /// The volume, which may be deleted.
    pub volume: VolumeId,
    /// The snapshot that is sent.
    pub snapshot: isthmus_engine::SnapshotId,
    /// The older snapshot, if only the changes since then are sent.
    pub base: Option<isthmus_engine::SnapshotId>,
}

/// A hand-over of the primary role that an evacuation has begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Switch {
    /// The successor's node.
    pub to: NodeId,
    /// The space that the replica takes.
    pub bytes: u64,
    /// Whether clients will follow. If not, the relocation ends with the move.
    pub has_clients: bool,
}

/// A replica that an evacuation has moved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovedReplica {
    /// Its volume.
    pub volume: VolumeId,
    /// Its old node.
    pub from: NodeId,
    /// Its new node.
    pub to: NodeId,
    /// The space that it took.
    pub bytes: u64,
}

/// The stages of all kinds of jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobStage {
    /// An evacuation moves replicas.
    Moving,
    /// A cancelled evacuation removes its unfinished copies.
    Withdrawing,
    /// An export sends its stream.
    Sending,
    /// A restore takes a snapshot of the volume's present content.
    Snapshotting,
    /// A restore writes the blocks that differ.
    Writing,
    /// A cancelled or failed restore goes back to the snapshot that it took first.
    Reverting,
    /// Each replica of a clone copies the blocks that it inherits.
    Flattening,
    /// A job in a repository waits for its snapshot, its turn or a worker.
    Queued,
    /// A worker writes a backup.
    BackingUp,
    /// A worker checks a repository.
    Checking,
    /// A worker changes a repository in another way.
    Updating,
    /// A worker reads a drill's volumes. From level 4.
    Reading,
}

/// How and when a job ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobEnd {
    /// In ms of wall-clock time since 1970.
    pub at_ms: u64,
    /// How.
    pub outcome: JobOutcome,
}

/// How a job ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobOutcome {
    /// It did all its work.
    Succeeded,
    /// It was cancelled, and has undone its unfinished work.
    Cancelled,
    /// It gave up, for this reason.
    Failed(String),
}

impl JobRecord {
    /// The stages that the job may be in now.
    #[must_use]
    pub fn stages(&self) -> &'static [JobStage] {
        match (&self.kind, self.cancelled_by.is_some()) {
            (JobKind::Evacuation(_), false) => &[JobStage::Moving],
            (JobKind::Evacuation(_), true) => &[JobStage::Withdrawing],
            (JobKind::Export(_), _) => &[JobStage::Sending],
            (JobKind::Restore { .. }, false) => &[
                JobStage::Snapshotting,
                JobStage::Writing,
                JobStage::Reverting,
            ],
            (JobKind::Restore { .. }, true) => &[JobStage::Reverting],
            (JobKind::Flatten { .. }, _) => &[JobStage::Flattening],
            (JobKind::Drill(_), _) => &[JobStage::Queued, JobStage::Reading],
            (JobKind::Repository(job), _) => match job.task {
                RepositoryTask::Backup(_) => &[JobStage::Queued, JobStage::BackingUp],
                RepositoryTask::Check { .. } => &[JobStage::Queued, JobStage::Checking],
                _ => &[JobStage::Queued, JobStage::Updating],
            },
        }
    }

    /// The reason that the audit trail gives for its steps.
    #[must_use]
    pub fn reason(&self, id: JobId) -> String {
        match self.why.as_str() {
            "" => format!("job {id}"),
            why => format!("job {id}: {why}"),
        }
    }

    /// Its state, if it is a restore from outside.
    #[must_use]
    pub fn intake(&self) -> Option<&Intake> {
        match &self.kind {
            JobKind::Restore { intake, .. } => intake.as_deref(),
            _ => None,
        }
    }

    /// The name of the protection whose point it receives.
    #[must_use]
    pub fn protection(&self) -> Option<&str> {
        match &self.intake()?.source {
            crate::IntakeSource::Peer { protection, .. } => Some(protection),
            _ => None,
        }
    }

    /// Its state, if it is an evacuation.
    #[must_use]
    pub fn evacuation(&self) -> Option<&EvacuationJob> {
        match &self.kind {
            JobKind::Evacuation(evacuation) => Some(evacuation),
            _ => None,
        }
    }

    /// Its state, if it is a job in a repository.
    #[must_use]
    pub fn repository_job(&self) -> Option<&RepositoryJob> {
        match &self.kind {
            JobKind::Repository(job) => Some(job),
            _ => None,
        }
    }

    /// Its state, if it is a drill.
    #[must_use]
    pub fn drill(&self) -> Option<&DrillJob> {
        match &self.kind {
            JobKind::Drill(drill) => Some(drill),
            _ => None,
        }
    }

    /// The name of the repository that it uses.
    #[must_use]
    pub fn repository(&self) -> Option<&str> {
        match self.intake().map(|it| &it.source) {
            Some(crate::IntakeSource::Backup { repository, .. }) => Some(repository),
            _ => (self.repository_job().map(|it| it.repository.as_str()))
                .or_else(|| self.drill()?.target.repository()),
        }
    }
}

impl JobOutcome {
    /// The state of the schedule's run that has begun this job.
    pub(crate) fn as_run_state(&self, job: JobId) -> RunState {
        match self {
            JobOutcome::Succeeded => RunState::Succeeded,
            JobOutcome::Failed(why) => RunState::Failed { why: why.clone() },
            JobOutcome::Cancelled => RunState::Failed {
                why: format!("job {job} was cancelled"),
            },
        }
    }
}

impl fmt::Display for JobStage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            JobStage::Moving => "moving replicas",
            JobStage::Withdrawing => "removing unfinished copies",
            JobStage::Sending => "sending",
            JobStage::Snapshotting => "saving the present content",
            JobStage::Writing => "writing",
            JobStage::Reverting => "going back to the content before",
            JobStage::Flattening => "copying inherited data",
            JobStage::Queued => "waiting to start",
            JobStage::BackingUp => "backing up",
            JobStage::Checking => "checking",
            JobStage::Updating => "updating the repository",
            JobStage::Reading => "reading",
        })
    }
}

impl fmt::Display for JobOutcome {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            JobOutcome::Succeeded => out.write_str("succeeded"),
            JobOutcome::Cancelled => out.write_str("was cancelled"),
            JobOutcome::Failed(why) => write!(out, "failed: {why}"),
        }
    }
}
