//! The admin API's questions to a data node about a repository.

use isthmus_api::{
    Backup, BackupDataQuery, BackupSet, BackupSetQuery, BackupVolume, FilesPart, FilesQuery,
    RepositoryAccess, StageFiles, StagedFiles, VolumeData,
};
use isthmus_catalog::RepositorySettings;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// A question.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum RepositoryCall {
    /// Opens a repository, and seals its secrets.
    Open {
        /// Its name.
        name: String,
        /// Its settings so far. Without them it is new to the cluster, and is initialized if it does not exist.
        known: Option<Box<RepositorySettings>>,
        /// The settings that were given.
        access: Box<RepositoryAccess>,
    },
    /// Lists one page of its backups.
    List {
        /// Its name.
        name: String,
        /// Its settings, which the node may not have heard of yet.
        settings: Box<RepositorySettings>,
        /// Only the backups whose ids begin with this, and with their schedules.
        prefix: Option<String>,
        /// The time and the id of the last backup on the page before.
        after: Option<(u64, String)>,
        /// Whether the asker understands [`SharedVolumes`]. Version 0.3 does not.
        #[serde(default)]
        shares_volumes: bool,
    },
    /// Passes on a client's request.
    Client {
        /// The repository's name.
        name: String,
        /// Its settings.
        settings: Box<RepositorySettings>,
        /// The request.
        question: ClientQuestion,
    },
    /// Reads a range of a volume in a backup. Version 0.3 does not answer it.
    Read {
        /// The repository's name.
        name: String,
        /// Its settings.
        settings: Box<RepositorySettings>,
        /// The range.
        query: BackupDataQuery,
    },
}

/// A client's request about files or a backup set.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ClientQuestion {
    /// Stages a part of a backup's files.
    Stage(StageFiles),
    /// Reads a part of them.
    Files(FilesQuery),
    /// Reads a set's writer.
    Set(BackupSetQuery),
}

/// Its answer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum RepositoryReply {
    /// The repository is open.
    Opened {
        /// For the catalog.
        settings: Box<RepositorySettings>,
        /// Whether it was initialized.
        is_new: bool,
        /// Why it takes no backups.
        #[serde(default)]
        restore_only: Option<String>,
    },
    /// The page.
    Backups {
        /// Oldest first.
        items: Vec<Backup>,
        /// Whether another page follows.
        has_more: bool,
        /// The restic snapshots that other programs wrote.
        foreign: u64,
        /// Those that can't be read.
        unreadable: u64,
        /// Empty unless it was asked for.
        #[serde(default)]
        volumes: SharedVolumes,
    },
    /// The part is staged.
    Staged(StagedFiles),
    /// The part that was read.
    Files(FilesPart),
    /// The set's writer.
    Set(BackupSet),
    /// Why it failed, and what to do.
    Failed(String),
    /// The range that was read.
    Data(VolumeData),
    /// The backup is still being opened.
    Opening,
    /// Why the range can't be read, however often it is tried.
    Unreadable(String),
}

/// The volumes of a page's backups. Most backups repeat the same ones, so each is sent once.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct SharedVolumes {
    pub(super) distinct: Vec<Arc<BackupVolume>>,
    /// For each backup, the places of its volumes in `distinct`.
    pub(super) places: Vec<Vec<usize>>,
}

impl SharedVolumes {
    /// Gives the page's backups their volumes.
    pub fn add_to(self, items: &mut [Backup]) {
        for (backup, places) in items.iter_mut().zip(self.places) {
            backup.volumes = places
                .into_iter()
                .filter_map(|it| self.distinct.get(it).cloned())
                .collect();
        }
    }
}
