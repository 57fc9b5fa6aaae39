//! Reads packs, and verifies their hashes and blobs.

use crate::error::Error;
use crate::id::{Hasher, Id};
use crate::index::Index;
use crate::meter::Meter;
use crate::pack::{BLOB_BYTES_MAX, Pack};
use crate::repository::Repository;
use crate::task::blocking;

const PIECE_BYTES: u64 = 4 << 20;

pub(crate) struct Verdict {
    pub pack: Id,
    pub is_intact: bool,
    /// The offsets of the blobs that can't be read.
    pub bad_blobs: Vec<u32>,
}

/// `bytes` is the size of the pack's file.
pub(crate) async fn verify(
    repository: &Repository,
    index: &Index,
    pack: Pack,
    bytes: u64,
    meter: &Meter,
) -> Result<Verdict, Error> {
    let attempt = || read(repository, index, pack.clone(), bytes, meter);
    index
        .reader
        .insist(pack.id, attempt, |it| it.is_intact)
        .await
}

async fn read(
    repository: &Repository,
    index: &Index,
    mut pack: Pack,
    bytes: u64,
    meter: &Meter,
) -> Result<Verdict, Error> {
    // Only trees and empty segments are larger. The pack's hash covers them.
    pack.blobs
        .retain(|it| it.length.max(it.uncompressed_length) <= BLOB_BYTES_MAX);
    pack.blobs.sort_unstable_by_key(|it| it.offset);
    let mut blobs = pack.blobs.into_iter().peekable();
    let (mut hasher, mut bad_blobs, mut start) = (Hasher::new(), Vec::new(), 0);
    while start < bytes {
        // A piece ends between blobs.
        let (mut end, mut inside) = (start + PIECE_BYTES, Vec::new());
        while let Some(blob) = blobs.next_if(|it| it.range().start < start + PIECE_BYTES) {
            end = end.max(blob.range().end);
            inside.push(blob);
        }
        let end = end.min(bytes);
        meter.pace(end - start).await;
        let (piece, key) = (
            index.reader.read(pack.id, start..end).await?,
            repository.key.clone(),
        );
        let verified = blocking(move || {
            hasher.update(&piece);
            for blob in inside {
                let at = blob.range().start.checked_sub(start);
                let sealed =
                    at.and_then(|at| piece.get(at as usize..)?.get(..blob.length as usize));
                if sealed.and_then(|it| blob.open(&key, it)).is_none() {
                    bad_blobs.push(blob.offset);
                }
            }
            Ok((hasher, bad_blobs))
        });
        (hasher, bad_blobs) = verified.await?;
        meter.tick();
        start = end;
    }
    bad_blobs.extend(blobs.map(|it| it.offset));
    Ok(Verdict {
        pack: pack.id,
        is_intact: bad_blobs.is_empty() && hasher.finish() == pack.id,
        bad_blobs,
    })
}
