//! Each pack's header lists its blobs, so the index can be derived from the packs.

use super::file::{from_cached, to_cached};
use super::reader::PackReader;
use crate::error::Error;
use crate::pack::{self, Pack};
use crate::repository::Repository;
use crate::store::listed::{Listed, reread};
use crate::task::blocking;

/// In the cache.
pub(super) const FOLDER: &str = "headers";
/// Holds the header of a pack with 400 blobs.
const TAIL_BYTES: u64 = 16 << 10;
/// restic's limit.
const HEADER_BYTES_MAX: u64 = 16 << 20;

/// None if the pack is gone, or its header is damaged.
pub(super) async fn read(
    repository: &Repository,
    reader: &PackReader,
    listed: Listed,
) -> Result<Option<Pack>, Error> {
    let cache = repository.cache.clone();
    let cached = blocking(move || {
        Ok(cache
            .get(FOLDER, listed.cache_key())
            .and_then(|it| from_cached(&it)?.pop()))
    });
    if let Some(pack) = cached.await? {
        return Ok(Some(pack));
    }
    let Some(pack) = reread(|| download(repository, reader, listed), Option::is_some).await? else {
        return Ok(None);
    };
    let cache = repository.cache.clone();
    blocking(move || {
        cache.put(
            FOLDER,
            listed.cache_key(),
            &to_cached(std::slice::from_ref(&pack)),
        );
        Ok(Some(pack))
    })
    .await
}

async fn download(
    repository: &Repository,
    reader: &PackReader,
    Listed { id, bytes, .. }: Listed,
) -> Result<Option<Pack>, Error> {
    let mut tail = reader
        .read(id, bytes.saturating_sub(TAIL_BYTES)..bytes)
        .await?;
    let length = tail
        .last_chunk()
        .map(|it| u64::from(u32::from_le_bytes(*it)) + 4);
    let Some(length) = length.filter(|it| *it <= bytes.min(HEADER_BYTES_MAX)) else {
        return Ok(None);
    };
    if length > TAIL_BYTES {
        tail = reader.read(id, bytes - length..bytes).await?;
    }
    let start = tail.len().checked_sub(length as usize);
    let blobs =
        start.and_then(|start| pack::parse_header(&repository.key, &tail[start..tail.len() - 4]));
    Ok(blobs
        .map(|blobs| Pack { id, blobs })
        .filter(|it| it.bytes() == bytes))
}
