//! Index files: restic's JSON in the store, and a binary form in the cache.

use crate::error::Error;
use crate::id::Id;
use crate::lock::Lock;
use crate::pack::{Blob, Pack};
use crate::repository::Repository;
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
    id: Id,
    use_cache: bool,
) -> Result<Option<Vec<Pack>>, Error> {
    let cache = repository.cache.clone();
    if use_cache {
        let cache = cache.clone();
        let cached = blocking(move || Ok(cache.get(FOLDER, id).and_then(|it| from_cached(&it))));
        if let Some(packs) = cached.await? {
            return Ok(Some(packs));
        }
    }
    let Some(file) = repository
        .load::<IndexFile>(format!("{FOLDER}/{id}"), BYTES_MAX)
        .await?
    else {
        return Ok(None);
    };
    blocking(move || {
        let packs = file.packs.unwrap_or_default();
        cache.put(FOLDER, id, &to_cached(&packs));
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
        let cached = to_cached(&packs);
        let file = repository.encode(&IndexFile { packs: Some(packs) });
        let id = Id::of(&file);
        repository.cache.put(FOLDER, id, &cached);
        Ok((id, file))
    });
    let (id, file) = encoded.await?;
    let bytes = file.len() as u64;
    lock.put(format!("{FOLDER}/{id}"), file).await?;
    Ok((id, bytes))
}

/// For each pack: its id, the number of blobs as u32, and the blobs.
fn to_cached(packs: &[Pack]) -> Vec<u8> {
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

fn from_cached(mut bytes: &[u8]) -> Option<Vec<Pack>> {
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
