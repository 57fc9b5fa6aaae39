//! A volume's chunks, in segments. An empty segment costs no work, and a compact backup stores it as one blob (decision 89).

use crate::chunks::{Grid, IdList};
use crate::error::Error;
use crate::id::Id;
use crate::pack::{Blob, COMPRESSION_LEVEL, Kind, Sealed};
use isthmus_repository_key::Key;
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::ops::Range;
use std::sync::Arc;

/// Part of the format. restic holds a few blobs in memory at once.
const SEGMENT_BYTES: u64 = 64 << 20;
/// The hash of that many zeroes.
pub(crate) const EMPTY_SEGMENT: Id = Id([
    0x3b, 0x6a, 0x07, 0xd0, 0xd4, 0x04, 0xfa, 0xb4, 0xe2, 0x3b, 0x6d, 0x34, 0xbc, 0x66, 0x96, 0xa6,
    0xa3, 0x12, 0xdd, 0x92, 0x82, 0x13, 0x32, 0x38, 0x5e, 0x5a, 0xf7, 0xc0, 0x1c, 0x42, 0x13, 0x51,
]);

/// The ids of a volume's chunks.
#[derive(Clone)]
pub(crate) struct Chunks {
    pub grid: Grid,
    pub ids: IdList,
    /// The segments that have data, each with the position of its first chunk in `ids`.
    pub positions: Arc<BTreeMap<u64, u64>>,
}

impl Grid {
    pub fn segments(self) -> Range<u64> {
        0..self.bytes.div_ceil(SEGMENT_BYTES)
    }

    /// A chunk's segment, and its number within that.
    pub fn locate(self, chunk: u64) -> (u64, u64) {
        let each = SEGMENT_BYTES / self.chunk_bytes;
        (chunk / each, chunk % each)
    }

    pub fn chunks_in(self, segment: u64) -> Range<u64> {
        let first = |segment: u64| {
            self.count()
                .min(segment * (SEGMENT_BYTES / self.chunk_bytes))
        };
        first(segment)..first(segment + 1)
    }

    fn is_whole(self, segment: u64) -> bool {
        (segment + 1) * SEGMENT_BYTES <= self.bytes
    }
}

impl Chunks {
    /// None unless the file's blobs fill the grid exactly. Blocks.
    pub fn of_file(grid: Grid, ids: IdList) -> Result<Option<Self>, Error> {
        let (zeroes, mut positions, mut chunk) = (grid.zeroes(), BTreeMap::new(), 0);
        for item in ids.iter_from(0) {
            let ((position, id), (segment, within)) = (item?, grid.locate(chunk));
            if id == EMPTY_SEGMENT {
                if within > 0 || !grid.is_whole(segment) {
                    return Ok(None);
                }
                chunk = grid.chunks_in(segment).end;
                continue;
            }
            if id != zeroes.id(chunk) {
                positions.insert(segment, position - within);
            }
            chunk += 1;
        }
        Ok((chunk == grid.count()).then(|| Self {
            grid,
            ids,
            positions: Arc::new(positions),
        }))
    }

    /// Whether [`EMPTY_SEGMENT`] can stand for the segment.
    pub fn is_empty(&self, segment: u64) -> bool {
        self.grid.is_whole(segment) && !self.positions.contains_key(&segment)
    }

    /// The number of blobs in its file.
    pub fn blob_count(&self, is_compact: bool) -> u64 {
        let empty = self
            .grid
            .segments()
            .filter(|it| is_compact && self.is_empty(*it));
        self.grid.count() - empty.count() as u64 * (SEGMENT_BYTES / self.grid.chunk_bytes - 1)
    }

    /// A segment's chunks, each with its number.
    pub fn segment(
        &self,
        segment: u64,
    ) -> Box<dyn Iterator<Item = Result<(u64, Id), Error>> + Send> {
        let (chunks, zeroes) = (self.grid.chunks_in(segment), self.grid.zeroes());
        let Some(position) = self.positions.get(&segment) else {
            return Box::new(chunks.map(move |it| Ok((it, zeroes.id(it)))));
        };
        let start = self.ids.range.start + position;
        let ids = IdList {
            file: self.ids.file.clone(),
            range: start..start + chunks.end - chunks.start,
        };
        Box::new(
            ids.iter_from(0)
                .map(move |it| it.map(|(at, id)| (chunks.start + at, id))),
        )
    }

    /// The chunks of the segments that have data.
    pub fn iter(&self) -> Box<dyn Iterator<Item = Result<(u64, Id), Error>> + Send> {
        let (this, segments) = (self.clone(), Vec::from_iter(self.positions.keys().copied()));
        Box::new(segments.into_iter().flat_map(move |it| this.segment(it)))
    }

    /// Where a chunk is in `ids`; none in an empty segment.
    pub fn position(&self, chunk: u64) -> Option<u64> {
        let (segment, within) = self.grid.locate(chunk);
        self.positions
            .get(&segment)
            .filter(|_| chunk < self.grid.count())
            .map(|it| it + within)
    }
}

/// The blob [`EMPTY_SEGMENT`]. Blocks.
pub(crate) fn seal_empty_segment(key: &Key) -> Result<Sealed, Error> {
    let packed = zstd::encode_all(io::repeat(0).take(SEGMENT_BYTES), COMPRESSION_LEVEL);
    let data = key.seal(&packed.map_err(Error::cache)?);
    let blob = Blob {
        id: EMPTY_SEGMENT,
        kind: Kind::Data,
        offset: 0,
        length: data.len() as u32,
        uncompressed_length: SEGMENT_BYTES as u32,
    };
    Ok(Sealed { blob, data })
}
