//! The scrub: every block that is kept is read now and then, so that one that went bad is found while there is a good copy.
//!
//! While all members of the set can compare, the `comparison` takes its turns and does the reading.

use crate::replica::store_work::StoreWork;
use crate::replica::{Context, Replica};
use isthmus_engine::{BlockRange, Time};
use isthmus_volume::EXTENT_BLOCKS;
use std::collections::BTreeSet;
use std::time::Duration;

/// Extents to look at soon, at most.
const SOON_MAX: usize = 1024;

/// Where a replica's scrub is.
#[derive(Debug, Default)]
pub(in crate::replica) struct Scrub {
    /// Everything before this block was read in this pass.
    at: u64,
    /// One extent is read at a time.
    reading: bool,
    /// What of it was in doubt when it was read: records that may be in the extents from before a restart, without their checksums. They are applied
    /// again, or are no part of the volume. And what a resync had yet to copy, which may be half written.
    doubtful: Vec<BlockRange>,
    /// Extents in which a bad block was met: the others in them are looked at without waiting for their turn.
    soon: BTreeSet<u64>,
    next_pass: Time,
}

impl Scrub {
    /// One that goes on at a block.
    pub fn from(at: u64) -> Scrub {
        Scrub {
            at,
            ..Scrub::default()
        }
    }

    pub fn position(&self) -> u64 {
        self.at
    }

    pub fn end_pass(&mut self, next_pass: Time) {
        self.at = 0;
        self.next_pass = next_pass;
    }

    /// A bad block was met in this extent.
    pub fn look_at(&mut self, extent: u64) {
        if self.soon.len() < SOON_MAX {
            self.soon.insert(extent);
        }
    }
}

impl<R> Replica<R> {
    /// When the next extent may be read; none while one is being read, or nothing can be.
    #[must_use]
    pub fn next_scrub(&self) -> Option<Time> {
        let is_busy = self.scrub.reading || self.comparison.is_under_way();
        if let Some(may_go_on) = self.scrubs_images() {
            return (may_go_on && self.health.is_able()).then_some(Time::default());
        }
        let alone = self.scrub.next_pass;
        (!is_busy && self.health.is_able()).then(|| self.next_comparison(alone).unwrap_or(alone))
    }

    /// Begins a pass now, whenever the last one was.
    pub fn scrub_now(&mut self) {
        self.scrub.next_pass = Time::default();
        self.comparison.pass_now();
    }

    /// Reads the extents that are to be looked at soon, one at a time.
    pub(super) fn scrub_soon(&mut self) {
        if !self.scrub.reading
            && self.health.is_able()
            && let Some(extent) = self.scrub.soon.pop_first()
        {
            let start = extent * EXTENT_BLOCKS;
            if let Some(range) = self
                .store
                .extent_in_use_from(start)
                .filter(|range| range.start == start)
            {
                self.scrub_read(range);
            }
        }
    }

    /// Reads the next extent, or ends the pass; `pause` is the time to the next one. Returns how many bytes are read.
    pub fn scrub_on(&mut self, now: Time, pause: Duration) -> u64 {
        if self.scrubs_images().is_some() {
            return self.scrub_images_on();
        }
        if self.next_comparison(now).is_some() {
            return self.compare_on(now, pause);
        }
        match self.store.extent_in_use_from(self.scrub.at) {
            Some(range) => {
                self.scrub.at = range.end();
                self.scrub_read(range);
                range.bytes()
            }
            None => {
                self.scrub.end_pass(now + pause);
                self.begin_scrubbing_images();
                0
            }
        }
    }

    fn scrub_read(&mut self, range: BlockRange) {
        self.scrub.reading = true;
        let in_doubt = self.window.in_doubt().map(|doubtful| doubtful.entry.range);
        self.scrub.doubtful = in_doubt.filter(|it| it.overlaps(range)).collect();
        if let Some(todo) = self.maps.todo() {
            let to_copy = (range.start..range.end()).filter(|block| todo.is_marked(*block));
            (self.scrub.doubtful).extend(to_copy.map(|block| BlockRange::new(block, 1)));
        }
        let op = self.works.begin(StoreWork::Scrub);
        self.store.read(op, range);
    }

    pub(in crate::replica) fn scrub_done(&mut self, context: &mut Context<'_, R>, bad: &[u64]) {
        self.scrub.reading = false;
        let doubtful = std::mem::take(&mut self.scrub.doubtful);
        let is_doubtful = |block| {
            let block = BlockRange::new(block, 1);
            doubtful.iter().any(|range| range.overlaps(block))
        };
        let bad: Vec<u64> = (bad.iter().copied())
            .filter(|block| !is_doubtful(*block))
            .collect();
        if !bad.is_empty() {
            self.note_bad(context, &bad);
        }
        self.scrub_soon();
    }
}
