//! [`VolumeStore`]: one replica on disk: thin extents with a checksum a block, and atomic checkpoints.
//!
//! Its maps hold committed data only. Operations are submitted and complete by events; [`VolumeStore::step`] hands work to the
//! disk, [`VolumeStore::on_completed`] takes the disk's answers. Reading order: `format` (pages as bytes), `layers`, `extent_map`,
//! `holes`, `slots`, `pieces`, `header_cache` and `header_log` (what is in memory), `data_file`, `extent_queue` (what may run at once), `requests` and `parts` (an
//! operation from submission to its event), `reads`, `status`, `changes`, `merge`, `measure`, `growth`, `thin`, `ballast` and `postponing` (space),
//! `checkpoint`, `folding`, `opening`, `rebuild` (of a damaged map page), `staging`, `successors` and `swaps` (long writes). The format and its rules are in decisions 3, 28, 52 and 69.
//!
//! Invariants:
//! * A block is never read while it is written: conflicting parts of operations run in the order of their submission.
//! * A page that the last durable checkpoint refers to is never written; a slot that it refers to goes to no other extent.
//! * A header that differs from its copy on disk, with its records in the log, stays in memory.

mod ballast;
mod block_set;
mod changes;
mod checkpoint;
mod data_file;
mod error;
mod extent_map;
mod extent_queue;
mod folding;
mod format;
mod growth;
mod header_cache;
mod header_log;
mod holes;
mod layers;
mod measure;
mod merge;
mod opening;
mod parts;
mod pieces;
mod postponing;
mod reads;
mod rebuild;
mod requests;
mod slots;
mod staging;
mod status;
mod successors;
mod swaps;
mod thin;

pub use ballast::ballast_for;
pub use error::StoreError;
pub use folding::HeaderPolicy;
pub use layers::Layers;
pub use measure::Measure;
pub use pieces::are_pieces;
pub use staging::{Pattern, Place, Progress, Staged};
pub use thin::{STEP_BLOCKS, Steps};

use crate::region_map::BLOCKS_MAX;
use bytes::Bytes;
use checkpoint::Checkpoints;
use extent_map::ExtentMap;
use extent_queue::{ExtentQueue, Part};
use format::Entry;
use header_cache::HeaderCache;
use holes::Holes;
use isthmus_engine::{BlockRange, VolumeId};
use isthmus_journal::{Disk, DiskOp, Done, FileId, OpId, OpIds};
use requests::Request;
pub use requests::unknown_checksum;
use slots::Slots;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;

/// Blocks that share a slot, and a header: 1 MiB.
pub const EXTENT_BLOCKS: u64 = format::EXTENT_BLOCKS;
/// The memory that a header takes, about.
pub const HEADER_BYTES: usize = size_of::<format::Header>() + 160;
/// Clean headers that any store may keep in memory: those of 4 GiB of data.
const CLEAN_HEADERS_MIN: usize = 4096;
/// Changed headers from which on a checkpoint is wanted: about 10 MiB of memory.
const DIRTY_HEADERS_WANTED_MAX: usize = 8192;
/// Slots given back from which on a checkpoint is wanted, so that they can be used again: 1 GiB.
const RELEASED_SLOTS_WANTED_MAX: usize = 1024;
/// Blocks of one read or write at most: 64 MiB.
pub const TRANSFER_BLOCKS_MAX: u64 = 16_384;

/// The caller's name for an operation; may be any number, also one used before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StoreOp(pub u64);

/// What a store holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VolumeSpec {
    /// The volume.
    pub volume: VolumeId,
    /// Its size in blocks, 1 to [`BLOCKS_MAX`].
    pub blocks: u64,
}

/// What became of an operation. Each submitted operation has exactly one event.
#[derive(Debug)]
pub enum StoreEvent {
    /// A write, clear or merge is visible to reads; a later checkpoint makes it durable.
    Applied {
        /// The operation.
        op: StoreOp,
    },
    /// A read's data.
    Read {
        /// The operation.
        op: StoreOp,
        /// What was read.
        range: BlockRange,
        /// The whole range; absent and bad blocks are zeroes.
        data: Bytes,
        /// Of each block: for an absent one that of zeroes, for a bad one what it must have, or, where that is not known, another one than zeroes.
        checksums: Vec<u32>,
        /// Blocks (by their number in the volume, ascending) that could not be read or don't match their checksum.
        bad: Vec<u64>,
        /// Blocks that lower layers than those read decide, ascending. They count as absent here. None if layer 0 was read.
        inherited: Vec<BlockRange>,
    },
    /// Which blocks have content.
    Status {
        /// The operation.
        op: StoreOp,
        /// What the runs cover. It may end before the range that was asked for does, but has at least one block of it.
        range: BlockRange,
        /// So many blocks that are allocated (true) or absent (false).
        runs: Vec<(u64, bool)>,
        /// As of a read.
        inherited: Vec<BlockRange>,
    },
    /// A step of a measure is added to it.
    Measured {
        /// The operation.
        op: StoreOp,
        /// With that step.
        measure: Measure,
    },
    /// A checkpoint is durable.
    Checkpointed {
        /// The operation.
        op: StoreOp,
    },
    /// The disk refused. A failed write or clear leaves its range undefined until it is done again; a failed checkpoint
    /// leaves the previous one in force.
    Failed {
        /// The operation.
        op: StoreOp,
        /// Why: `StorageFull` where the disk is full.
        error: io::Error,
    },
}

impl StoreEvent {
    /// Whose event it is.
    #[must_use]
    pub fn op(&self) -> StoreOp {
        match self {
            StoreEvent::Applied { op }
            | StoreEvent::Read { op, .. }
            | StoreEvent::Status { op, .. }
            | StoreEvent::Measured { op, .. }
            | StoreEvent::Checkpointed { op }
            | StoreEvent::Failed { op, .. } => *op,
        }
    }
}

/// The files of a volume's folder.
#[derive(Clone, Copy, Debug)]
struct Files {
    superblock: FileId,
    roots: [FileId; 2],
    map: FileId,
    headers: FileId,
    data: FileId,
}

/// What an operation in flight at the disk is for.
#[derive(Debug)]
enum Job {
    /// Reads a slot's header.
    LoadHeader { extent: u32, entry: Entry },
    /// Reads blocks for a request.
    Read(reads::DataRead),
    /// Writes the blocks of a part.
    Write { extent: u32, slot: u32, part: Part },
    /// Reads blocks that go to another slot of their extent.
    MergeRead { extent: u32 },
    /// Writes some of them there.
    MergeWrite { extent: u32 },
    /// Writes blocks that are not committed yet to a successor.
    Stage { id: successors::Id, number: u64 },
    /// Makes those durable.
    StageSync,
    /// A page of the running checkpoint.
    CheckpointWrite,
    /// A sync of the running checkpoint.
    CheckpointSync,
    /// The superblock of the running checkpoint.
    CheckpointSuperblock,
    /// Gives the space of free slots back.
    Punch { slot: u32, count: u32 },
    /// The same for the headers of a group of them.
    PunchHeaders { group: u32 },
    /// One of the operations into which another was split.
    Run { number: u64, run: usize },
}

/// One replica on disk.
#[derive(Debug)]
pub struct VolumeStore {
    spec: VolumeSpec,
    files: Files,
    ids: OpIds,
    map: ExtentMap,
    holes: Holes,
    is_layered: bool,
    /// The lowest layer of the volume, and those that its changes go to.
    floor: u32,
    live: Layers,
    merging: BTreeMap<u32, merge::Merging>,
    starving: ballast::Starving,
    postponed: Vec<(u32, extent_queue::Part)>,
    staging: staging::Staging,
    successors: successors::Successors,
    slots: Slots,
    pieces: pieces::PieceTable,
    splits: BTreeMap<u64, data_file::Split>,
    reserved: thin::Reserved,
    /// Free slots before this one may have space that an earlier process left there.
    kept_before: u32,
    /// Since spare space was last given back, an extent has lost its slot, or not needed the one that was ready.
    may_have_spare_space: bool,
    /// Room in the map file, in pairs of pages.
    map_pairs: u32,
    headers: HeaderCache,
    log: header_log::HeaderLog,
    logs_from: Option<usize>,
    folding: folding::Folding,
    active: BTreeMap<u32, ExtentQueue>,
    /// Active extents to look at in the next step.
    listed: VecDeque<u32>,
    tickets: u64,
    requests: BTreeMap<u64, Request>,
    /// Writes and clears that are not applied yet, by ticket.
    changes: BTreeSet<u64>,
    checkpoints: Checkpoints,
    jobs: BTreeMap<OpId, Job>,
    /// Something waits for a write that the disk has or gets.
    hurried: bool,
    /// Metadata that was damaged at opening, and was recovered.
    recovered: Vec<&'static str>,
    /// Operations that the disk has not taken yet.
    outbox: VecDeque<(OpId, DiskOp)>,
    events: Vec<StoreEvent>,
}

impl VolumeStore {
    /// What this store holds. A growth counts at once, and is durable with the next checkpoint.
    #[must_use]
    pub fn spec(&self) -> VolumeSpec {
        self.spec
    }

    /// Makes the volume larger.
    ///
    /// # Panics
    /// When `blocks` is less than before or more than [`BLOCKS_MAX`].
    pub fn grow(&mut self, blocks: u64) {
        assert!(
            blocks >= self.spec.blocks && blocks <= BLOCKS_MAX,
            "{} blocks grow to {blocks}",
            self.spec.blocks
        );
        self.spec.blocks = blocks;
    }

    /// Hands work to the disk, and appends what has happened to `out`. To be called after submitting operations, after
    /// completions, and, while [`VolumeStore::is_waiting_for_disk`], after completions of anyone.
    pub fn step<D: Disk>(&mut self, disk: &mut D, out: &mut Vec<StoreEvent>) {
        self.step_expecting(disk, &|_| Steps::default(), out);
    }

    /// [`VolumeStore::step`] for a caller that has promised space: `expected` tells which steps of an extent writes under way count on.
    pub fn step_expecting<D: Disk>(
        &mut self,
        disk: &mut D,
        expected: &dyn Fn(u64) -> Steps,
        out: &mut Vec<StoreEvent>,
    ) {
        self.resume_postponed(disk);
        loop {
            while let Some(extent) = self.listed.pop_front() {
                self.look_at(extent, expected, disk);
            }
            self.feed_starving(disk);
            if self.listed.is_empty() {
                // Its end lets go on what has waited for successors.
                self.step_checkpoint(disk);
            }
            if self.listed.is_empty() {
                break;
            }
        }
        self.step_staging();
        self.step_folding();

        while let Some((id, op)) = self.outbox.front() {
            if disk.submit(*id, op.clone()).is_err() {
                break;
            }
            self.outbox.pop_front();
        }
        if std::mem::take(&mut self.hurried) {
            disk.hurry();
        }
        self.evict_headers();
        out.append(&mut self.events);
    }

    fn evict_headers(&mut self) {
        self.headers
            .evict(self.is_layered, |extent| self.active.contains_key(&extent));
    }

    /// The disk completed an operation of this store.
    ///
    /// # Panics
    /// When it is not one that this store submitted and that is still in flight.
    pub fn on_completed(&mut self, id: OpId, result: io::Result<Done>) {
        let job = self
            .jobs
            .remove(&id)
            .expect("the host hands each completion to its owner once");
        self.on_job(job, result);
    }

    fn on_job(&mut self, job: Job, result: io::Result<Done>) {
        match job {
            Job::LoadHeader { extent, entry } => self.on_header_loaded(extent, entry, result),
            Job::Read(read) => self.on_read(read, result),
            Job::Write { extent, slot, part } => self.on_written(extent, slot, part, result),
            Job::MergeRead { extent } => self.on_merge_read(extent, result),
            Job::MergeWrite { extent } => self.on_merge_written(extent, result),
            Job::Stage { id, number } => self.on_staged(id, number, result.is_err()),
            Job::StageSync => self.on_stage_synced(result.is_err()),
            Job::CheckpointWrite | Job::CheckpointSync | Job::CheckpointSuperblock => {
                self.on_checkpoint_io(&job, result.err());
            }
            // A failed punch leaves space in use until the slot is used again: no harm.
            Job::Punch { slot, count } => self.on_punched(slot, count),
            Job::PunchHeaders { group } => self.slots.give_stripped(group),
            Job::Run { number, run } => self.on_run(number, run, result),
        }
    }

    /// Whether the disk was too busy to take all operations: step again after any completion.
    #[must_use]
    pub fn is_waiting_for_disk(&self) -> bool {
        !self.outbox.is_empty()
    }

    /// Whether nothing is submitted, waiting or in flight, so that the store may be dropped.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.requests.is_empty()
            && self.jobs.is_empty()
            && self.events.is_empty()
            && self.checkpoints.is_idle()
    }

    /// Whether the space of free slots is on its way back to the file system; until then, these can't be used.
    #[must_use]
    pub fn is_giving_space_back(&self) -> bool {
        self.checkpoints.is_punching()
    }

    /// Whether a checkpoint should be made soon: much changed metadata is held in memory, or space waits for
    /// it that is much or was missed.
    #[must_use]
    pub fn wants_checkpoint(&self) -> bool {
        self.headers.dirty_count() > DIRTY_HEADERS_WANTED_MAX
            || self.checkpoints.released_count() > RELEASED_SLOTS_WANTED_MAX
            || self.checkpoints.space_wanted()
    }

    /// Bytes written (and of changed metadata) since the last checkpoint began: what the next one has to make durable.
    #[must_use]
    pub fn dirty_bytes(&self) -> u64 {
        self.checkpoints.bytes_since_cut()
            + self.headers.dirty_count() as u64 * format::PAGE_BYTES as u64
    }

    /// Slots of 1 MiB that hold extents.
    #[must_use]
    pub fn slots_used(&self) -> u32 {
        self.map.mapped()
    }

    /// Whether a write to the block needs no further slot.
    #[must_use]
    pub fn has_slot_for(&self, block: u64) -> bool {
        self.map.get(0, extent_map::extent_of(block)).is_some()
    }

    /// Whether the block was written, be it with zeroes. Known only while its header is in memory, as after a read.
    pub fn is_known_as_written(&self, block: u64) -> bool {
        let (_, entry) = self.target(extent_map::extent_of(block), self.view());
        let header = entry.and_then(|entry| self.headers.peek(entry.slot));
        header.is_some_and(|header| header.present.contains(block % EXTENT_BLOCKS))
    }

    /// The blocks of the first extent with a slot at or after `block`.
    #[must_use]
    pub fn extent_in_use_from(&self, block: u64) -> Option<BlockRange> {
        self.extent_in_use_in(Layers::ALL, block)
    }

    /// [`VolumeStore::extent_in_use_from`] in these layers.
    #[must_use]
    pub fn extent_in_use_in(&self, layers: Layers, block: u64) -> Option<BlockRange> {
        if block >= self.spec.blocks {
            return None;
        }
        let last = extent_map::extent_of(self.spec.blocks - 1);
        let extent = self
            .map
            .next_mapped(layers, extent_map::extent_of(block), last)?;
        let start = u64::from(extent) * EXTENT_BLOCKS;
        let end = self.spec.blocks.min(start + EXTENT_BLOCKS);
        Some(BlockRange::new(start, end - start))
    }

    /// Bytes of memory that the store takes, about, without the payloads of operations under way.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        let active = self.active.len() * (size_of::<ExtentQueue>() + 8);
        let requests = self.requests.len() * (size_of::<Request>() + 8);
        self.map.memory_bytes()
            + self.holes.memory_bytes()
            + self.slots.memory_bytes()
            + self.pieces.memory_bytes()
            + self.reserved.memory_bytes()
            + self.headers.memory_bytes()
            + self.log.memory_bytes()
            + active
            + requests
    }

    fn submit(&mut self, job: Job, op: DiskOp) {
        let id = self.ids.next_id();
        self.jobs.insert(id, job);
        self.outbox.push_back((id, op));
    }
}

#[cfg(test)]
mod tests;
