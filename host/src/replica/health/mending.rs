//! Blocks that went bad: their good copies come from another member of the set (fault row 12).
//!
//! Whoever finds a bad block asks: a primary a member, a member its primary. The answer is what the other's extents hold: all records up to
//! `as_of` and none after. It is written here unless a record, or another copy, touched the block since the question: records are
//! whole blocks, so what touched it has mended it, and may be newer than the answer. For a block that nothing touched, every position from `needed` (what
//! was committed here when it was asked) to now has the same content; and if the answer is ahead of this replica, the records between come
//! in order and end where the answer is. So `as_of >= needed` is all that is to be checked.
//!
//! Reads that met a bad block wait, and read again. If no member can be asked any more, the `comparison` repairs the blocks: it needs no primary.

use crate::event::Event;
use crate::replica::resync::Asker;
use crate::replica::store_work::StoreWork;
use crate::replica::{Context, Replica};
use crate::wire::{BLOCKS_MENDED_MAX, Copying, Malformed, PIECE_BLOCKS, Payload};
use bytes::{Bytes, BytesMut};
use isthmus_engine::{BLOCK_BYTES, BlockRange, ClientOp, Epoch, NodeId, Seq, Time};
use isthmus_mutation::Mutation;
use isthmus_volume::{BLOCKS_MAX, EXTENT_BLOCKS};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// Questions out at once.
const QUESTIONS_MAX: usize = 16;
/// Questions that wait for those; more are not asked before the blocks are met again.
const WAITING_MAX: usize = 1024;
/// Bad blocks remembered; more are counted, and mended when they are met.
const BAD_MAX: usize = 65_536;
/// Runs of bad blocks that a status lists.
const RANGES_SHOWN_MAX: usize = 16;
/// Questions of others that are answered at once for one volume; more are not answered, and asked again.
const ANSWERS_MAX: usize = 16;
/// After how long a question is asked again, and how often it is asked.
const PATIENCE: Duration = Duration::from_secs(1);
const TRIES_MAX: u32 = 3;
/// How often what could not be mended is tried again.
const RETRY: Duration = Duration::from_secs(30);

/// What this replica knows of its bad blocks.
#[derive(Debug, Default)]
pub(in crate::replica) struct Mending {
    /// Found bad, and not mended or written since.
    bad: BTreeSet<u64>,
    /// Of these, the blocks that other members have reported as bad too.
    bad_at: BTreeSet<(u64, NodeId)>,
    /// Blocks mended from a peer, in all.
    mended: u64,
    questions: BTreeMap<u64, Question>,
    waiting: VecDeque<(BlockRange, u64)>,
    readers: Vec<(Reader, BTreeSet<u64>)>,
    next_retry: Time,
    /// A member was asked since the bad blocks were last passed to the comparison.
    has_asked: bool,
}

/// A question about some blocks of a range.
#[derive(Debug)]
struct Question {
    range: BlockRange,
    /// Which blocks of it (bit i: the i-th).
    blocks: u64,
    to: NodeId,
    /// What was committed here when it was asked.
    needed: Seq,
    /// Blocks that were written here since.
    touched: u64,
    asked: Time,
    tries: u32,
    answered: bool,
    /// Blocks that are bad there, too.
    bad: u64,
    /// Writes of the answer that aren't done yet.
    writes: usize,
    mended: u64,
}

/// Who waits for blocks to be mended.
#[derive(Clone, Copy, Debug)]
pub(in crate::replica) enum Reader {
    Client(ClientOp),
    Merge(u64),
}

/// The other side: a read for an answer.
#[derive(Debug)]
pub(in crate::replica) struct MendingRead {
    /// None once nobody waits for it any more.
    pub asker: Option<Asker>,
    range: BlockRange,
    blocks: u64,
    as_of: Seq,
}

impl Mending {
    /// Blocks are written with something else.
    pub fn touch(&mut self, range: BlockRange) {
        if !self.bad.is_empty() {
            let healed: Vec<u64> = self.bad.range(range.start..range.end()).copied().collect();
            healed.into_iter().for_each(|block| self.heal(block));
        }
        for question in self.questions.values_mut() {
            if let Some(shared) = question.range.intersection(range) {
                for block in shared.start..shared.end() {
                    question.touched |= 1 << (block - question.range.start);
                }
            }
        }
    }

    fn heal(&mut self, block: u64) {
        self.bad.remove(&block);
        let reports = (block, NodeId(0))..(block + 1, NodeId(0));
        for report in Vec::from_iter(self.bad_at.range(reports).copied()) {
            self.bad_at.remove(&report);
        }
    }

    /// Whether the block was found bad before, and was not written since.
    pub fn is_known(&self, block: u64) -> bool {
        self.bad.contains(&block)
    }

    /// Blocks known as bad.
    pub fn bad_count(&self) -> u64 {
        self.bad.len() as u64
    }

    /// The first runs of blocks known as bad.
    pub fn bad_ranges(&self) -> Vec<BlockRange> {
        let mut ranges: Vec<BlockRange> = Vec::new();
        for block in &self.bad {
            let is_full = ranges.len() == RANGES_SHOWN_MAX;
            match ranges.last_mut() {
                Some(last) if last.end() == *block => last.count += 1,
                _ if is_full => break,
                _ => ranges.push(BlockRange::new(*block, 1)),
            }
        }
        ranges
    }

    /// A record with these bad blocks was applied. Their repair is due at once.
    pub fn note_applied_bad(&mut self, blocks: &[u64]) {
        let room = BAD_MAX.saturating_sub(self.bad.len());
        self.bad.extend(blocks.iter().take(room));
        self.next_retry = Time::default();
    }

    fn is_under_way(&self, block: u64) -> bool {
        let holds = |range: &BlockRange, blocks: u64| {
            (range.start..range.end()).contains(&block)
                && blocks & (1 << (block - range.start)) != 0
        };
        self.waiting
            .iter()
            .any(|(range, blocks)| holds(range, *blocks))
            || self
                .questions
                .values()
                .any(|question| holds(&question.range, question.blocks))
    }

    fn next_look(&self) -> Option<Time> {
        let asked = self
            .questions
            .values()
            .map(|question| question.asked + PATIENCE);
        let retry = (!self.bad.is_empty()).then_some(self.next_retry);
        asked.chain(retry).min()
    }

    pub fn mended(&self) -> u64 {
        self.mended
    }

    /// A comparison has mended blocks.
    pub fn note_mended(&mut self, count: u64) {
        self.mended += count;
    }

    fn queue(&mut self, blocks: &[u64]) {
        for block in blocks {
            if self.is_under_way(*block) {
                continue;
            }
            let full = self.waiting.len() >= WAITING_MAX;
            match self.waiting.back_mut() {
                Some((range, bits))
                    if *block > range.start && block - range.start < BLOCKS_MENDED_MAX =>
                {
                    range.count = range.count.max(block - range.start + 1);
                    *bits |= 1 << (block - range.start);
                }
                _ if full => return,
                _ => {
                    let one = (BlockRange::new(*block, 1), 1);
                    self.waiting.push_back(one);
                }
            }
        }
    }

    /// A read met bad blocks. Returns whether it waits for them to be mended.
    pub fn wait_for(&mut self, reader: Reader, bad: &[u64]) -> bool {
        let under_way = |block: &&u64| self.is_under_way(**block);
        let blocks: BTreeSet<u64> = bad.iter().filter(under_way).copied().collect();
        if blocks.is_empty() {
            return false;
        }
        self.readers.push((reader, blocks));
        true
    }
}

impl<R> Replica<R> {
    pub(in crate::replica) fn next_look_at_mending(&self) -> Option<Time> {
        match self.has_lost_sources() {
            true => Some(Time::default()),
            false => self.mending.next_look(),
        }
    }

    /// Whether a repair has begun, and no member can be asked now. An idle volume may never get a primary again.
    fn has_lost_sources(&self) -> bool {
        self.mending.has_asked
            && !self.mending.bad.is_empty()
            && self.engine.mending_sources().is_empty()
    }

    /// Whether the block is known to be bad on every member of the set.
    pub(in crate::replica) fn is_bad_everywhere(&self, block: u64) -> bool {
        let mut members = self.engine.configuration().in_sync.iter();
        self.mending.is_known(block)
            && !(Mutation::WaitForLostBlocks.is_on() && members.len() > 1)
            && members.all(|it| {
                *it == self.engine.me() || self.mending.bad_at.contains(&(block, it.node))
            })
    }

    /// Blocks (ascending) were found bad: they are counted, and asked for where someone has good ones. The others of their extents
    /// are looked at, too.
    pub(in crate::replica) fn found_bad(&mut self, context: &mut Context<'_, R>, blocks: &[u64]) {
        // Without its origin, a clone's inherited blocks look bad. Real damage is found again when the origin is back.
        if self.lacks_origin() {
            return;
        }
        for block in blocks {
            if !self.mending.bad.contains(block) {
                self.scrub.look_at(block / EXTENT_BLOCKS);
            }
        }
        self.note_bad(context, blocks);
        self.scrub_soon();
    }

    /// As [`Replica::found_bad`], where all of the extent was read.
    pub(in crate::replica) fn note_bad(&mut self, context: &mut Context<'_, R>, blocks: &[u64]) {
        let mut new = 0u64;
        for block in blocks {
            if self.mending.bad.len() < BAD_MAX && self.mending.bad.insert(*block) {
                new += 1;
            }
        }
        if new > 0 {
            self.suspect_images(blocks);
            self.mending.next_retry = context.now + RETRY;
            self.tell(
                context,
                Event::BadBlocks {
                    count: new,
                    first: blocks[0],
                },
            );
        }
        if !self.engine.mending_sources().is_empty() {
            self.mending.queue(blocks);
            self.ask_for_blocks(context);
        }
    }

    fn ask_for_blocks(&mut self, context: &mut Context<'_, R>) {
        while self.mending.questions.len() < QUESTIONS_MAX
            && let Some((range, blocks)) = self.mending.waiting.pop_front()
        {
            self.ask_for(context, range, blocks, 1);
        }
    }

    fn ask_for(
        &mut self,
        context: &mut Context<'_, R>,
        range: BlockRange,
        blocks: u64,
        tries: u32,
    ) {
        // Each in turn: one may not answer, or have bad ones, too.
        let sources = self.engine.mending_sources();
        let tries_max = TRIES_MAX.max(sources.len() as u32);
        let Some(to) = (sources.iter().cycle().nth(tries as usize - 1))
            .copied()
            .filter(|_| tries <= tries_max)
        else {
            self.mending_ended(range, blocks);
            return;
        };
        self.mending.has_asked = true;
        let id = self.question_number(context);
        let needed = self.engine.log().committed();
        let ask = Copying::Mend {
            id,
            epoch: self.engine.configuration().epoch,
            committed: needed,
            range,
            blocks,
        };
        (context.outputs.frames).push(self.copying_frame(to, &ask, Bytes::new()));
        self.mending.questions.insert(
            id,
            Question {
                range,
                blocks,
                to,
                needed,
                touched: 0,
                asked: context.now,
                tries,
                answered: false,
                bad: 0,
                writes: 0,
                mended: 0,
            },
        );
    }

    /// Questions without an answer are asked again, and what could not be mended is tried again now and then.
    pub(in crate::replica) fn remind_mending(&mut self, context: &mut Context<'_, R>) {
        if self.has_lost_sources() {
            self.mending.has_asked = false;
            for block in self.mending.bad.clone() {
                self.on_hint(block - block % PIECE_BLOCKS);
            }
        }
        let now = context.now;
        let overdue: Vec<u64> = self
            .mending
            .questions
            .iter()
            .filter(|(_, question)| !question.answered && now.since(question.asked) >= PATIENCE)
            .map(|(id, _)| *id)
            .collect();
        for id in overdue {
            if let Some(question) = self.mending.questions.remove(&id) {
                let touched = question.blocks & question.touched;
                // What was written meanwhile is good, and not asked for again: who waits for it must not wait for an answer.
                self.mending_ended(question.range, touched);
                let blocks = question.blocks & !touched;
                if blocks != 0 {
                    self.ask_for(context, question.range, blocks, question.tries + 1);
                }
            }
        }
        if !self.mending.bad.is_empty() && now >= self.mending.next_retry {
            self.mending.next_retry = now + RETRY;
            if !self.engine.mending_sources().is_empty() {
                let bad: Vec<u64> = self.mending.bad.iter().copied().collect();
                self.mending.queue(&bad);
            }
        }
        self.ask_for_blocks(context);
    }

    /// Another member asks for blocks.
    pub(in crate::replica) fn mending_asked(
        &mut self,
        context: &mut Context<'_, R>,
        from: NodeId,
        name: (u64, Epoch, Seq),
        range: BlockRange,
        blocks: u64,
    ) -> Result<(), Malformed> {
        let (id, epoch, committed) = name;
        let beyond = |bits: u64| bits.checked_shr(range.count as u32).unwrap_or(0);
        if range.count == 0
            || range.count > BLOCKS_MENDED_MAX
            || !range.fits(BLOCKS_MAX)
            || beyond(blocks) != 0
        {
            return Err(Malformed(format!(
                "a question about bad blocks in {range:?}"
            )));
        }
        self.grow_to(range.end());
        let mut may = false;
        self.with_engine(context, |engine, now, effects| {
            may = engine.on_mending_asked(now, from, epoch, committed, effects);
        });
        let answering = self
            .works
            .under_way()
            .filter(|work| matches!(work, StoreWork::Mending(_)))
            .count();
        if may && answering < ANSWERS_MAX {
            // What was written behind a cut must not land in front of it.
            let image = self
                .images
                .table()
                .first_with(Seq(committed.0.saturating_add(1)))
                .copied();
            let read = MendingRead {
                asker: Some(Asker { node: from, id }),
                range,
                blocks,
                as_of: image.map_or(self.engine.log().committed(), |image| image.cut.seq),
            };
            let op = self.works.begin(StoreWork::Mending(read));
            let layers = image.map_or(self.store.view(), |it| self.images.table().view(it.layer));
            self.store.read_in(op, layers, range);
        }
        Ok(())
    }

    pub(in crate::replica) fn mending_read_done(
        &mut self,
        context: &mut Context<'_, R>,
        read: &MendingRead,
        data: &Bytes,
        checksums: &[u32],
        bad_blocks: &[u64],
    ) {
        let Some(asker) = read.asker else { return };
        if !bad_blocks.is_empty() {
            self.found_bad(context, bad_blocks);
        }
        let (mut holes, mut bad) = (0u64, 0u64);
        let mut sent = Vec::new();
        let mut body = BytesMut::new();
        for (index, block) in data.chunks_exact(BLOCK_BYTES as usize).enumerate() {
            let bit = 1u64 << index;
            if read.blocks & bit == 0 {
                continue;
            }
            if bad_blocks.contains(&(read.range.start + index as u64)) {
                bad |= bit;
            } else if block.iter().all(|byte| *byte == 0) {
                holes |= bit;
            } else {
                sent.push(checksums[index]);
                body.extend_from_slice(block);
            }
        }
        let mended = Copying::Mended {
            id: asker.id,
            as_of: read.as_of,
            holes,
            bad,
            checksums: sent,
        };
        let frame = self.copying_frame(asker.node, &mended, body.freeze());
        context.outputs.frames.push(frame);
    }

    /// Good copies have come.
    pub(in crate::replica) fn on_mended(
        &mut self,
        context: &mut Context<'_, R>,
        from: NodeId,
        name: (u64, Seq),
        masks: (u64, u64),
        checksums: &[u32],
        body: &Bytes,
    ) -> Result<(), Malformed> {
        let ((id, as_of), (holes, bad)) = (name, masks);
        let volume = self.volume;
        let Some(question) = self
            .mending
            .questions
            .get_mut(&id)
            .filter(|question| question.to == from && !question.answered)
        else {
            return Ok(());
        };
        let wanted = (0..question.range.count).filter(|index| question.blocks & (1 << index) != 0);
        let sent: Vec<u64> = wanted
            .filter(|index| (holes | bad) & (1 << index) == 0)
            .collect();
        if sent.len() != checksums.len() || body.len() as u64 != sent.len() as u64 * BLOCK_BYTES {
            return Err(Malformed(format!(
                "{} good blocks where {} were asked for",
                checksums.len(),
                sent.len()
            )));
        }
        if as_of < question.needed {
            return Ok(());
        }
        let mut writes: Vec<(BlockRange, Option<Payload>)> = Vec::new();
        for index in (0..question.range.count).filter(|index| question.blocks & (1 << index) != 0) {
            let bit = 1u64 << index;
            let block = BlockRange::new(question.range.start + index, 1);
            if (question.touched | bad) & bit != 0 {
                continue;
            }
            if holes & bit != 0 {
                writes.push((block, None));
                continue;
            }
            let at = sent.binary_search(&index).unwrap_or_default();
            let from = at * BLOCK_BYTES as usize;
            let payload = Payload {
                data: body.slice(from..from + BLOCK_BYTES as usize),
                checksums: [checksums[at]].into(),
            };
            if !payload.is_sound(volume, block) {
                return Err(Malformed(format!(
                    "block {} is not what its checksum says",
                    block.start
                )));
            }
            writes.push((block, Some(payload)));
        }
        question.answered = true;
        question.bad = question.blocks & bad;
        question.writes = writes.len();
        for (block, payload) in writes {
            let op = self.works.begin(StoreWork::Mend(id, block.start));
            match payload {
                Some(payload) => self.store.write(op, block, payload.data, payload.checksums),
                None => self.store.clear(op, block),
            }
        }
        self.settle_mending(context, id);
        Ok(())
    }

    /// A good copy is in the extents.
    pub(in crate::replica) fn mend_written(
        &mut self,
        context: &mut Context<'_, R>,
        id: u64,
        block: u64,
    ) {
        self.mending.heal(block);
        self.mending.mended += 1;
        if let Some(question) = self.mending.questions.get_mut(&id) {
            question.writes -= 1;
            question.mended += 1;
        }
        self.settle_mending(context, id);
    }

    fn settle_mending(&mut self, context: &mut Context<'_, R>, id: u64) {
        let done = self
            .mending
            .questions
            .get(&id)
            .is_some_and(|question| question.answered && question.writes == 0);
        if done && let Some(question) = self.mending.questions.remove(&id) {
            if question.mended > 0 {
                self.tell(
                    context,
                    Event::Repaired {
                        count: question.mended,
                        first: question.range.start,
                        source: question.to,
                    },
                );
            }
            let bad = question.bad & !question.touched;
            let range = question.range;
            let known = self.mending.bad.range(range.start..range.end());
            let reported = known.filter(|block| bad & 1 << (**block - range.start) != 0);
            self.mending
                .bad_at
                .extend(reported.map(|block| (*block, question.to)));
            self.mending_ended(question.range, question.blocks & !bad);
            if bad != 0 && (question.tries as usize) < self.engine.mending_sources().len() {
                self.ask_for(context, question.range, bad, question.tries + 1);
            } else {
                self.mending_ended(question.range, bad);
            }
            self.ask_for_blocks(context);
        }
    }

    /// Nothing more becomes of these blocks now: who waited for them reads again.
    fn mending_ended(&mut self, range: BlockRange, ended: u64) {
        let mut ready = Vec::new();
        self.mending.readers.retain_mut(|(reader, blocks)| {
            blocks.retain(|block| {
                let within = (range.start..range.end()).contains(block);
                !within || ended & (1 << (block - range.start)) == 0
            });
            if blocks.is_empty() {
                ready.push(*reader);
            }
            !blocks.is_empty()
        });
        ready.into_iter().for_each(|reader| self.read_again(reader));
    }

    /// This replica is no member any more, or can't take part: nothing becomes of any question now.
    pub(in crate::replica) fn stop_mending(&mut self) {
        self.mending.questions.clear();
        self.mending.waiting.clear();
        let readers = std::mem::take(&mut self.mending.readers);
        (readers.into_iter()).for_each(|(reader, _)| self.read_again(reader));
    }

    fn read_again(&mut self, reader: Reader) {
        match reader {
            Reader::Client(op) => self.fetch_again(op),
            Reader::Merge(id) => self.merge_again(id),
        }
    }
}
