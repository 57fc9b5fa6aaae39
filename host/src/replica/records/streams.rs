//! Long writes are written once (decision 28): their blocks go to the store at once, and the journal only names the place.
//!
//! Such a record *waits* until its blocks are durable there, and later records wait behind it. A change of the log takes all that wait into
//! the journal at once, each with its blocks.

use super::window::Doubtful;
use crate::replica::{Context, Replica};
use crate::wire::placed_record;
use bytes::Bytes;
use isthmus_catalog::Level;
use isthmus_engine::{BlockRange, RecordKind, Seq, Time, Token};
use isthmus_journal::Disk;
use isthmus_volume::{EXTENT_BLOCKS, Pattern, Progress, Staged, are_pieces};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// An earlier version can't replay such a journal.
const LEVEL: Level = Level(2);
/// An earlier version can't open a store with exchanged pieces.
const SCATTERED_LEVEL: Level = Level::FOURTH;
/// From this score on, writes of whole pieces count as scattered. An occasional one is not worth fragmenting the volume, and for a client
/// that waits for each, the second sync costs more than the second copy.
const SCATTERED_MIN: u8 = 4;
/// For a shorter write, a second sync costs more than its second copy.
const LONG_BLOCKS_MIN: u64 = 16;
/// Streams that are told apart in one volume: copying programs run several.
const ENDS_MAX: usize = 8;
/// Volumes of a node that write once at a time: each keeps up to 96 MiB in memory until its checkpoint.
const VOLUMES_MAX: usize = 4;
/// A stream that has paused so long is over.
const OVER_AFTER: Duration = Duration::from_secs(1);
/// For so long after the disk was found full, streams take no space.
const YIELD_FOR: Duration = Duration::from_secs(60);
/// For so long, writes wait for what they give back.
const GIVE_BACK_WITHIN: Duration = Duration::from_secs(1);

/// What the streams of one node share.
#[derive(Debug, Default)]
pub(crate) struct Streaming {
    pub is_on: bool,
    /// Bytes that wait, for which the journal keeps room. A replica with a stream holds a clone.
    waiting_bytes: Arc<AtomicU64>,
    gave_up_at: Option<Time>,
}

impl Streaming {
    #[inline]
    pub fn waiting_bytes(&self) -> u64 {
        self.waiting_bytes.load(Ordering::Relaxed)
    }

    /// Some replica has found the disk full.
    pub fn note_full(&mut self, now: Time) {
        if self.takes_space(now) {
            self.gave_up_at = Some(now);
        }
    }

    /// Whether streams may have taken space that a write misses.
    pub fn may_hold_space(&self, now: Time) -> bool {
        self.takes_space(now) || (self.gave_up_at).is_some_and(|at| now < at + GIVE_BACK_WITHIN)
    }

    pub fn has_streams(&self) -> bool {
        Arc::strong_count(&self.waiting_bytes) > 1
    }

    fn takes_space(&self, now: Time) -> bool {
        self.has_streams() && !self.yields(now)
    }

    fn yields(&self, now: Time) -> bool {
        self.gave_up_at.is_some_and(|at| now < at + YIELD_FOR)
    }
}

/// A replica's long writes.
#[derive(Debug, Default)]
pub(in crate::replica) struct Streams {
    /// Where the last ones ended, the newest last.
    ends: VecDeque<u64>,
    /// A score: a write of whole pieces outside a stream adds one, or takes one away if it comes alone. Any other write resets it.
    scattered: u8,
    active: Option<Active>,
    /// Successors were given up, and their space is not back yet.
    owes_space: bool,
}

#[derive(Debug)]
struct Active {
    /// The newest records in doubt, in order.
    waiting: VecDeque<Waiting>,
    waiting_bytes: Arc<AtomicU64>,
    over_at: Time,
}

#[derive(Debug)]
struct Waiting {
    token: Token,
    record: Doubtful,
    since: Time,
    step: Step,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// The store has yet to see it.
    New(Pattern),
    Staged(Staged),
    /// It is journalled with its blocks when its turn comes.
    Whole,
}

impl Active {
    fn push(&mut self, waiting: Waiting) {
        (self.waiting_bytes).fetch_add(waiting.record.bytes(), Ordering::Relaxed);
        self.waiting.push_back(waiting);
    }

    fn pop(&mut self) -> Option<Waiting> {
        let first = self.waiting.pop_front()?;
        (self.waiting_bytes).fetch_sub(first.record.bytes(), Ordering::Relaxed);
        Some(first)
    }
}

impl Drop for Active {
    fn drop(&mut self) {
        while self.pop().is_some() {}
    }
}

impl Streams {
    /// Records in doubt that are not in the journal yet.
    #[inline]
    pub fn waiting(&self) -> usize {
        self.active.as_ref().map_or(0, |it| it.waiting.len())
    }

    /// Whether a record up to this one waits. Only a joiner hears of a commit so early.
    #[inline]
    pub fn waits_within(&self, through: Seq) -> bool {
        let first = self.active.as_ref().and_then(|it| it.waiting.front());
        first.is_some_and(|it| it.record.entry.position.seq <= through)
    }

    pub fn is_active(&self) -> bool {
        self.active.is_some()
    }

    pub fn forget_waiting(&mut self) {
        while self.active.as_mut().and_then(Active::pop).is_some() {}
    }

    pub fn next_look(&self) -> Option<Time> {
        self.active.as_ref().map(|it| it.over_at)
    }

    /// Notes a write, and tells what it is part of. It `is_alone` if all earlier records are durable.
    fn pattern_of(&mut self, range: BlockRange, is_alone: bool, level: Level) -> Pattern {
        let before = std::mem::take(&mut self.scattered);
        if self.goes_on_with(range) {
            return Pattern::Stream;
        }
        if level >= SCATTERED_LEVEL && are_pieces(range.start, range.count) {
            self.scattered = match is_alone {
                true => before.saturating_sub(1),
                false => (before + 1).min(2 * SCATTERED_MIN),
            };
        }
        match self.scattered >= SCATTERED_MIN {
            true => Pattern::Scattered,
            false => Pattern::None,
        }
    }

    /// Returns whether an extent that the write begins is likely to be written to its end in long writes.
    fn goes_on_with(&mut self, range: BlockRange) -> bool {
        let before = self.ends.iter().position(|end| *end == range.start);
        match before {
            Some(at) => drop(self.ends.remove(at)),
            None if !is_long(range) => return false,
            None if self.ends.len() == ENDS_MAX => drop(self.ends.pop_front()),
            None => {}
        }
        self.ends.push_back(range.end());
        let is_extent = range.start.is_multiple_of(EXTENT_BLOCKS) && range.count == EXTENT_BLOCKS;
        is_long(range) && (before.is_some() || is_extent)
    }
}

fn is_long(range: BlockRange) -> bool {
    range.count >= LONG_BLOCKS_MIN
}

impl<R> Replica<R> {
    /// Whether the newest record in doubt is left to [`Replica::step_streams`].
    #[inline]
    pub(super) fn joins_stream(&mut self, context: &mut Context<'_, R>, token: Token) -> bool {
        let Some(record) = self.window.in_doubt().next_back() else {
            return false;
        };
        let range = record.entry.range;
        if record.held_is_enough || !(is_long(range) || self.streams.active.is_some()) {
            self.streams.scattered = 0;
            return false;
        }
        let may_stage = record.entry.kind == RecordKind::Write
            && context.streaming.is_on
            && !context.streaming.yields(context.now)
            && context.catalog.level >= LEVEL
            && self.engine.is_whole()
            && self.space.short_since().is_none();
        let is_alone = self.engine.log().durable().0 + 1 >= record.entry.position.seq.0;
        let pattern =
            may_stage.then(|| (self.streams).pattern_of(range, is_alone, context.catalog.level));
        let streams = pattern.is_some_and(|it| it != Pattern::None);
        let shared = &context.streaming.waiting_bytes;
        if self.streams.active.is_none() && streams && Arc::strong_count(shared) <= VOLUMES_MAX {
            self.streams.active = Some(Active {
                waiting: VecDeque::new(),
                waiting_bytes: Arc::clone(shared),
                over_at: context.now + OVER_AFTER,
            });
        }
        let Some(active) = &mut self.streams.active else {
            return false;
        };
        active.push(Waiting {
            token,
            record: record.clone(),
            since: context.now,
            step: pattern.map_or(Step::Whole, Step::New),
        });
        self.works.wake();
        true
    }

    /// Stages what is new, and journals what has waited enough. Returns whether something has.
    #[inline]
    pub(in crate::replica) fn step_streams<D: Disk>(
        &mut self,
        context: &mut Context<'_, R>,
        disk: &mut D,
    ) -> bool {
        let Some(active) = &mut self.streams.active else {
            return false;
        };
        let before = active.waiting.len();
        for waiting in &mut active.waiting {
            let (Step::New(pattern), record) = (waiting.step, &waiting.record) else {
                continue;
            };
            if (self.store).staging_would_wait(record.entry.range, pattern, disk) {
                break;
            }
            let blocks = (&record.payload.data, &record.payload.checksums);
            let staged = self.store.stage(record.entry.range, blocks, pattern, disk);
            waiting.step = Step::Whole;
            let Some(staged) = staged else { continue };
            active.over_at = context.now + OVER_AFTER;
            self.window.note_staged(record.entry.position.seq, staged);
            if staged.place().is_some() && is_long(record.entry.range) {
                self.store.want_durable(staged);
                waiting.step = Step::Staged(staged);
            }
        }
        while let Some(active) = &mut self.streams.active
            && let Some(first) = active.waiting.front()
        {
            let place = match first.step {
                Step::Staged(staged) => match self.store.progress_of(staged) {
                    Progress::UnderWay => break,
                    Progress::Durable => staged.place(),
                    Progress::Failed => None,
                },
                Step::New(_) => break,
                Step::Whole => None,
            };
            if let Some(Waiting {
                token,
                record,
                since,
                ..
            }) = active.pop()
            {
                self.window.note_placed(record.entry.position.seq, place);
                let parts = match place {
                    Some(place) => placed_record(place, &record.head),
                    None => record.parts(),
                };
                let parts = match place {
                    Some(_) => (&parts).into(),
                    None => record.checksummed(self.volume, &parts),
                };
                self.append_record(context, (token, since), parts, false);
            }
        }
        if context.streaming.yields(context.now) || !self.health.is_able() {
            // Also those that were in doubt, or not yet staged, when the others were given up.
            self.store.give_successors_up();
            if self.store.has_successors() && self.window.in_doubt().all(|it| it.staged.is_none()) {
                self.let_journal_recycle();
            }
        }
        self.streams.waiting() < before
    }

    /// Something else is about to be journalled.
    #[inline]
    pub(in crate::replica) fn journal_waiting(&mut self, context: &mut Context<'_, R>) {
        while let Some(first) = self.streams.active.as_mut().and_then(Active::pop) {
            let parts = first.record.parts();
            let parts = first.record.checksummed(self.volume, &parts);
            self.append_record(context, (first.token, first.since), parts, false);
        }
    }

    /// What a checkpoint carries forward: the records in doubt that are in the journal, as they are there.
    pub(in crate::replica) fn journalled_in_doubt(&self) -> impl Iterator<Item = [Bytes; 2]> {
        let journalled = self.window.in_doubt().len() - self.streams.waiting();
        (self.window.in_doubt().take(journalled)).map(|record| match record.place {
            Some(place) => placed_record(place, &record.head),
            None => record.parts(),
        })
    }

    /// The next checkpoint's replay begins with the records that are in doubt now.
    pub(in crate::replica) fn end_successors(&mut self) {
        if self.store.has_successors() {
            let staged = self.window.in_doubt().filter_map(|record| record.staged);
            self.store.end_successors_but(staged);
            self.works.wake();
        }
    }

    /// A stream that is over gives its memory and its space back.
    pub(in crate::replica) fn look_at_streams(&mut self, now: Time) {
        let Some(active) = self.streams.active.as_mut().filter(|it| now >= it.over_at) else {
            return;
        };
        active.over_at = now + OVER_AFTER;
        if !self.store.has_successors() && active.waiting.is_empty() {
            self.streams.active = None;
            self.store.give_successors_up();
            self.works.wake();
        } else if self.health.is_able() && self.window.in_doubt().all(|it| it.staged.is_none()) {
            self.let_journal_recycle();
        }
    }

    /// The disk is full or failing: nothing waits for a checkpoint that may not come, and one brings the successors' space back.
    /// Returns whether there was a stream.
    pub(crate) fn give_streams_up(&mut self) -> bool {
        let has_stream = self.streams.active.is_some();
        if has_stream {
            self.store.give_successors_up();
            self.streams.owes_space |= self.holds_borrowed_space();
            self.works.wake();
        }
        if self.store.has_successors() {
            self.want_checkpoint();
        }
        has_stream
    }

    fn holds_borrowed_space(&self) -> bool {
        self.store.has_successors() || self.store.is_giving_space_back()
    }

    /// Whether the space of the successors that were given up has come back: true once.
    #[inline]
    pub(crate) fn take_space_returned(&mut self) -> bool {
        self.streams.owes_space
            && !self.holds_borrowed_space()
            && std::mem::take(&mut self.streams.owes_space)
    }
}
