//! Jobs: long operations that the cluster finishes by itself.

use crate::evacuation::ReplicaMove;
use crate::fallback;
use crate::observed::Observed;
use crate::progress::Progress;
use crate::work_owner::WorkOwner;
use serde::{Deserialize, Serialize};

/// The kind of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum JobKind {
    /// Moves all replicas off a node.
    Evacuation,
    /// Sends a snapshot to a client as a difference stream.
    Export,
    /// Restores volumes from a snapshot, a backup or an imported stream.
    Restore,
    /// Makes a clone independent of its origin.
    Flatten,
    /// Backs up volumes to a repository.
    Backup,
    /// Verifies a repository.
    Check,
    /// Frees space in a repository.
    Prune,
    /// Deletes a backup.
    Forget,
    /// Makes this cluster the writer of a backup set.
    Takeover,
    /// Replaces the replicas of a node that is gone.
    Rebuild,
    /// Moves replicas from fuller disks to emptier ones.
    Rebalance,
    /// Reads all data of one copy of some volumes.
    Drill,
}

/// The state of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum JobState {
    /// The job is at work.
    Running,
    /// The job waits for something, or makes no progress. It continues by itself when it can.
    Blocked,
    /// The job was cancelled, and is undoing its unfinished work.
    Cancelling,
    /// The job did all its work.
    Succeeded,
    /// The job was cancelled, and has undone its unfinished work.
    Cancelled,
    /// The job gave up.
    Failed,
}

/// A job, running or ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Job {
    /// The job's ID, which is never reused.
    pub id: String,
    /// The job's kind.
    pub kind: JobKind,
    /// What the job does, such as `evacuate node a1`.
    pub title: String,
    /// The job's state.
    pub state: JobState,
    /// The current stage, in words; the last one if the job has ended.
    pub stage: String,
    /// The node that moves the data; null if no single node does.
    pub worker: Option<String>,
    /// Who began the job.
    pub who: String,
    /// Their reason; may be empty.
    pub why: String,
    /// The object that it exists for, if one is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<WorkOwner>,
    /// When the job began, in ms since 1970.
    pub begun_ms: u64,
    /// Who cancelled the job; null if nobody did.
    pub cancelled_by: Option<String>,
    /// Since when the job is blocked, in ms since 1970; null if it is not, or only for a few seconds.
    pub blocked_since_ms: Option<u64>,
    /// When the job ended, in ms since 1970; null while it runs.
    pub ended_ms: Option<u64>,
    /// The job's progress, with its mean rate; null if it has ended, or no node reports it.
    pub progress: Option<Progress>,
    /// Why the job is blocked or failed, or what it left behind; otherwise empty.
    pub reason: String,
    /// What to do about it; empty if no action is needed.
    pub next: String,
    /// The result of a job in a repository, once it has succeeded.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub summary: String,
    /// The ID of the backup that the job has written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<String>,
    /// An evacuation's finished moves, then the remaining ones. Left out in the list of jobs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moves: Vec<ReplicaMove>,
}

/// The running jobs, and the last ones that ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct JobList {
    /// The jobs, oldest first.
    pub items: Vec<Job>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// One job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ObservedJob {
    /// The job.
    #[serde(flatten)]
    pub job: Job,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// Cancels a job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct CancelJob {
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// Makes a clone independent of its origin.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct FlattenVolume {
    /// Begin even if the copy may not fit. The job fails, and frees its copy, if a disk gets nearly full.
    pub force: bool,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

impl Job {
    /// Whether it is for this owner and task.
    #[must_use]
    pub fn is_for(&self, owner: &WorkOwner) -> bool {
        fallback::is_for(self.owner.as_ref(), &self.why, owner)
    }

    /// Whether it is for any task of this Kubernetes object.
    #[must_use]
    pub fn belongs_to(&self, object: &WorkOwner) -> bool {
        fallback::belongs_to(self.owner.as_ref(), &self.why, object)
    }
}

impl JobKind {
    /// All kinds.
    pub const ALL: [JobKind; 12] = [
        JobKind::Evacuation,
        JobKind::Restore,
        JobKind::Flatten,
        JobKind::Backup,
        JobKind::Check,
        JobKind::Prune,
        JobKind::Forget,
        JobKind::Takeover,
        JobKind::Export,
        JobKind::Rebuild,
        JobKind::Rebalance,
        JobKind::Drill,
    ];
}

impl JobState {
    /// All states.
    pub const ALL: [JobState; 6] = [
        JobState::Running,
        JobState::Blocked,
        JobState::Cancelling,
        JobState::Succeeded,
        JobState::Cancelled,
        JobState::Failed,
    ];
}
