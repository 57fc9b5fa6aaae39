//! A clone's replica copies the blocks that it inherits into its own layer 0 (decision 64). No read sees that layer while the replica has an
//! origin, so the copy needs no records and no order with writes.
//!
//! ```text
//! list the origin's data ──▶ for each extent: read own, read the origin, write ──▶ checkpoint ──▶ catalog has no origin ──▶ switch
//! ```
//!
//! Invariants:
//! * Before `copied`, layer 0 holds every block of the origin that the volume or one of its images can show.
//! * The replica gives up its origin only when the whole copy is durable.

use super::reading::decided;
use crate::event::DiskWork;
use crate::replica::health::kind_of;
use crate::replica::store_work::StoreWork;
use crate::replica::{Context, Replica};
use crate::status::{CopyProgress, FaultKind, FlatteningStatus};
use bytes::Bytes;
use isthmus_engine::{BLOCK_BYTES, BlockRange, Time};
use isthmus_mutation::Mutation;
use isthmus_volume::{EXTENT_BLOCKS, Layers, StoreEvent};
use std::collections::VecDeque;
use std::time::Duration;

const BASE: Layers = Layers::new(0, 0);
/// The position of a finished copy. It stays finished when the volume grows.
const COMPLETE: u64 = u64::MAX;
/// Blocks in one listing, 16 GiB. This bounds the pieces: an origin that can't answer is listed as all data.
const LISTED_BLOCKS_MAX: u64 = 1 << 22;
/// The pause after a bad block or a failed write.
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// The pause while space is reserved; it is longer once the disk was found full.
const SPACE_PAUSE: Duration = Duration::from_millis(1);

/// The state of the copy.
#[derive(Debug, Default)]
pub(super) struct Flattening {
    goal: Goal,
    /// The first block that is not copied: now, in the running checkpoint, and in the last durable one.
    copied: u64,
    checkpointing: u64,
    durable: u64,
    /// The origin's data from `copied` to `listed`, one range for each extent.
    pieces: VecDeque<BlockRange>,
    listed: u64,
    step: Option<Step>,
    /// When the next step may begin, or when the running one began.
    at: Time,
    /// Layer 0 is known to be empty.
    is_empty: bool,
    /// The origin's block at which the last attempt stopped.
    bad_block: Option<u64>,
}

/// What the catalog asks for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Goal {
    /// The catalog does not list this replica.
    #[default]
    Unknown,
    /// It stays a clone: a partial copy is discarded.
    Inherit,
    /// A job runs.
    Copy,
    /// The volume has no origin. A replica that missed the job copies now.
    Independent,
}

#[derive(Debug)]
enum Step {
    Listing,
    ReadingOwn,
    /// For these blocks of the first piece.
    ReadingOrigin(Vec<BlockRange>),
    Writing {
        left: usize,
        has_failed: bool,
    },
    Discarding,
}

impl Flattening {
    /// Goes on where a checkpoint left off.
    pub fn resumed_at(block: u64) -> Flattening {
        Flattening {
            copied: block,
            checkpointing: block,
            durable: block,
            listed: block,
            ..Flattening::default()
        }
    }

    pub fn has_job(&self) -> bool {
        self.goal == Goal::Copy
    }

    pub fn on_checkpointed(&mut self) {
        self.durable = self.checkpointing;
    }

    fn start_over(&mut self) {
        *self = Flattening {
            goal: self.goal,
            ..Flattening::default()
        };
    }
}

impl<R> Replica<R> {
    /// A checkpoint takes the position of the copy.
    pub(in crate::replica) fn checkpoint_flattening(&mut self) -> u64 {
        let flattening = &mut self.images.flattening;
        flattening.checkpointing = flattening.copied;
        flattening.copied
    }

    pub(super) fn follow_flattening(&mut self, context: &Context<'_, R>) {
        let record = context.catalog.volumes.get(&self.volume);
        let goal = match record.filter(|it| it.replicas.contains(&self.engine.me().node)) {
            None => Goal::Unknown,
            Some(record) if record.origin.is_none() => Goal::Independent,
            Some(_) if context.catalog.is_flattening(self.volume) => Goal::Copy,
            Some(_) => Goal::Inherit,
        };
        let is_new = std::mem::replace(&mut self.images.flattening.goal, goal) != goal;
        self.works.wake_if(is_new && self.origin().is_some());
        // A joiner of version 0.3 compares only what the dirty map names, even if it is new. But a copy that may have gaps must not
        // replace the joiner's own.
        if self.origin().is_some()
            && !self.may_have_gaps()
            && matches!(goal, Goal::Copy | Goal::Independent)
        {
            self.maps.note_new_base();
        }
        // At once: after a restart the origin may be gone already.
        if self.may_switch() {
            self.switch_to_own_copy();
        }
    }

    fn may_switch(&self) -> bool {
        let Flattening { goal, durable, .. } = self.images.flattening;
        self.origin().is_some() && goal == Goal::Independent && durable == COMPLETE
    }

    fn switch_to_own_copy(&mut self) {
        self.retire_origin();
        self.images.flattening.start_over();
        // Zeroes that the origin had as data are holes from now on, so the two passes of a restore could disagree.
        self.images.restoring.stop();
        self.works.wake();
    }

    pub(super) fn next_look_at_flattening(&self) -> Option<Time> {
        let flattening = &self.images.flattening;
        if self.origin().is_none() || flattening.step.is_some() {
            return None;
        }
        let has_work = match flattening.goal {
            Goal::Unknown => false,
            // A running checkpoint has taken the position, and must find the data too.
            Goal::Inherit => {
                !flattening.is_empty && !self.checkpoint.is_running() && !self.lacks_origin()
            }
            Goal::Copy | Goal::Independent if flattening.copied == COMPLETE => self.may_switch(),
            Goal::Copy | Goal::Independent => self.health.is_able() && !self.checkpoint.is_behind(),
        };
        has_work.then_some(flattening.at)
    }

    pub(super) fn look_at_flattening(&mut self, now: Time) {
        if self.next_look_at_flattening().is_none_or(|due| now < due) {
            return;
        }
        let flattening = &mut self.images.flattening;
        flattening.at = now;
        let (listed, piece) = (flattening.listed, flattening.pieces.front().copied());
        if flattening.goal == Goal::Inherit {
            self.discard_copy();
        } else if self.may_switch() {
            self.switch_to_own_copy();
        } else if let Some(piece) = piece {
            self.begin_copying_piece(now, piece);
        } else if listed < self.blocks() {
            let count = (self.blocks() - listed).min(LISTED_BLOCKS_MAX);
            self.list_origin(BlockRange::new(listed, count));
        } else {
            self.images.flattening.copied = COMPLETE;
            self.want_checkpoint();
        }
    }

    fn discard_copy(&mut self) {
        let has_begun = self.images.flattening.copied > 0;
        self.images.flattening.start_over();
        self.images.flattening.is_empty = true;
        if has_begun || self.store.extent_in_use_in(BASE, 0).is_some() {
            self.images.flattening.step = Some(Step::Discarding);
            let op = self.works.begin(StoreWork::Flatten);
            self.store.discard(op, BASE);
        }
    }

    fn list_origin(&mut self, range: BlockRange) {
        self.images.flattening.step = Some(Step::Listing);
        self.images.flattening.is_empty = false;
        let op = self.works.begin(StoreWork::Flatten);
        self.ask_origin(StoreEvent::Status {
            op,
            range,
            runs: vec![(range.count, false)],
            inherited: vec![range],
        });
    }

    fn begin_copying_piece(&mut self, now: Time, piece: BlockRange) {
        // Clients come first: the copy never takes the ballast that their writes count on.
        if self.space.short_since().is_some() {
            self.images.flattening.at = now + RETRY_PAUSE;
        } else if self.slots_needed(&[piece]) > self.store.slots_ready() {
            self.want_space_for(&[piece]);
            self.images.flattening.at = now + SPACE_PAUSE;
        } else {
            self.images.flattening.step = Some(Step::ReadingOwn);
            // What the lowest span hides, it hides from every image and from the volume, for good.
            let table = &self.images.table;
            let lowest = match Mutation::FlattenOnlyTheVolume.is_on() {
                true => self.store.view(),
                false => table.spans().next().unwrap_or(table.live()),
            };
            let op = self.works.begin(StoreWork::Flatten);
            self.store.read_in(op, lowest, piece);
        }
    }

    /// The store or the origin has answered.
    pub(in crate::replica) fn flatten_work_done(
        &mut self,
        context: &mut Context<'_, R>,
        event: StoreEvent,
    ) {
        if let StoreEvent::Failed { error, .. } = &event
            && kind_of(error) != FaultKind::Full
        {
            self.disk_failed(context, DiskWork::Copy, error);
        }
        let fails = matches!(event, StoreEvent::Failed { .. });
        let flattening = &mut self.images.flattening;
        match (flattening.step.take(), event) {
            (Some(Step::Listing), StoreEvent::Status { range, runs, .. }) => {
                (flattening.pieces, flattening.listed) = (pieces_of(range, &runs), range.end());
                self.note_copied(context.now);
            }
            (Some(Step::ReadingOwn), own @ StoreEvent::Read { .. }) => {
                self.read_origin(context.now, own)
            }
            (
                Some(Step::ReadingOrigin(wanted)),
                StoreEvent::Read {
                    range,
                    data,
                    checksums,
                    bad,
                    ..
                },
            ) => self.write_piece(context.now, &wanted, (range, &data, &checksums), &bad),
            (Some(Step::Writing { left, has_failed }), _) => {
                match (left - 1, has_failed || fails) {
                    (0, false) => self.end_copying_piece(context.now),
                    (0, true) => flattening.at = context.now + RETRY_PAUSE,
                    (left, has_failed) => {
                        flattening.step = Some(Step::Writing { left, has_failed })
                    }
                }
            }
            (Some(Step::Discarding), _) if !fails => {
                self.images.sizes.stir();
                self.want_checkpoint();
            }
            _ => (flattening.is_empty, flattening.at) = (false, context.now + RETRY_PAUSE),
        }
    }

    fn read_origin(&mut self, now: Time, mut event: StoreEvent) {
        let StoreEvent::Read {
            op, bad, inherited, ..
        } = &mut event
        else {
            return;
        };
        // A block under an unreadable header may turn out to be inherited.
        inherited.extend(bad.drain(..).map(|block| BlockRange::new(block, 1)));
        inherited.sort_unstable();
        if inherited.is_empty() {
            return self.end_copying_piece(now);
        }
        self.images.flattening.step = Some(Step::ReadingOrigin(inherited.clone()));
        *op = self.works.begin(StoreWork::Flatten);
        self.ask_origin(event);
    }

    fn write_piece(
        &mut self,
        now: Time,
        wanted: &[BlockRange],
        (piece, data, checksums): (BlockRange, &Bytes, &[u32]),
        bad: &[u64],
    ) {
        let flattening = &mut self.images.flattening;
        let earlier = std::mem::replace(&mut flattening.bad_block, bad.first().copied());
        // A job waits for a good copy. After the job the origin's other replicas may be gone, but the volume's have the block: so it
        // is stored as bad, and repaired from them.
        let keeps_bad = flattening.goal == Goal::Independent && earlier == flattening.bad_block;
        if !bad.is_empty() && !keeps_bad {
            flattening.at = now + RETRY_PAUSE;
            return;
        }
        let index = |block: u64| (block - piece.start) as usize;
        let bytes =
            |first, end| index(first) * BLOCK_BYTES as usize..index(end) * BLOCK_BYTES as usize;
        let has_data = |block: &u64| {
            data[bytes(*block, block + 1)].iter().any(|byte| *byte != 0) || bad.contains(block)
        };
        let blocks = wanted.iter().flat_map(|it| it.start..it.end());
        let blocks: Vec<u64> = blocks.filter(has_data).collect();
        let mut left = 0;
        for run in blocks.chunk_by(|one, next| one + 1 == *next) {
            let range = BlockRange::new(run[0], run.len() as u64);
            let data = data.slice(bytes(range.start, range.end()));
            let checksums = checksums[index(range.start)..index(range.end())].into();
            let op = self.works.begin(StoreWork::Flatten);
            self.checkpoint.note(data.len());
            self.store.write_in(op, BASE, range, data, checksums);
            left += 1;
        }
        self.suspect_images(bad);
        match left {
            0 => self.end_copying_piece(now),
            left => {
                let has_failed = false;
                self.images.flattening.step = Some(Step::Writing { left, has_failed });
            }
        }
    }

    fn end_copying_piece(&mut self, now: Time) {
        self.images.flattening.pieces.pop_front();
        self.images.flattening.bad_block = None;
        self.note_copied(now);
    }

    fn note_copied(&mut self, now: Time) {
        let pause = self.pause_after_step(now.since(self.images.flattening.at));
        let flattening = &mut self.images.flattening;
        flattening.copied = (flattening.pieces.front()).map_or(flattening.listed, |it| it.start);
        flattening.at = now + pause;
    }

    /// The position of the copy. It changes with each piece, so it shows that space is in use.
    pub(in crate::replica) fn flattened_blocks(&self) -> u64 {
        self.images.flattening.copied
    }

    pub(super) fn flattening_status(&self) -> Option<FlatteningStatus> {
        let flattening = &self.images.flattening;
        let is_clone = self.origin().is_some();
        let left_blocks = match is_clone && flattening.durable != COMPLETE {
            true => self.blocks().saturating_sub(flattening.copied).max(1),
            false => 0,
        };
        let is_wanted = flattening.has_job() || (is_clone && flattening.goal == Goal::Independent);
        is_wanted.then(|| FlatteningStatus {
            progress: CopyProgress {
                total_bytes: self.blocks() * BLOCK_BYTES,
                left_bytes: left_blocks * BLOCK_BYTES,
                bytes_per_second: 0,
            },
            bad_block: flattening.bad_block,
        })
    }
}

/// For each extent with data, the range from its first to its last block of data.
fn pieces_of(range: BlockRange, runs: &[(u64, bool)]) -> VecDeque<BlockRange> {
    let mut pieces = VecDeque::<BlockRange>::new();
    for (run, _) in decided(range, runs, &[]).into_iter().filter(|it| it.1) {
        let mut at = run.start;
        while at < run.end() {
            let end = run.end().min((at / EXTENT_BLOCKS + 1) * EXTENT_BLOCKS);
            match pieces.back_mut() {
                Some(last) if last.start / EXTENT_BLOCKS == at / EXTENT_BLOCKS => {
                    last.count = end - last.start;
                }
                _ => pieces.push_back(BlockRange::new(at, end - at)),
            }
            at = end;
        }
    }
    pieces
}
