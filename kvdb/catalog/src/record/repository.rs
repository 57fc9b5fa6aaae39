//! A repository of backups, and the jobs that use it (decision 73).

use crate::job_id::JobId;
use imbl::OrdMap;
use isthmus_engine::{NodeId, SnapshotId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What the cluster knows of a repository. The list of its backups is only in the repository itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepositoryRecord {
    /// What its administrator chose.
    pub settings: RepositorySettings,
    /// When it was added, in ms since 1970.
    pub created_ms: u64,
    /// Its last finished check.
    pub checked: Option<RepositoryCheck>,
    /// When its last prune began, in ms since 1970.
    pub pruned_ms: Option<u64>,
    /// The live volumes that were backed up to it, or were meant to be.
    #[serde(
        deserialize_with = "crate::persistent::collect::<BTreeMap<VolumeId, VolumeBackups>, _, _>"
    )]
    pub volumes: OrdMap<VolumeId, VolumeBackups>,
    /// Empty below level 4, and stored apart from this released form.
    #[serde(skip)]
    pub health: super::RepositoryHealth,
}

/// Where a repository is, and how to open it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepositorySettings {
    /// `s3://BUCKET/PREFIX` or `file:///PATH`.
    pub url: String,
    /// The S3 server, unless it is Amazon's.
    pub endpoint: Option<String>,
    /// The S3 region.
    pub region: Option<String>,
    /// The id in its own configuration. Whatever has another id at that URL is not this repository.
    pub id: String,
    /// Its password and credentials.
    pub secrets: SealedSecret,
    /// A random number. With the cluster's lineage, it is the token under which this cluster writes backup sets.
    pub writer: u64,
    /// The rate limit of a backup that has none of its own.
    pub bytes_per_second_max: Option<u64>,
}

/// A secret, encrypted with a key that only data nodes hold.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SealedSecret {
    /// The key's id.
    pub key: u64,
    /// Nonce, ciphertext and tag.
    pub bytes: Vec<u8>,
}

/// The result of a check.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepositoryCheck {
    /// When it ended, in ms since 1970.
    pub at_ms: u64,
    /// The damage that it found, for people.
    pub damage: Option<String>,
}

/// One volume's backups in one repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeBackups {
    /// The newest.
    pub newest: Option<BackupPoint>,
    /// The held snapshot that `newest` was made from. The next backup reads only what differs from it.
    pub base: Option<SnapshotId>,
    /// The last backup that an operator began, if it failed and none has succeeded since.
    pub failed: Option<JobId>,
}

/// Names a backup.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupPoint {
    /// Its id in the repository.
    pub id: String,
    /// The time whose content it holds, in ms since 1970.
    pub at_ms: u64,
}

/// A job that a data node carries out in a repository. Restores from a repository are [`crate::JobKind::Restore`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepositoryJob {
    /// The repository's name.
    pub repository: String,
    /// What it does there.
    pub task: RepositoryTask,
    /// The workers that have given up, in order.
    pub tried: Vec<NodeId>,
    /// Why the last of them gave up; once the job has succeeded, what it did. For people.
    pub note: String,
}

/// The work of a [`RepositoryJob`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RepositoryTask {
    /// Writes a backup.
    Backup(BackupTask),
    /// Verifies the repository.
    Check {
        /// The share of the data that is read too.
        read_per_mille: u16,
    },
    /// Deletes the packs that no backup uses.
    Prune,
    /// Deletes a backup.
    Forget {
        /// Its id.
        backup: String,
        /// The client that must be the writer of the backup's set.
        writer: Option<String>,
    },
    /// Makes this cluster the writer of a backup set.
    TakeOver {
        /// The set's name.
        set: String,
        /// The client that writes it; none for a schedule's set.
        writer: Option<String>,
    },
    /// Removes a volume from a backup that is in no set. The backup is deleted with its last volume. From level 4.
    ForgetVolume {
        /// Its id.
        backup: String,
        /// The volume's name in it.
        volume: String,
    },
}

impl RepositoryTask {
    /// The id of the backup that it deletes or replaces.
    #[must_use]
    pub fn deleted_backup(&self) -> Option<&str> {
        match self {
            Self::Forget { backup, .. } | Self::ForgetVolume { backup, .. } => Some(backup),
            Self::Backup(_) | Self::Check { .. } | Self::Prune | Self::TakeOver { .. } => None,
        }
    }
}

/// The state of a backup job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupTask {
    /// Its volumes.
    pub volumes: Vec<VolumeId>,
    /// The name of the snapshot that it takes. That snapshot's id may change until it is ready.
    pub snapshot_name: String,
    /// The snapshot, once it is ready and held.
    pub snapshot: Option<SnapshotId>,
    /// The schedule that began it, which also names its backup set.
    pub schedule: Option<String>,
    /// Its own rate limit.
    pub bytes_per_second_max: Option<u64>,
    /// The backup's id, once it is written.
    pub backup: Option<String>,
    /// A client's files. With them, it may have no volumes and no snapshot.
    pub files: Option<ClientFiles>,
}

/// Refers to files that a client has staged in the repository. Their content never enters the catalog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientFiles {
    /// Their id there.
    pub id: String,
    /// The backup set's name, and the client that writes it.
    pub set: Option<(String, String)>,
}

impl BackupTask {
    /// Whether a worker can begin.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.snapshot.is_some() || self.volumes.is_empty()
    }

    /// The name of its set and of that set's writer, if that is a client.
    #[must_use]
    pub fn client_set(&self) -> Option<&(String, String)> {
        self.files.as_ref()?.set.as_ref()
    }
}

impl RepositoryRecord {
    /// Repositories that a cluster may have.
    pub const COUNT_MAX: usize = 16;
    /// The size of its sealed secrets at most.
    pub const SECRETS_BYTES_MAX: usize = 32 << 10;
    /// The tag of the holds that backups place.
    pub const HOLD_TAG: &str = "backup";
}

impl RepositoryJob {
    /// A job fails when this many workers have given up.
    pub const ATTEMPTS_MAX: usize = 3;

    /// Its state, if it is a backup.
    #[must_use]
    pub fn backup(&self) -> Option<&BackupTask> {
        match &self.task {
            RepositoryTask::Backup(backup) => Some(backup),
            _ => None,
        }
    }
}
