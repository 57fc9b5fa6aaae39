//! Index files: restic's JSON in the store, and a binary form in the cache.

use crate::error::Error;
use crate::id::Id;
use crate::lock::Lock;
use crate::meter::Meter;
use crate::pack::{Blob, Pack};
use crate::repository::Repository;
use crate::store::listed::Listed;
use crate::task::blocking;
use serde::{Deserialize, Serialize};

pub(crate) const FOLDER: &str = "index";
/// We start another file after that many blobs, which are 5 MiB of JSON.
pub(crate) const BLOBS_MAX: usize = 32_768;
/// restic's files have up to 25 MiB of JSON.
const BYTES_MAX: u64 = 48 << 20;

#[derive(Serialize, Deserialize)]
struct IndexFile {
    packs: Option<Vec<Pack>>,
}

/// None if the file is missing.
pub(crate) async fn read(
    repository: &Repository,
    listed: Listed,
    use_cache: bool,
) -> Result<Option<Vec<Pack>>, Error> {
    let (cache, id, key) = (repository.cache.clone(), listed.id, listed.cache_key());
    if use_cache {
        let cache = cache.clone();
        let cached = blocking(move || Ok(cache.get(FOLDER, key).and_then(|it| from_cached(&it))));
        if let Some(packs) = cached.await? {
            return Ok(Some(packs));
        }
    }
    let Some(file) = repository
        .load_listed::<IndexFile>(format!("{FOLDER}/{id}"), BYTES_MAX)
        .await?
    else {
        return Ok(None);
    };
    blocking(move || {
        let packs = file.packs.unwrap_or_default();
        cache.put(FOLDER, key, &to_cached(&packs));
        Ok(Some(packs))
    })
    .await
}

/// Returns the file's id and size.
pub(crate) async fn write(
    repository: &Repository,
    lock: &Lock,
    packs: Vec<Pack>,
) -> Result<(Id, u64), Error> {
    let repository = repository.clone();
    let encoded = blocking(move || {
        let file = repository.encode(&IndexFile { packs: Some(packs) });
        let id = Id::of(&file);

        Ok((id, file))
    });
    let (id, file) = encoded.await?;
    let bytes = file.len() as u64;
    lock.put(format!("{FOLDER}/{id}"), file).await?;
    Ok((id, bytes))
}

/// Collects packs into index files of the usual size.
pub(crate) struct Writer<'a> {
    repository: &'a Repository,
    lock: &'a Lock,
    meter: &'a Meter,
    waiting: Vec<Pack>,
    waiting_blobs: usize,
}

impl<'a> Writer<'a> {
    pub fn new(repository: &'a Repository, lock: &'a Lock, meter: &'a Meter) -> Self {
        Self {
            repository,
            lock,
            meter,
            waiting: Vec::new(),
            waiting_blobs: 0,
        }
    }

    pub async fn add(&mut self, pack: Pack) -> Result<(), Error> {
        self.waiting_blobs += pack.blobs.len();
        self.waiting.push(pack);
        match self.waiting_blobs < BLOBS_MAX {
            true => Ok(()),
            false => self.flush().await,
        }
    }

    pub async fn flush(&mut self) -> Result<(), Error> {
        if !self.waiting.is_empty() {
            self.lock.confirm().await?;
            self.waiting_blobs = 0;
            let (_, bytes) = write(
                self.repository,
                self.lock,
                std::mem::take(&mut self.waiting),
            )
            .await?;
            self.meter.stored(bytes);
        }
        Ok(())
    }
}

/// For each pack: its id, the number of blobs as u32, and the blobs.
pub(super) fn to_cached(packs: &[Pack]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for pack in packs {
        bytes.extend_from_slice(&pack.id.0);
        bytes.extend_from_slice(&(pack.blobs.len() as u32).to_le_bytes());
        for blob in &pack.blobs {
            bytes.extend_from_slice(&blob.to_bytes());
        }
    }
    bytes
}

pub(super) fn from_cached(mut bytes: &[u8]) -> Option<Vec<Pack>> {
    let mut packs = Vec::new();
    while let Some((id, rest)) = bytes.split_first_chunk() {
        let (count, rest) = rest.split_first_chunk()?;
        let (blobs, rest) =
            rest.split_at_checked(u32::from_le_bytes(*count) as usize * Blob::BYTES)?;
        packs.push(Pack {
            id: Id(*id),
            blobs: blobs.chunks(Blob::BYTES).map(Blob::from_bytes).collect(),
        });
        bytes = rest;
    }
    Some(packs)
}
