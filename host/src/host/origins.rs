//! Between the replicas of one node: clones read their origins' images, and hear whether these are there. And clients who read an image.

use super::{Host, context};
use crate::event::Event;
use crate::local_clones::LocalClones;
use crate::output::{ClientError, ImageRequest, Outcome, Outputs};
use crate::replica::{OriginQuestion, Recipient, Replica};
use isthmus_catalog::Origin;
use isthmus_engine::{SnapshotId, Time, VolumeId};
use isthmus_journal::Disk;
use isthmus_volume::{BLOCKS_MAX, StoreEvent};
use std::collections::{BTreeMap, BTreeSet};

/// The clones on this node, and what they wait for.
#[derive(Debug, Default)]
pub(super) struct Origins {
    pub clones: LocalClones,
    /// Volumes that have lost a reader, and may have been kept only for it.
    released: BTreeSet<VolumeId>,
    /// Some image has come or gone since the clones were told.
    is_unseen: bool,
    asked: BTreeMap<u64, Asked>,
    last_number: u64,
}

#[derive(Debug)]
struct Asked {
    clone: VolumeId,
    origin: VolumeId,
    question: OriginQuestion,
    /// The size of the image.
    blocks: u64,
}

impl Origins {
    fn note(&mut self, volume: VolumeId, origin: Option<Origin>) {
        self.released.extend(self.clones.set(volume, origin));
    }
}

impl<D: Disk, R> Host<D, R> {
    /// A client asks about a snapshot of a volume. It needs no attachment, and the volume no primary. Whether the snapshot is ready, and this node
    /// may serve at all, is for the caller to see.
    pub fn ask_image(
        &mut self,
        now: Time,
        volume: VolumeId,
        snapshot: SnapshotId,
        reply: R,
        request: ImageRequest,
        outputs: &mut Outputs<R>,
    ) {
        self.schedule.wake(volume);
        match self.replicas.get_mut(&volume) {
            Some(replica) => {
                let recipient = Recipient::Client(reply);
                replica.ask_image(context!(self, now, outputs), snapshot, recipient, request);
            }
            None => (outputs.replies).push((reply, Outcome::Failed(ClientError::NoReplica))),
        }
    }

    /// Carries a replica's questions to its origin, and its answers to its clones. Returns whether there were any.
    pub(super) fn carry_between_origins(
        &mut self,
        now: Time,
        volume: VolumeId,
        outputs: &mut Outputs<R>,
    ) -> bool {
        let Some(replica) = self.replicas.get_mut(&volume) else {
            return false;
        };
        if replica.take_image_news() {
            self.origins.is_unseen = true;
            self.origins.note(volume, replica.inherits_from());
        }
        let questions = replica.take_origin_questions();
        let answers = replica.take_answers_for_clones();
        let any = !questions.is_empty() || !answers.is_empty();
        for question in questions {
            self.ask_origin(now, volume, question, outputs);
        }
        for (number, answer) in answers {
            if let Some(asked) = self.origins.asked.remove(&number) {
                self.answer_clone(now, asked, answer, outputs);
            }
        }
        any
    }

    fn ask_origin(
        &mut self,
        now: Time,
        clone: VolumeId,
        question: OriginQuestion,
        outputs: &mut Outputs<R>,
    ) {
        let Some(origin) = self.replicas.get(&clone).and_then(Replica::inherits_from) else {
            return;
        };
        let replica = self.replicas.get_mut(&origin.volume);
        let blocks = replica
            .as_ref()
            .and_then(|it| it.image_blocks(origin.snapshot));
        let request = blocks.and_then(|blocks| question.request(blocks));
        let asked = Asked {
            clone,
            origin: origin.volume,
            question,
            // Without the image nothing is known to be empty.
            blocks: blocks.unwrap_or(BLOCKS_MAX),
        };
        let (Some(replica), Some(request)) = (replica, request) else {
            return self.answer_clone(now, asked, None, outputs);
        };
        self.origins.last_number += 1;
        self.origins.asked.insert(self.origins.last_number, asked);
        self.schedule.wake(origin.volume);
        let recipient = Recipient::Clone(self.origins.last_number);
        replica.ask_image(
            context!(self, now, outputs),
            origin.snapshot,
            recipient,
            request,
        );
    }

    fn answer_clone(
        &mut self,
        now: Time,
        asked: Asked,
        answer: Option<StoreEvent>,
        outputs: &mut Outputs<R>,
    ) {
        if let Some(replica) = self.replicas.get_mut(&asked.clone) {
            self.schedule.wake(asked.clone);
            let context = context!(self, now, outputs);
            replica.on_origin_answer(context, asked.question, answer, asked.blocks);
        }
    }

    /// A new catalog concerns these volumes. Their origins must be known before anything is removed.
    pub(super) fn note_origins(&mut self, volumes: &BTreeSet<VolumeId>) {
        for volume in volumes {
            if let Some(origin) = self.replicas.get(volume).and_then(Replica::inherits_from) {
                self.origins.note(*volume, Some(origin));
                let record = self.catalog.volumes.get(volume);
                self.origins.is_unseen |= record.is_some_and(|it| it.origin.is_none());
            }
        }
    }

    /// Whether a clone on this node still reads the volume's replica.
    pub(super) fn is_read_by_clone(&self, volume: VolumeId) -> bool {
        let clones = &self.origins.clones;
        !(clones.images_read(&self.catalog, self.me.node, volume)).is_empty()
    }

    /// Whether the volume was flattened without this replica, which can never copy its origin. It holds no usable data.
    fn is_orphan(&self, clone: VolumeId) -> bool {
        let of = |volume: VolumeId| self.replicas.get(&volume)?.origin();
        let mut chain = std::iter::successors(of(clone), |it| of(it.volume));
        let is_there = |it: Origin| {
            let replica = self.replicas.get(&it.volume);
            replica.is_some_and(|replica| replica.has_whole_image(it.snapshot))
        };
        self.catalog.volumes.get(&clone).is_some_and(|record| {
            record.origin.is_none()
                && record.replicas.contains(&self.me.node)
                && !record.in_sync.contains(&self.me)
                && !record.opened_set.contains(&self.me)
                && !self.catalog.is_unproven(clone)
                && !chain.all(is_there)
        })
    }

    /// Tells a clone whether its origin still awaits the gap check.
    pub(super) fn pass_gaps_on(&mut self, clone: VolumeId) {
        let Some(origin) = self.replicas.get(&clone).and_then(Replica::origin) else {
            return;
        };
        let origin = self.replicas.get(&origin.volume);
        let is_doubtful = origin.is_some_and(|it| it.may_pass_gaps_on(&self.catalog));
        if let Some(replica) = self.replicas.get_mut(&clone) {
            replica.inherit_gaps(is_doubtful);
        }
    }

    /// A replica is removed.
    pub(super) fn forget_origin(&mut self, now: Time, volume: VolumeId, outputs: &mut Outputs<R>) {
        self.origins.note(volume, None);
        self.origins.is_unseen = true;
        let (over, others) = (std::mem::take(&mut self.origins.asked).into_iter())
            .partition(|(_, it)| it.clone == volume || it.origin == volume);
        self.origins.asked = others;
        for asked in over.into_values() {
            self.answer_clone(now, asked, None, outputs);
        }
    }

    /// Tells each clone whether its origin is there; an origin is older than its clones, so it hears first. Not before the first catalog: that
    /// may show a cut to be committed.
    pub(super) fn look_at_origins(&mut self, now: Time, outputs: &mut Outputs<R>) {
        if self.catalog.revision == 0 || !std::mem::take(&mut self.origins.is_unseen) {
            return;
        }
        for clone in Vec::from_iter(self.origins.clones.all()) {
            self.pass_gaps_on(clone);
            let Some(origin) = self.replicas.get(&clone).and_then(Replica::origin) else {
                continue;
            };
            let replica = self.replicas.get(&origin.volume);
            let image = replica.and_then(|it| it.image_blocks(origin.snapshot));
            if image.is_none() && self.is_orphan(clone) {
                let reason =
                    "the volume was flattened, and this node lacks its former origin".into();
                outputs.events.push((clone, Event::MadeAnew { reason }));
                self.remove(now, clone, outputs);
                self.catch_up(now, clone, outputs);
            } else if let Some(replica) = self.replicas.get_mut(&clone)
                && replica.lacks_origin() != image.is_none()
            {
                self.schedule.wake(clone);
                replica.on_origin(context!(self, now, outputs), image.is_some());
            }
        }
        while let Some(volume) = self.origins.released.pop_last() {
            if self.replicas.contains_key(&volume) {
                self.catch_up(now, volume, outputs);
            }
        }
    }
}
