//! The gap check: finds a replica that is in sync by its log, but never received the data of a flattened clone (decision 81).
//!
//! A gap is an extent without a slot. The check asks the other members about each gap, first in the volume and then in its oldest image. It
//! reads next to nothing, so it does not wait for the scrub. If a member has data there, this replica leaves the set and is copied in full.
//!
//! Later writes can have given every such extent a slot. So a suspected replica also looks for missing blocks in its first slots, and
//! the scrub does that once for the whole oldest image.

use super::findings::{Findings, Origin};
use super::pass::{BACKOFF_MAX, BACKOFF_MIN, Occasion, Piece};
use super::round::Round;
use super::verdict::indexes;
use crate::event::Inability;
use crate::replica::{Context, Replica};
use crate::status::ReplicaFault;
use crate::wire::{Content, HOLE};
use isthmus_catalog::{Catalog, Level};
use isthmus_engine::{Position, ReplicaId, Time};
use isthmus_mutation::Mutation;
use isthmus_volume::Layers;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;

/// Extents skipped in one step, so that a large volume does not hold up the data thread.
const SKIPPED_EXTENTS_MAX: usize = 4096;
/// Pieces with a slot that a suspected replica compares before it serves: 16 MiB.
const SAMPLES_MAX: u32 = 64;

/// The result of the check so far. Checkpoints store it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::replica) enum Gaps {
    /// An older version resynced this replica, and did not find it equal to its source.
    Suspected,
    /// Not checked against every other replica yet.
    Unchecked,
    /// Checked, or the replica has had the volume's content from the start.
    Checked,
    /// No extent is missing, but the scrub has yet to look for missing blocks in the oldest image.
    ImageUnchecked,
}

/// The state of the check.
#[derive(Debug)]
pub(super) struct GapCheck {
    result: Gaps,
    /// Whether the cluster's level allows flattening.
    applies: bool,
    /// The in-sync set that the walk began with.
    members: BTreeSet<ReplicaId>,
    /// None once the walk with these members is over.
    walk: Option<Walk>,
    /// The scrub's next block in the oldest image.
    scrubbed_to: u64,
    not_before: Time,
    backoff: Duration,
}

#[derive(Clone, Copy, Debug, Default)]
struct Walk {
    /// The cut of the image, or none for the volume itself.
    image: Option<Position>,
    block: u64,
    /// Pieces with a slot that were compared.
    samples: u32,
}

impl GapCheck {
    /// `stored` is none for a new replica, and in checkpoints of older versions.
    pub fn new(stored: Option<Gaps>, findings: &Findings) -> GapCheck {
        let result = stored.unwrap_or(match findings.origin {
            Origin::Proven => Gaps::Unchecked,
            Origin::Copied { .. } | Origin::Disputed => Gaps::Suspected,
        });
        GapCheck {
            result,
            // Snapshots can be read before the first catalog tells the level.
            applies: result == Gaps::Suspected,
            members: BTreeSet::new(),
            walk: None,
            scrubbed_to: 0,
            not_before: Time::default(),
            backoff: Duration::ZERO,
        }
    }

    pub fn is_pending(&self) -> bool {
        self.applies && matches!(self.result, Gaps::Suspected | Gaps::Unchecked)
    }

    fn is_suspected(&self) -> bool {
        self.applies && self.result == Gaps::Suspected
    }

    pub fn restart(&mut self) {
        self.members.clear();
        self.scrubbed_to = 0;
        (self.not_before, self.backoff) = Default::default();
    }

    pub fn put_off(&mut self, now: Time) {
        self.backoff = (self.backoff * 2).clamp(BACKOFF_MIN, BACKOFF_MAX);
        self.not_before = now + self.backoff;
    }
}

impl<R> Replica<R> {
    /// Returns whether the check has just become necessary.
    pub(super) fn follow_gap_terms(&mut self, catalog: &Catalog) -> bool {
        let was_pending = self.comparison.gaps.is_pending();
        self.comparison.gaps.applies =
            catalog.level >= Level::THIRD && !Mutation::TrustEqualLogs.is_on();
        let record = catalog.volumes.get(&self.volume);
        let is_alone = record.is_some_and(|it| it.replicas.len() == 1 && !it.is_set_void);
        if is_alone || catalog.level < Level::THIRD {
            self.rule_gaps_out();
        }
        if self.awaits_gap_check()
            && (catalog.is_loss_accepted(self.volume, self.engine.me())
                || !catalog.may_be_flattened(self.volume))
        {
            self.end_suspicion();
        }
        self.comparison.gaps.is_pending() && !was_pending
    }

    /// Whether clones that read this replica's images may inherit gaps.
    pub(crate) fn may_pass_gaps_on(&self, catalog: &Catalog) -> bool {
        self.may_have_gaps() && (self.origin().is_some() || catalog.may_be_flattened(self.volume))
    }

    pub(in crate::replica) fn may_have_gaps(&self) -> bool {
        self.comparison.gaps.is_pending()
    }

    /// A clone is as doubtful as its origin. If it has copied from a doubtful one, it is checked once it is flattened.
    pub(crate) fn inherit_gaps(&mut self, is_doubtful: bool) {
        let has_copied = self.flattened_blocks() > 0;
        let result = &mut self.comparison.gaps.result;
        *result = match is_doubtful || (has_copied && *result != Gaps::Checked) {
            true => Gaps::Unchecked,
            false => Gaps::Checked,
        };
    }

    pub(in crate::replica) fn gaps_to_store(&self) -> Option<Gaps> {
        Some(self.comparison.gaps.result).filter(|_| !Mutation::TrustEqualLogs.is_on())
    }

    pub(in crate::replica) fn rule_gaps_out(&mut self) {
        self.end_suspicion();
        self.comparison.gaps.result = Gaps::Checked;
    }

    fn end_suspicion(&mut self) {
        if self.comparison.gaps.result == Gaps::Suspected {
            self.comparison.gaps.result = Gaps::Unchecked;
            self.note_image_news();
            self.want_checkpoint();
        }
    }

    /// Whether this replica serves nothing until the check has passed.
    pub(in crate::replica) fn awaits_gap_check(&self) -> bool {
        self.comparison.gaps.is_suspected()
    }

    /// That state as a fault, so that `status` and the planners do not count on this replica.
    pub(in crate::replica) fn gap_fault(&self, now: Time) -> Option<ReplicaFault> {
        self.awaits_gap_check().then(|| ReplicaFault {
            kind: Inability::Unchecked.kind(),
            reason: Inability::Unchecked.to_string(),
            since: now,
        })
    }

    pub(super) fn next_gap_check(&self) -> Option<Time> {
        let gaps = &self.comparison.gaps;
        let is_due = gaps.is_pending()
            && self.origin().is_none()
            && (gaps.walk.is_some() || gaps.members != self.engine.configuration().in_sync);
        is_due.then_some(gaps.not_before)
    }

    /// The layers of the image with this cut, or those of the volume. None if the image is gone.
    pub(super) fn layers_of(&self, image: Option<Position>) -> Option<Layers> {
        let Some(cut) = image else {
            return Some(self.store.view());
        };
        let table = self.images.table();
        let image = table.shared().find(|image| image.cut == cut)?;
        Some(table.view(image.layer))
    }

    /// The end of the extent that has a slot for this block, if one has.
    fn end_of_slot(&self, image: Option<Position>, block: u64) -> Option<u64> {
        let extent = self.store.extent_in_use_in(self.layers_of(image)?, block)?;
        (extent.start <= block).then(|| extent.end())
    }

    pub(super) fn choose_gap(&mut self, now: Time) {
        let (gaps, members) = (&self.comparison.gaps, &self.engine.configuration().in_sync);
        let is_valid = |it: &Walk| gaps.members == *members && self.layers_of(it.image).is_some();
        let walk = gaps.walk.filter(is_valid).unwrap_or_default();
        self.comparison.gaps.members.clone_from(members);
        self.comparison.gaps.walk = Some(walk);
        let ends = std::iter::successors(Some(walk.block), |at| self.end_of_slot(walk.image, *at));
        let block = match self.comparison.gaps.is_suspected() && walk.samples < SAMPLES_MAX {
            true => walk.block,
            false => ends.take(SKIPPED_EXTENTS_MAX).last().unwrap_or(walk.block),
        };
        self.choose_piece(now, block, Occasion::Gap(walk.image));
    }

    fn oldest_image(&self) -> Option<Position> {
        self.images.table().shared().next().map(|it| it.cut)
    }

    /// When the scrub may go on with the oldest image. An absent replica may be the only one with the data.
    pub(super) fn next_image_check(&self) -> Option<Time> {
        let gaps = &self.comparison.gaps;
        let is_due = gaps.result == Gaps::ImageUnchecked
            && self.engine.configuration().in_sync.len() >= self.engine.view()?.domains.len();
        is_due.then_some(gaps.not_before)
    }

    pub(super) fn choose_image_piece(&mut self, now: Time) {
        match self.oldest_image() {
            None => self.rule_gaps_out(),
            image => self.choose_piece(now, self.comparison.gaps.scrubbed_to, Occasion::Gap(image)),
        }
    }

    pub(super) fn end_gap_round(
        &mut self,
        context: &mut Context<'_, R>,
        piece: &Piece,
        round: &Round,
    ) {
        let image = piece.occasion.image();
        let contents = round.contents.values();
        let written = match image {
            None => (contents.clone()).fold(round.written, |all, it| all | it.in_doubt),
            Some(_) => 0,
        };
        let ours = &round.contents[&self.engine.me().node];
        let has_more = |content: &Content| {
            indexes(!written & !content.bad & !ours.bad)
                .any(|index| ours.hashes.get(index) == Some(&HOLE) && content.hashes[index] != HOLE)
        };
        let has_slot = self.end_of_slot(image, piece.range.start).is_some();
        // Other differences within the volume's slots are for the scrub to judge.
        let may_judge = !has_slot || image.is_some() || self.comparison.gaps.is_suspected();
        if may_judge && contents.clone().any(has_more) {
            return self.fail(context, Inability::DataMissing);
        }
        let next = contents.filter_map(|content| content.next).min();
        let next = next.map(|next| next.max(piece.range.end()));
        let next = next.filter(|next| *next < self.blocks());
        let gaps = &mut self.comparison.gaps;
        gaps.backoff = Duration::ZERO;
        match (next, gaps.is_pending()) {
            (Some(block), true) => {
                let samples = gaps.walk.map_or(0, |it| it.samples) + u32::from(has_slot);
                gaps.walk = Some(Walk {
                    image,
                    block,
                    samples,
                });
            }
            (None, true) => self.comparison.gaps.walk = self.end_gap_walk(image),
            (Some(block), false) => gaps.scrubbed_to = block,
            (None, false) => self.rule_gaps_out(),
        }
    }

    /// No member has data in a gap of this view. Returns the next walk.
    fn end_gap_walk(&mut self, image: Option<Position>) -> Option<Walk> {
        let (view, members) = (self.engine.view()?, &self.comparison.gaps.members);
        let has_all = members.len() >= view.domains.len();
        // The replicas of one site were usually away together.
        if has_all || !view.in_one_domain(members) {
            self.end_suspicion();
        }
        // The scrub may have repaired the volume since, but never an image. If any image lacks the data, the oldest does.
        let oldest = self.oldest_image();
        if image.is_none() && oldest.is_some() {
            return Some(Walk {
                image: oldest,
                ..Walk::default()
            });
        }
        if has_all {
            self.comparison.gaps.result = oldest.map_or(Gaps::Checked, |_| Gaps::ImageUnchecked);
            self.note_image_news();
        }
        None
    }
}
