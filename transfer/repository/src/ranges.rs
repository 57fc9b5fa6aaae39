//! Reads ranges of one volume in a backup, in any order. Only the chunks that hold them are downloaded.

use crate::chunks::Zeroes;
use crate::error::Error;
use crate::fetch::fetch;
use crate::id::Id;
use crate::index::Index;
use crate::meter::Meter;
use crate::repository::Repository;
use crate::restore::RELOADS_MAX;
use crate::segments::Chunks;
use bytes::Bytes;
use futures_util::future::try_join_all;
use futures_util::lock::Mutex;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

/// A file system reads a chunk in many small pieces, so the last ones are kept.
const CACHE_BYTES: u64 = 16 << 20;

/// Empty until the chunk is downloaded. Other readers of that chunk wait for the lock meanwhile.
type Slot = Arc<Mutex<Option<Bytes>>>;

/// One volume of a backup. It takes no lock: it verifies every chunk, and follows a prune that moves one.
pub struct RangeReader {
    repository: Repository,
    volume: String,
    chunks: Chunks,
    zeroes: Zeroes,
    index: Mutex<Arc<Index>>,
    /// The most recently used last.
    cache: parking_lot::Mutex<VecDeque<(Id, Slot)>>,
}

impl Repository {
    /// Opens the volume of this name in the backup with this id.
    pub async fn open_ranges(&self, id: &str, volume: &str) -> Result<RangeReader, Error> {
        let (chunks, index) = self.chunks_of(id, volume).await?;
        Ok(RangeReader {
            repository: self.clone(),
            volume: volume.to_owned(),
            zeroes: chunks.grid.zeroes(),
            chunks,
            index: Mutex::new(index),
            cache: parking_lot::Mutex::default(),
        })
    }
}

impl RangeReader {
    /// Reads a range, which the caller keeps short. Several reads may run at once.
    pub async fn read(&self, offset: u64, length: u64) -> Result<Vec<u8>, Error> {
        let grid = self.chunks.grid;
        let end = offset.checked_add(length).filter(|end| *end <= grid.bytes);
        let end = end.ok_or_else(|| {
            Error::Invalid(format!(
                "volume {} has only {} bytes",
                self.volume, grid.bytes
            ))
        })?;
        let numbers = offset / grid.chunk_bytes..end.div_ceil(grid.chunk_bytes);
        let chunks = try_join_all(numbers.clone().map(|it| self.chunk(it))).await?;
        let mut data = vec![0; length as usize];
        for (whole, chunk) in numbers.map(|it| grid.range(it)).zip(chunks) {
            let Some(chunk) = chunk else { continue };
            let part = whole.start.max(offset)..whole.end.min(end);
            let after = |start: u64| (part.start - start) as usize..(part.end - start) as usize;
            data[after(offset)].copy_from_slice(&chunk[after(whole.start)]);
        }
        Ok(data)
    }

    /// None for zeroes.
    async fn chunk(&self, number: u64) -> Result<Option<Bytes>, Error> {
        let id = (self.chunks.position(number)).map(|it| self.chunks.ids.get(it));
        let Some(id) = id.transpose()?.filter(|it| *it != self.zeroes.id(number)) else {
            return Ok(None);
        };
        let (slot, range) = (self.slot(id), self.chunks.grid.range(number));
        let mut slot = slot.lock().await;
        if slot.is_none() {
            *slot = Some(self.download(id, range.clone()).await?);
        }
        match &*slot {
            Some(data) if data.len() as u64 == range.end - range.start => Ok(Some(data.clone())),
            _ => Err(self.damage(range, "a chunk has the wrong length".to_owned())),
        }
    }

    fn slot(&self, id: Id) -> Slot {
        let mut cache = self.cache.lock();
        let known = cache.iter().position(|it| it.0 == id);
        let slot = known.and_then(|at| cache.remove(at)).map(|it| it.1);
        let slot = slot.unwrap_or_default();
        cache.push_back((id, Arc::clone(&slot)));
        if cache.len() as u64 * self.chunks.grid.chunk_bytes > CACHE_BYTES {
            cache.pop_front();
        }
        slot
    }

    async fn download(&self, id: Id, range: Range<u64>) -> Result<Bytes, Error> {
        let (repository, meter) = (&self.repository, Meter::new(None));
        for _ in 0..RELOADS_MAX {
            let index = Arc::clone(&*self.index.lock().await);
            let mut fetched =
                fetch(repository, &index, vec![id], self.chunks.grid.chunk_bytes).await?;
            if let Some(data) = fetched.blobs.remove(&id) {
                return Ok(data);
            }
            if !index.is_outdated(repository).await? {
                if let Err(error) = index.report_damage(repository, &meter).await {
                    tracing::warn!(%error, "can't mark a pack as damaged");
                }
                return Err(match fetched.bad_packs.first() {
                    Some(pack) => self.damage(range, index.reader.describe(*pack)),
                    None => Error::Invalid(
                        "no pack has this data: the backup was deleted, or needs domain-ctl check repository".to_owned(),
                    ),
                });
            }
            let mut newest = self.index.lock().await;
            if Arc::ptr_eq(&newest, &index) {
                *newest = Index::load(repository, &meter).await?;
            }
        }
        Err(Error::LockLost)
    }

    fn damage(&self, range: Range<u64>, why: String) -> Error {
        Error::Damaged {
            volume: self.volume.clone(),
            ranges: vec![range],
            why,
        }
    }
}
