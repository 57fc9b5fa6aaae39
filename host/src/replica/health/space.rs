//! Space before it is needed: a write that needs slots is let in only when these are reserved beyond what writes under way may need
//! (fault row 14). So a committed record finds its space, here and at every member that acknowledged it.

use super::fault::{AGAIN, SLOTS_AGAIN, kind_of};
use crate::event::{DiskWork, Event, Inability};
use crate::output::ClientError;
use crate::replica::records::extents;
use crate::replica::{Context, Replica};
use crate::status::FaultKind;
use crate::wire::{COPY_BLOCKS_MAX, Copying};
use bytes::Bytes;
use isthmus_engine::{BlockRange, NodeId, Position, Seq, Time};
use isthmus_journal::Disk;
use isthmus_mutation::Mutation;
use isthmus_volume::{EXTENT_BLOCKS, Steps, StoreEvent, ballast_for};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long members have to say whether they have room.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);
/// How long a primary waits for the space that streams have borrowed: that takes a checkpoint, on a disk that may be slow.
const BORROWED_WITHIN: Duration = Duration::from_secs(10);
/// Slots that a primary's question may make a member reserve, beyond its own needs.
const SLOTS_ASKED_MAX: u32 = 1024;
/// For how long their answers are believed.
const BELIEVED: Duration = Duration::from_secs(3);
/// How long trimmed space is kept: the trims of one `fstrim` share a checkpoint, and a busy volume makes few more.
const TRIMMED_KEPT: Duration = Duration::from_secs(5);
/// How long a layered replica keeps its ballast after the last write. Reserving it again costs one system call.
const BALLAST_KEPT: Duration = Duration::from_secs(2);
/// Slots of ballast that an idle replica with images keeps, so that deleting a snapshot can make room on a full disk.
const MERGE_SLOTS: u32 = 2;

/// What is known of this replica's space.
#[derive(Debug, Default)]
pub(in crate::replica) struct Space {
    /// Slots to be reserved, with those for what is under way.
    wanted: u32,
    /// In layers: free slots that the files are to be long enough for.
    wanted_places: u32,
    /// Blocks in thin slots to be reserved.
    wanted_blocks: Vec<BlockRange>,
    /// They wait for the space of a slot that was at hand.
    waits_for_own: bool,
    /// Since when they can't be.
    short_since: Option<Time>,
    /// At the last try, streams had not given all space back.
    is_borrowed: bool,
    next_try: Time,
    /// A primary's question to its members, and who answered that it is short.
    asked: Option<(Time, BTreeMap<NodeId, bool>)>,
    /// Who waits for an answer from here.
    askers: BTreeSet<NodeId>,
    /// The last record for which space was looked for although there was none a moment ago.
    looked_for: Option<Position>,
    /// When trimmed space goes back to the file system.
    give_back_at: Option<Time>,
    /// When the ballast does, unless the log or a flattening moves on from these positions.
    idle: Option<(Time, (Seq, u64))>,
}

impl Space {
    /// There is room.
    pub fn found(&mut self) {
        self.short_since = None;
        self.is_borrowed = false;
        self.asked = None;
    }

    /// Whether space is to be looked for once more, for this record: true once.
    pub fn looks_again_for(&mut self, record: Position) -> bool {
        self.looked_for.replace(record) != Some(record)
    }

    pub fn note_answer(&mut self, from: NodeId, short: bool) {
        if let Some((_, answers)) = &mut self.asked {
            answers.insert(from, short);
        }
    }

    fn awaits_borrowed(&self, now: Time) -> bool {
        self.is_borrowed && (self.short_since).is_some_and(|at| now.since(at) < BORROWED_WITHIN)
    }

    pub fn next_look(&self) -> Option<Time> {
        self.short_since.map(|_| self.next_try)
    }

    pub fn short_since(&self) -> Option<Time> {
        self.short_since
    }

    pub fn give_back_at(&self) -> Option<Time> {
        let idle_at = self.idle.map(|(at, _)| at);
        self.give_back_at.into_iter().chain(idle_at).min()
    }
}

/// What becomes of a write that finds no reserved space.
enum Verdict {
    Wait,
    Refuse,
    /// Another member has room: it shall serve.
    StepDown,
}

impl<R> Replica<R> {
    /// Slots that records under way and writes of `more` may still need, at most.
    pub(in crate::replica) fn slots_needed(&self, more: &[BlockRange]) -> u32 {
        let unapplied = self.window.unapplied();
        debug_assert!(self.window.is_counted_right());
        if self.store.is_layered() {
            return match self.blocks_and_places(more) {
                (_, 0) => 0,
                (blocks, places) => ballast_for(blocks, places.into()),
            };
        }
        let merges = self.merges.ranges();
        let others: BTreeSet<u64> = merges
            .chain(more.iter().copied())
            .flat_map(extents)
            .filter(|extent| !unapplied.contains(*extent))
            .collect();
        let needed = match self.clears_are_under_way() {
            true => unapplied.extents().len() + others.len(),
            false => (unapplied.extents().chain(others))
                .filter(|extent| !self.store.has_slot_for(extent * EXTENT_BLOCKS))
                .count(),
        };
        u32::try_from(needed).unwrap_or(u32::MAX)
    }

    /// In layers: how many blocks all that and a resync may still write, and in how many extents, at most.
    fn blocks_and_places(&self, more: &[BlockRange]) -> (u64, u32) {
        // Copies must not eat what records count on.
        let copies = self.resync.questions_max();
        let blocks = self.window.unapplied().blocks() + copies * COPY_BLOCKS_MAX;
        let add = |(blocks, count), range: BlockRange| (blocks + range.count, count + 1);
        let ranges = self.merges.ranges().chain(more.iter().copied());
        let (blocks, count) = ranges.fold((blocks, self.window.count() as u64 + copies), add);
        // Each may begin in one extent and end in another.
        let places = 2 * count + blocks / EXTENT_BLOCKS;
        (blocks, u32::try_from(places).unwrap_or(u32::MAX))
    }

    /// Whether writes of these blocks are sure to find their space. What writes none needs none.
    pub(in crate::replica) fn has_space_for(&self, ranges: &[BlockRange]) -> bool {
        if ranges.is_empty() {
            return true;
        }
        if self.store.is_layered() {
            let (blocks, places) = self.blocks_and_places(ranges);
            return (ballast_for(blocks, places.into()) <= self.store.slots_ready()
                && places <= self.store.free_slots())
                || (!self.clears_are_under_way()
                    && ranges.iter().all(|it| self.store.overwrites(*it)));
        }
        if !ranges.iter().all(|range| self.store.has_steps_for(*range)) {
            return false;
        }
        let mapped = |extent: u64| self.store.has_slot_for(extent * EXTENT_BLOCKS);
        (!self.clears_are_under_way() && ranges.iter().copied().flat_map(extents).all(mapped))
            || self.slots_needed(ranges) <= self.store.slots_ready()
    }

    /// Wants space for these blocks to be reserved.
    pub(in crate::replica) fn want_space_for(&mut self, ranges: &[BlockRange]) {
        if self.store.is_layered() {
            self.space.wanted_places = self
                .space
                .wanted_places
                .max(self.blocks_and_places(ranges).1);
        }
        let mut lacking = ranges
            .iter()
            .filter(|range| !self.store.has_steps_for(**range))
            .peekable();
        if lacking.peek().is_none() {
            self.space.wanted = self.space.wanted.max(self.slots_needed(ranges));
        } else if self.space.waits_for_own && self.store.is_giving_space_back() {
            return;
        } else {
            self.space.wanted_blocks.extend(lacking);
        }
        self.works.wake();
    }

    /// Whether headers are being read that may show that these blocks have their space.
    pub(in crate::replica) fn looks_up_space_for(&mut self, ranges: &[BlockRange]) -> bool {
        let waits = ranges
            .iter()
            .any(|range| self.store.look_up_steps_for(*range));
        self.works.wake_if(waits);
        waits
    }

    /// Lets the store go on. An extent that gets its slot now gets the space of all writes that were let in.
    pub(in crate::replica) fn step_store_in_its_space<D: Disk>(
        &mut self,
        disk: &mut D,
        events: &mut Vec<StoreEvent>,
    ) {
        if self.store.is_layered() {
            self.store.promise_ballast(self.slots_needed(&[]));
        }
        let expected = |extent| {
            let merges = self.merges.ranges().map(|range| Steps::of(range, extent));
            merges.fold(self.window.unapplied().steps(extent), Steps::or)
        };
        self.store.step_expecting(disk, &expected, events);
    }

    /// Reserves the blocks that are wanted. On a full disk, the slots at hand give their space for it, and the blocks are wanted again afterwards.
    fn reserve_blocks<D: Disk>(&mut self, disk: &mut D) -> std::io::Result<()> {
        let result = self
            .space
            .wanted_blocks
            .drain(..)
            .try_for_each(|range| self.store.reserve_steps_for(range, disk));
        self.space.waits_for_own = result
            .as_ref()
            .is_err_and(|error| kind_of(error) == FaultKind::Full)
            && self.store.give_one_slot_back(self.slots_needed(&[]));
        self.works.wake_if(self.space.waits_for_own);
        if self.space.waits_for_own {
            Ok(())
        } else {
            result
        }
    }

    /// A member's primary wants to know whether there is room here.
    pub(in crate::replica) fn space_asked(&mut self, from: NodeId, theirs: u32) {
        self.space.askers.insert(from);
        // Some records are counted on both sides: what matters is that none is on neither.
        let slots = self.slots_needed(&[]) + theirs.min(SLOTS_ASKED_MAX) + SLOTS_AGAIN;
        self.space.wanted = self.space.wanted.max(slots);
        self.works.wake();
    }

    /// Whether space may soon be given back that is missing now, by the next checkpoint or what follows one: worth a moment.
    pub(in crate::replica) fn space_may_come(&self, context: &Context<'_, R>) -> bool {
        let since = self.space.short_since.unwrap_or(context.now);
        context.now.since(since) < ANSWER_WITHIN
            && (self.store.wants_checkpoint()
                || self.store.is_giving_space_back()
                || context.streaming.may_hold_space(context.now)
                || self.resync.is_surveying()
                || self.checkpoint.is_running())
    }

    /// Gives trimmed space back to the file system in time, though nothing else may call for a checkpoint.
    pub(in crate::replica) fn look_at_trimmed_space(&mut self, now: Time) {
        if self.store.is_layered() {
            self.look_at_ballast(now);
        }
        if !self.store.holds_trimmed_space() || !self.health.is_able() {
            self.space.give_back_at = None;
        } else if now >= *self.space.give_back_at.get_or_insert(now + TRIMMED_KEPT) {
            self.space.give_back_at = None;
            self.store.give_trimmed_space_back(self.slots_needed(&[]));
            self.want_checkpoint();
            self.works.wake();
        }
    }

    /// An idle replica gives its ballast back. Otherwise each of a thousand small clones would hold several MiB.
    fn look_at_ballast(&mut self, now: Time) {
        let kept = MERGE_SLOTS * u32::from(self.images.may_merge());
        if self.store.slots_ready() <= kept || !self.health.is_able() {
            self.space.idle = None;
            return;
        }
        let position = (self.engine.log().end(), self.flattened_blocks());
        let (at, seen) = *(self.space.idle).get_or_insert((now + BALLAST_KEPT, position));
        if now < at {
            return;
        }
        self.space.idle = Some((now + BALLAST_KEPT, position));
        if seen == position && self.requests.count() == 0 && self.slots_needed(&[]) == 0 {
            self.space.idle = None;
            match Mutation::LeakBallast.is_on() {
                true => self.space.wanted = 2 * self.store.slots_ready(),
                false => self.store.give_spare_slots_back(kept),
            }
            self.works.wake();
        }
    }

    /// Whether something waits for space to be reserved.
    #[must_use]
    pub fn wants_space(&self) -> bool {
        (self.space.wanted > 0 || !self.space.wanted_blocks.is_empty()) && self.health.is_able()
    }

    /// Reserves what is wanted, and looks again where it could not be had.
    pub fn look_at_space<D: Disk>(&mut self, context: &mut Context<'_, R>, disk: &mut D) {
        let again = self.space.short_since.is_some() && context.now >= self.space.next_try;
        if again {
            self.space.wanted = self.space.wanted.max(self.slots_needed(&[]) + SLOTS_AGAIN);
        }
        // A full disk is tried at set times, which writes in flight could keep it from meeting.
        let may_postpone = self.space.short_since.is_none();
        if !self.wants_space() || (may_postpone && self.store.reserve_would_wait(disk)) {
            return;
        }
        let wanted = std::mem::take(&mut self.space.wanted);
        let blocks = self.reserve_blocks(disk);
        let places = std::mem::take(&mut self.space.wanted_places);
        let slots = blocks.and_then(|()| self.store.reserve(wanted, disk));
        match slots.and_then(|()| self.store.reserve_free_slots(places, disk)) {
            Ok(()) if self.space.short_since.is_some() => {
                // What a single write wanted may fit where there is no room to speak of.
                if again {
                    self.space.found();
                    self.tell(context, Event::SpaceBack);
                }
            }
            Ok(()) => {}
            Err(error) if kind_of(&error) == FaultKind::Full => {
                self.space.next_try = context.now + AGAIN;
                self.space.is_borrowed = context.streaming.has_streams()
                    || (self.space.is_borrowed && self.store.is_giving_space_back());
                if self.space.short_since.is_none() {
                    self.space.short_since = Some(context.now);
                    self.images.note_full();
                    self.tell(
                        context,
                        Event::NoSpace {
                            wanted_mib: wanted.max(1),
                            error: error.to_string(),
                        },
                    );
                }
            }
            Err(error) => self.disk_failed(context, DiskWork::Reserve, &error),
        }
        self.answer_askers(context);
    }

    /// Streams have given space back, so the shortage may have been their doing. It ends without the usual margin, and the next write that
    /// needs space finds out. Returns whether there was one.
    pub(crate) fn end_borrowed_shortage(&mut self, context: &mut Context<'_, R>) -> bool {
        let ends = self.space.is_borrowed && self.health.is_able();
        if ends {
            self.space.found();
            self.tell(context, Event::SpaceBack);
        }
        ends
    }

    fn answer_askers(&mut self, context: &mut Context<'_, R>) {
        let short = self.space.short_since.is_some();
        for to in std::mem::take(&mut self.space.askers) {
            let frame = self.copying_frame(to, &Copying::Space { short }, Bytes::new());
            context.outputs.frames.push(frame);
        }
    }

    /// A client's write has no reserved space. Returns whether it has to wait, or what it fails with.
    pub(in crate::replica) fn without_space(
        &mut self,
        context: &mut Context<'_, R>,
        ranges: &[BlockRange],
    ) -> Option<ClientError> {
        match self.space_verdict(context, ranges) {
            Verdict::Wait => None,
            Verdict::Refuse => Some(ClientError::NoSpace(
                "no space: neither this node nor another in-sync one can hold more data of this volume; free space there, or trim"
                    .into(),
            )),
            Verdict::StepDown => {
                self.fail(context, Inability::FullAsPrimary);
                Some(ClientError::NotServed(Inability::FullAsPrimary.to_string()))
            }
        }
    }

    fn space_verdict(&mut self, context: &mut Context<'_, R>, ranges: &[BlockRange]) -> Verdict {
        if self.space.short_since.is_none() {
            self.want_space_for(ranges);
            return Verdict::Wait;
        }
        if self.space_may_come(context)
            || self.space.awaits_borrowed(context.now)
            || self.looks_up_space_for(ranges)
        {
            return Verdict::Wait;
        }
        let members = self.engine.members_in_reach();
        if members.is_empty() {
            return Verdict::Refuse;
        }
        if let Some((at, answers)) = &self.space.asked
            && context.now.since(*at) < BELIEVED
        {
            if answers.values().any(|short| !short) {
                return Verdict::StepDown;
            }
            let all = members.iter().all(|member| answers.contains_key(member));
            if all || context.now.since(*at) >= ANSWER_WITHIN {
                return Verdict::Refuse;
            }
            return Verdict::Wait;
        }
        for member in members {
            let slots = self.slots_needed(ranges);
            let frame = self.copying_frame(member, &Copying::AskSpace { slots }, Bytes::new());
            context.outputs.frames.push(frame);
        }
        self.space.asked = Some((context.now, BTreeMap::new()));
        Verdict::Wait
    }

    fn clears_are_under_way(&self) -> bool {
        self.window
            .clears_are_under_way(self.engine.log().committed())
    }
}
