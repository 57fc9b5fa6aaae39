//! Writes of a part of a block.
//!
//! Records are whole blocks. A write that covers a part of a block is *merged*: the block is locked, whatever was ordered for it before is
//! committed, it is read, and ordered as a whole. Requests that touch a locked block wait behind.

use super::overlay::Over;
use super::pieces::span;
use crate::output::ClientRequest;
use crate::replica::health::Reader;
use crate::replica::store_work::StoreWork;
use crate::replica::{Context, Replica};
use crate::wire::Payload;
use bytes::{Bytes, BytesMut};
use isthmus_engine::{BLOCK_BYTES, BlockRange, RecordKind};
use std::collections::{BTreeMap, BTreeSet};

/// A write of a part of one block.
#[derive(Debug)]
struct Merge {
    request: u64,
    block: u64,
    at: usize,
    data: Bytes,
    reading: bool,
    /// As for a read.
    over: Over,
}

impl Merge {
    /// The block that it will write.
    fn range(&self) -> BlockRange {
        BlockRange::new(self.block, 1)
    }
}

/// The merges under way, and their blocks.
#[derive(Debug, Default)]
pub(in crate::replica) struct Merges {
    open: BTreeMap<u64, Merge>,
    locked: BTreeSet<u64>,
}

impl Merges {
    #[inline]
    pub fn count(&self) -> usize {
        self.open.len()
    }

    /// The blocks that they will write.
    pub fn ranges(&self) -> impl Iterator<Item = BlockRange> {
        self.open.values().map(Merge::range)
    }

    #[inline]
    pub(super) fn is_locked(&self, request: &ClientRequest) -> bool {
        let Some((offset, length)) = span(request) else {
            return false;
        };
        length > 0
            && self
                .locked
                .range(offset / BLOCK_BYTES..=(offset + length - 1) / BLOCK_BYTES)
                .next()
                .is_some()
    }

    /// Ends them all. Returns the request of each.
    pub(super) fn abandon(&mut self) -> impl Iterator<Item = u64> + use<> {
        let merges = std::mem::take(self).open;
        merges.into_values().map(|merge| merge.request)
    }

    fn insert(&mut self, id: u64, merge: Merge) {
        let fresh = self.locked.insert(merge.block);
        assert!(
            fresh,
            "a request that touches a locked block waits, and its own two parts are of two blocks"
        );
        self.open.insert(id, merge);
    }

    fn remove(&mut self, id: u64) -> Option<Merge> {
        let merge = self.open.remove(&id)?;
        self.locked.remove(&merge.block);
        Some(merge)
    }
}

impl<R> Replica<R> {
    /// A request writes `data` into a block, from byte `at` on.
    pub(super) fn begin_merge(&mut self, request: u64, block: u64, at: usize, data: Bytes) {
        self.requests.hold(request);
        let id = self.works.number();
        let merge = Merge {
            request,
            block,
            at,
            data,
            reading: false,
            over: Over::default(),
        };
        self.merges.insert(id, merge);
        self.merge_may_go_on(id);
    }

    /// Merges whose block has no record any more that is not answered are read.
    pub(in crate::replica) fn merges_may_go_on(&mut self) {
        let waiting: Vec<u64> = self
            .merges
            .open
            .iter()
            .filter(|(_, merge)| !merge.reading)
            .map(|(id, _)| *id)
            .collect();
        for id in waiting {
            self.merge_may_go_on(id);
        }
    }

    fn merge_may_go_on(&mut self, id: u64) {
        let Some(merge) = self.merges.open.get_mut(&id) else {
            return;
        };
        let block = BlockRange::new(merge.block, 1);
        let answered = self.engine.answered();
        if merge.reading
            || self.window.in_doubt().any(|doubtful| {
                doubtful.entry.position.seq > answered && doubtful.entry.range.overlaps(block)
            })
        {
            return;
        }
        merge.reading = true;
        merge.over = Over::of(&self.window, self.engine.answered(), block);
        let op = self.works.begin(StoreWork::MergeRead { id, again: false });
        self.store.read(op, block);
    }

    /// What was bad in a merge's block is mended, or can't be.
    pub(in crate::replica) fn merge_again(&mut self, id: u64) {
        if let Some(merge) = self.merges.open.get_mut(&id) {
            let block = merge.range();
            merge.over = Over::of(&self.window, self.engine.answered(), block);
            let op = self.works.begin(StoreWork::MergeRead { id, again: true });
            self.store.read(op, block);
        }
    }

    pub(in crate::replica) fn merge_read_done(
        &mut self,
        context: &mut Context<'_, R>,
        id: u64,
        data: &Bytes,
        bad: &[u64],
        again: bool,
    ) {
        if !bad.is_empty() && !again && self.merges.open.contains_key(&id) {
            self.found_bad(context, bad);
            if self.mending.wait_for(Reader::Merge(id), bad) {
                return;
            }
        }
        let Some(merge) = self.merges.remove(id) else {
            return;
        };
        let mut error = None;
        if bad.is_empty() {
            let range = BlockRange::new(merge.block, 1);
            let mut block = BytesMut::from(&merge.over.lay_over(range, data.clone())[..]);
            block[merge.at..merge.at + merge.data.len()].copy_from_slice(&merge.data);
            let payload = Payload::new(self.volume, range, block.freeze());
            self.order(context, merge.request, RecordKind::Write, range, payload);
        } else {
            error = Some(self.bad_block(merge.block));
        }
        self.part_done(context, merge.request, error);
        self.begin_waiting(context);
    }
}
