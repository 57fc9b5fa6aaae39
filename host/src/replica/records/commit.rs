//! Committed records go into the extents.
//!
//! What failed is tried again from the first failure on, in order, so that nothing older lands on something newer.

use super::window::Doubtful;
use crate::replica::Replica;
use crate::wire::{Payload, has_bad_blocks};
use isthmus_engine::{Entry, RecordKind, Seq};
use isthmus_volume::{Layers, StoreOp, VolumeStore};

impl<R> Replica<R> {
    pub(in crate::replica) fn apply(&mut self, through: Seq) {
        while self
            .window
            .first_in_doubt()
            .is_some_and(|first| first <= through)
            && let Some(doubtful) = self.window.take_committed(self.next_to_apply(through))
        {
            self.apply_committed(doubtful);
        }
        self.merges_may_go_on();
    }

    /// Hands a committed record to the extents, and notes the blocks of it that went bad on a disk.
    #[inline]
    pub(in crate::replica) fn apply_committed(&mut self, record: Doubtful) {
        if !has_bad_blocks(&record.head) {
            return self.apply_one(record.entry, record.payload);
        }
        let bad = record.payload.bad_blocks(self.volume, record.entry.range);
        self.apply_one(record.entry, record.payload);
        self.mending.note_applied_bad(&bad);
    }

    /// Hands a committed record to the extents.
    pub(in crate::replica) fn apply_one(&mut self, entry: Entry, payload: Payload) {
        self.works.wake();
        self.checkpoint.note(payload.data.len());
        if let Some(digest) = &mut self.digest {
            digest.note(&entry, &payload.checksums);
        }
        let layers = self.store.live();
        self.resync
            .note_newer(layers, entry.range, entry.position.seq);
        self.note_lacking(entry.range.count);
        self.mending.touch(entry.range);
        self.comparison.touch(entry.range);
        if let RecordKind::Cut { snapshot } = entry.kind {
            return self.apply_cut(entry, snapshot);
        }
        if self.was_trimmed_on_arrival(entry) {
            return;
        }
        let op = StoreOp(self.works.number());
        submit_change(&mut self.store, op, layers, entry, payload.clone());
        self.window.note_submitted(op, layers, entry, payload);
    }

    /// From the first one that failed on, all are applied again, in order: also those that succeeded, which may be newer.
    pub(in crate::replica) fn apply_again(&mut self) {
        if self.window.has_submitted() {
            return;
        }
        self.window.submit_again(|layers, entry, payload| {
            let op = StoreOp(self.works.number());
            submit_change(&mut self.store, op, layers, entry, payload);
            op
        });
        self.works.wake();
    }
}

#[inline]
fn submit_change(
    store: &mut VolumeStore,
    op: StoreOp,
    layers: Layers,
    entry: Entry,
    payload: Payload,
) {
    match entry.kind {
        RecordKind::Write => {
            store.write_in(op, layers, entry.range, payload.data, payload.checksums)
        }
        RecordKind::Clear => store.clear_in(op, layers, entry.range),
        RecordKind::Cut { .. } => unreachable!("a cut changes no block"),
    }
}
