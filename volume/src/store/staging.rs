//! Writes that are not committed yet go to their extents' `successors`, are made durable there, and are read from there after a crash.

use super::block_set::BlockSet;
use super::extent_map::extent_of;
use super::format::{EXTENT_BLOCKS, data_offset};
use super::pieces::are_pieces;
use super::successors::Id;
use super::{Job, VolumeStore};
use bytes::Bytes;
use isthmus_engine::{BLOCK_BYTES, BlockRange};
use isthmus_journal::error::is_media_error;
use isthmus_journal::{Disk, DiskOp};
use isthmus_mutation::Mutation;
use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;

/// The slots of a write's first and last block. It has at most an extent's length, so there are no others.
pub type Place = [u32; 2];

/// What a write is part of. That decides which successors it may begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pattern {
    /// Nothing: it begins none.
    None,
    /// A stream: an extent whose first block it has gets one.
    Stream,
    /// Long writes in random order: its whole pieces get one. Versions before 0.4 can't open the store after that.
    Scattered,
}

/// A write of which some blocks are on their way to successors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Staged {
    number: u64,
    pub(super) successors: [Option<Id>; 2],
}

impl Staged {
    /// Where it is, if all its blocks are staged.
    #[must_use]
    pub fn place(self) -> Option<Place> {
        Some([self.successors[0]?.slot, self.successors[1]?.slot])
    }
}

/// How far staged blocks are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Not durable yet.
    UnderWay,
    /// A record may name their place.
    Durable,
    /// The record has to hold them itself.
    Failed,
}

/// Staged writes by their numbers, which ascend.
#[derive(Debug, Default)]
pub(super) struct Staging {
    last: u64,
    /// Once for each part on its way to the disk.
    writing: VecDeque<u64>,
    wanted: u64,
    durable: u64,
    failed: u64,
    sync: Option<Sync>,
    /// So many slots a start after a crash is sure to find in both files.
    capacity: u32,
    /// Slots that an earlier process's records name.
    named: BTreeSet<u32>,
}

#[derive(Debug)]
struct Sync {
    through: u64,
    capacity: u32,
    files_left: u32,
}

impl Staging {
    pub(super) fn is_syncing(&self) -> bool {
        self.sync.is_some()
    }

    /// After a failed sync the kernel may have dropped any write to the file, and says so only once.
    pub(super) fn fail_for_good(&mut self) {
        self.failed = u64::MAX;
    }
}

/// A write's parts: extent, first block in it, blocks, and blocks of the write before it.
fn parts(range: BlockRange) -> impl Iterator<Item = (u32, u64, u64, u64)> {
    (extent_of(range.start)..=extent_of(range.end() - 1)).map(move |extent| {
        let base = u64::from(extent) * EXTENT_BLOCKS;
        let (start, end) = (range.start.max(base), range.end().min(base + EXTENT_BLOCKS));
        (extent, start - base, end - start, start - range.start)
    })
}

impl VolumeStore {
    /// Writes blocks to the successors that have room for them; nothing that is read changes. If the write is committed later,
    /// [`VolumeStore::write_in`] must get a clone of this very `checksums`.
    ///
    /// # Panics
    /// When the range is empty, or longer than an extent.
    pub fn stage<D: Disk>(
        &mut self,
        range: BlockRange,
        (data, checksums): (&Bytes, &Arc<[u32]>),
        pattern: Pattern,
        disk: &mut D,
    ) -> Option<Staged> {
        assert!((1..=EXTENT_BLOCKS).contains(&range.count), "{range:?}");
        let (number, mut successors) = (self.staging.last + 1, [None; 2]);
        for (extent, first, count, before) in parts(range) {
            let blocks = BlockSet::range(first, count);
            let span = match pattern {
                Pattern::Stream if first == 0 => Some(BlockSet::ALL),
                Pattern::Scattered if are_pieces(first, count) => Some(blocks),
                _ => None,
            };
            let id = self.successor_for((extent, blocks), checksums, span, disk);
            successors[usize::from(before > 0)..].fill(id);
            let Some(id) = id else { continue };
            let bytes = (before * BLOCK_BYTES) as usize..((before + count) * BLOCK_BYTES) as usize;
            let offset = data_offset(id.slot, first);
            self.submit_write(Job::Stage { id, number }, offset, &data.slice(bytes));
            self.staging.writing.push_back(number);
            (self.staging.last, self.hurried) = (number, true);
        }
        (self.staging.last == number).then_some(Staged { number, successors })
    }

    /// Whether staging this write would block now: see [`VolumeStore::reserve_would_wait`].
    pub fn staging_would_wait<D: Disk>(
        &mut self,
        range: BlockRange,
        pattern: Pattern,
        disk: &mut D,
    ) -> bool {
        let may_take_space = match pattern {
            Pattern::None => false,
            Pattern::Stream => {
                parts(range).any(|(_, first, ..)| first == 0) && !self.has_reserved_spare()
            }
            Pattern::Scattered => {
                let all = parts(range).map(|(_, first, count, _)| BlockSet::range(first, count));
                self.may_grow_for(all.fold(BlockSet::EMPTY, BlockSet::or))
            }
        };
        may_take_space && self.reserve_would_wait(disk)
    }

    /// Has this write, and those staged before it, made durable.
    pub fn want_durable(&mut self, staged: Staged) {
        self.staging.wanted = staged.number;
    }

    /// How far it is.
    #[must_use]
    pub fn progress_of(&self, staged: Staged) -> Progress {
        if staged.number <= self.staging.failed {
            Progress::Failed
        } else if staged.number <= self.staging.durable || Mutation::NameBlocksTooEarly.is_on() {
            Progress::Durable
        } else {
            Progress::UnderWay
        }
    }

    pub(super) fn on_staged(&mut self, id: Id, number: u64, has_failed: bool) {
        let staging = &mut self.staging;
        let at = staging.writing.iter().position(|it| *it == number);
        staging.writing.remove(at.expect("a write completes once"));
        if has_failed {
            staging.failed = staging.failed.max(staging.last);
        }
        self.checkpoints.note_written(0);
        self.end_write_to_successor(id, has_failed);
    }

    /// One sync at a time, for all that is written by then.
    pub(super) fn step_staging(&mut self) {
        if self.checkpoints.is_syncing() {
            // Of two syncs of one file, only one may hear of a failure.
            return;
        }
        let staging = &mut self.staging;
        let through = (staging.writing.front()).map_or(staging.last, |first| first - 1);
        let settled = staging.durable.max(staging.failed);
        if staging.sync.is_some() || staging.wanted.min(through) <= settled {
            return;
        }
        let capacity = self.slots.capacity();
        let files = [self.files.data, self.files.headers];
        let files = &files[..1 + usize::from(capacity > staging.capacity)];
        staging.sync = Some(Sync {
            through,
            capacity,
            files_left: files.len() as u32,
        });
        for file in files {
            self.submit(Job::StageSync, DiskOp::Sync { file: *file });
        }
    }

    pub(super) fn on_stage_synced(&mut self, has_failed: bool) {
        if has_failed {
            self.staging.fail_for_good();
            self.checkpoints.note_broken();
            self.give_successors_up();
        }
        let staging = &mut self.staging;
        let sync = staging.sync.as_mut().expect("a sync completes once");
        sync.files_left -= 1;
        if let Some(sync) = staging.sync.take_if(|sync| sync.files_left == 0) {
            (staging.durable, staging.capacity) = (sync.through, sync.capacity);
        }
    }

    /// How many successors of an earlier process were read.
    #[must_use]
    pub fn successors_replayed(&self) -> u64 {
        self.staging.named.len() as u64
    }

    /// Appends the blocks that an earlier process has staged to `out`, unchecked, and keeps their slots until the next checkpoint. To be called
    /// before the first step.
    ///
    /// # Errors
    /// The disk's; `InvalidData` when no write can have been staged so.
    pub fn read_staged<D: Disk>(
        &mut self,
        place: Place,
        range: BlockRange,
        disk: &mut D,
        out: &mut Vec<u8>,
    ) -> io::Result<()> {
        let invalid = |what: String| io::Error::new(io::ErrorKind::InvalidData, what);
        if !(1..=EXTENT_BLOCKS).contains(&range.count) {
            return Err(invalid(format!("{range:?} can't have been staged")));
        }
        for ((_, first, count, _), slot) in parts(range).zip(place) {
            if self.staging.named.insert(slot) && !Mutation::ReuseReplayedSuccessor.is_on() {
                if !self.slots.take_exactly(slot) {
                    return Err(invalid(format!("slot {slot} is in use, or missing")));
                }
                self.checkpoints.release(slot);
            }
            let at = out.len();
            out.resize(at + (count * BLOCK_BYTES) as usize, 0);
            match self.read_data_now(data_offset(slot, first), &mut out[at..], disk) {
                Err(error) if is_media_error(&error) => {}
                read => {
                    read?;
                    continue;
                }
            }
            // A bad sector costs its own block, which then fails its checksum.
            for (block, to) in (first..).zip(out[at..].chunks_exact_mut(BLOCK_BYTES as usize)) {
                match self.read_data_now(data_offset(slot, block), to, disk) {
                    Err(error) if is_media_error(&error) => to.fill(0),
                    read => read?,
                }
            }
        }
        Ok(())
    }
}
