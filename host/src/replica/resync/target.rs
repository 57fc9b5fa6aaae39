//! Resync: the joiner asks for what is on its to-do map and differs; the primary answers from its extents (`source`).
//!
//! The joiner names each block's hash, so equal blocks don't travel. Mirrored writes go on meanwhile: an answer reflects all records
//! up to `as_of` and none after; blocks that a newer record has touched here since the question keep what the record brought. Older
//! records that this replica applies later bring themselves to the same end, because they are applied in order.
//! What becomes of blocks that are bad at the primary: `lost`. How a range goes through the images first: `images`.

mod images;
mod lost;

pub(super) use images::mask_of_all;

use super::Resync;
use crate::event::{Event, Inability};
use crate::output::{Lane, OutgoingFrame};
use crate::replica::images::Step;
use crate::replica::maps::Maps;
use crate::replica::store_work::StoreWork;
use crate::replica::{Context, Replica};
use crate::status::CopyProgress;
use crate::wire::{
    BlockHash, COPY_BLOCKS_MAX, Copying, Malformed, Payload, Sequel, TAG_COPY, block_hash,
    encode_value,
};
use bytes::Bytes;
use isthmus_engine::{BLOCK_BYTES, BlockRange, NodeId, RecordKind, Seq, Time};
use isthmus_mutation::Mutation;
use isthmus_volume::{Layers, RegionMap};
use std::collections::BTreeMap;
use std::time::Duration;

/// Questions that a joiner has out at once.
const QUESTIONS_MAX: usize = 16;
/// After how long a question is asked again.
const PATIENCE: Duration = Duration::from_secs(2);
/// A hash that no block has: this replica can't read its own, or has not looked.
pub(super) const UNKNOWN: BlockHash = [0xff; 16];
/// Answers in a row without a block that this replica had already, after which it asks without looking at what it has: reading and hashing blocks that
/// differ anyway costs both sides a third of the resync. So many that what is sent in vain afterwards is less than what has differed.
const UNLIKE_MIN: u32 = 64;
/// Every so many questions it looks all the same.
const LOOK_EVERY: u64 = 8;

/// The joiner's side.
#[derive(Debug)]
pub(super) struct Target {
    from: NodeId,
    /// What each range goes through; at least one.
    steps: Vec<Step>,
    /// Up to where the to-do map has been asked for in this round.
    cursor: u64,
    questions: BTreeMap<u64, Question>,
    /// Answers in a row, of those to questions with hashes, that said that every block differs.
    unlike: u32,
    /// Questions so far.
    asked: u64,
    total_bytes: u64,
    next_look: Time,
    /// Whether the newest checkpoint was begun after everything was copied: its end makes this replica whole. One that is older than this copying vouches for
    /// nothing that it brings, which no journal holds.
    is_closing: bool,
}

#[derive(Debug)]
struct Question {
    range: BlockRange,
    /// Which of the steps it is about.
    step: usize,
    /// Whether it is only about what has changed since the step before; and then, where this replica has no such change (bit i: the i-th block).
    unchanged: Option<u64>,
    /// What the primary has said of later images.
    next: Option<Seq>,
    hashes: Vec<BlockHash>,
    /// What each block must have here; empty where this replica has not looked. None for a block that lies below the layers read.
    checksums: Vec<Option<u32>>,
    /// The newest record that touched each block since its hash was taken.
    newer: Vec<Seq>,
    asked: Time,
    /// What this node had received from the source by then.
    inflow_bytes: u64,
    /// Writes of its answer that aren't applied yet.
    writes: usize,
    answered: bool,
}

/// What a primary has answered, without the blocks.
#[derive(Debug)]
pub(in crate::replica) struct Answer {
    pub as_of: Seq,
    pub same: u64,
    pub holes: u64,
    pub bad: u64,
    pub checksums: Vec<u32>,
    pub sequel: Option<Sequel>,
}

impl Resync {
    /// This replica copies no more.
    pub fn stop(&mut self) {
        self.target = None;
        self.survey = None;
    }

    /// A record goes into these layers: no older answer may land on it.
    #[inline]
    pub fn note_newer(&mut self, layers: Layers, range: BlockRange, seq: Seq) {
        let Some(target) = &mut self.target else {
            return;
        };
        for question in target.questions.values_mut() {
            if let Some(shared) = question.range.intersection(range)
                && target.steps[question.step].layers.high == layers.high
            {
                let first = (shared.start - question.range.start) as usize;
                question.newer[first..first + shared.count as usize].fill(seq);
            }
        }
    }

    /// Whether all that was to be copied is.
    #[inline]
    pub fn is_copied(&self, maps: &Maps) -> bool {
        self.target
            .as_ref()
            .is_some_and(|target| target.questions.is_empty())
            && maps.todo().is_some_and(RegionMap::is_empty)
    }

    pub fn note_checkpoint_begun(&mut self, maps: &Maps) {
        let is_copied = self.is_copied(maps);
        if let Some(target) = &mut self.target {
            target.is_closing = is_copied;
        }
    }

    /// Whether the checkpoint that has just ended makes this replica whole.
    pub fn ends_with_checkpoint(&self, maps: &Maps) -> bool {
        let is_closing = self.target.as_ref().is_some_and(|target| target.is_closing);
        is_closing || Mutation::TrustOlderCheckpoint.is_on() && self.is_copied(maps)
    }

    pub fn progress(&self, maps: &Maps) -> Option<CopyProgress> {
        maps.todo().map(|todo| CopyProgress {
            total_bytes: self
                .target
                .as_ref()
                .map_or(todo.dirty_bytes(), |target| target.total_bytes),
            left_bytes: todo.dirty_bytes(),
            bytes_per_second: 0,
        })
    }

    /// How many answers may be on their way into the extents at once.
    #[inline]
    pub fn questions_max(&self) -> u64 {
        self.target.as_ref().map_or(0, |_| QUESTIONS_MAX as u64)
    }

    pub fn next_reminder(&self) -> Option<Time> {
        self.target.as_ref().map(|target| target.next_look)
    }
}

impl<R> Replica<R> {
    pub(in crate::replica) fn start_copying(&mut self, context: &mut Context<'_, R>, from: NodeId) {
        let total_bytes = self.maps.todo_bytes();
        // A good copy that was asked for as a member may be older than what is found to be equal now.
        self.stop_mending();
        if let Some(source) = self.engine.configuration().primary {
            self.comparison.note_resync(source);
        }
        let mut steps = self.images.table().steps();
        steps.retain(|step| step.cut.is_none() || !Mutation::ResyncSkipsImages.is_on());
        self.resync.target = Some(Target {
            from,
            steps,
            cursor: 0,
            questions: BTreeMap::new(),
            unlike: 0,
            asked: 0,
            total_bytes,
            next_look: context.now + PATIENCE,
            is_closing: false,
        });
        self.resync.survey = None;
        match self.has_surveys(context) {
            true => self.start_survey(context, from),
            false => self.begin_asking(context),
        }
    }

    /// What is on the to-do map now has to be compared: progress is measured by that.
    pub(super) fn begin_asking(&mut self, context: &mut Context<'_, R>) {
        let Some(target) = &mut self.resync.target else {
            return;
        };
        target.total_bytes = self.maps.todo_bytes();
        let (source, bytes) = (target.from, target.total_bytes);
        self.tell(context, Event::ResyncBegun { source, bytes });
        self.ask(context);
        self.checkpoint_if_due(context);
    }

    /// Asks for the next ranges.
    fn ask(&mut self, context: &mut Context<'_, R>) {
        loop {
            let (Some(target), Some(todo)) = (&mut self.resync.target, self.maps.todo()) else {
                return;
            };
            if target.questions.len() >= QUESTIONS_MAX || self.resync.survey.is_some() {
                return;
            }
            let run = match todo.next_run(target.cursor) {
                // What an earlier round could not settle is asked for again, once nothing else is out.
                None if target.questions.is_empty() => todo.next_run(0),
                run => run,
            };
            let Some(run) = run else { return };
            let range = BlockRange::new(run.start, run.count.min(COPY_BLOCKS_MAX));
            target.cursor = range.end();
            if Mutation::ClearToDoTooEarly.is_on() {
                self.maps.note_done(range);
            }
            self.ask_about(context, range, 0, false);
        }
    }

    /// Asks about a range in one step: about all layers up to it, or only about its own.
    fn ask_about(
        &mut self,
        context: &mut Context<'_, R>,
        range: BlockRange,
        step: usize,
        own_only: bool,
    ) {
        let id = self.question_number(context);
        let Some(target) = &mut self.resync.target else {
            return;
        };
        target.asked += 1;
        // In layers, what is sent in vain takes space.
        let looks = target.unlike < UNLIKE_MIN
            || target.asked.is_multiple_of(LOOK_EVERY)
            || self.store.is_layered();
        let question = Question {
            range,
            step,
            unchanged: own_only.then_some(0),
            next: None,
            hashes: match looks {
                true => Vec::new(),
                false => vec![UNKNOWN; range.count as usize],
            },
            checksums: Vec::new(),
            newer: vec![Seq::ZERO; range.count as usize],
            asked: Time(u64::MAX),
            inflow_bytes: 0,
            writes: 0,
            answered: false,
        };
        target.questions.insert(id, question);
        if !looks {
            return self.send_question(context, id);
        }
        let layers = match (own_only, target.steps[step].layers) {
            (true, layers) => layers,
            (false, layers) => self.images.table().view(layers.high),
        };
        let all_layers = !own_only;
        let op = self.works.begin(StoreWork::TargetRead { id, all_layers });
        self.store.read_in(op, layers, range);
    }

    pub(in crate::replica) fn target_read_done(
        &mut self,
        context: &mut Context<'_, R>,
        id: u64,
        data: &Bytes,
        checksums: Vec<u32>,
        (bad, inherited): (&[u64], &[BlockRange]),
    ) {
        let Some(question) = self
            .resync
            .target
            .as_mut()
            .and_then(|target| target.questions.get_mut(&id))
        else {
            return;
        };
        let blocks = data
            .chunks_exact(BLOCK_BYTES as usize)
            .zip(question.range.start..);
        let unchanged = mask_of_all(question.range, inherited);
        question.unchanged = question.unchanged.map(|_| unchanged);
        // A block that can't be read here is copied like one that differs.
        question.hashes = blocks
            .map(|(block, number)| {
                if bad.contains(&number) || unchanged & 1 << (number - question.range.start) != 0 {
                    UNKNOWN
                } else {
                    block_hash(block)
                }
            })
            .collect();
        question.checksums = (checksums.into_iter().enumerate())
            .map(|(index, checksum)| (unchanged & 1 << index == 0).then_some(checksum))
            .collect();
        self.send_question(context, id);
    }

    fn send_question(&mut self, context: &mut Context<'_, R>, id: u64) {
        let left_bytes = self.maps.todo_bytes();
        let Some(target) = &mut self.resync.target else {
            return;
        };
        let Some(question) = target.questions.get_mut(&id) else {
            return;
        };
        question.asked = context.now;
        question.inflow_bytes = context.inflow.bytes(target.from);
        let want = Copying::Want {
            id,
            range: question.range,
            hashes: question.hashes.clone(),
            left_bytes,
            total_bytes: target.total_bytes,
        };
        let frame = OutgoingFrame {
            to: target.from,
            volume: self.volume,
            lane: Lane::Resync,
            head: encode_value(TAG_COPY, &want),
            body: question.behind_want(&target.steps),
        };
        context.outputs.frames.push(frame);
    }

    /// Questions without an answer are asked again.
    pub(in crate::replica) fn remind_copying(&mut self, context: &mut Context<'_, R>) {
        let now = context.now;
        let Some(target) = &mut self.resync.target else {
            return;
        };
        if now < target.next_look {
            return;
        }
        target.next_look = now + PATIENCE;
        let overdue = target
            .questions
            .iter()
            .filter(|(_, question)| !question.answered && now.since(question.asked) >= PATIENCE)
            .filter(|(_, it)| {
                !(context.inflow).is_busy(now, target.from, it.inflow_bytes, PATIENCE)
            });
        let overdue: Vec<u64> = overdue.map(|(id, _)| *id).collect();
        for id in overdue {
            self.send_question(context, id);
        }
        self.ask(context);
    }

    pub(in crate::replica) fn on_have(
        &mut self,
        context: &mut Context<'_, R>,
        (from, id): (NodeId, u64),
        answer: &Answer,
        body: &Bytes,
    ) -> Result<(), Malformed> {
        let Answer {
            as_of,
            same,
            holes,
            bad,
            ref checksums,
            sequel,
        } = *answer;
        context.inflow.note(context.now, from, body.len() as u64);
        // It is asked for again.
        if sequel.is_some_and(|sequel| sequel.dropped_at > context.catalog.revision) {
            return Ok(());
        }
        let volume = self.volume;
        let Some(target) = self
            .resync
            .target
            .as_mut()
            .filter(|target| target.from == from)
        else {
            return Ok(());
        };
        let Some(question) = target
            .questions
            .get_mut(&id)
            .filter(|question| !question.answered && !question.hashes.is_empty())
        else {
            return Ok(());
        };
        let (count, layers) = (
            question.range.count as usize,
            target.steps[question.step].layers,
        );
        if !question.is_answered_by(answer) {
            let (range, step) = (question.range, question.step);
            target.questions.remove(&id);
            self.ask_about(context, range, step, false);
            return Ok(());
        }
        let sent: Vec<usize> = (0..count)
            .filter(|index| (same | holes | bad) & (1 << index) == 0)
            .collect();
        let (blocks, expected) = body.split_at(body.len().min(sent.len() * BLOCK_BYTES as usize));
        if sent.len() != checksums.len()
            || blocks.len() != sent.len() * BLOCK_BYTES as usize
            || !(expected.is_empty() || expected.len() == question.bad(bad).count() * 4)
        {
            return Err(Malformed(format!(
                "an answer with {} blocks where {} were announced",
                checksums.len(),
                sent.len()
            )));
        }
        // Neighbours together: each write of the extents costs about the same, however long it is.
        let mut runs: Vec<(RecordKind, BlockRange, usize)> = Vec::new();
        for index in 0..count {
            let block = question.range.start + index as u64;
            let newer = question.newer[index] > as_of && !Mutation::CopyOverNewerWrites.is_on();
            if newer || (same | bad) & (1 << index) != 0 {
                continue;
            }
            let is_hole = holes & (1 << index) != 0;
            let kind = if is_hole {
                RecordKind::Clear
            } else {
                RecordKind::Write
            };
            match runs.last_mut() {
                Some((last, range, _)) if *last == kind && range.end() == block => range.count += 1,
                _ => {
                    let at = sent.binary_search(&index).unwrap_or_default();
                    runs.push((kind, BlockRange::new(block, 1), at));
                }
            }
        }
        let mut changes: Vec<(RecordKind, BlockRange, Payload)> = Vec::new();
        for (kind, range, at) in runs {
            let mut payload = Payload::default();
            if kind == RecordKind::Write {
                // What is sent for neighbours lies side by side, too.
                let (first, end) = (at, at + range.count as usize);
                let bytes = first * BLOCK_BYTES as usize..end * BLOCK_BYTES as usize;
                payload = Payload {
                    data: body.slice(bytes),
                    checksums: checksums[first..end].into(),
                };
                if !payload.is_sound(volume, range) {
                    return Err(Malformed(format!(
                        "blocks {range:?} are not what their checksums say"
                    )));
                }
            }
            changes.push((kind, range, payload));
        }
        let is_zero = |block: &[u8]| block.iter().all(|byte| *byte == 0);
        if self.store.is_layered() && blocks.chunks(BLOCK_BYTES as usize).any(is_zero) {
            changes.extend(question.zeroes(volume, answer));
        }
        let lost = question.lost(bad, expected);
        // A block that held zeroes is intact once zeroes are written over it.
        let lost_blocks: Vec<u64> = (lost.iter().flatten())
            .filter(|(range, payload)| !payload.is_sound(volume, *range))
            .map(|(range, _)| range.start)
            .collect();
        let is_settled = lost.is_some();
        let lost = lost.into_iter().flatten();
        changes.extend(lost.map(|(range, payload)| (RecordKind::Write, range, payload)));
        question.answered = true;
        question.next = sequel.map_or(Some(Seq::ZERO), |sequel| sequel.next);
        question.writes = changes.len();
        if question.hashes.iter().any(|hash| *hash != UNKNOWN) {
            target.unlike = if same == 0 { target.unlike + 1 } else { 0 };
        }

        if !is_settled {
            // Stays on the map; asked for again in the next round, with a look at what is here.
            target.questions.remove(&id);
            target.unlike = 0;
        }
        self.resync.moved_bytes += body.len() as u64;
        if !self.has_space_to_copy(context, &changes) {
            return Ok(());
        }
        for (kind, range, payload) in changes {
            let op = self.works.begin(StoreWork::TargetWrite(id));
            self.mending.touch(range);
            self.checkpoint.note(payload.data.len());
            for (block, bytes) in (range.start..).zip(payload.data.chunks(BLOCK_BYTES as usize)) {
                // Only anchors are sent as zeroes.
                if is_zero(bytes) && !self.store.is_layered() {
                    self.store.reserve_extent_of(block);
                }
            }
            match kind == RecordKind::Write {
                true => self
                    .store
                    .write_in(op, layers, range, payload.data, payload.checksums),
                false => self.store.clear_in(op, layers, range),
            }
        }
        if !lost_blocks.is_empty() {
            self.note_bad(context, &lost_blocks);
        }
        self.settle(context, id);
        Ok(())
    }

    /// In layers nothing is reserved for a copy, but the ballast is kept up. When that can't be done, the resync ends before it takes the ballast.
    fn has_space_to_copy(
        &mut self,
        context: &mut Context<'_, R>,
        changes: &[(RecordKind, BlockRange, Payload)],
    ) -> bool {
        let ranges = || {
            changes
                .iter()
                .map(|(_, range, _)| *range)
                .collect::<Vec<_>>()
        };
        if self.store.is_layered() && !self.has_space_for(&ranges()) {
            if self.space.short_since().is_some() && !self.space_may_come(context) {
                self.fail(context, Inability::FullAsSecondary);
                return false;
            }
            self.want_space_for(&ranges());
        }
        true
    }

    pub(in crate::replica) fn copy_written(&mut self, context: &mut Context<'_, R>, id: u64) {
        if let Some(question) = self
            .resync
            .target
            .as_mut()
            .and_then(|target| target.questions.get_mut(&id))
        {
            question.writes -= 1;
        }
        self.settle(context, id);
    }

    /// A question whose answer is in the extents is off the map; the next checkpoint makes both durable together. Until then it is off
    /// the maps that joins journal, too: recovery unites these with the one of its checkpoint.
    fn settle(&mut self, context: &mut Context<'_, R>, id: u64) {
        let Some(target) = &mut self.resync.target else {
            return;
        };
        let done = target
            .questions
            .get(&id)
            .is_some_and(|question| question.answered && question.writes == 0);
        if done && let Some(question) = target.questions.remove(&id) {
            if let Some(step) = question.next_step(&target.steps, &self.store) {
                return self.ask_about(context, question.range, step, true);
            }
            self.maps.note_done(question.range);
            self.ask(context);
            self.checkpoint_if_due(context);
        }
    }
}
