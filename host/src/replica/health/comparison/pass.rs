//! Which piece is compared next, and when.

use super::findings::{Findings, Origin, Ruling, StoredFindings};
use super::gaps::{GapCheck, Gaps};
use super::round::Round;
use crate::event::Event;
use crate::replica::tally::Tally;
use crate::replica::{Context, Replica};
use crate::status::Compared;
use crate::wire::PIECE_BLOCKS;
use isthmus_catalog::{Catalog, Level};
use isthmus_engine::{BlockRange, NodeId, Position, ReplicaId, Seq, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// From this level on all nodes know the frames.
const LEVEL: Level = Level(2);
/// From the end of one review of what differs to the next: a client's write may have ended a difference.
const REVIEW_PAUSE: Duration = Duration::from_secs(30);
/// How long a member that can't compare is left alone: at first, and at most.
pub(super) const BACKOFF_MIN: Duration = Duration::from_millis(250);
pub(super) const BACKOFF_MAX: Duration = Duration::from_secs(32);
/// Pieces that others have pointed at, at most. They point again at their next review.
const HINTS_MAX: usize = 1024;
/// Ranges in a status, at most.
const RANGES_SHOWN_MAX: usize = 8;

/// A replica's comparison.
#[derive(Debug)]
pub(in crate::replica) struct Comparison {
    pub(super) findings: Findings,
    pub(super) gaps: GapCheck,
    /// Peers with a session.
    sessions: BTreeSet<NodeId>,
    is_known_to_all: bool,
    /// One at a time.
    pub(super) piece: Option<Piece>,
    hints: BTreeSet<u64>,
    next_pass: Time,
    /// Everything that differs before this block was compared again in this review.
    review_at: u64,
    next_review: Time,
    /// Pass and review take turns.
    was_review: bool,
    not_before: Time,
    backoff: Duration,
    passed_at: Option<Time>,
    pub(super) compared_bytes: u64,
}

/// Why a piece is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occasion {
    /// It is the next of a pass, after which there is this pause.
    Pass(Duration),
    /// It is known to differ.
    Review,
    /// Another member has pointed at it.
    Hint,
    /// The gap check asks about it: in the image with this cut, or in the volume.
    Gap(Option<Position>),
}

impl Occasion {
    pub fn image(self) -> Option<Position> {
        match self {
            Occasion::Gap(image) => image,
            Occasion::Pass(_) | Occasion::Review | Occasion::Hint => None,
        }
    }
}

/// The piece that is being compared.
#[derive(Debug)]
pub(super) struct Piece {
    pub range: BlockRange,
    pub occasion: Occasion,
    pub round: Option<Round>,
    /// When the next round begins, or the one under way is given up.
    pub due: Time,
    pub rounds: u32,
    /// Blocks (bit i: the i-th) whose bytes the next round asks for.
    pub wanted: BTreeMap<NodeId, u64>,
    /// Blocks that were taken from others: each once, or a disk that keeps nothing would be written for ever.
    pub taken: u64,
}

impl Comparison {
    pub(in crate::replica) fn new(findings: Findings, gaps: Option<Gaps>) -> Comparison {
        Comparison {
            gaps: GapCheck::new(gaps, &findings),
            findings,
            sessions: BTreeSet::new(),
            is_known_to_all: false,
            piece: None,
            hints: BTreeSet::new(),
            next_pass: Time::default(),
            review_at: 0,
            next_review: Time::default(),
            was_review: false,
            not_before: Time::default(),
            backoff: Duration::ZERO,
            passed_at: None,
            compared_bytes: 0,
        }
    }

    pub(in crate::replica) fn is_under_way(&self) -> bool {
        self.piece.is_some()
    }

    /// A pass is due, whenever the last one was.
    pub(in crate::replica) fn pass_now(&mut self) {
        self.next_pass = Time::default();
    }

    /// The next block of the pass.
    pub(in crate::replica) fn position(&self) -> u64 {
        self.findings.at
    }

    /// Moves the pass back to the first block.
    pub(in crate::replica) fn rewind(&mut self) {
        self.findings.at = 0;
    }

    /// A resync from `source` begins: a whole pass follows it.
    pub(in crate::replica) fn note_resync(&mut self, source: ReplicaId) {
        self.piece = None;
        self.findings.at = 0;
        self.findings.ruling = None;
        self.gaps.restart();
        self.passed_at = None;
        self.pass_now();
        if self.is_known_to_all {
            self.findings.origin = Origin::Copied { source };
        }
    }

    /// The resync is undone: its source says nothing about this replica.
    pub(in crate::replica) fn note_fallback(&mut self) {
        self.findings.origin = Origin::Disputed;
        self.findings.tidy();
    }

    /// Some member can't compare now: the piece comes again later.
    pub(super) fn put_off(&mut self, now: Time) {
        if let Some(Occasion::Gap(_)) = self.piece.take().map(|piece| piece.occasion) {
            return self.gaps.put_off(now);
        }
        self.backoff = (self.backoff * 2).clamp(BACKOFF_MIN, BACKOFF_MAX);
        self.not_before = now + self.backoff;
    }

    fn review_due(&self) -> Option<Time> {
        (!self.findings.differing.is_empty()).then_some(self.next_review)
    }

    pub(in crate::replica) fn status(&self, tally: &Tally) -> Compared {
        let differing = &self.findings.differing;
        Compared {
            bytes: self.compared_bytes,
            passed_at: self.passed_at,
            found_blocks: tally.different_blocks,
            mended_blocks: tally.mended_blocks,
            differing_bytes: differing.dirty_bytes(),
            differing: differing.iter_runs(0).take(RANGES_SHOWN_MAX).collect(),
            differs_from: self.findings.others.iter().copied().collect(),
        }
    }

    pub(in crate::replica) fn on_session_up(&mut self, peer: NodeId) {
        self.sessions.insert(peer);
    }

    pub(in crate::replica) fn on_session_down(&mut self, peer: NodeId) {
        self.sessions.remove(&peer);
    }

    pub(in crate::replica) fn has_session(&self, peer: NodeId) -> bool {
        self.sessions.contains(&peer)
    }

    pub(in crate::replica) fn grow(&mut self, blocks: u64) {
        self.findings.grow(blocks);
    }

    pub(in crate::replica) fn stored(&self, is_full: bool) -> StoredFindings {
        self.findings.stored(is_full)
    }
}

impl<R> Replica<R> {
    /// Takes the cluster's level and an operator's ruling from the catalog. Returns whether either is new.
    pub fn on_comparison_terms(&mut self, catalog: &Catalog) -> bool {
        let checks_gaps = self.follow_gap_terms(catalog);
        let comparison = &mut self.comparison;
        let has_risen = !comparison.is_known_to_all && catalog.level >= LEVEL;
        comparison.is_known_to_all |= has_risen;
        let findings = &mut comparison.findings;
        let ruling = catalog.volumes.get(&self.volume).and_then(|it| it.ruling);
        let ruling = ruling.map(|(right, revision)| (right, (catalog.lineage.0.len(), revision)));
        let Some((right, number)) = ruling.filter(|(_, it)| *it > findings.ruling_heard) else {
            return has_risen || checks_gaps;
        };
        findings.ruling_heard = number;
        let regions = findings.differing.clone();
        findings.ruling = (right != self.engine.me()).then_some(Ruling { right, regions });
        findings.tidy();
        comparison.piece = None;
        comparison.review_at = 0;
        comparison.next_review = Time::default();
        true
    }

    /// Whether it was a resync's target and is not compared yet: then its scrub comes before that of other volumes.
    #[must_use]
    pub fn awaits_first_comparison(&self) -> bool {
        matches!(self.comparison.findings.origin, Origin::Copied { .. }) && self.can_compare()
    }

    /// The other members of the set.
    pub(super) fn other_members(&self) -> impl Iterator<Item = NodeId> + '_ {
        let members = self.engine.configuration().in_sync.iter();
        (members.map(|member| member.node)).filter(|node| *node != self.engine.me().node)
    }

    /// Whether this replica is in the newest set that it knows of, and its extents hold all that it has committed.
    pub(super) fn is_comparable(&self) -> bool {
        let (me, configuration) = (self.engine.me(), self.engine.configuration());
        // One that has stopped has everything to do.
        self.maps.todo().is_none()
            && self.health.is_able()
            && self.engine.is_whole()
            && configuration.in_sync.contains(&me)
            && self.engine.view().is_some_and(|view| {
                view.configuration.epoch <= configuration.epoch && view.eligible.contains(&me)
            })
    }

    /// Whether no record, flatten job or resync has left anything to compare, and no other member has pointed at anything.
    fn is_untouched(&self) -> bool {
        let comparison = &self.comparison;
        self.engine.log().end() == Seq::ZERO
            && self.store.slots_used() == 0
            && comparison.findings.origin == Origin::Proven
            && comparison.findings.differing.is_empty()
            && comparison.hints.is_empty()
            && !comparison.gaps.is_pending()
    }

    pub(super) fn can_compare(&self) -> bool {
        self.comparison.is_known_to_all
            && !self.is_untouched()
            && self.is_comparable()
            && self.other_members().next().is_some()
            && (self.other_members()).all(|node| self.comparison.sessions.contains(&node))
    }

    /// Whether a pass is due, and all members can take part.
    pub(in crate::replica) fn is_comparison_due(&self, now: Time) -> bool {
        self.comparison.next_pass <= now && self.can_compare()
    }

    /// When the scrub may give the comparison its next turn, if that is not after `latest`.
    pub(in crate::replica) fn next_comparison(&self, latest: Time) -> Option<Time> {
        let comparison = &self.comparison;
        let review = comparison.review_due().unwrap_or(comparison.next_pass);
        let due = review.min(comparison.next_pass).max(comparison.not_before);
        let due = self.next_image_check().map_or(due, |it| it.min(due));
        (due <= latest && self.can_compare()).then_some(due)
    }

    /// The scrub's turn. Returns how many bytes all members together read for it.
    pub(in crate::replica) fn compare_on(&mut self, now: Time, pause: Duration) -> u64 {
        let comparison = &mut self.comparison;
        comparison.was_review = comparison.review_due().is_some_and(|due| due <= now)
            && (!comparison.was_review || now < comparison.next_pass);
        // The volume comes before its oldest image.
        let is_pass_due = comparison.next_pass.max(comparison.not_before) <= now;
        if comparison.was_review {
            self.review_on(now);
        } else if !is_pass_due {
            self.choose_image_piece(now);
        } else {
            self.choose_piece(now, self.comparison.findings.at, Occasion::Pass(pause));
        }
        let members = self.engine.configuration().in_sync.len() as u64;
        (self.comparison.piece.as_ref()).map_or(0, |piece| piece.range.bytes() * members)
    }

    fn review_on(&mut self, now: Time) {
        let comparison = &mut self.comparison;
        match comparison.findings.differing.next_run(comparison.review_at) {
            Some(run) => self.choose_piece(now, run.start, Occasion::Review),
            None => (comparison.review_at, comparison.next_review) = (0, now + REVIEW_PAUSE),
        }
    }

    pub(super) fn choose_piece(&mut self, now: Time, block: u64, occasion: Occasion) {
        let start = block.min(self.maps.blocks() - 1) / PIECE_BLOCKS * PIECE_BLOCKS;
        self.comparison.piece = Some(Piece {
            range: BlockRange::new(start, PIECE_BLOCKS.min(self.maps.blocks() - start)),
            occasion,
            round: None,
            due: now,
            rounds: 0,
            wanted: BTreeMap::new(),
            taken: 0,
        });
    }

    /// Another member has found or ended a difference in the piece that begins at this block, or the piece has a bad block here.
    pub(in crate::replica) fn on_hint(&mut self, start: u64) {
        let hints = &mut self.comparison.hints;
        if start < self.maps.blocks()
            && start.is_multiple_of(PIECE_BLOCKS)
            && hints.len() < HINTS_MAX
        {
            hints.insert(start);
        }
    }

    /// When time matters. Hints and rulings don't wait for the scrub, which may be turned off here.
    pub(in crate::replica) fn next_look_at_comparison(&self) -> Option<Time> {
        let comparison = &self.comparison;
        let due = match &comparison.piece {
            Some(piece) => return Some(piece.due),
            None if !comparison.hints.is_empty() => Some(Time::default()),
            None if comparison.findings.ruling.is_some() => Some(comparison.next_review),
            None => None,
        };
        let due = due.map(|due| due.max(comparison.not_before));
        let due = due.into_iter().chain(self.next_gap_check()).min();
        due.filter(|_| self.can_compare())
    }

    pub(in crate::replica) fn look_at_comparison(&mut self, context: &mut Context<'_, R>) {
        let now = context.now;
        if self.next_look_at_comparison().is_none_or(|due| now < due) {
            return;
        }
        if self.comparison.piece.is_none() {
            match self.comparison.hints.first() {
                _ if self.next_gap_check().is_some_and(|due| due <= now) => self.choose_gap(now),
                Some(start) => self.choose_piece(now, *start, Occasion::Hint),
                None => self.review_on(now),
            }
        }
        match &self.comparison.piece {
            Some(piece) if piece.round.is_none() && self.can_compare() => self.begin_round(context),
            Some(_) => self.comparison.put_off(now),
            None => {}
        }
    }

    /// A round of this piece begins: it sees all that a hint has spoken of so far.
    pub(super) fn take_hint(&mut self, start: u64) {
        self.comparison.hints.remove(&start);
    }

    /// The piece is done. `next`: the first block behind it for which some member has a slot.
    pub(super) fn end_piece(
        &mut self,
        context: &mut Context<'_, R>,
        piece: &Piece,
        next: Option<u64>,
    ) {
        let comparison = &mut self.comparison;
        comparison.backoff = Duration::ZERO;
        let next = next.map(|next| next.max(piece.range.end()));
        match (
            piece.occasion,
            next.filter(|next| *next < self.maps.blocks()),
        ) {
            (Occasion::Pass(_), Some(next)) => comparison.findings.at = next,
            (Occasion::Pass(pause), None) => self.end_pass(context, pause),
            (Occasion::Review, _) => comparison.review_at = piece.range.end(),
            (Occasion::Hint | Occasion::Gap(_), _) => {}
        }
    }

    fn end_pass(&mut self, context: &mut Context<'_, R>, pause: Duration) {
        let comparison = &mut self.comparison;
        comparison.passed_at = Some(context.now);
        comparison.next_pass = context.now + pause;
        // It has read all that the scrub would.
        self.end_volume_scrub(context.now, pause);
        let findings = &mut self.comparison.findings;
        findings.at = 0;
        if let Origin::Copied { .. } = findings.origin {
            findings.origin = Origin::Disputed;
            findings.tidy();
            let bytes = findings.differing.dirty_bytes();
            let event = Event::Compared {
                differing_bytes: bytes,
            };
            self.tell(context, event);
            // Or a later process would take the source's word for what happens from now on.
            self.want_checkpoint();
        }
    }
}
