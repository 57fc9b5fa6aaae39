//! Writes of a part of a block.
//!
//! Records are whole blocks. A write that covers a part of a block is *merged*: the block is locked, whatever was ordered for it before is
//! committed, it is read, and ordered as a whole. Requests that touch a locked block wait behind.

use super::overlay::Over;
use crate::mirror::health::Reader;
use crate::mirror::store_work::StoreWork;
use crate::mirror::{Context, Mirror};
use crate::wire::Payload;
use bytes::{Bytes, BytesMut};
use isthmus_engine::{BlockRange, RecordKind};

/// A write of a part of one block.
#[derive(Debug)]
pub(in crate::mirror) struct Merge {
    pub request: u64,
    pub block: u64,
    pub at: usize,
    pub data: Bytes,
    pub reading: bool,
    /// As for a read.
    pub(super) over: Over,
}

impl Merge {
    /// The block that it will write.
    pub fn range(&self) -> BlockRange {
        BlockRange::new(self.block, 1)
    }
}

impl<R> Mirror<R> {
    /// Merges whose block has no record any more that is not answered are read.
    pub(in crate::mirror) fn merges_may_go_on(&mut self, _context: &mut Context<'_, R>) {
        let waiting: Vec<u64> = self
            .merges
            .iter()
            .filter(|(_, merge)| !merge.reading)
            .map(|(id, _)| *id)
            .collect();
        for id in waiting {
            self.merge_may_go_on(id);
        }
    }

    pub(super) fn merge_may_go_on(&mut self, id: u64) {
        let Some(merge) = self.merges.get_mut(&id) else {
            return;
        };
        let block = BlockRange::new(merge.block, 1);
        let answered = self.engine.answered();
        if merge.reading
            || self.window.iter().any(|doubtful| {
                doubtful.entry.position.seq > answered && doubtful.entry.range.overlaps(block)
            })
        {
            return;
        }
        merge.reading = true;
        let over = self.over(block);
        if let Some(merge) = self.merges.get_mut(&id) {
            merge.over = over;
        }
        let op = self.store_op(StoreWork::MergeRead { id, again: false });
        self.store.read(op, block);
    }

    /// What was bad in a merge's block is mended, or can't be.
    pub(in crate::mirror) fn merge_again(&mut self, id: u64) {
        if let Some(block) = self.merges.get(&id).map(Merge::range) {
            let over = self.over(block);
            if let Some(merge) = self.merges.get_mut(&id) {
                merge.over = over;
            }
            let op = self.store_op(StoreWork::MergeRead { id, again: true });
            self.store.read(op, block);
        }
    }

    pub(in crate::mirror) fn merge_read_done(
        &mut self,
        context: &mut Context<'_, R>,
        id: u64,
        data: &Bytes,
        bad: &[u64],
        again: bool,
    ) {
        if !bad.is_empty() && !again && self.merges.contains_key(&id) {
            self.found_bad(context, bad);
            if self.wait_for_mending(Reader::Merge(id), bad) {
                return;
            }
        }
        let Some(merge) = self.merges.remove(&id) else {
            return;
        };
        self.locked.remove(&merge.block);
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
