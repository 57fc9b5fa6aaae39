//! Keeps the last pieces of an image in memory, and reads ahead.
//!
//! A journal is replayed in thousands of small reads, one after the other. Each would otherwise cost a round trip.

use parking_lot::Mutex;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::thread;

const PIECE_BYTES: u64 = 256 << 10;
/// 32 MiB.
const PIECES_MAX: usize = 128;
/// Pieces that are fetched at once for a reader that moves forward.
const AHEAD: u64 = 16;
/// Such a reader may skip some pieces: ext4 first visits only its journal's descriptors, which are 1 MiB apart.
const STRIDE: u64 = 5;

/// `F` fetches a range of the image, given by its offset and length.
pub struct Cache<F> {
    fetch: F,
    image_bytes: u64,
    /// The most recently used last.
    pieces: Mutex<VecDeque<Arc<Piece>>>,
}

struct Piece {
    number: u64,
    /// Other readers wait while it is fetched. None if that has failed.
    data: OnceLock<Option<Vec<u8>>>,
}

impl<F: Fn(u64, u64) -> Option<Vec<u8>> + Sync> Cache<F> {
    pub fn new(image_bytes: u64, fetch: F) -> Self {
        Cache {
            fetch,
            image_bytes,
            pieces: Mutex::default(),
        }
    }

    /// Reads a range within the image. None if a piece of it can't be fetched, although the range itself may be sound.
    pub fn read(&self, offset: u64, length: u64) -> Option<Vec<u8>> {
        let end = offset + length;
        let pieces = self.reserve(offset / PIECE_BYTES..end.div_ceil(PIECE_BYTES));
        thread::scope(|scope| {
            let mut missing = pieces.iter().filter(|it| it.data.get().is_none());
            let own = missing.next()?;
            for piece in missing {
                // Without a thread, the piece is fetched when it is needed.
                let _ = thread::Builder::new().spawn_scoped(scope, || self.data(piece));
            }
            self.data(own)
        });
        let mut data = Vec::with_capacity(length as usize);
        for piece in pieces.iter().take_while(|it| it.number * PIECE_BYTES < end) {
            let (start, whole) = (piece.number * PIECE_BYTES, self.data(piece)?);
            let part =
                offset.saturating_sub(start) as usize..whole.len().min((end - start) as usize);
            data.extend_from_slice(&whole[part]);
        }
        Some(data)
    }

    /// Returns these pieces, and then those to read ahead.
    fn reserve(&self, mut numbers: Range<u64>) -> Vec<Arc<Piece>> {
        let mut pieces = self.pieces.lock();
        pieces.retain(|it| !matches!(it.data.get(), Some(None)));
        let has_any = |range: Range<u64>| pieces.iter().any(|it| range.contains(&it.number));
        // It takes two strides, because blkid probes at 1, 2 and 4 MiB.
        let moves_forward = (numbers.start.checked_sub(2 * STRIDE))
            .is_some_and(|at| has_any(at..at + STRIDE) && has_any(at + STRIDE..numbers.start));
        if moves_forward && numbers.clone().any(|it| !has_any(it..it + 1)) {
            let ahead = (numbers.start + AHEAD).min(self.image_bytes.div_ceil(PIECE_BYTES));
            numbers.end = numbers.end.max(ahead);
        }
        let reserved = Vec::from_iter(numbers.map(|number| {
            let known = pieces.iter().position(|it| it.number == number);
            let data = OnceLock::new();
            (known.and_then(|at| pieces.remove(at)))
                .unwrap_or_else(|| Arc::new(Piece { number, data }))
        }));
        pieces.extend(reserved.iter().cloned());
        let excess = pieces.len().saturating_sub(PIECES_MAX);
        pieces.drain(..excess);
        reserved
    }

    fn data<'a>(&self, piece: &'a Piece) -> Option<&'a [u8]> {
        let start = piece.number * PIECE_BYTES;
        let length = PIECE_BYTES.min(self.image_bytes - start);
        let fetch = || (self.fetch)(start, length).filter(|it| it.len() as u64 == length);
        piece.data.get_or_init(fetch).as_deref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

    const MIB: u64 = 1 << 20;
    const BLOCK: u64 = 4096;

    fn content(offset: u64, length: u64) -> Vec<u8> {
        let words = (offset..offset + length).step_by(8);
        words.flat_map(u64::to_le_bytes).collect()
    }

    /// Reads a block at each offset. Returns how many reads had to wait, and how many pieces were fetched.
    fn costs(offsets: impl IntoIterator<Item = u64>) -> (u64, u64) {
        let (mut waits, fetched) = (0, AtomicU64::new(0));
        let cache = Cache::new(1 << 40, |_, length| {
            fetched.fetch_add(1, Relaxed);
            Some(vec![0; length as usize])
        });
        for offset in offsets {
            let before = fetched.load(Relaxed);
            cache.read(offset, BLOCK).unwrap();
            waits += u64::from(fetched.load(Relaxed) > before);
            assert!(cache.pieces.lock().len() <= PIECES_MAX);
        }
        (waits, fetched.into_inner())
    }

    #[test]
    fn a_journal_takes_few_round_trips_and_a_probe_fetches_nothing_extra() {
        let journal = 1024 * MIB..1088 * MIB;
        for step in [BLOCK, MIB] {
            let (waits, fetched) = costs(journal.clone().step_by(step as usize));
            assert!(waits < 24 && fetched < 256 + AHEAD, "{waits}, {fetched}");
        }
        assert_eq!(
            costs([0, MIB / 4, MIB / 2, MIB, 2 * MIB, 4 * MIB, 0]),
            (6, 6)
        );
    }

    #[test]
    fn any_range_has_the_images_content_up_to_its_end() {
        let bytes = 5 * MIB + BLOCK;
        let cache = Cache::new(bytes, |offset, length| {
            assert!(offset + length <= bytes);
            Some(content(offset, length))
        });
        for offset in (0..bytes).step_by(37 * BLOCK as usize).chain([5 * MIB]) {
            for length in [BLOCK, 129 * BLOCK].map(|it| it.min(bytes - offset)) {
                assert!(cache.read(offset, length) == Some(content(offset, length)));
            }
        }
    }

    #[test]
    fn a_failed_piece_fails_only_its_own_reads_and_is_fetched_again() {
        let (bad, fails) = (4 * MIB, AtomicBool::new(true));
        let cache = Cache::new(8 * MIB, |offset, length| {
            (offset != bad || !fails.load(Relaxed)).then(|| content(offset, length))
        });
        for offset in (0..8 * MIB).step_by(PIECE_BYTES as usize) {
            assert_eq!(cache.read(offset, BLOCK).is_none(), offset == bad);
        }
        fails.store(false, Relaxed);
        assert_eq!(cache.read(bad, BLOCK), Some(content(bad, BLOCK)));
    }
}
