//! Lists the backups. A thousand of them mostly repeat the same volumes and schedules, so each of those is parsed and kept once.
//!
//! A cache entry has lines of JSON: the backup without its schedules and volumes, then the schedules, then each volume.

use crate::error::Error;
use crate::index::Index;
use crate::marks::BROKEN;
use crate::meter::Meter;
use crate::repository::Repository;
use crate::snapshot::{Backup, FILE_BYTES_MAX, FOLDER, Stored};
use crate::store::listed::Listed;
use crate::task::blocking;
use futures_util::StreamExt;
use futures_util::future::try_join;
use futures_util::stream::FuturesUnordered;
use isthmus_transfer::VolumeDescription;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::HashMap;
use std::mem::take;
use std::sync::Arc;
use tokio::sync::OnceCell;

const READS_MAX: usize = 48;

/// The backups in a repository.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Listing {
    /// Oldest first.
    pub backups: Vec<Backup>,
    /// The number of snapshots that other programs made.
    pub foreign: usize,
    /// The ids of the snapshots that are damaged, or need a newer release.
    pub unreadable: Vec<String>,
}

/// The values so far, by their JSON.
#[derive(Default)]
struct Shared {
    schedules: HashMap<String, Arc<Value>>,
    volumes: HashMap<String, Arc<VolumeDescription>>,
}

impl Repository {
    /// All backups. It takes no lock, and loads the index only for a snapshot that restic has rewritten, once.
    pub async fn list(&self) -> Result<Listing, Error> {
        self.list_matching("").await
    }

    /// The backups whose ids begin like this, or else those that had such an id.
    pub async fn list_matching(&self, id_prefix: &str) -> Result<Listing, Error> {
        let (stored, mut listing) = self.read_matching(id_prefix).await?;
        listing.backups = stored.into_iter().map(|it| it.manifest.backup).collect();
        Ok(listing)
    }

    /// The one backup whose id begins like this.
    pub async fn find(&self, id_prefix: &str) -> Result<Backup, Error> {
        Ok(self.find_stored(id_prefix).await?.manifest.backup)
    }

    pub(crate) async fn find_stored(&self, id_prefix: &str) -> Result<Stored, Error> {
        let (mut found, skipped) = self.read_matching(id_prefix).await?;
        match found.pop() {
            Some(_) if !found.is_empty() || id_prefix.is_empty() => Err(Error::Invalid(format!(
                "`{id_prefix}` does not name one backup. Give more digits of its id"
            ))),
            Some(stored) => Ok(stored),
            None if !skipped.unreadable.is_empty() => Err(Error::unreadable(
                format!("snapshot {id_prefix}"),
                "it is damaged, or needs a newer release",
            )),
            None => Err(Error::UnknownBackup(id_prefix.into())),
        }
    }

    /// The backups whose ids begin like this, oldest first, and the other such snapshots.
    pub(crate) async fn read_backups(
        &self,
        id_prefix: &str,
    ) -> Result<(Vec<Stored>, Listing), Error> {
        let (files, broken) = try_join(self.store.list_files(FOLDER), self.marks(BROKEN)).await?;
        let cache = self.cache.clone();
        let mut files = blocking(move || {
            cache.retain(FOLDER, &files);
            Ok(files)
        })
        .await?;
        files.retain(|it| it.id.hex().starts_with(id_prefix.as_bytes()));
        let (mut backups, mut skipped) = (Vec::new(), Listing::default());
        let (index, shared) = (OnceCell::new(), Arc::default());
        let mut reads = FuturesUnordered::new();
        loop {
            while reads.len() < READS_MAX
                && let Some(file) = files.pop()
            {
                let read = self.read_backup(file, &index, &shared);
                reads.push(async move { (file.id, read.await) });
            }
            let Some((id, read)) = reads.next().await else {
                break;
            };
            match read {
                Ok(Some(mut stored)) => {
                    stored.manifest.backup.is_damaged = broken.binary_search(&id).is_ok();
                    backups.push(stored);
                }
                Ok(None) => skipped.foreign += 1,
                Err(Error::Unreadable { .. }) => skipped.unreadable.push(id.to_string()),
                Err(Error::UnknownBackup(_)) => {}
                Err(error) => return Err(error),
            }
        }
        backups.sort_by_cached_key(|it| {
            let it = &it.manifest.backup;
            (it.time_ms, it.snapshot.snapshot_id, it.id.clone())
        });
        Ok((backups, skipped))
    }

    async fn read_matching(&self, id_prefix: &str) -> Result<(Vec<Stored>, Listing), Error> {
        let (mut found, skipped) = self.read_backups(id_prefix).await?;
        if found.is_empty() && !id_prefix.is_empty() {
            found = self.read_backups("").await?.0;
            found.retain(|it| {
                it.manifest
                    .backup
                    .former_ids
                    .iter()
                    .any(|it| it.starts_with(id_prefix))
            });
        }
        Ok((found, skipped))
    }

    /// None for a snapshot that another program made.
    async fn read_backup(
        &self,
        listed: Listed,
        index: &OnceCell<Arc<Index>>,
        shared: &Arc<Mutex<Shared>>,
    ) -> Result<Option<Stored>, Error> {
        let (this, values, id) = (self.clone(), shared.clone(), listed.id);
        let cached = blocking(move || {
            let sealed = this.cache.get(FOLDER, listed.cache_key());
            let entry = sealed
                .and_then(|it| String::from_utf8(this.unseal(&it, 4 * FILE_BYTES_MAX).ok()?).ok());
            Ok(entry.and_then(|it| values.lock().parse(&it).ok()))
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
            file.isthmus = Some(Box::pin(self.read_manifest(index, file.tree)).await?);
        }
        let (this, values) = (self.clone(), shared.clone());
        blocking(move || {
            let entry = file.into_backup(id)?.map_or_else(|| line(&()), entry);
            this.cache
                .put(FOLDER, listed.cache_key(), &this.seal(entry.as_bytes()));
            values
                .lock()
                .parse(&entry)
                .map_err(|why| Error::unreadable(id, why))
        })
        .await
    }
}

fn entry(mut stored: Stored) -> String {
    let backup = &mut stored.manifest.backup;
    let (schedules, volumes) = (take(&mut backup.schedules), take(&mut backup.volumes));
    [line(&stored), line(&schedules)]
        .into_iter()
        .chain(volumes.iter().map(line))
        .collect()
}

fn line(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("our types have a JSON form") + "\n"
}

impl Shared {
    fn parse(&mut self, entry: &str) -> serde_json::Result<Option<Stored>> {
        let mut lines = entry.lines();
        let mut stored: Option<Stored> = serde_json::from_str(lines.next().unwrap_or_default())?;
        if let Some(backup) = stored.as_mut().map(|it| &mut it.manifest.backup) {
            backup.schedules = share(&mut self.schedules, lines.next().unwrap_or_default())?;
            backup.volumes = lines
                .map(|it| share(&mut self.volumes, it))
                .collect::<Result<_, _>>()?;
        }
        Ok(stored)
    }
}

fn share<T: DeserializeOwned>(
    known: &mut HashMap<String, Arc<T>>,
    json: &str,
) -> serde_json::Result<Arc<T>> {
    if let Some(value) = known.get(json) {
        return Ok(value.clone());
    }
    let value: Arc<T> = serde_json::from_str(json)?;
    known.insert(json.to_owned(), value.clone());
    Ok(value)
}
