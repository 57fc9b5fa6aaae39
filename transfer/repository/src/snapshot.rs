//! restic's snapshot files, and the manifests that make them backups of volumes.

use crate::chunks::Grid;
use crate::error::Error;
use crate::id::Id;
use crate::index::Index;
use crate::meter::Meter;
use crate::pack::{BLOB_BYTES_MAX, Kind};
use crate::repository::Repository;
use crate::segments::Chunks;
use crate::task::blocking;
use crate::tree::{self, Tree};
use isthmus_transfer::{SnapshotIdentity, VolumeDescription};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) const FOLDER: &str = "snapshots";
/// In a backup's root: the folder with the manifest and the other files that are no volumes.
pub(crate) const OWN_FOLDER: &str = ".isthmus";
pub(crate) const MANIFEST_NAME: &str = "backup.json";
pub(crate) const MANIFEST_BYTES_MAX: usize = 1 << 20;
pub(crate) const FILE_BYTES_MAX: u64 = 2 << 20;
/// Raised only if older releases would restore wrong data.
pub(crate) const MANIFEST_VERSION: u32 = 1;
/// That of a backup whose empty segments are one blob each.
pub(crate) const COMPACT_VERSION: u32 = 2;

/// A backup of one or more volumes at one point in time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Backup {
    /// restic's id of the snapshot: 64 hex digits.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// The point in time, since 1970.
    pub time_ms: u64,
    /// By name: the times of the volumes whose data is newer than `time_ms`. A backup has the time of its oldest data, which may be a far copy's.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub later_times_ms: BTreeMap<String, u64>,
    /// When its job began, which may be long after that. Zero from version 0.3.
    #[serde(default)]
    pub begun_ms: u64,
    /// The source cluster.
    pub cluster_name: String,
    /// The snapshot that was read.
    pub snapshot: SnapshotIdentity,
    /// Its name at that time.
    #[serde(default)]
    pub snapshot_name: String,
    /// None for a manual backup.
    pub set: Option<String>,
    /// The number of the set's head that it claimed. Zero without a set.
    #[serde(default)]
    pub sequence: u64,
    /// Staged with its files.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// The number of its staged files; none if it was made without.
    #[serde(default)]
    pub files: Option<u64>,
    /// Each is the file `/NAME.img`. The backups of a listing share equal ones.
    pub volumes: Vec<Arc<VolumeDescription>>,
    /// The volumes of its group that could not be read, each with the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub left_out: BTreeMap<String, String>,
    /// As given in the request.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cluster_volumes: Vec<[u64; 2]>,
    /// Its ids before volumes were removed from it, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_ids: Vec<String>,
    /// Whether the last check has marked it.
    #[serde(skip)]
    pub is_damaged: bool,
    /// As given in the request. They seldom change, so the backups of a listing share them.
    pub schedules: Arc<Value>,
    /// Bytes read from the volumes, including earlier attempts' recorded work.
    pub read_bytes: u64,
    /// Bytes added to the repository, including `metadata_bytes`.
    pub stored_bytes: u64,
    /// Bytes of trees and index files.
    pub metadata_bytes: u64,
}

impl Backup {
    /// The time of one volume's data.
    #[must_use]
    pub fn volume_time_ms(&self, name: &str) -> u64 {
        self.later_times_ms
            .get(name)
            .copied()
            .unwrap_or(self.time_ms)
    }
}

/// A released format: fields are only added, with defaults.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Manifest {
    pub version: u32,
    pub token: String,
    /// For each volume.
    pub chunk_bytes: Vec<u64>,
    /// For each part of the staged files, the blob that lists them.
    #[serde(default)]
    pub file_lists: Vec<Id>,
    /// The blob that names the earlier backups.
    #[serde(default)]
    pub roster: Option<Id>,
    pub backup: Backup,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct SnapshotFile<M = Manifest> {
    pub tree: Id,
    pub paths: Option<Vec<String>>,
    pub tags: Option<Vec<String>>,
    /// The manifest. restic drops this field when it rewrites a snapshot, so the tree has a copy.
    pub isthmus: Option<M>,
}

/// A backup as the repository has it.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Stored {
    pub tree: Id,
    pub manifest: Manifest,
}

impl Repository {
    /// Reads from the store. None if the file is gone.
    pub(crate) async fn read_snapshot<M>(&self, id: Id) -> Result<Option<SnapshotFile<M>>, Error>
    where
        M: DeserializeOwned + Send + 'static,
    {
        self.load_listed(format!("{FOLDER}/{id}"), FILE_BYTES_MAX)
            .await
    }

    /// The copy of the manifest in the tree. It is one blob.
    pub(crate) async fn read_manifest(&self, index: &Index, root: Id) -> Result<Manifest, Error> {
        let (meter, missing) = (Meter::default(), || {
            Error::unreadable(MANIFEST_NAME, "it is damaged or missing")
        });
        let folder = tree::reader::read(self, index, root, &meter)
            .await?
            .folder(OWN_FOLDER);
        let folder = tree::reader::read(self, index, folder.ok_or_else(missing)?, &meter).await?;
        let content = folder
            .file(MANIFEST_NAME)
            .filter(|it| it.len() == 1)
            .ok_or_else(missing)?;
        for place in index.places(content.get(0)?, Kind::Data)? {
            if place.exists() && place.blob.length <= BLOB_BYTES_MAX {
                let sealed = index.reader.read(place.pack.id, place.blob.range()).await?;
                if let Some(json) = place
                    .blob
                    .open(&self.key, &sealed)
                    .filter(|it| it.len() <= MANIFEST_BYTES_MAX)
                {
                    return serde_json::from_slice(&json)
                        .map_err(|why| Error::unreadable(MANIFEST_NAME, why));
                }
            }
        }
        Err(missing())
    }
}

impl SnapshotFile {
    pub fn lost_its_manifest(&self) -> bool {
        let is_own = |path: &String| path.strip_prefix('/') == Some(OWN_FOLDER);
        self.isthmus.is_none() && self.paths.iter().flatten().any(is_own)
    }

    pub fn into_backup(self, id: Id) -> Result<Option<Stored>, Error> {
        let unreadable =
            |why: &dyn ToString| Error::unreadable(format!("snapshot {id:.8}"), why.to_string());
        let Some(mut manifest) = self.isthmus else {
            return Ok(None);
        };
        if !matches!(manifest.version, MANIFEST_VERSION | COMPACT_VERSION) {
            return Err(unreadable(&"it needs a newer release"));
        }
        let sizes = manifest.backup.volumes.iter().zip(&manifest.chunk_bytes);
        if sizes
            .filter_map(|(volume, chunk)| Grid::checked(volume.bytes, *chunk))
            .count()
            != manifest.backup.volumes.len()
        {
            return Err(unreadable(&"a volume has impossible sizes"));
        }
        manifest.backup.id = id.to_string();
        // The manifest's copy in the tree is written before the head is claimed.
        if manifest.backup.sequence == 0 {
            let mut tags = self.tags.iter().flatten();
            manifest.backup.sequence = tags
                .find_map(|it| it.strip_prefix("sequence=")?.parse().ok())
                .unwrap_or(0);
        }
        Ok(Some(Stored {
            tree: self.tree,
            manifest,
        }))
    }
}

impl Stored {
    pub fn grid(&self, volume: usize) -> Grid {
        Grid {
            bytes: self.manifest.backup.volumes[volume].bytes,
            chunk_bytes: self.manifest.chunk_bytes[volume],
        }
    }

    /// A volume's chunks in the backup's root. `restic repair snapshots` drops lost chunks, which would shift the others.
    pub async fn chunks(&self, root: &Tree, volume: usize) -> Result<Chunks, Error> {
        let name = image_name(&self.manifest.backup.volumes[volume].name);
        let (grid, ids) = (self.grid(volume), root.file(&name));
        let chunks = blocking(move || ids.map_or(Ok(None), |it| Chunks::of_file(grid, it))).await?;
        chunks.ok_or_else(|| Error::unreadable(name, "its list of chunks is missing or incomplete"))
    }
}

pub(crate) fn image_name(volume: &str) -> String {
    format!("{volume}.img")
}
