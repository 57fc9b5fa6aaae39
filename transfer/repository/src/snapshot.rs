//! restic's snapshot files, and the manifests that make them backups of volumes.

use crate::chunks::{Grid, IdList};
use crate::error::Error;
use crate::heads::{VOID, Writer};
use crate::id::Id;
use crate::index::Index;
use crate::lock::Lock;
use crate::meter::Meter;
use crate::pack::{self, BLOB_BYTES_MAX, Kind};
use crate::repository::Repository;
use crate::task::blocking;
use crate::tree::{self, Tree};
use futures_util::future::join_all;
use isthmus_transfer::{SnapshotIdentity, VolumeDescription};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(crate) const FOLDER: &str = "snapshots";
/// In a backup's root: the folder with the manifest and the other files that are no volumes.
pub(crate) const OWN_FOLDER: &str = ".isthmus";
pub(crate) const MANIFEST_NAME: &str = "backup.json";
pub(crate) const MANIFEST_BYTES_MAX: usize = 1 << 20;
const FILE_BYTES_MAX: u64 = 2 << 20;
/// Raised only if older releases would restore wrong data.
pub(crate) const MANIFEST_VERSION: u32 = 1;

/// A backup of one or more volumes at one point in time.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Backup {
    /// restic's id of the snapshot: 64 hex digits.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// The point in time, since 1970.
    pub time_ms: u64,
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
    /// Each is the file `/NAME.img`.
    pub volumes: Vec<VolumeDescription>,
    /// As given in the request. They seldom change, so the backups of a listing share them.
    #[serde(
        serialize_with = "serialize_shared",
        deserialize_with = "deserialize_shared"
    )]
    pub schedules: Arc<Value>,
    /// Bytes read from the volumes, including earlier attempts' recorded work.
    pub read_bytes: u64,
    /// Bytes added to the repository, including `metadata_bytes`.
    pub stored_bytes: u64,
    /// Bytes of trees and index files.
    pub metadata_bytes: u64,
}

fn serialize_shared<S: serde::Serializer>(value: &Arc<Value>, to: S) -> Result<S::Ok, S::Error> {
    Value::serialize(value, to)
}

fn deserialize_shared<'de, D: serde::Deserializer<'de>>(from: D) -> Result<Arc<Value>, D::Error> {
    Value::deserialize(from).map(Arc::new)
}

/// Replaces a value by an equal one that was seen before.
fn share(value: &mut Arc<Value>, seen: &mut Vec<Arc<Value>>) {
    const SEEN_MAX: usize = 256;
    match seen.iter().find(|it| **it == *value) {
        Some(equal) => *value = Arc::clone(equal),
        None if seen.len() < SEEN_MAX => seen.push(Arc::clone(value)),
        None => {}
    }
}

/// The backups in a repository.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Listing {
    /// Oldest first.
    pub backups: Vec<Backup>,
    /// The number of snapshots that other programs made.
    pub foreign: usize,
    /// The number of snapshots that are damaged, or need a newer release.
    pub unreadable: usize,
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
    pub backup: Backup,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct SnapshotFile {
    pub tree: Id,
    pub paths: Option<Vec<String>>,
    pub tags: Option<Vec<String>>,
    /// The manifest. restic drops this field when it rewrites a snapshot, so the tree has a copy.
    pub isthmus: Option<Value>,
}

/// A backup as the repository has it.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Stored {
    pub tree: Id,
    pub manifest: Manifest,
}

impl Repository {
    /// All backups. It takes no lock, and loads the index only for a snapshot that restic has rewritten, once.
    pub async fn list(&self) -> Result<Listing, Error> {
        let (stored, mut listing) = self.read_backups("").await?;
        listing.backups = stored.into_iter().map(|it| it.manifest.backup).collect();
        Ok(listing)
    }

    /// The one backup whose id begins like this.
    pub async fn find(&self, id_prefix: &str) -> Result<Backup, Error> {
        Ok(self.find_stored(id_prefix).await?.manifest.backup)
    }

    /// Deletes backups by their full ids; pruning frees their space. Backups that are gone already are ignored.
    ///
    /// If one belongs to a set with another writer, nothing is deleted.
    pub async fn forget(&self, ids: &[String], writer: &Writer) -> Result<(), Error> {
        self.forget_as(ids, Some(writer)).await
    }

    /// Deletes backups as `restic forget` does, whichever writers their sets have.
    pub async fn forget_unclaimed(&self, ids: &[String]) -> Result<(), Error> {
        self.forget_as(ids, None).await
    }

    async fn forget_as(&self, ids: &[String], writer: Option<&Writer>) -> Result<(), Error> {
        if let Some(id) = ids.iter().find(|id| Id::parse(id).is_none()) {
            return Err(Error::UnknownBackup(id.clone()));
        }
        self.with_reserve(|| self.try_forget(ids, writer)).await
    }

    async fn try_forget(&self, ids: &[String], writer: Option<&Writer>) -> Result<(), Error> {
        let lock = Lock::shared(self).await?;
        let outcome = async {
            let mut doomed = self.list().await?.backups;
            doomed.retain(|it| ids.contains(&it.id));
            let present = self.store.list_ids(FOLDER).await?;
            let is_other = |id: &&String| {
                doomed.iter().all(|it| it.id != **id)
                    && Id::parse(id).is_some_and(|id| present.contains(&id))
            };
            if let Some(id) = ids.iter().find(is_other) {
                return Err(Error::Invalid(format!(
                    "snapshot {id:.8} is unreadable, or is not a backup of volumes. Remove it with `restic forget`"
                )));
            }
            let sets: BTreeSet<String> = doomed.iter().filter_map(|it| it.set.clone()).collect();
            if let Some(writer) = writer {
                for set in &sets {
                    self.claim(set, writer, |_| None).await?;
                }
            }
            for backup in &doomed {
                self.store
                    .delete(&format!("{FOLDER}/{}", backup.id))
                    .await?;
            }
            Ok(())
        };
        lock.release(outcome.await).await
    }

    /// Deletes the snapshots that a takeover has voided. Returns all void ids.
    pub(crate) async fn delete_void(&self) -> Result<Vec<Id>, Error> {
        let void = self.store.list_ids(VOID).await?;
        if !void.is_empty() {
            for id in self.store.list_ids(FOLDER).await? {
                if void.contains(&id) {
                    self.store.delete(&format!("{FOLDER}/{id}")).await?;
                }
            }
        }
        Ok(void)
    }

    pub(crate) async fn find_stored(&self, id_prefix: &str) -> Result<Stored, Error> {
        let (mut found, skipped) = self.read_backups(id_prefix).await?;
        match found.pop() {
            Some(_) if !found.is_empty() || id_prefix.is_empty() => Err(Error::Invalid(format!(
                "`{id_prefix}` does not name one backup. Give more digits of its id"
            ))),
            Some(stored) => Ok(stored),
            None if skipped.unreadable > 0 => Err(Error::unreadable(
                format!("snapshot {id_prefix}"),
                "it is damaged, or needs a newer release",
            )),
            None => Err(Error::UnknownBackup(id_prefix.into())),
        }
    }

    /// The backups whose ids begin like this, oldest first, and the counts of other snapshots.
    pub(crate) async fn read_backups(
        &self,
        id_prefix: &str,
    ) -> Result<(Vec<Stored>, Listing), Error> {
        let (cache, ids) = (self.cache.clone(), self.store.list_ids(FOLDER).await?);
        let ids = blocking(move || {
            cache.retain(FOLDER, &ids);
            Ok(ids)
        });
        let mut ids = ids.await?;
        let void = self.store.list_ids(VOID).await?;
        ids.retain(|id| id.hex().starts_with(id_prefix.as_bytes()) && !void.contains(id));
        let (mut backups, mut skipped, index) =
            (Vec::new(), Listing::default(), tokio::sync::OnceCell::new());
        let mut schedules = Vec::new();
        for ids in ids.chunks(8) {
            let reads = Vec::from_iter(ids.iter().map(|id| self.read_backup(*id, &index)));
            for read in join_all(reads).await {
                match read {
                    Ok(Some(mut stored)) => {
                        share(&mut stored.manifest.backup.schedules, &mut schedules);
                        backups.push(stored);
                    }
                    Ok(None) => skipped.foreign += 1,
                    Err(Error::Unreadable { .. }) => skipped.unreadable += 1,
                    Err(Error::UnknownBackup(_)) => {}
                    Err(error) => return Err(error),
                }
            }
        }
        backups.sort_by_key(|it| {
            (
                it.manifest.backup.time_ms,
                it.manifest.backup.snapshot.snapshot_id,
            )
        });
        Ok((backups, skipped))
    }

    /// Reads from the store. None if the file is gone.
    pub(crate) async fn read_snapshot(&self, id: Id) -> Result<Option<SnapshotFile>, Error> {
        self.load(format!("{FOLDER}/{id}"), FILE_BYTES_MAX).await
    }

    /// None for a snapshot that another program made.
    async fn read_backup(
        &self,
        id: Id,
        index: &tokio::sync::OnceCell<Arc<Index>>,
    ) -> Result<Option<Stored>, Error> {
        let this = self.clone();
        let cached = blocking(move || {
            Ok(this
                .cache
                .get(FOLDER, id)
                .and_then(|it| this.decode(&it, FILE_BYTES_MAX).ok()))
        });
        if let Some(stored) = cached.await? {
            return Ok(stored);
        }
        let mut file = self
            .read_snapshot(id)
            .await?
            .ok_or_else(|| Error::UnknownBackup(id.to_string()))?;
        if file.lost_its_manifest() {
            let meter = Meter::default();
            let index = index.get_or_try_init(|| Index::load(self, &meter)).await?;
            file.isthmus = Some(self.read_manifest(index, file.tree).await?);
        }
        let (this, stored) = (self.clone(), file.into_backup(id)?);
        blocking(move || {
            this.cache.put(FOLDER, id, &this.encode(&stored));
            Ok(stored)
        })
        .await
    }

    /// The copy of the manifest in the tree. It is one blob.
    pub(crate) async fn read_manifest(&self, index: &Index, root: Id) -> Result<Value, Error> {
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
                let sealed = self
                    .store
                    .get_range(&pack::path(place.pack.id), place.blob.range())
                    .await?;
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
        let Some(manifest) = self.isthmus else {
            return Ok(None);
        };
        let mut manifest: Manifest =
            serde_json::from_value(manifest).map_err(|why| unreadable(&why))?;
        if manifest.version != MANIFEST_VERSION {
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
    pub fn chunks(&self, root: &Tree, volume: usize) -> Result<IdList, Error> {
        let name = image_name(&self.manifest.backup.volumes[volume].name);
        let chunks = root
            .file(&name)
            .filter(|it| it.len() == self.grid(volume).count());
        chunks.ok_or_else(|| Error::unreadable(name, "its list of chunks is missing or incomplete"))
    }
}

pub(crate) fn image_name(volume: &str) -> String {
    format!("{volume}.img")
}
