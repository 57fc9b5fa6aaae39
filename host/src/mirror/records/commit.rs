//! Committed records go into the extents.
//!
//! What failed is tried again from the first failure on, in order, so that nothing older lands on something newer.

use super::window::{Applying, Progress};
use crate::mirror::{Context, Mirror};
use crate::wire::Payload;
use isthmus_engine::{Entry, RecordKind, Seq};
use isthmus_mutation::Mutation;
use isthmus_volume::StoreOp;
use std::io;

impl<R> Mirror<R> {
    pub(in crate::mirror) fn apply(&mut self, context: &mut Context<'_, R>, through: Seq) {
        while self
            .window
            .front()
            .is_some_and(|doubtful| doubtful.entry.position.seq <= through)
        {
            let Some(doubtful) = self.window.remove(self.next_to_apply(through)) else {
                break;
            };
            self.window_bytes -= doubtful.bytes();
            self.apply_one(doubtful.entry, doubtful.payload);
        }
        self.merges_may_go_on(context);
    }

    /// Hands a committed record to the extents.
    pub(in crate::mirror) fn apply_one(&mut self, entry: Entry, payload: Payload) {
        self.store_busy = true;
        self.checkpoint.note(payload.data.len());
        if let Some(digest) = &mut self.digest {
            digest.note(&entry, &payload.checksums);
        }
        if let Some(target) = &mut self.target {
            target.note_newer(entry.range, entry.position.seq);
        }
        self.mending.touch(entry.range);
        self.comparison.touch(entry.range);
        if Mutation::TrimOutOfOrder.is_on()
            && entry.kind == RecordKind::Clear
            && !self.engine.is_serving()
        {
            return;
        }
        let op = StoreOp(self.number());
        self.submit_change(op, entry, payload.clone());
        self.applying.push_back(Applying {
            op,
            entry,
            payload,
            progress: Progress::Submitted,
        });
    }

    fn submit_change(&mut self, op: StoreOp, entry: Entry, payload: Payload) {
        match entry.kind {
            RecordKind::Write => self
                .store
                .write(op, entry.range, payload.data, payload.checksums),
            RecordKind::Clear => self.store.clear(op, entry.range),
        }
    }

    fn applying_mut(&mut self, op: StoreOp) -> Option<&mut Applying> {
        let at = self
            .applying
            .binary_search_by_key(&op, |applying| applying.op)
            .ok()?;
        self.applying.get_mut(at)
    }

    /// A store operation has ended well. Returns whether it was a record.
    pub(in crate::mirror) fn record_applied(&mut self, op: StoreOp) -> bool {
        let Some(applying) = self.applying_mut(op) else {
            return false;
        };
        applying.progress = Progress::Applied;
        while self
            .applying
            .front()
            .is_some_and(|applying| applying.progress == Progress::Applied)
        {
            if let Some(applied) = self.applying.pop_front() {
                self.space.unapplied.remove(applied.entry);
            }
        }
        true
    }

    /// A store operation has failed. Returns whether it was a record.
    pub(in crate::mirror) fn record_failed(
        &mut self,
        context: &mut Context<'_, R>,
        op: StoreOp,
        error: &io::Error,
    ) -> bool {
        let Some(applying) = self.applying_mut(op) else {
            return false;
        };
        applying.progress = Progress::Failed;
        self.disk_failed(context, "a committed record can't be applied", error);
        true
    }

    /// From the first one that failed on, all are applied again, in order: also those that succeeded, which may be newer.
    pub(in crate::mirror) fn apply_again(&mut self) {
        let submitted = |applying: &Applying| applying.progress == Progress::Submitted;
        if self.applying.iter().any(submitted) {
            return;
        }
        for mut applying in std::mem::take(&mut self.applying) {
            applying.op = StoreOp(self.number());
            applying.progress = Progress::Submitted;
            self.submit_change(applying.op, applying.entry, applying.payload.clone());
            self.applying.push_back(applying);
        }
        self.store_busy = true;
    }
}
