//! Resync, the primary's side: a joiner's questions are answered from the extents, as fast as leaves the clients' latency within its budget.

mod ahead;
mod images;

use super::Resync;
use super::target::{UNKNOWN, mask_of_all};
use crate::replica::store_work::StoreWork;
use crate::replica::{Context, Replica};
use crate::status::CopyProgress;
use crate::wire::{About, BlockHash, Copying, block_hash};
use ahead::Ahead;
use bytes::{BufMut, Bytes, BytesMut};
use isthmus_engine::{BLOCK_BYTES, BlockRange, NodeId, Replica as Engine, Seq, Time};
use isthmus_mutation::Mutation;
use isthmus_volume::{EXTENT_BLOCKS, STEP_BLOCKS, unknown_checksum};
use std::collections::{BTreeMap, VecDeque};

/// Questions that a primary keeps, or works on, at once for one volume; more are not answered, and asked again.
const ANSWERS_MAX: usize = 64;

/// The primary's side.
#[derive(Debug, Default)]
pub(super) struct Source {
    joiners: BTreeMap<NodeId, Joining>,
    /// Questions that wait until they may be answered.
    questions: VecDeque<Question>,
    /// Answers that are ready, and wait for their joiner.
    ahead: Vec<Ahead>,
    next_look: Option<Time>,
    /// The record after which each joiner was last told to follow.
    starts: BTreeMap<NodeId, Seq>,
}

/// What a joiner wants to know.
#[derive(Debug)]
pub(in crate::replica) struct Question {
    pub from: NodeId,
    pub id: u64,
    pub range: BlockRange,
    pub hashes: Vec<BlockHash>,
    pub takes_lost: bool,
    pub about: Option<About>,
}

/// Whom an answer is for.
#[derive(Clone, Copy, Debug)]
pub(in crate::replica) struct Asker {
    pub node: NodeId,
    /// By which number it asked.
    pub id: u64,
}

/// A read for an answer.
#[derive(Debug)]
pub(in crate::replica) struct SourceRead {
    /// None once nobody waits for it any more.
    pub asker: Option<Asker>,
    range: BlockRange,
    hashes: Vec<BlockHash>,
    takes_lost: bool,
    as_of: Seq,
    view: images::View,
}

impl SourceRead {
    pub fn is_about_all_layers(&self) -> bool {
        self.view.is_of_all_layers()
    }
}

/// How far a joiner says that it is.
#[derive(Debug)]
struct Joining {
    total_bytes: u64,
    left_bytes: u64,
    /// When it was first heard, and what was left then.
    since: Time,
    left_then: u64,
}

impl Resync {
    pub fn next_answer(&self) -> Option<Time> {
        self.source
            .next_look
            .filter(|_| !self.source.questions.is_empty())
    }

    /// Replicas that copy from here, as far as they are still joining.
    pub fn joiners(&self, now: Time, engine: &Engine) -> Vec<(NodeId, CopyProgress)> {
        let joining = engine.joiners();
        let known = self
            .source
            .joiners
            .iter()
            .filter(|(node, _)| joining.contains(node));
        let progress = known.map(|(node, joining)| {
            let elapsed = now.since(joining.since).as_millis().max(1);
            let rate =
                u128::from(joining.left_then.saturating_sub(joining.left_bytes)) * 1000 / elapsed;
            let bytes_per_second = u64::try_from(rate).unwrap_or(u64::MAX);
            (
                *node,
                CopyProgress {
                    total_bytes: joining.total_bytes,
                    left_bytes: joining.left_bytes,
                    bytes_per_second,
                },
            )
        });
        progress.collect()
    }

    pub fn note_join(&mut self, joiner: NodeId, start: Seq) {
        self.source.starts.insert(joiner, start);
    }

    pub fn note_joining(&mut self, now: Time, from: NodeId, left_bytes: u64, total_bytes: u64) {
        let joining = self.source.joiners.entry(from).or_insert(Joining {
            total_bytes,
            left_bytes,
            since: now,
            left_then: left_bytes,
        });
        if left_bytes > joining.left_bytes || total_bytes != joining.total_bytes {
            *joining = Joining {
                total_bytes,
                left_bytes,
                since: now,
                left_then: left_bytes,
            };
        }
        joining.left_bytes = left_bytes;
    }
}

impl<R> Replica<R> {
    /// What these peers have asked is not answered any more, nor what is being read for them: whoever is there now has asked something else.
    pub(in crate::replica) fn forget_questions(&mut self, are_gone: impl Fn(NodeId) -> bool) {
        (self.resync.source.questions).retain(|question| !are_gone(question.from));
        if Mutation::SettleNewerQuestions.is_on() {
            return;
        }
        (self.resync.source.ahead).retain(|answer| !are_gone(answer.frame.to));
        self.works.forget_askers(are_gone);
    }

    /// A joiner has a question; one that it asks again takes the place of the first. Unless that has its answer: a newer one would show newer records, and
    /// wait for these, so that a joiner that is always behind would never get any.
    pub(in crate::replica) fn questioned(
        &mut self,
        context: &mut Context<'_, R>,
        question: Question,
    ) {
        let (from, id) = (question.from, question.id);
        let is_the_same = |answer: &Ahead| (answer.frame.to, answer.id) == (from, id);
        if self.resync.source.ahead.iter().any(is_the_same) {
            return;
        }
        let questions = &mut self.resync.source.questions;
        questions.retain(|question| (question.from, question.id) != (from, id));
        if questions.len() < ANSWERS_MAX {
            questions.push_back(question);
        }
        self.answer_questions(context);
    }

    /// Begins with the answers whose time has come.
    pub(in crate::replica) fn answer_questions(&mut self, context: &mut Context<'_, R>) {
        // Only a primary's committed position says how new the blocks are.
        if !self.engine.is_serving() {
            self.resync.source.questions.clear();
            self.resync.source.ahead.clear();
        }
        let reads = self.works.under_way();
        let mut under_way = reads
            .filter(|work| matches!(work, StoreWork::Source(_)))
            .count()
            + self.resync.source.ahead.len();
        while under_way < ANSWERS_MAX
            && let Some(asking) = self.resync.source.questions.front().map(|next| next.from)
        {
            if !context.pace.may_answer(context.now, asking) {
                self.resync.source.next_look = Some(context.pace.next_answer(context.now, asking));
                return;
            }
            let Some(question) = self.resync.source.questions.pop_front() else {
                return;
            };
            under_way += 1;
            let (range, view) = (question.range, self.view_for(&question));
            let op = self.works.begin(StoreWork::Source(SourceRead {
                asker: Some(Asker {
                    node: question.from,
                    id: question.id,
                }),
                range,
                hashes: question.hashes,
                takes_lost: question.takes_lost,
                as_of: self.engine.log().committed(),
                view,
            }));
            self.store.read_in(op, view.layers, range);
        }
        self.resync.source.next_look = None;
    }

    /// Zeroes travel as holes, but written ones have reserved their space. If a range has a whole step of them in an extent, one travels as data,
    /// for which the joiner reserves the extent. Returns these blocks (bit i: the i-th).
    fn anchors(&self, range: BlockRange, data: &[u8]) -> u64 {
        let split = range.count.min(EXTENT_BLOCKS - range.start % EXTENT_BLOCKS);
        let is_written_zero = |at: u64| {
            let block = &data[(at * BLOCK_BYTES) as usize..][..BLOCK_BYTES as usize];
            self.store.is_known_as_written(range.start + at) && block.iter().all(|byte| *byte == 0)
        };
        [0..split, split..range.count]
            .into_iter()
            .filter_map(|part| {
                let mut steps = part.clone().step_by(STEP_BLOCKS as usize);
                steps.find(|at| (*at..part.end.min(at + STEP_BLOCKS)).all(is_written_zero))
            })
            .fold(0, |mask, at| mask | (1 << at))
    }

    pub(in crate::replica) fn source_read_done(
        &mut self,
        context: &mut Context<'_, R>,
        source: &SourceRead,
        data: &Bytes,
        checksums: &[u32],
        (bad_blocks, inherited): (&[u64], &[BlockRange]),
    ) {
        // What was read of an image that was dropped meanwhile may be anything: the joiner asks again.
        let Some(asker) = source.asker.filter(|_| self.still_has(source.view)) else {
            return self.answer_questions(context);
        };
        let (mut same, mut holes, mut bad) = (0u64, 0u64, 0u64);
        let mut sent = Vec::new();
        let mut lost = Vec::new();
        let mut body = BytesMut::new();
        let unchanged = mask_of_all(source.range, inherited);
        // Above an image nothing has its space before it is written.
        let is_flat = self.images.table().kept().next().is_none() && self.origin().is_none();
        let anchors = match self.has_surveys(context) && is_flat {
            true => self.anchors(source.range, data),
            false => 0,
        };
        for (index, block) in data.chunks_exact(BLOCK_BYTES as usize).enumerate() {
            let bit = 1u64 << index;
            if bad_blocks.contains(&(source.range.start + index as u64)) {
                bad |= bit;
                lost.push((source.range.start + index as u64, checksums[index]));
            } else if unchanged & bit != 0 {
                same |= bit;
            } else if anchors & bit != 0 {
                sent.push(checksums[index]);
                body.extend_from_slice(block);
            } else if source.hashes[index] != UNKNOWN && block_hash(block) == source.hashes[index] {
                same |= bit;
            } else if block.iter().all(|byte| *byte == 0) {
                holes |= bit;
            } else {
                sent.push(checksums[index]);
                body.extend_from_slice(block);
            }
        }
        // The unfinished copy of a move is not worth keeping: cancelling the move would delete it.
        let is_successor = (context.catalog.volumes.get(&self.volume))
            .is_some_and(|it| it.successors.values().any(|new| *new == asker.node))
            && !Mutation::SpareHalfCopiedSuccessor.is_on();
        // Nobody else can have good ones, and these are bad for good: what they must have is known, and they were bad before.
        let are_lost = self.engine.is_serving()
            && lost.iter().all(|(block, checksum)| {
                // No write ever mends an image, and a clone never knows the checksums of what it inherits.
                let is_final = source.view.image().is_some() || self.origin().is_some();
                // Without a checksum, the joiner's block may be the last good copy. Only an empty or unreadable one is given up.
                let theirs = source.hashes[(block - source.range.start) as usize];
                let is_empty =
                    || theirs == UNKNOWN || theirs == block_hash(&[0; BLOCK_BYTES as usize]);
                self.is_bad_everywhere(*block)
                    && (is_final
                        || is_successor
                        || is_empty()
                        || *checksum != unknown_checksum(self.volume, *block))
            });
        let are_lost = are_lost
            || self.engine.is_serving()
                && (source.view.image())
                    .is_some_and(|cut| self.are_lost_in_image(context, cut, bad_blocks));
        if bad != 0 {
            self.found_bad(context, bad_blocks);
        }
        self.resync.moved_bytes += body.len() as u64;
        // Else the joiner asks again.
        if source.takes_lost && are_lost {
            lost.iter()
                .for_each(|(_, checksum)| body.put_u32_le(*checksum));
        }
        let (id, as_of, checksums) = (asker.id, source.as_of, sent);
        let have = match source.view.sequel(unchanged) {
            Some(sequel) => Copying::HaveOfImage {
                id,
                as_of,
                same,
                holes,
                bad,
                checksums,
                sequel,
            },
            None => Copying::Have {
                id,
                as_of,
                same,
                holes,
                bad,
                checksums,
            },
        };
        let frame = self.copying_frame(asker.node, &have, body.freeze());

        self.resync.source.ahead.push(Ahead { id, as_of, frame });
        self.release_answers(context);
    }
}
