//! Operations from submission to their event: cut into parts, one for each extent, and put together again.

use super::extent_map::extent_of;
use super::extent_queue::{Part, PartKind};
use super::format::EXTENT_BLOCKS;
use super::layers::{Layers, blocks_of};
use super::measure::Measure;
use super::status::Finding;
use super::{StoreEvent, StoreOp, TRANSFER_BLOCKS_MAX, VolumeStore};
use bytes::{Bytes, BytesMut};
use isthmus_engine::{BLOCK_BYTES, BlockRange, VolumeId, block_checksum};
use isthmus_mutation::Mutation;
use std::io;
use std::sync::Arc;

static ZERO_BLOCK: [u8; BLOCK_BYTES as usize] = [0; BLOCK_BYTES as usize];

/// What stands for the checksum of a bad block of which nobody knows what it must have: zeroes in its place don't match it.
#[must_use]
pub fn unknown_checksum(volume: VolumeId, block: u64) -> u32 {
    !block_checksum(volume, block, &ZERO_BLOCK)
}

/// An operation under way.
#[derive(Debug)]
pub(super) struct Request {
    op: StoreOp,
    range: BlockRange,
    work: Work,
    parts_left: usize,
    /// Those of them that successors hold.
    parts_held: usize,
    /// A part of it has failed, and its event is out.
    has_failed: bool,
}

/// What a request carries and gathers.
#[derive(Debug)]
pub(super) enum Work {
    Read(Reading),
    Status(Finding),
    Measure(Box<Measure>),
    Write { data: Bytes, checksums: Arc<[u32]> },
    Clear,
    Merge,
}

/// What a read has so far.
#[derive(Debug)]
pub(super) struct Reading {
    volume: VolumeId,
    range: BlockRange,
    data: ReadData,
    /// `None` for absent blocks.
    checksums: Vec<Option<u32>>,
    bad: Vec<u64>,
    inherited: Vec<BlockRange>,
}

#[derive(Debug)]
enum ReadData {
    /// Only absent blocks so far.
    Zeroes,
    /// The whole range as the disk gave it.
    Whole(Bytes),
    /// Put together from several pieces.
    Assembled(BytesMut),
}

impl Reading {
    fn new(volume: VolumeId, range: BlockRange) -> Reading {
        let checksums = vec![None; range.count as usize];
        Reading {
            volume,
            range,
            data: ReadData::Zeroes,
            checksums,
            bad: Vec::new(),
            inherited: Vec::new(),
        }
    }

    /// Blocks of which the layers say nothing.
    pub(super) fn add_inherited(&mut self, first: u64, count: u64) {
        self.inherited
            .extend(self.range.intersection(BlockRange::new(first, count)));
    }

    /// A block that can't be read, with the checksum that it must have, if that is known.
    pub(super) fn add_bad(&mut self, block: u64, expected: Option<u32>) {
        self.checksums[(block - self.range.start) as usize] =
            Some(expected.unwrap_or(unknown_checksum(self.volume, block)));
        self.bad.push(block);
    }

    /// Blocks from `first` on as they came from the disk, with the checksum that each must have. `None` marks a block
    /// that is absent or known to be bad.
    pub(super) fn add(&mut self, first: u64, bytes: &Bytes, expected: &[Option<u32>]) {
        assert_eq!(
            bytes.len() as u64,
            expected.len() as u64 * BLOCK_BYTES,
            "whole blocks"
        );
        let at = (first - self.range.start) as usize;
        let mut all_good = true;
        let mut good = Vec::with_capacity(expected.len());
        for (index, (block, checksum)) in bytes
            .chunks_exact(BLOCK_BYTES as usize)
            .zip(expected)
            .enumerate()
        {
            let number = first + index as u64;
            let matches = checksum
                .is_some_and(|checksum| block_checksum(self.volume, number, block) == checksum)
                || (checksum.is_some() && Mutation::ReturnBadBlocks.is_on());
            if matches {
                self.checksums[at + index] = *checksum;
            } else {
                all_good = false;
                if checksum.is_some() {
                    self.add_bad(number, *checksum);
                }
            }
            good.push(matches);
        }
        if all_good && expected.len() == self.checksums.len() {
            self.data = ReadData::Whole(bytes.clone());
            return;
        }
        if matches!(self.data, ReadData::Zeroes) {
            self.data = ReadData::Assembled(BytesMut::zeroed(self.range.bytes() as usize));
        }
        let ReadData::Assembled(data) = &mut self.data else {
            panic!("a block of {:?} was read twice", self.range)
        };
        let to = data[at * BLOCK_BYTES as usize..].chunks_exact_mut(BLOCK_BYTES as usize);
        for ((to, from), good) in to.zip(bytes.chunks_exact(BLOCK_BYTES as usize)).zip(good) {
            if good {
                to.copy_from_slice(from);
            }
        }
    }

    fn into_event(mut self, op: StoreOp) -> StoreEvent {
        self.bad.sort_unstable();
        self.inherited.sort_unstable();
        self.inherited.dedup_by(|next, last| {
            let adjoins = last.end() == next.start;
            last.count += if adjoins { next.count } else { 0 };
            adjoins
        });
        let data = match self.data {
            ReadData::Zeroes if self.range.count == 1 => Bytes::from_static(&ZERO_BLOCK),
            ReadData::Zeroes => BytesMut::zeroed(self.range.bytes() as usize).freeze(),
            ReadData::Whole(bytes) => bytes,
            ReadData::Assembled(bytes) => bytes.freeze(),
        };
        let checksums = (self.range.start..).zip(&self.checksums);
        let checksums = checksums.map(|(block, known)| {
            known.unwrap_or_else(|| block_checksum(self.volume, block, &ZERO_BLOCK))
        });
        StoreEvent::Read {
            op,
            range: self.range,
            data,
            checksums: checksums.collect(),
            bad: self.bad,
            inherited: self.inherited,
        }
    }
}

impl VolumeStore {
    /// Writes whole blocks with their checksums ([`block_checksum`], not verified here).
    ///
    /// # Panics
    /// When the range is empty, not within the volume, longer than [`TRANSFER_BLOCKS_MAX`], or of another length than
    /// data or checksums.
    pub fn write(
        &mut self,
        op: StoreOp,
        range: BlockRange,
        data: Bytes,
        checksums: impl Into<Arc<[u32]>>,
    ) {
        self.write_in(op, self.live, range, data, checksums.into());
    }

    /// [`VolumeStore::write`] into these layers.
    pub fn write_in(
        &mut self,
        op: StoreOp,
        layers: Layers,
        range: BlockRange,
        data: Bytes,
        checksums: Arc<[u32]>,
    ) {
        assert_eq!(data.len() as u64, range.bytes(), "data of {range:?}");
        assert_eq!(
            checksums.len() as u64,
            range.count,
            "checksums of {range:?}"
        );
        assert!(range.count <= TRANSFER_BLOCKS_MAX, "a write of {range:?}");
        let extents = extent_of(range.start)..=extent_of(range.end() - 1);
        let work = Work::Write { data, checksums };
        self.begin(op, range, work, (PartKind::Write, layers), extents);
    }

    /// Makes the blocks absent: they read as zeroes, and slots without any block left are given back.
    ///
    /// # Panics
    /// When the range is empty or not within the volume.
    pub fn clear(&mut self, op: StoreOp, range: BlockRange) {
        self.clear_in(op, self.live, range);
    }

    /// [`VolumeStore::clear`] in these layers. What lower ones have is hidden, be it written there later.
    pub fn clear_in(&mut self, op: StoreOp, layers: Layers, range: BlockRange) {
        let mut extents: Vec<u32> = self.extents_in_use(layers, range).collect();
        if layers.low > 0 {
            let (first, last) = (extent_of(range.start), extent_of(range.end() - 1));
            let is_partial = |it: &u32| {
                range.intersection(blocks_of(*it, it + 1)) != Some(blocks_of(*it, it + 1))
            };
            extents.extend([first, last].into_iter().filter(is_partial));
            extents.sort_unstable();
            extents.dedup();
            // No order has to be kept in the extents between these.
            let mut at = first;
            for extent in extents.iter().copied().chain([last + 1]) {
                self.holes.set(layers, at..extent);
                at = extent + 1;
            }
        }
        self.begin(op, range, Work::Clear, (PartKind::Clear, layers), extents);
    }

    /// Reads blocks.
    ///
    /// # Panics
    /// When the range is empty, not within the volume, or longer than [`TRANSFER_BLOCKS_MAX`].
    pub fn read(&mut self, op: StoreOp, range: BlockRange) {
        self.read_in(op, self.view(), range);
    }

    /// [`VolumeStore::read`] of these layers.
    pub fn read_in(&mut self, op: StoreOp, layers: Layers, range: BlockRange) {
        assert!(range.count <= TRANSFER_BLOCKS_MAX, "a read of {range:?}");
        let extents: Vec<u32> = match layers.low {
            0 => self.extents_in_use(layers, range).collect(),
            // Each part says what is inherited.
            _ => (extent_of(range.start)..=extent_of(range.end() - 1)).collect(),
        };
        let work = Work::Read(Reading::new(self.spec.volume, range));
        self.begin(op, range, work, (PartKind::Read, layers), extents);
    }

    /// The first extents of the range that may hold something in any layer once all that was submitted is done, and the block up to which there are no
    /// others. Where something lies below the layers, a hole counts, too.
    ///
    /// # Panics
    /// When the range is empty or not within the volume.
    #[must_use]
    pub fn in_use(&self, range: BlockRange, extents_max: usize) -> (Vec<u32>, u64) {
        let mut extents: Vec<u32> = (self
            .extents_in_use(Layers::ALL, range)
            .take(extents_max + 1))
        .collect();
        let (mut at, all) = (extent_of(range.start), extent_of(range.end() - 1) + 1);
        let limit = extents.len() + extents_max;
        while self.floor > 0
            && extents.len() <= limit
            && let Some(run) = self.holes.next_run(Layers::ALL, at..all)
        {
            at = run.end;
            extents.extend(run.take(extents_max + 1));
        }
        extents.sort_unstable();
        extents.dedup();
        let next = extents
            .get(extents_max)
            .map(|next| u64::from(*next) * EXTENT_BLOCKS);
        extents.truncate(extents_max);
        (extents, next.unwrap_or(range.end()))
    }

    /// The extents of the range that have a slot in these layers or operations under way, ascending. All others have none for an operation that is
    /// submitted now.
    pub(super) fn extents_in_use(
        &self,
        layers: Layers,
        range: BlockRange,
    ) -> impl Iterator<Item = u32> + '_ {
        assert!(
            range.count > 0 && range.fits(self.spec.blocks),
            "{range:?} in {} blocks",
            self.spec.blocks
        );
        self.extents_within(layers, extent_of(range.start), extent_of(range.end() - 1))
    }

    pub(super) fn extents_within(
        &self,
        layers: Layers,
        first: u32,
        last: u32,
    ) -> impl Iterator<Item = u32> + '_ {
        let mut mapped = self.map.mapped_within(layers, first, last).peekable();
        let mut active = self
            .active
            .range(first..=last)
            .map(|(extent, _)| *extent)
            .peekable();
        std::iter::from_fn(move || {
            let next = mapped
                .peek()
                .into_iter()
                .chain(active.peek())
                .min()
                .copied()?;
            mapped.next_if_eq(&next);
            active.next_if_eq(&next);
            Some(next)
        })
    }

    /// Queues a request's parts at their extents.
    pub(super) fn begin(
        &mut self,
        op: StoreOp,
        range: BlockRange,
        work: Work,
        (kind, layers): (PartKind, Layers),
        extents: impl IntoIterator<Item = u32>,
    ) {
        assert!(
            range.count > 0 && range.fits(self.spec.blocks),
            "{range:?} in {} blocks",
            self.spec.blocks
        );
        let ticket = self.next_ticket();
        assert!(
            !layers.is_empty() && (self.is_layered || layers.high == 0),
            "{layers:?}"
        );
        let mut parts_left = 0;
        for extent in extents {
            parts_left += 1;
            let base = u64::from(extent) * EXTENT_BLOCKS;
            let first = range.start.max(base) - base;
            let end = range.end().min(base + EXTENT_BLOCKS) - base;
            let queue = self.active.entry(extent).or_default();
            queue.push(Part {
                ticket,
                kind,
                layers,
                first,
                count: end - first,
            });
            if !queue.listed {
                queue.listed = true;
                self.listed.push_back(extent);
            }
        }
        if matches!(kind, PartKind::Write | PartKind::Clear | PartKind::Discard) {
            self.changes.insert(ticket);
        }
        self.requests.insert(
            ticket,
            Request {
                op,
                range,
                work,
                parts_left,
                parts_held: 0,
                has_failed: false,
            },
        );
        if parts_left == 0 {
            self.finish(ticket);
        }
    }

    /// Numbers an operation in the order of submission.
    pub(super) fn next_ticket(&mut self) -> u64 {
        self.tickets += 1;
        self.tickets
    }

    /// A part of a request is over. A failure is told at once, whatever the other parts do: what is read behind it is not what was written, and must not
    /// be told before.
    pub(super) fn finish_part(&mut self, ticket: u64, failure: Option<io::Error>) {
        let request = self
            .requests
            .get_mut(&ticket)
            .expect("a request lives until its last part is over");
        request.parts_left -= 1;
        let is_over = request.parts_left == 0;
        if let Some(error) = failure.filter(|_| !request.has_failed) {
            request.has_failed = true;
            let op = request.op;
            if self.changes.contains(&ticket) {
                self.fail_checkpoints_after(ticket, &error);
            }
            self.events.push(StoreEvent::Failed { op, error });
        }
        if is_over {
            self.finish(ticket);
        }
    }

    fn finish(&mut self, ticket: u64) {
        let request = self
            .requests
            .remove(&ticket)
            .expect("a request is finished once");
        self.changes.remove(&ticket);
        self.starving.tickets.remove(&ticket);
        if request.has_failed {
            return;
        }
        let op = request.op;
        self.events.push(match request.work {
            Work::Write { .. } | Work::Clear | Work::Merge => StoreEvent::Applied { op },
            Work::Read(reading) => reading.into_event(op),
            Work::Status(finding) => finding.into_event(op, request.range),
            Work::Measure(measure) => StoreEvent::Measured {
                op,
                measure: *measure,
            },
        });
    }

    /// The data and checksums of a part of a write.
    pub(super) fn written(&self, extent: u32, part: &Part) -> (Bytes, &[u32]) {
        let request = &self.requests[&part.ticket];
        let Work::Write { data, checksums } = &request.work else {
            panic!("a write's part is of a write")
        };
        let at = (u64::from(extent) * EXTENT_BLOCKS + part.first - request.range.start) as usize;
        let bytes = at * BLOCK_BYTES as usize..(at + part.count as usize) * BLOCK_BYTES as usize;
        (data.slice(bytes), &checksums[at..at + part.count as usize])
    }

    pub(super) fn work(&mut self, ticket: u64) -> &mut Work {
        let request = self.requests.get_mut(&ticket);
        &mut request
            .expect("a request lives until its last part is over")
            .work
    }

    pub(super) fn parts_held(&mut self, ticket: u64) -> &mut usize {
        let request = self.requests.get_mut(&ticket);
        &mut request.expect("a held part is not over").parts_held
    }

    /// Whether successors hold all that is left of a change.
    pub(super) fn is_held(&self, ticket: u64) -> bool {
        let request = &self.requests[&ticket];
        request.parts_held == request.parts_left
    }

    /// What the read of this ticket has so far.
    pub(super) fn reading(&mut self, ticket: u64) -> &mut Reading {
        match self.work(ticket) {
            Work::Read(reading) => reading,
            other => panic!("a read's part is of a read, not of {other:?}"),
        }
    }
}
