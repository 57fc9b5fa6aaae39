//! Commands about repositories and their jobs.

use crate::level::Level;
use crate::record::{
    BackupPoint, CheckPlan, ClientFiles, JobId, RepositorySettings, RepositoryTask,
};
use isthmus_engine::VolumeId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What may be done with a repository. A command that begins a job is answered with the job's id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RepositoryCommand {
    /// Adds a repository that a node has opened.
    Create {
        /// Spelled as a volume's.
        name: String,
        /// How to open it.
        settings: RepositorySettings,
    },
    /// Replaces its settings. They must be those of the same repository.
    Change {
        /// Which.
        name: String,
        /// The new ones.
        settings: RepositorySettings,
    },
    /// Removes it from the cluster, unless a schedule or a job uses it. Its content is not touched.
    Delete {
        /// Which.
        name: String,
    },
    /// Takes a snapshot of the volumes, and begins its backup.
    BackUp {
        /// To which repository.
        name: String,
        /// As for a snapshot.
        volumes: BTreeSet<VolumeId>,
        /// The job's rate limit.
        bytes_per_second_max: Option<u64>,
    },
    /// Begins the backup of a held snapshot, unless one to that repository is running.
    BackUpSnapshot {
        /// To which repository.
        name: String,
        /// The snapshot's name.
        snapshot: String,
        /// The job's rate limit.
        bytes_per_second_max: Option<u64>,
    },
    /// Begins a job other than a backup, unless the same one is running.
    Begin {
        /// In which repository.
        name: String,
        /// What it does.
        task: RepositoryTask,
    },
    /// A worker has done its job.
    Finish {
        /// The job.
        job: JobId,
        /// Its fencing number.
        fence: u64,
        /// What came of it.
        result: TaskResult,
    },
    /// A worker gives up. Another one tries, up to [`crate::RepositoryJob::ATTEMPTS_MAX`] in all.
    GiveUp {
        /// The job.
        job: JobId,
        /// Its fencing number.
        fence: u64,
        /// For people.
        why: String,
        /// Whether another try can't help.
        is_final: bool,
    },
    /// Frees the space of the snapshots that these volumes keep for their next backups, which then compare all data.
    DropBases {
        /// Which.
        volumes: BTreeSet<VolumeId>,
    },
    /// Begins a backup of staged files, unless the same one is running.
    BackUpFiles {
        /// To which repository.
        name: String,
        /// The files.
        files: ClientFiles,
        /// The name of a held snapshot whose volumes it includes.
        snapshot: Option<String>,
        /// The job's rate limit.
        bytes_per_second_max: Option<u64>,
    },
    /// [`RepositoryCommand::Finish`], from level 4.
    FinishWith {
        /// The job.
        job: JobId,
        /// Its fencing number.
        fence: u64,
        /// What came of it.
        result: TaskResult,
        /// The part that level 3 lacks.
        findings: TaskFindings,
    },
    /// A worker has met damage in the repository of its job.
    Suspect {
        /// The job, which may have ended.
        job: JobId,
        /// For people.
        damage: String,
    },
    /// Adds a repository or changes it, with its automatic checks.
    Configure {
        /// Its name.
        name: String,
        /// How to open it.
        settings: RepositorySettings,
        /// Whether it is new.
        creates: bool,
        /// The plan.
        plan: CheckPlan,
    },
    /// Begins an automatic check, if one is due.
    CheckIfDue {
        /// Of which repository.
        name: String,
    },
    /// A listing has shown damage.
    SuspectByListing {
        /// In which repository.
        name: String,
        /// For people.
        damage: String,
    },
    /// A worker changes [`crate::RepositoryHealth::unwritten_marks`].
    NoteUnwrittenMarks {
        /// The job, which may have ended.
        job: JobId,
        /// The marks that the store has not taken.
        added: BTreeSet<String>,
        /// Those that a check has written, or found needless.
        removed: BTreeSet<String>,
    },
}

impl RepositoryCommand {
    pub(crate) fn level(&self) -> Level {
        match self {
            Self::FinishWith { .. }
            | Self::Suspect { .. }
            | Self::SuspectByListing { .. }
            | Self::NoteUnwrittenMarks { .. }
            | Self::Configure { .. }
            | Self::CheckIfDue { .. }
            | Self::Begin {
                task: RepositoryTask::ForgetVolume { .. },
                ..
            } => Level::FOURTH,
            _ => Level::THIRD,
        }
    }
}

/// The part of a job's result that needs level 4.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskFindings {
    /// The volumes that a partial backup lacks.
    pub left_out: BTreeSet<VolumeId>,
    /// Lost backups that can be restored again.
    pub found: BTreeMap<VolumeId, BackupPoint>,
    /// Whether a prune had to keep everything. Its summary says why.
    pub is_postponed: bool,
}

/// What a worker reports at the end of its job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskResult {
    /// The id of the backup that it wrote.
    pub backup: Option<String>,
    /// What it did, for people.
    pub summary: String,
    /// Makes the job fail: the damage that a check found, or why a backup's keep rules were not applied.
    pub failure: Option<String>,
    /// Whether keep rules have deleted backups.
    pub has_forgotten: bool,
    /// For each volume whose newest backup is no longer in the repository: that backup's id, and the newest that is left.
    pub missing: BTreeMap<VolumeId, (String, Option<BackupPoint>)>,
}
