//! Compares two images by the hashes of their chunks, where they have no common base. Empty space is not read.

use crate::volume::{Change, Changes, Image, VolumeError};
use bytes::Bytes;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The unit of a comparison. Its hash adds 0.02 % to the link.
pub const CHUNK_BYTES: u64 = 256 << 10;
/// Chunks with data in one page: 32 MiB, which a slow disk reads within one request's time.
const PAGE_CHUNKS: usize = 128;
const READS_MAX: usize = 8;
/// Stands for the hash of a chunk with a bad block, and equals no other.
const UNREADABLE: &str = "unreadable";

/// One page of an image's hashes. This is a released format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digests {
    /// By offset: the first 128 bits of the BLAKE3 hash of each chunk without its trailing zeroes, in hex. Chunks of zeroes are left out.
    pub chunks: BTreeMap<u64, String>,
    /// Where the next page begins; none after the last.
    pub next: Option<u64>,
}

/// The page that begins with the chunk at `offset`.
///
/// # Errors
/// The image can't be read.
pub async fn digests<I: Image>(image: &I, offset: u64) -> Result<Digests, VolumeError> {
    let start = offset - offset % CHUNK_BYTES;
    if start >= image.bytes() {
        return Ok(Digests::default());
    }
    let page = image.changes(None, start).await?;
    // The list may end within a chunk, so that one counts as data.
    let data = (page.ranges.iter().filter(|it| !it.is_zero)).map(|it| (it.offset, it.length));
    let data = data.chain(
        page.next
            .filter(|it| it % CHUNK_BYTES > 0)
            .map(|it| (it, 1)),
    );
    let mut offsets = BTreeSet::new();
    for (at, length) in data {
        if offsets.len() <= PAGE_CHUNKS {
            let chunks = (at - at % CHUNK_BYTES..at + length).step_by(CHUNK_BYTES as usize);
            offsets.extend(chunks.take(PAGE_CHUNKS + 1));
        }
    }
    let next = (offsets.iter().nth(PAGE_CHUNKS).copied())
        .or(page.next.map(|it| it.next_multiple_of(CHUNK_BYTES)));
    let hashed = stream::iter(offsets.into_iter().take(PAGE_CHUNKS)).map(|at| async move {
        match image
            .read(at, CHUNK_BYTES.min(image.bytes().saturating_sub(at)))
            .await
        {
            Ok(data) => Ok(hash(&data).map(|it| (at, it))),
            Err(VolumeError::Failed(_)) => Ok(Some((at, UNREADABLE.to_owned()))),
            Err(error) => Err(error),
        }
    });
    let chunks: Vec<_> = hashed.buffered(READS_MAX).boxed().try_collect().await?;
    let chunks = chunks.into_iter().flatten().collect();
    Ok(Digests { chunks, next })
}

/// The chunks from `offset` on in which two pages differ, as far as both reach, in a volume of `bytes` bytes. A change is a zero one if
/// `theirs` has no data there.
///
/// # Errors
/// `theirs` makes no progress.
pub fn differing(
    ours: &Digests,
    theirs: &Digests,
    offset: u64,
    bytes: u64,
) -> Result<Changes, VolumeError> {
    let end = [ours.next, theirs.next]
        .into_iter()
        .flatten()
        .fold(bytes, u64::min);
    let is_aligned = theirs
        .chunks
        .keys()
        .chain(&theirs.next)
        .all(|it| it % CHUNK_BYTES == 0);
    if (end <= offset && end < bytes) || !is_aligned || theirs.chunks.len() > PAGE_CHUNKS {
        return Err(VolumeError::Failed(
            "the peer's list of hashes is invalid".to_owned(),
        ));
    }
    let offsets = BTreeSet::from_iter(ours.chunks.keys().chain(theirs.chunks.keys()).copied());
    let ranges = offsets.into_iter().filter(|it| *it < end).filter_map(|at| {
        let (own, other) = (ours.chunks.get(&at), theirs.chunks.get(&at));
        let (start, stop) = (at.max(offset), end.min(at + CHUNK_BYTES));
        let differs = own != other || own.is_some_and(|it| it == UNREADABLE);
        (differs && start < stop).then(|| Change {
            offset: start,
            length: stop - start,
            is_zero: other.is_none(),
        })
    });
    Ok(Changes {
        ranges: ranges.collect(),
        next: (end < bytes).then_some(end),
    })
}

/// An image whose changes are the chosen ranges, if there are any.
pub struct Chosen<I> {
    /// The image.
    pub image: I,
    /// Offsets and lengths within it, in ascending order.
    pub ranges: Option<Vec<[u64; 2]>>,
}

impl<I: Image> Image for Chosen<I> {
    fn bytes(&self) -> u64 {
        self.image.bytes()
    }

    async fn changes(&self, base: Option<u64>, offset: u64) -> Result<Changes, VolumeError> {
        let Some(ranges) = &self.ranges else {
            return self.image.changes(base, offset).await;
        };
        let ranges = ranges.iter().filter_map(|&[at, length]| {
            let (start, end) = (at.max(offset), at.saturating_add(length));
            (start < end).then(|| Change {
                offset: start,
                length: end - start,
                is_zero: false,
            })
        });
        Ok(Changes {
            ranges: ranges.collect(),
            next: None,
        })
    }

    async fn read(&self, offset: u64, length: u64) -> Result<Bytes, VolumeError> {
        self.image.read(offset, length).await
    }
}

fn hash(data: &[u8]) -> Option<String> {
    let last = data.iter().rposition(|it| *it != 0)?;
    Some(blake3::hash(&data[..=last]).to_hex()[..32].to_owned())
}
