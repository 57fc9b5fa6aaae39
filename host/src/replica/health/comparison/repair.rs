//! What follows from a round: blocks are taken from the member that is right, asked for again, or put before an operator.

use super::findings::Origin;
use super::pass::{Occasion, Piece};
use super::round::Round;
use super::verdict::{Proof, Verdict, indexes, judge, mask_of};
use crate::event::{Event, Place};
use crate::replica::store_work::StoreWork;
use crate::replica::{Context, Replica};
use crate::wire::{Copying, HOLE, Payload};
use bytes::Bytes;
use isthmus_engine::{BLOCK_BYTES, BlockRange, NodeId};
use isthmus_volume::region_map::GRANULE_BLOCKS;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How soon blocks that were written meanwhile are asked for again, and in how many rounds. What is written all the time is new all the time: the
/// digest of records covers it.
const AGAIN: Duration = Duration::from_millis(250);
const ROUNDS_WRITTEN_MAX: u32 = 4;
/// Rounds of a piece, with those that fetch blocks, wait for space, and read back.
const ROUNDS_MAX: u32 = 8;

/// The blocks of a piece (bit i: the i-th) by their verdicts.
#[derive(Debug, Default)]
struct Verdicts {
    equal: u64,
    written: u64,
    unreadable: u64,
    wrong: BTreeMap<(NodeId, Proof), u64>,
    differing: u64,
}

impl<R> Replica<R> {
    /// All members have said what they hold, as of records of this replica's log.
    pub(super) fn end_round(
        &mut self,
        context: &mut Context<'_, R>,
        mut piece: Piece,
        round: &Round,
    ) {
        let ours = &round.contents[&self.engine.me().node];
        let bad = indexes(ours.bad & !ours.in_doubt & !round.written);
        let bad: Vec<u64> = bad.map(|index| piece.range.start + index as u64).collect();
        if !bad.is_empty() {
            self.note_bad(context, &bad);
        }
        let verdicts = self.verdicts(&piece, round);
        let fetched = std::mem::take(&mut piece.wanted);
        for (&(node, proof), &blocks) in &verdicts.wrong {
            let is_here = blocks & !fetched.get(&node).unwrap_or(&0) == 0;
            let has_bytes =
                indexes(blocks).any(|index| round.contents[&node].hashes[index] != HOLE);
            let has_space = !has_bytes || self.has_space_for(&[piece.range]);
            if is_here && has_space {
                self.take_blocks(piece.range, round, node, blocks);
                self.tell_taken(context, piece.range, (node, proof), blocks);
                piece.taken |= blocks;
                continue;
            }
            *piece.wanted.entry(node).or_default() |= blocks;
            if !has_space {
                self.want_space_for(&[piece.range]);
            }
        }
        let is_news = self.note_differing(context, piece.range, round, verdicts.differing);
        let has_ended = self.note_equal(context, piece.range, verdicts.equal);
        let is_mending = !verdicts.wrong.is_empty();
        let is_open = verdicts.differing | verdicts.unreadable != 0;
        // A hint is answered by a hint only if something has changed, so hints come to an end.
        if is_news
            || has_ended
            || (!is_mending
                && (piece.taken & verdicts.equal != 0
                    || (is_open && piece.occasion != Occasion::Hint)))
        {
            let hint = Copying::Hint {
                start: piece.range.start,
            };
            for to in self.other_members() {
                (context.outputs.frames).push(self.copying_frame(to, &hint, Bytes::new()));
            }
        }
        if is_mending || (verdicts.written != 0 && piece.rounds < ROUNDS_WRITTEN_MAX) {
            piece.due = context.now + if is_mending { Duration::ZERO } else { AGAIN };
            self.comparison.piece = Some(piece);
            return;
        }
        let judged = indexes(verdicts.equal | verdicts.differing);
        let with_data = judged.filter(|index| ours.hashes[*index] != HOLE);
        self.comparison.compared_bytes += with_data.count() as u64 * BLOCK_BYTES;
        let next = round.contents.values().filter_map(|content| content.next);
        self.end_piece(context, &piece, next.min());
    }

    fn verdicts(&self, piece: &Piece, round: &Round) -> Verdicts {
        let me = self.engine.me().node;
        // While there is a primary, bad blocks are mended through it: reads wait for that.
        let is_served = !self.engine.mending_sources().is_empty();
        let mut verdicts = Verdicts::default();
        for index in 0..piece.range.count as usize {
            let claim = self.claim_to(piece.range.start + index as u64);
            let is_given_up = piece.taken & (1 << index) != 0 || piece.rounds >= ROUNDS_MAX;
            let blocks = match judge(&round.contents, me, index, round.written, claim) {
                Verdict::Equal => &mut verdicts.equal,
                Verdict::Written => &mut verdicts.written,
                Verdict::Unreadable => &mut verdicts.unreadable,
                Verdict::Wrong(_, Proof::Checksum) if is_served || is_given_up => {
                    &mut verdicts.unreadable
                }
                Verdict::Wrong(node, proof) if !is_given_up => {
                    verdicts.wrong.entry((node, proof)).or_default()
                }
                Verdict::Wrong(..) | Verdict::Differs => &mut verdicts.differing,
            };
            *blocks |= 1 << index;
        }
        verdicts
    }

    /// Which member is right if this block differs.
    fn claim_to(&self, block: u64) -> Option<(NodeId, Proof)> {
        let findings = &self.comparison.findings;
        let is_first_look = block >= findings.at && !findings.differing.is_marked(block);
        let (right, proof) = match (&findings.ruling, findings.origin) {
            (Some(ruling), _) if ruling.regions.is_marked(block) => (ruling.right, Proof::Ruling),
            (_, Origin::Copied { source }) if is_first_look => (source, Proof::Resync),
            _ => return None,
        };
        let is_member = self.engine.configuration().in_sync.contains(&right);
        is_member.then_some((right.node, proof))
    }

    fn take_blocks(&mut self, piece: BlockRange, round: &Round, from: NodeId, blocks: u64) {
        for index in indexes(blocks) {
            let block = BlockRange::new(piece.start + index as u64, 1);
            let op = self.works.begin(StoreWork::Repair);
            if round.contents[&from].hashes[index] == HOLE {
                self.store.clear(op, block);
            } else {
                let payload =
                    Payload::new(self.volume, block, round.blocks[&(from, index)].clone());
                self.store.write(op, block, payload.data, payload.checksums);
            }
            self.mending.touch(block);
            self.maps.mark_absent(block);
        }
        // No journal holds them.
        self.want_checkpoint();
    }

    fn tell_taken(
        &mut self,
        context: &mut Context<'_, R>,
        piece: BlockRange,
        (source, proof): (NodeId, Proof),
        blocks: u64,
    ) {
        let (count, place) = (u64::from(blocks.count_ones()), place(piece, blocks));
        let event = match proof {
            Proof::Checksum => {
                self.mending.note_mended(count);
                Event::RepairedByComparison { place, source }
            }
            Proof::Resync => Event::DifferentFromSource { place, source },
            Proof::Ruling => Event::MendedByRuling { place, source },
        };
        self.tell(context, event);
    }

    /// Raises the alarm. Returns whether any of the blocks is news.
    fn note_differing(
        &mut self,
        context: &mut Context<'_, R>,
        piece: BlockRange,
        round: &Round,
        blocks: u64,
    ) -> bool {
        let findings = &mut self.comparison.findings;
        let ours = &round.contents[&self.engine.me().node];
        let others = round.contents.iter().filter(|(_, theirs)| {
            indexes(blocks & !theirs.bad).any(|index| theirs.hashes[index] != ours.hashes[index])
        });
        let others: BTreeSet<NodeId> = others.map(|(node, _)| *node).collect();
        findings.others.extend(&others);
        let block = |index: usize| BlockRange::new(piece.start + index as u64, 1);
        let news =
            indexes(blocks).filter(|index| !findings.differing.is_marked(block(*index).start));
        let news = news.fold(0u64, |mask, index| mask | 1 << index);
        if news == 0 {
            return false;
        }
        indexes(news).for_each(|index| findings.differing.mark(block(index)));
        let event = Event::Different {
            place: place(piece, news),
            others: others.into_iter().collect(),
        };
        self.tell(context, event);
        self.want_checkpoint();
        true
    }

    /// Ends the alarm where all members hold the same. Returns whether there was one.
    fn note_equal(&mut self, context: &mut Context<'_, R>, piece: BlockRange, blocks: u64) -> bool {
        let findings = &mut self.comparison.findings;
        let before = findings.differing.count_granules();
        for start in (piece.start..piece.end()).step_by(GRANULE_BLOCKS as usize) {
            let granule = BlockRange::new(start, GRANULE_BLOCKS.min(piece.end() - start));
            if mask_of(piece, granule) & !blocks == 0 {
                findings.differing.clear(granule);
                if let Some(ruling) = &mut findings.ruling {
                    ruling.regions.clear(granule);
                }
            }
        }
        if findings.differing.count_granules() == before {
            return false;
        }
        findings.tidy();
        if findings.differing.is_empty() {
            self.tell(context, Event::EqualAgain);
            self.want_checkpoint();
        }
        true
    }
}

/// Where some blocks of a piece are.
fn place(piece: BlockRange, blocks: u64) -> Place {
    let byte = |index: u32| (piece.start + u64::from(index)) * BLOCK_BYTES;
    let (first, end) = (blocks.trailing_zeros(), 64 - blocks.leading_zeros());
    Place {
        blocks: blocks.count_ones(),
        first_byte: byte(first),
        last_byte: byte(end) - 1,
    }
}
