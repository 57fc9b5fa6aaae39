//! Blocks that went bad at the primary while no other member had them. They keep nobody from joining: their headers still know what they must have
//! for checksums.
//!
//! Where this replica has that, its block is the good one, and the primary mends its own from it once both are members. Where it has something
//! else, the block is lost: it becomes as bad here as it is there, so that reads of it fail at both (fault row 12), until something is written to it.

use super::Question;
use crate::wire::Payload;
use bytes::Bytes;
use isthmus_engine::{BLOCK_BYTES, BlockRange, Seq};

static ZERO_BLOCK: [u8; BLOCK_BYTES as usize] = [0; BLOCK_BYTES as usize];

impl Question {
    /// Which blocks are bad, by their place in the range.
    pub(super) fn bad(&self, mask: u64) -> impl Iterator<Item = usize> + use<> {
        (0..self.range.count as usize).filter(move |index| mask & (1 << index) != 0)
    }

    /// What is to be written over blocks that are lost. `expected`: the checksums that bad blocks must have, a u32 each. None where it is not known yet
    /// what is lost: another member may have them, or this replica has not looked at its own.
    pub(super) fn lost(&self, mask: u64, expected: &[u8]) -> Option<Vec<(BlockRange, Payload)>> {
        let (expected, _) = expected.as_chunks::<4>();
        if mask != 0 && (expected.is_empty() || self.checksums.is_empty()) {
            return None;
        }
        let expected = expected.iter().map(|bytes| u32::from_le_bytes(*bytes));
        let lost = self.bad(mask).zip(expected).filter(|(index, expected)| {
            // What a record has brought meanwhile is good, or followed by what makes it so.
            self.newer[*index] == Seq::ZERO && self.checksums[*index] != Some(*expected)
        });
        let lost = lost.map(|(index, expected)| {
            // Zeroes that don't have this checksum: bad, as there.
            let payload = Payload {
                data: Bytes::from_static(&ZERO_BLOCK),
                checksums: [expected].into(),
            };
            (BlockRange::new(self.range.start + index as u64, 1), payload)
        });
        Some(lost.collect())
    }
}
