//! A clone reads what it has not written from its origin's image on the same node. The store's answer is kept back until that is filled in, so
//! clients, resyncs and comparisons all see a volume like any other.

use super::reading::{ImageWork, decided};
use crate::event::Inability;
use crate::output::ImageRequest;
use crate::replica::store_work::StoreWork;
use crate::replica::{Context, Replica};
use bytes::BytesMut;
use isthmus_catalog::Origin;
use isthmus_engine::{BLOCK_BYTES, BlockRange, SnapshotId, VolumeId, block_checksum};
use isthmus_volume::{StoreEvent, StoreOp, unknown_checksum};

/// What a clone has to ask its origin, and whether that is there.
#[derive(Debug, Default)]
pub(super) struct Questions {
    waiting: Vec<OriginQuestion>,
    is_missing: bool,
    /// The origin of a flattened replica, and the first operation that does not need it.
    retired: Option<(Origin, StoreOp)>,
}

/// An answer of a clone's store, while it lacks what is inherited.
#[derive(Debug)]
pub(crate) struct OriginQuestion {
    event: StoreEvent,
    /// From the first inherited block to the last.
    range: BlockRange,
    needs_checksums: bool,
}

impl OriginQuestion {
    fn new(event: StoreEvent, needs_checksums: bool) -> OriginQuestion {
        let (StoreEvent::Read { inherited, .. } | StoreEvent::Status { inherited, .. }) = &event
        else {
            unreachable!("{event:?} inherits nothing")
        };
        let (first, last) = (inherited[0], inherited[inherited.len() - 1]);
        OriginQuestion {
            range: BlockRange::new(first.start, last.end() - first.start),
            event,
            needs_checksums,
        }
    }

    /// What to ask of an image of so many blocks; nothing if it ends before: a clone may be larger.
    pub fn request(&self, blocks: u64) -> Option<ImageRequest> {
        let range = self.range.intersection(BlockRange::new(0, blocks))?;
        let (offset, length) = (range.start * BLOCK_BYTES, range.bytes());
        Some(match self.event {
            StoreEvent::Read { .. } => ImageRequest::Read { offset, length },
            _ => ImageRequest::Status { offset, length },
        })
    }

    /// The store's answer with the origin's, if that has one.
    fn filled(mut self, clone: VolumeId, theirs: Option<StoreEvent>, blocks: u64) -> StoreEvent {
        let asked = self.range.intersection(BlockRange::new(0, blocks));
        match &mut self.event {
            StoreEvent::Read {
                range,
                data,
                checksums,
                bad,
                inherited,
                ..
            } => {
                let inherited = std::mem::take(inherited);
                let inherited = inherited.iter().filter_map(|it| it.intersection(asked?));
                let at = |block: u64, from: u64| ((block - from) * BLOCK_BYTES) as usize;
                let mut lacking: Vec<u64> = Vec::new();
                match (theirs, asked) {
                    (
                        Some(StoreEvent::Read {
                            data: theirs, bad, ..
                        }),
                        Some(asked),
                    ) => {
                        let is_inherited = |block: &u64| {
                            (inherited.clone()).any(|it| (it.start..it.end()).contains(block))
                        };
                        lacking.extend(bad.into_iter().filter(is_inherited));
                        if inherited.clone().eq([*range]) {
                            *data = theirs;
                        } else {
                            let mut both = BytesMut::from(std::mem::take(data));
                            for part in inherited.clone() {
                                let bytes = part.bytes() as usize;
                                both[at(part.start, range.start)..][..bytes].copy_from_slice(
                                    &theirs[at(part.start, asked.start)..][..bytes],
                                );
                            }
                            *data = both.freeze();
                        }
                    }
                    _ => lacking.extend(inherited.clone().flat_map(|it| it.start..it.end())),
                }
                let inherited = inherited.filter(|_| self.needs_checksums);
                for block in inherited.flat_map(|it| it.start..it.end()) {
                    let bytes = &data[at(block, range.start)..][..BLOCK_BYTES as usize];
                    checksums[(block - range.start) as usize] = block_checksum(clone, block, bytes);
                }
                for block in &lacking {
                    checksums[(block - range.start) as usize] = unknown_checksum(clone, *block);
                }
                bad.extend(lacking);
                bad.sort_unstable();
            }
            StoreEvent::Status {
                range,
                runs,
                inherited,
                ..
            } => {
                let (below, end) = match (theirs, asked) {
                    (Some(StoreEvent::Status { range, runs, .. }), Some(asked)) => {
                        let end = Some(range.end()).filter(|end| *end < asked.end());
                        (decided(range, &runs, &[]), end)
                    }
                    // What can't be told is not called empty.
                    _ => (asked.map(|it| (it, true)).into_iter().collect(), None),
                };
                let mut written = shared_with(&below, inherited);
                written.extend(decided(*range, runs, &std::mem::take(inherited)));
                range.count = end.unwrap_or(range.end()) - range.start;
                *runs = runs_of(*range, written);
            }
            _ => {}
        }
        self.event
    }
}

/// The parts of `runs` that lie in `ranges`. Both ascend.
pub(super) fn shared_with(
    runs: &[(BlockRange, bool)],
    ranges: &[BlockRange],
) -> Vec<(BlockRange, bool)> {
    let (mut shared, mut one, mut other) = (Vec::new(), 0, 0);
    while let (Some((run, is_data)), Some(range)) = (runs.get(one), ranges.get(other)) {
        shared.extend(run.intersection(*range).map(|part| (part, *is_data)));
        match run.end() < range.end() {
            true => one += 1,
            false => other += 1,
        }
    }
    shared
}

/// A range as runs of blocks, of which those hold data that are named so.
fn runs_of(range: BlockRange, mut parts: Vec<(BlockRange, bool)>) -> Vec<(u64, bool)> {
    parts.retain(|(_, is_data)| *is_data);
    parts.sort_unstable();
    let (mut runs, mut at) = (Vec::<(u64, bool)>::new(), range.start);
    for part in parts.iter().filter_map(|(it, _)| it.intersection(range)) {
        match runs.last_mut() {
            Some(last) if part.start == at => last.0 += part.count,
            _ if part.start == at => runs.push((part.count, true)),
            _ => runs.extend([(part.start - at, false), (part.count, true)]),
        }
        at = part.end();
    }
    runs.extend((at < range.end()).then(|| (range.end() - at, false)));
    runs
}

impl<R> Replica<R> {
    /// What this volume is a clone of.
    #[inline]
    pub(crate) fn origin(&self) -> Option<Origin> {
        self.images.table.origin
    }

    /// The image that this replica needs on its node. After flattening, older reads and the last checkpoint still need it for a moment.
    #[inline]
    pub(crate) fn inherits_from(&self) -> Option<Origin> {
        (self.origin()).or(self.images.origin.retired.map(|(origin, _)| origin))
    }

    /// Layer 0 takes the origin's place.
    pub(super) fn retire_origin(&mut self) {
        let origin = self.change_images(super::Table::drop_origin);
        self.images.origin.retired = origin.map(|it| (it, StoreOp(self.works.number())));
        self.images.origin.is_missing = false;
    }

    pub(super) fn may_release_origin(&self) -> bool {
        self.images.origin.retired.is_some_and(|(_, first)| {
            self.works.oldest().is_none_or(|oldest| oldest > first)
                && self.images.table.dropped().all(|layer| layer > 0)
        })
    }

    pub(super) fn release_origin_if_unused(&mut self) {
        if self.may_release_origin() {
            self.images.origin.retired = None;
            self.note_image_news();
            self.works.wake();
        }
    }

    /// Whether this replica has all of the image, be it unreadable for now.
    pub(crate) fn has_whole_image(&self, snapshot: SnapshotId) -> bool {
        (self.images.table.get(snapshot)).is_some_and(|image| self.is_whole(image))
    }

    pub(crate) fn lacks_origin(&self) -> bool {
        self.images.origin.is_missing
    }

    /// Keeps an answer of the store back that lacks inherited blocks. Any other it returns.
    #[inline]
    pub(in crate::replica) fn unless_inherited(&mut self, event: StoreEvent) -> Option<StoreEvent> {
        let (StoreEvent::Read { op, inherited, .. } | StoreEvent::Status { op, inherited, .. }) =
            &event
        else {
            return Some(event);
        };
        if inherited.is_empty() || self.inherits_from().is_none() {
            return Some(event);
        }
        let needs_checksums = match self.works.get(*op) {
            Some(StoreWork::ClientRead { .. } | StoreWork::MergeRead { .. }) => false,
            Some(StoreWork::Image(ImageWork::Read(number))) if self.is_about_changes(*number) => {
                return Some(event);
            }
            Some(StoreWork::Image(ImageWork::Read(_))) => false,
            Some(work) if work.is_about_all_layers() => true,
            _ => return Some(event),
        };
        (self.images.origin.waiting).push(OriginQuestion::new(event, needs_checksums));
        None
    }

    /// Has the inherited blocks of this read or status filled in, and then hands it to its work.
    pub(super) fn ask_origin(&mut self, event: StoreEvent) {
        (self.images.origin.waiting).push(OriginQuestion::new(event, true));
    }

    #[inline]
    pub(crate) fn take_origin_questions(&mut self) -> Vec<OriginQuestion> {
        std::mem::take(&mut self.images.origin.waiting)
    }

    /// The origin, an image of so many blocks, has answered; or it can't.
    pub(crate) fn on_origin_answer(
        &mut self,
        context: &mut Context<'_, R>,
        question: OriginQuestion,
        answer: Option<StoreEvent>,
        blocks: u64,
    ) {
        // The status would call everything data, and a restore's pass for zeroes would skip it.
        let is_unanswered = answer.is_none() && question.request(blocks).is_some();
        if is_unanswered && matches!(question.event, StoreEvent::Status { .. }) {
            self.images.restoring.stop();
        }
        // The blocks are not damaged: clients must get an error that sends them to another node.
        if is_unanswered && self.origin().is_some() {
            self.on_origin(context, false);
        }
        let event = question.filled(self.volume, answer, blocks);
        self.on_store(context, event);
    }

    /// Whether the origin's image can be read on this node. Without it this replica is no copy of the volume.
    pub(crate) fn on_origin(&mut self, context: &mut Context<'_, R>, is_there: bool) {
        self.images.origin.is_missing = !is_there;
        if !is_there {
            self.fail(context, Inability::OriginMissing);
        }
    }

    /// What can be read of the images may have changed.
    pub(in crate::replica) fn note_image_news(&mut self) {
        self.images.is_news = true;
    }

    /// Whether it has, since the last call.
    #[inline]
    pub(crate) fn take_image_news(&mut self) -> bool {
        std::mem::take(&mut self.images.is_news)
    }
}
