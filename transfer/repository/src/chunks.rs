//! How a volume is cut into chunks, and lists of their ids in scratch files.

use crate::error::Error;
use crate::id::Id;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

pub(crate) const BLOCK_BYTES: usize = 4096;
const CHUNK_BYTES_MIN: u64 = 64 << 10;
const CHUNK_BYTES_MAX: u64 = 4 << 20;
/// The JSON of more would not fit in a blob.
pub(crate) const CHUNKS_MAX: u64 = 60_000_000;

/// A volume's size and its chunks' size. The last chunk may be short.
#[derive(Clone, Copy)]
pub(crate) struct Grid {
    pub bytes: u64,
    pub chunk_bytes: u64,
}

/// The ids of a grid's chunks that are all zeroes.
#[derive(Clone, Copy)]
pub(crate) struct Zeroes {
    whole: Id,
    last: Id,
    count: u64,
}

/// Ids in a part of a scratch file.
#[derive(Clone)]
pub(crate) struct IdList {
    pub file: Arc<File>,
    /// Counted in ids.
    pub range: Range<u64>,
}

impl Grid {
    /// Small chunks make scattered changes cheap, but every backup lists all chunks (decision 70).
    pub fn for_volume(bytes: u64) -> Self {
        let for_count = |count: u64| bytes.div_ceil(count).next_power_of_two();
        let usual = for_count(1 << 16).clamp(CHUNK_BYTES_MIN, 1 << 20);
        Self {
            bytes,
            chunk_bytes: usual.max(for_count(1 << 20)).min(CHUNK_BYTES_MAX),
        }
    }

    /// None if a backup can't have these sizes.
    pub fn checked(bytes: u64, chunk_bytes: u64) -> Option<Self> {
        let is_valid = chunk_bytes.is_power_of_two()
            && (BLOCK_BYTES as u64..=CHUNK_BYTES_MAX).contains(&chunk_bytes)
            && bytes.is_multiple_of(BLOCK_BYTES as u64)
            && bytes / chunk_bytes <= CHUNKS_MAX;
        is_valid.then_some(Self { bytes, chunk_bytes })
    }

    pub fn count(self) -> u64 {
        self.bytes.div_ceil(self.chunk_bytes)
    }

    pub fn range(self, chunk: u64) -> Range<u64> {
        let offset = |chunk: u64| (chunk * self.chunk_bytes).min(self.bytes);
        offset(chunk)..offset(chunk + 1)
    }

    pub fn length(self, chunk: u64) -> u64 {
        let range = self.range(chunk);
        range.end - range.start
    }

    pub fn zeroes(self) -> Zeroes {
        /// Chunks have at most 1,025 different lengths.
        static BY_LENGTH: Mutex<BTreeMap<u64, Id>> = Mutex::new(BTreeMap::new());
        let of = |chunk| {
            *BY_LENGTH
                .lock()
                .entry(self.length(chunk))
                .or_insert_with_key(|length| Id::of(&vec![0; *length as usize]))
        };
        Zeroes {
            whole: of(0),
            last: of(self.count().saturating_sub(1)),
            count: self.count(),
        }
    }
}

impl Zeroes {
    pub fn id(&self, chunk: u64) -> Id {
        if chunk + 1 == self.count {
            self.last
        } else {
            self.whole
        }
    }
}

impl IdList {
    pub fn len(&self) -> u64 {
        self.range.end - self.range.start
    }

    /// The ids from a position on, each with its position. Reads ahead.
    pub fn iter_from(
        &self,
        first: u64,
    ) -> impl Iterator<Item = Result<(u64, Id), Error>> + Send + use<> {
        const PAGE_IDS: u64 = 2048;
        let (list, mut page) = (self.clone(), Vec::new());
        (first..self.len()).map(move |at| {
            let within = ((at - first) % PAGE_IDS) as usize;
            if within == 0 {
                page.resize(PAGE_IDS.min(list.len() - at) as usize, [0; 32]);
                let read = list
                    .file
                    .read_exact_at(page.as_flattened_mut(), (list.range.start + at) * 32);
                read.map_err(Error::cache)?;
            }
            Ok((at, Id(page[within])))
        })
    }

    pub fn get(&self, at: u64) -> Result<Id, Error> {
        let mut id = [0; 32];
        let read = self
            .file
            .read_exact_at(&mut id, (self.range.start + at) * 32);
        read.map(|()| Id(id)).map_err(Error::cache)
    }

    pub fn set(&self, at: u64, id: Id) -> Result<(), Error> {
        assert!(at < self.len(), "id {at} of {}", self.len());
        let written = self.file.write_all_at(&id.0, (self.range.start + at) * 32);
        written.map_err(Error::cache)
    }
}

pub(crate) fn is_zero(data: &[u8]) -> bool {
    data.chunks(BLOCK_BYTES)
        .all(|block| *block == [0; BLOCK_BYTES][..block.len()])
}

/// Adds a range behind the others. Once the list is full, its last range grows to cover the rest.
pub(crate) fn add_range(ranges: &mut Vec<Range<u64>>, range: Range<u64>) {
    const RANGES_MAX: usize = 1000;
    let is_full = ranges.len() >= RANGES_MAX;
    match ranges.last_mut() {
        Some(last) if is_full || last.end == range.start => last.end = range.end,
        _ => ranges.push(range),
    }
}
