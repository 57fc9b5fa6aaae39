//! Which blocks a change needs space for. Above an image, clearing a part of an extent needs some, too: a header has to say so.

use super::pieces::{Written, written};
use crate::output::ClientRequest;
use crate::replica::Replica;
use isthmus_engine::{BLOCK_BYTES, BlockRange, Entry, RecordKind};
use isthmus_volume::EXTENT_BLOCKS;

const EXTENT_BYTES: u64 = EXTENT_BLOCKS * BLOCK_BYTES;

impl<R> Replica<R> {
    #[inline]
    pub(super) fn claims(&self, request: &ClientRequest) -> Written {
        match *request {
            ClientRequest::Zero { offset, length } | ClientRequest::Trim { offset, length }
                if length > 0 && self.clears_need_space() =>
            {
                ends(offset, offset + length)
            }
            _ => written(request),
        }
    }

    #[inline]
    pub(in crate::replica) fn claims_of(&self, entry: Entry) -> Written {
        let range = entry.range;
        match entry.kind {
            RecordKind::Write => Written::of(std::iter::once(range)),
            RecordKind::Clear if self.clears_need_space() => {
                ends(range.start * BLOCK_BYTES, range.end() * BLOCK_BYTES)
            }
            RecordKind::Clear | RecordKind::Cut { .. } => Written::of(std::iter::empty()),
        }
    }

    fn clears_need_space(&self) -> bool {
        let is_cut = |kind| matches!(kind, RecordKind::Cut { .. });
        self.store.is_layered()
            && (self.store.live().low > 0 || self.window.in_doubt().any(|it| is_cut(it.entry.kind)))
    }
}

/// The first and the last block of some bytes, each unless an extent ends with it.
fn ends(start: u64, end: u64) -> Written {
    let ends = [(start, start), (end, end - 1)].into_iter();
    let within = ends.filter(|(edge, _)| !edge.is_multiple_of(EXTENT_BYTES));
    Written::of(within.map(|(_, byte)| BlockRange::new(byte / BLOCK_BYTES, 1)))
}

/// A trim of whole extents only, which needs no space. A trim is a hint, and must not fail on a full disk.
pub(super) fn without_claims(request: &ClientRequest) -> Option<ClientRequest> {
    let ClientRequest::Trim { offset, length } = *request else {
        return None;
    };
    let start = offset.next_multiple_of(EXTENT_BYTES);
    Some(ClientRequest::Trim {
        offset: start,
        length: (offset + length).saturating_sub(start) / EXTENT_BYTES * EXTENT_BYTES,
    })
}
