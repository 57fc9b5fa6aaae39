//! The survey before a resync: the joiner asks which extents the primary has in use, so that empty space is neither read nor asked for.
//!
//! ```text
//! Waiting ──▶ Shedding ──▶ Freeing ──▶ Skipping ──▶ the questions of `target`
//! ```
//!
//! Shedding clears what only the joiner has, so that its space serves what is copied. All of that stays on the to-do map, where a block may hold
//! anything: so these answers need no order with records, and reach a joiner whose records wait for space.
//!
//! Skipping takes off the map what is empty at both. Its questions are asked after the last clear, and its answers wait for their records as all
//! others do (`source::ahead`). Between the two looks only records change a block, and the joiner applies each of them.

use super::Resync;
use crate::replica::store_work::StoreWork;
use crate::replica::{Context, Replica};
use crate::wire::{Copying, Malformed, SURVEY_EXTENTS_MAX};
use bytes::Bytes;
use isthmus_catalog::Level;
use isthmus_engine::{BlockRange, NodeId, Seq, Time, Token};
use isthmus_volume::region_map::GRANULE_BLOCKS;
use isthmus_volume::{BLOCKS_MAX, EXTENT_BLOCKS};
use std::collections::BTreeSet;
use std::time::Duration;

/// From this level on all nodes know the frames.
const LEVEL: Level = Level(2);
/// A volume up to this size is compared in one round trip: a survey would only add to that.
const SMALL_BLOCKS_MAX: u64 = 4 * EXTENT_BLOCKS;
/// After how long a question is asked again. No disk is read for its answer.
const PATIENCE: Duration = Duration::from_millis(250);
/// How long the space of what was shed is waited for: clients that trim all the time always have some on its way.
const FREEING_MAX: Duration = Duration::from_secs(2);

/// The body of an answer, if the primary's empty extents read as zeroes, and if they show its origin. Without a body, the primary is of a
/// level at which all replicas are alike in that.
const FLAT: &[u8] = &[0];
const INHERITS: &[u8] = &[1];

/// The joiner's side.
#[derive(Debug)]
pub(super) struct Survey {
    from: NodeId,
    stage: Stage,
    /// The question that is out.
    question: Option<(u64, BlockRange)>,
    next_look: Time,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// Until the to-do map is durable: a crash before that leaves a replica that counts as whole.
    Waiting {
        after: Token,
    },
    Shedding {
        has_shed: bool,
    },
    Freeing,
    Skipping,
}

impl Resync {
    pub fn is_surveying(&self) -> bool {
        self.survey.is_some()
    }

    pub fn next_look_at_survey(&self) -> Option<Time> {
        self.survey.as_ref().map(|survey| survey.next_look)
    }
}

impl<R> Replica<R> {
    /// Whether the replicas of this volume tell each other what they have in use.
    pub(in crate::replica) fn has_surveys(&self, context: &Context<'_, R>) -> bool {
        context.catalog.level >= LEVEL && self.maps.blocks() > SMALL_BLOCKS_MAX
    }

    pub(super) fn start_survey(&mut self, context: &mut Context<'_, R>, from: NodeId) {
        let after = self.outbox.last_journalled();
        self.resync.survey = Some(Survey {
            from,
            stage: Stage::Waiting { after },
            question: None,
            next_look: context.now,
        });
        self.look_at_survey(context);
    }

    /// Asks about what is to do from this block on. If that is nothing, the stage is over.
    fn survey_from(&mut self, context: &mut Context<'_, R>, block: u64) {
        let id = self.question_number(context);
        let Some(survey) = &mut self.resync.survey else {
            return;
        };
        let granule = block.div_ceil(GRANULE_BLOCKS);
        let next = self.maps.todo().and_then(|todo| todo.next_marked(granule));
        survey.question = next.map(|granule| {
            let start = granule * GRANULE_BLOCKS;
            (id, BlockRange::new(start, self.maps.blocks() - start))
        });
        match survey.stage {
            Stage::Waiting { .. } | Stage::Freeing => unreachable!("these ask nothing"),
            _ if next.is_some() => self.send_survey(context),
            Stage::Shedding { has_shed: true } => {
                survey.stage = Stage::Freeing;
                survey.next_look = context.now + FREEING_MAX;
                self.want_checkpoint();
            }
            Stage::Shedding { has_shed: false } => self.become_skipping(context),
            Stage::Skipping => {
                self.resync.survey = None;
                self.begin_asking(context);
            }
        }
    }

    fn become_skipping(&mut self, context: &mut Context<'_, R>) {
        if let Some(survey) = &mut self.resync.survey {
            assert_ne!(survey.stage, Stage::Skipping);
            survey.stage = Stage::Skipping;
            self.survey_from(context, 0);
        }
    }

    fn send_survey(&mut self, context: &mut Context<'_, R>) {
        if let Some(survey) = &mut self.resync.survey
            && let Some((id, range)) = survey.question
        {
            survey.next_look = context.now + PATIENCE;
            let (to, settles) = (survey.from, survey.stage == Stage::Skipping);
            let question = Copying::Survey { id, range, settles };
            let frame = self.copying_frame(to, &question, Bytes::new());
            context.outputs.frames.push(frame);
        }
    }

    /// Time has passed, or the disk has done something.
    pub(in crate::replica) fn look_at_survey(&mut self, context: &mut Context<'_, R>) {
        let Some(survey) = &mut self.resync.survey else {
            return;
        };
        let is_due = context.now >= survey.next_look;
        match survey.stage {
            Stage::Waiting { after } if self.outbox.persisted() < after => {
                survey.next_look = context.now + PATIENCE
            }
            // Where a clone's primary has nothing, its origin shows.
            Stage::Waiting { .. }
                if self.store.slots_used() == 0 || self.images.table().origin.is_some() =>
            {
                self.become_skipping(context)
            }
            Stage::Waiting { .. } => {
                survey.stage = Stage::Shedding { has_shed: false };
                self.survey_from(context, 0);
            }
            Stage::Freeing => {
                let is_free = self.checkpoint.is_idle() && !self.store.is_giving_space_back();
                if is_due || is_free {
                    self.become_skipping(context);
                }
            }
            Stage::Shedding { .. } | Stage::Skipping if is_due => self.send_survey(context),
            Stage::Shedding { .. } | Stage::Skipping => {}
        }
    }

    /// The primary's side.
    pub(in crate::replica) fn on_survey(
        &mut self,
        context: &mut Context<'_, R>,
        from: NodeId,
        id: u64,
        range: BlockRange,
        settles: bool,
    ) -> Result<(), Malformed> {
        if range.count == 0 || !range.fits(BLOCKS_MAX) {
            return Err(Malformed(format!("a survey of {range:?}")));
        }
        // It may have heard earlier that the volume has grown.
        self.grow_to(range.end());
        if self.engine.is_serving() {
            let (extents, end) = self.store.in_use(range, SURVEY_EXTENTS_MAX);
            let answer = Copying::Surveyed { id, end, extents };
            let as_of = match settles {
                true => self.engine.log().committed(),
                false => Seq::ZERO,
            };
            let body = match self.origin() {
                Some(_) => INHERITS,
                None if context.catalog.level >= Level::THIRD => FLAT,
                None => &[],
            };
            let frame = self.copying_frame(from, &answer, Bytes::from_static(body));
            self.answer_when_held(context, id, as_of, frame);
        }
        Ok(())
    }

    pub(in crate::replica) fn on_surveyed(
        &mut self,
        context: &mut Context<'_, R>,
        from: NodeId,
        id: u64,
        (end, theirs): (u64, Vec<u32>),
        body: &[u8],
    ) -> Result<(), Malformed> {
        let Some(survey) = self
            .resync
            .survey
            .as_ref()
            .filter(|survey| survey.from == from)
        else {
            return Ok(());
        };
        let Some((_, asked)) = survey.question.filter(|(asked, _)| *asked == id) else {
            return Ok(());
        };
        if end <= asked.start || end > asked.end() || theirs.len() > SURVEY_EXTENTS_MAX {
            return Err(Malformed(format!(
                "a survey of {asked:?} that ends at {end}, with {} extents",
                theirs.len()
            )));
        }
        // Only one of the two has been flattened, so an extent that is empty at both may still differ.
        if body == self.origin().map_or(INHERITS, |_| FLAT) {
            self.resync.survey = None;
            self.begin_asking(context);
            return Ok(());
        }
        let answered = BlockRange::new(asked.start, end - asked.start);
        let (mut ours, end) = self.store.in_use(answered, SURVEY_EXTENTS_MAX);
        if let Some(layers) = self
            .resync
            .all_being_filled()
            .filter(|_| self.origin().is_none())
        {
            // What was shed may live on below, in an image.
            ours.retain(|extent| !self.store.is_hole_from(layers.low, *extent));
        }
        let known = BlockRange::new(asked.start, end - asked.start);
        let (ours, theirs) = (BTreeSet::from_iter(ours), BTreeSet::from_iter(theirs));
        let blocks_of = |extent: &u32| {
            BlockRange::new(u64::from(*extent) * EXTENT_BLOCKS, EXTENT_BLOCKS).intersection(known)
        };
        if survey.stage == Stage::Skipping {
            self.skip_all_but(known, ours.union(&theirs).filter_map(blocks_of));
        } else {
            for extent in ours.difference(&theirs).filter_map(blocks_of) {
                self.shed(id, extent);
            }
        }
        self.survey_from(context, end);
        Ok(())
    }

    /// Takes a range off the to-do map, but for these parts of it, which ascend.
    fn skip_all_but(&mut self, range: BlockRange, in_use: impl Iterator<Item = BlockRange>) {
        let mut at = range.start;
        for used in in_use {
            self.maps.note_done(BlockRange::new(at, used.start - at));
            at = used.end();
        }
        self.maps.note_done(BlockRange::new(at, range.end() - at));
    }

    /// Clears what the to-do map has of an extent. The rest may be newer than the answer, and nothing would bring it again.
    fn shed(&mut self, id: u64, extent: BlockRange) {
        let (Some(todo), Some(layers)) = (self.maps.todo(), self.resync.all_being_filled()) else {
            return;
        };
        let granules = (extent.start..extent.end()).step_by(GRANULE_BLOCKS as usize);
        let marked: Vec<u64> = granules.filter(|block| todo.is_marked(*block)).collect();
        for run in marked.chunk_by(|one, next| one + GRANULE_BLOCKS == *next) {
            let count = (run.len() as u64 * GRANULE_BLOCKS).min(extent.end() - run[0]);
            let range = BlockRange::new(run[0], count);
            let op = self.works.begin(StoreWork::TargetWrite(id));
            self.mending.touch(range);
            self.store.clear_in(op, layers, range);
            if let Some(survey) = &mut self.resync.survey {
                survey.stage = Stage::Shedding { has_shed: true };
            }
        }
    }
}
