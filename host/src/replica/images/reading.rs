//! Reading an image, and what differs between two. An image never changes, so any replica that has it whole answers, without a primary.

use super::table::Image;
use crate::output::{Changed, ClientError, ImageRequest, Outcome, Run};
use crate::replica::store_work::StoreWork;
use crate::replica::{Context, Replica};
use isthmus_engine::{BLOCK_BYTES, BlockRange, SnapshotId, Time};
use isthmus_volume::{Layers, StoreEvent, StoreOp, TRANSFER_BLOCKS_MAX};
use std::collections::BTreeMap;

/// What the store is asked for on behalf of images.
#[derive(Clone, Copy, Debug)]
pub(in crate::replica) enum ImageWork {
    /// For a reader, by its number.
    Read(u64),
    /// What a restore has to change, by the restore's number.
    Difference(u64),
    Merge,
    Measure,
    /// A look for bad blocks in this image.
    Check(SnapshotId),
    /// For a peer whose image has bad blocks.
    Donation(super::repair::Donation),
    /// A good copy of such a block.
    Repair,
}

impl ImageWork {
    /// Whether blocks that a clone inherits have to be fetched for it.
    pub fn is_about_all_layers(self) -> bool {
        matches!(self, ImageWork::Read(_) | ImageWork::Donation(_))
    }
}

/// Who gets what is read.
#[derive(Debug)]
pub(crate) enum Recipient<R> {
    Client(R),
    /// A clone on this node, by the host's number of its question.
    Clone(u64),
    /// This volume's restore, by its number.
    Restore(u64),
}

#[derive(Debug)]
struct Reader<R> {
    recipient: Recipient<R>,
    snapshot: SnapshotId,
    request: ImageRequest,
    since: Time,
    /// Bad blocks in it were repaired, or could not be.
    again: bool,
}

/// The reads under way.
#[derive(Debug)]
pub(super) struct Readers<R> {
    open: BTreeMap<u64, Reader<R>>,
    /// For the host to take to clones: what the store said, if the image could be read.
    for_clones: Vec<(u64, Option<StoreEvent>)>,
}

impl<R> Readers<R> {
    pub fn new() -> Readers<R> {
        Readers {
            open: BTreeMap::new(),
            for_clones: Vec::new(),
        }
    }
}

impl<R> super::Images<R> {
    /// When the oldest read under way arrived.
    pub fn oldest_read(&self) -> Option<Time> {
        let oldest = self.readers.open.values().next();
        oldest.map(|reader| reader.since)
    }

    /// Ends with the volume: gives back the clients who wait for an answer.
    pub fn into_replies(self) -> impl Iterator<Item = R> {
        (self.readers.open.into_values()).filter_map(|reader| match reader.recipient {
            Recipient::Client(reply) => Some(reply),
            Recipient::Clone(_) | Recipient::Restore(_) => None,
        })
    }
}

impl<R> Replica<R> {
    /// The image, if it can be read here; else why not.
    pub(super) fn readable(&self, snapshot: SnapshotId) -> Result<&Image, &'static str> {
        match self.images.table.get(snapshot) {
            None => Err("it was deleted, or has not come here yet"),
            Some(image) if !self.is_whole(image) => Err("it is still being copied here"),
            Some(_) if self.misses_records() => Err("the disk of this node is full or fails"),
            Some(_) if self.lacks_origin() => Err("the volume's origin is missing on this node"),
            Some(_) if self.health.lacks_data() || self.awaits_gap_check() => {
                Err("the replica on this node may lack data")
            }
            Some(image) => Ok(image),
        }
    }

    /// The size of the image in blocks, if it can be read here.
    pub(crate) fn image_blocks(&self, snapshot: SnapshotId) -> Option<u64> {
        self.readable(snapshot).ok().map(|image| image.blocks)
    }

    /// Somebody asks about an image.
    pub(crate) fn ask_image(
        &mut self,
        context: &mut Context<'_, R>,
        snapshot: SnapshotId,
        recipient: Recipient<R>,
        request: ImageRequest,
    ) {
        let number = self.works.number();
        let reader = Reader {
            recipient,
            snapshot,
            request,
            since: context.now,
            again: false,
        };
        self.images.readers.open.insert(number, reader);
        self.read_image(context, number);
    }

    pub(super) fn read_image(&mut self, context: &mut Context<'_, R>, number: u64) {
        let Some(reader) = self.images.readers.open.get(&number) else {
            return;
        };
        let request = reader.request;
        let (layers, range) = match self.place_of(reader.snapshot, request) {
            Ok(place) => place,
            Err(error) => return self.end_reading(context, number, Err(error)),
        };
        let op = self.works.begin(StoreWork::Image(ImageWork::Read(number)));
        match request {
            ImageRequest::Read { .. } => self.store.read_in(op, layers, range),
            ImageRequest::Status { .. }
            | ImageRequest::Changes { .. }
            | ImageRequest::LaterChanges { .. } => {
                self.store.status_in(op, layers, range);
            }
        }
    }

    /// Whether the read is about what lies between two images: what is inherited then is simply unchanged.
    pub(super) fn is_about_changes(&self, number: u64) -> bool {
        let request = self.images.readers.open.get(&number).map(|it| it.request);
        request.is_some_and(is_difference)
    }

    fn place_of(
        &self,
        snapshot: SnapshotId,
        request: ImageRequest,
    ) -> Result<(Layers, BlockRange), ClientError> {
        let readable = |snapshot| {
            self.readable(snapshot).map_err(|why| {
                let next = "try another node that holds the volume";
                ClientError::NotServed(format!("this node can't read the snapshot: {why}; {next}"))
            })
        };
        let image = readable(snapshot)?;
        let (mut layers, bytes) = (
            self.images.table.view(image.layer),
            image.blocks * BLOCK_BYTES,
        );
        let (offset, length) = match request {
            ImageRequest::Read { offset, length } | ImageRequest::Status { offset, length } => {
                (offset, length)
            }
            ImageRequest::Changes { since, offset } => {
                if let Some(since) = since {
                    layers.low = readable(since)?.layer + 1;
                }
                (offset, bytes.saturating_sub(offset))
            }
            ImageRequest::LaterChanges { offset } => {
                layers = Layers::new(image.layer + 1, self.images.table.top);
                (offset, bytes.saturating_sub(offset))
            }
        };
        if layers.low > layers.high {
            let why = "changes are listed from an older snapshot to a newer one: swap the two";
            return Err(ClientError::NotServed(why.into()));
        }
        let end = offset.checked_add(length).filter(|end| *end <= bytes);
        let end = end.filter(|_| length > 0).ok_or(ClientError::OutOfRange)?;
        let start = offset / BLOCK_BYTES;
        let range = BlockRange::new(start, end.div_ceil(BLOCK_BYTES) - start);
        if matches!(request, ImageRequest::Read { .. }) && range.count > TRANSFER_BLOCKS_MAX {
            return Err(ClientError::OutOfRange);
        }
        Ok((layers, range))
    }

    /// The store has done something for images.
    pub(in crate::replica) fn image_work_done(
        &mut self,
        context: &mut Context<'_, R>,
        work: ImageWork,
        event: StoreEvent,
    ) {
        match work {
            ImageWork::Read(number) => self.image_read_done(context, number, event),
            ImageWork::Difference(number) => self.difference_found(context, number, event),
            ImageWork::Merge => self.merged(context.now, &event),
            ImageWork::Measure => self.measured(context.now, event),
            ImageWork::Check(snapshot) => self.image_checked(context, snapshot, &event),
            ImageWork::Donation(donation) => self.donate(context, donation, event),
            ImageWork::Repair => self.repair_written(context, event),
        }
    }

    fn image_read_done(&mut self, context: &mut Context<'_, R>, number: u64, event: StoreEvent) {
        let Some(reader) = self.images.readers.open.get_mut(&number) else {
            return;
        };
        let (snapshot, request) = (reader.snapshot, reader.request);
        let again = std::mem::replace(&mut reader.again, true);
        // An image that was dropped meanwhile may have been written over.
        let result = self.place_of(snapshot, request).map(|_| event);
        if let Ok(StoreEvent::Read { bad, .. }) = &result
            && !bad.is_empty()
            && !again
            && self.repair_image(context, snapshot, bad, Some(number))
        {
            return;
        }
        let last_bad = &mut self.images.repairs.last_bad;
        if let Ok(StoreEvent::Read { range, bad, .. }) = &result
            && bad.is_empty()
            && last_bad
                .get(&snapshot)
                .is_some_and(|it| (range.start..range.end()).contains(it))
        {
            last_bad.remove(&snapshot);
        }
        self.end_reading(context, number, result);
    }

    fn end_reading(
        &mut self,
        context: &mut Context<'_, R>,
        number: u64,
        result: Result<StoreEvent, ClientError>,
    ) {
        let Some(reader) = self.images.readers.open.remove(&number) else {
            return;
        };
        match reader.recipient {
            Recipient::Client(reply) => {
                let outcome = result
                    .and_then(|event| self.outcome_of((reader.snapshot, reader.request), event));
                (context.outputs.replies).push((reply, outcome.unwrap_or_else(Outcome::Failed)));
            }
            Recipient::Clone(question) => {
                self.images.readers.for_clones.push((question, result.ok()));
                self.works.wake();
            }
            Recipient::Restore(restore) => self.restore_read_done(context, restore, result),
        }
    }

    fn outcome_of(
        &self,
        (snapshot, request): (SnapshotId, ImageRequest),
        event: StoreEvent,
    ) -> Result<Outcome, ClientError> {
        match (request, event) {
            (_, StoreEvent::Read { bad, .. }) if !bad.is_empty() => Err(self.bad_block(bad[0])),
            (ImageRequest::Read { offset, length }, StoreEvent::Read { data, .. }) => {
                let skip = (offset % BLOCK_BYTES) as usize;
                Ok(Outcome::Data(vec![
                    data.slice(skip..skip + length as usize),
                ]))
            }
            (ImageRequest::Status { .. }, StoreEvent::Status { runs, .. }) => {
                let runs = runs.into_iter().map(|(blocks, allocated)| Run {
                    length: blocks * BLOCK_BYTES,
                    allocated,
                });
                Ok(Outcome::Status(runs.collect()))
            }
            (
                ImageRequest::Changes { .. } | ImageRequest::LaterChanges { .. },
                StoreEvent::Status {
                    range,
                    runs,
                    inherited,
                    ..
                },
            ) => {
                let changes = decided(range, &runs, &inherited).into_iter();
                let changes = changes.filter(|(_, is_data)| *is_data || is_difference(request));
                let changes = changes.map(|(range, is_data)| Changed {
                    offset: range.start * BLOCK_BYTES,
                    length: range.bytes(),
                    is_zero: !is_data,
                });
                let is_last = self.image_blocks(snapshot) == Some(range.end());
                Ok(Outcome::Changes {
                    changes: changes.collect(),
                    next: (!is_last).then(|| range.end() * BLOCK_BYTES),
                })
            }
            (_, event) => unreachable!("{request:?} was answered by {event:?}"),
        }
    }

    /// What was read for clones.
    #[inline]
    pub(crate) fn take_answers_for_clones(&mut self) -> Vec<(u64, Option<StoreEvent>)> {
        std::mem::take(&mut self.images.readers.for_clones)
    }

    /// Names an operation that the store gets next.
    pub(super) fn begin_image_work(&mut self, work: ImageWork) -> StoreOp {
        self.works.begin(StoreWork::Image(work))
    }
}

fn is_difference(request: ImageRequest) -> bool {
    matches!(
        request,
        ImageRequest::Changes { since: Some(_), .. } | ImageRequest::LaterChanges { .. }
    )
}

/// The runs of a status without what is inherited, each with whether it holds data.
pub(super) fn decided(
    range: BlockRange,
    runs: &[(u64, bool)],
    inherited: &[BlockRange],
) -> Vec<(BlockRange, bool)> {
    let (mut found, mut at) = (Vec::new(), range.start);
    // Each lies within one run.
    let mut inherited = inherited.iter().peekable();
    for (count, is_data) in runs {
        let end = at + count;
        while at < end {
            let gap = inherited.next_if(|gap| gap.start < end);
            let stop = gap.map_or(end, |gap| gap.start);
            if stop > at {
                found.push((BlockRange::new(at, stop - at), *is_data));
            }
            at = gap.map_or(end, |gap| gap.end());
        }
    }
    found
}
