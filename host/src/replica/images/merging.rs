//! The space of dropped images comes back: their layers are merged with the next one's, a few extents at a time.

use super::reading::ImageWork;
use super::table::{Image, Standing};
use crate::replica::Replica;
use crate::status::CopyProgress;
use isthmus_engine::Time;
use isthmus_mutation::Mutation;
use isthmus_volume::{Layers, StoreEvent};
use std::time::Duration;

/// How long a pass is left alone in which something failed. A checkpoint may bring space meanwhile.
const AGAIN: Duration = Duration::from_secs(5);
/// While records come, merging or flattening takes one part in so many of the time.
const BUSY_PARTS: u32 = 3;
/// A step may have waited for a hung disk, which is no reason to pause for as long.
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// What a step counts for towards the next checkpoint.
const STEP_BYTES: usize = 256 << 10;

/// Where merging is.
#[derive(Debug, Default)]
pub(super) struct Merging {
    /// When the next step may begin, if there may be one.
    due: Option<Time>,
    /// When the one under way began.
    running: Option<Time>,
    /// The lowest layer of the span that is being merged, and the next block.
    cursor: (u32, u64),
    has_failed: bool,
    /// The most slots that were left since there were none.
    slots_max: u32,
    is_over: bool,
    /// A rebase joins layers that the last checkpoint may part.
    rebase: Durability,
    /// The slots that a step has emptied are punched after the next checkpoint.
    steps: Durability,
    /// The last checkpoint was that one.
    is_punching: bool,
}

/// Whether a checkpoint knows of a change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Durability {
    #[default]
    Durable,
    Recent,
    InCheckpoint,
}

impl Durability {
    fn advance(&mut self, from: Durability, to: Durability) {
        if *self == from {
            *self = to;
        }
    }
}

impl Merging {
    pub fn stir(&mut self) {
        self.due.get_or_insert_default();
    }

    pub fn is_under_way(&self) -> bool {
        self.due.is_some()
    }

    pub fn wait_for_checkpoint(&mut self) {
        self.rebase = Durability::Recent;
    }

    pub fn next_look(&self) -> Option<Time> {
        (self.due).filter(|_| self.running.is_none() && self.rebase == Durability::Durable)
    }
}

impl<R> Replica<R> {
    /// Dropped images want a checkpoint. After that they part the layers no more, unless a resync still fills these.
    pub(super) fn look_at_dropped(&mut self) {
        let table = &self.images.table;
        if table.dropped().next().is_some() || self.images.merging.rebase == Durability::Recent {
            self.let_journal_recycle();
            self.works.wake();
        }
        let filled = self.resync.layers_being_filled();
        let goes = |it: &Image| it.standing == Standing::Gone && !filled.contains(&it.layer);
        if self.images.table.images.iter().any(goes) {
            self.change_images(|table| table.remove_where(goes));
        }
    }

    /// A resync has ended, well or not.
    pub(in crate::replica) fn stop_copying(&mut self) {
        self.resync.stop();
        self.images.is_unseen = true;
    }

    /// A checkpoint takes the table as it is now. Returns the layers of the images that it knows as dropped.
    pub(in crate::replica) fn checkpoint_images(&mut self) -> Vec<u32> {
        let merging = &mut self.images.merging;
        for change in [&mut merging.rebase, &mut merging.steps] {
            change.advance(Durability::Recent, Durability::InCheckpoint);
        }
        self.images.table.dropped().collect()
    }

    /// That checkpoint is durable.
    pub(in crate::replica) fn images_are_checkpointed(&mut self, dropped: &[u32]) {
        self.images.flattening.on_checkpointed();
        let merging = &mut self.images.merging;
        merging.is_punching = merging.steps != Durability::Durable;
        for change in [&mut merging.rebase, &mut merging.steps] {
            change.advance(Durability::InCheckpoint, Durability::Durable);
        }
        for image in &mut self.images.table.images {
            if dropped.contains(&image.layer) {
                image.standing = Standing::Gone;
            }
        }
        self.images.is_unseen |= self.store.is_layered();
        if self.store.is_layered() && self.streams.is_active() {
            // What a stream has written is in its layer only now.
            self.images.merging.stir();
            self.images.sizes.stir();
        }
    }

    fn spans_to_merge(&self) -> impl Iterator<Item = (Layers, u32)> + '_ {
        let spans = self.images.table.spans().filter(|it| it.high > it.low);
        spans.filter_map(|layers| Some((layers, self.store.left_to_merge(layers)?)))
    }

    pub(super) fn look_at_merging(&mut self, now: Time) {
        if self.images.merging.next_look().is_none_or(|due| now < due) {
            return;
        }
        let (low, block) = self.images.merging.cursor;
        let left = self.spans_to_merge().map(|(_, slots)| slots).sum();
        let next = self.spans_to_merge().find(|(layers, _)| layers.high >= low);
        let merging = &mut self.images.merging;
        let Some((layers, _)) = next.filter(|_| !self.window.has_failed()) else {
            let has_begun = std::mem::take(&mut merging.cursor) != (0, 0);
            merging.due = match std::mem::take(&mut merging.has_failed) || next.is_some() {
                true => Some(now + AGAIN),
                // What was dropped behind the cursor has its turn now.
                false => has_begun.then_some(now),
            };
            if has_begun {
                self.images.sizes.stir();
                self.want_checkpoint();
            } else {
                merging.is_over = next.is_none();
            }
            return;
        };
        merging.running = Some(now);
        if std::mem::take(&mut merging.is_over) {
            merging.slots_max = 0;
        }
        merging.slots_max = merging.slots_max.max(left);
        let op = self.begin_image_work(ImageWork::Merge);
        let block = if layers.low == low { block } else { 0 };
        self.images.merging.cursor = match self.store.merge(op, layers, block) {
            Some(block) => (layers.low, block),
            None => (layers.high + 1, 0),
        };
    }

    /// The pause that leaves clients their share of the disk.
    pub(super) fn pause_after_step(&self, took: Duration) -> Duration {
        let is_busy = self.requests.count() > 0 || self.window.first_in_doubt().is_some();
        let pause = took * if is_busy { BUSY_PARTS - 1 } else { 0 };
        match Mutation::PauseAsLongAsTheHang.is_on() {
            true => pause,
            false => pause.min(PAUSE_MAX),
        }
    }

    pub(super) fn merged(&mut self, now: Time, event: &StoreEvent) {
        let begun = self.images.merging.running.take().unwrap_or(now);
        let pause = self.pause_after_step(now.since(begun));
        let merging = &mut self.images.merging;
        merging.steps = Durability::Recent;
        merging.due = Some(now + pause);
        if matches!(event, StoreEvent::Failed { .. }) {
            merging.has_failed = true;
            // It frees what was merged so far.
            self.let_journal_recycle();
        }
        self.checkpoint.note(STEP_BYTES);
    }

    /// In bytes of the places that are left, not of the space that they will give.
    pub(super) fn merging_progress(&self) -> Option<CopyProgress> {
        let mut images = self.images.table.images.iter();
        let left = self.spans_to_merge().map(|(_, slots)| slots);
        let left = left.reduce(|sum, slots| sum + slots);
        let merging = &self.images.merging;
        let slots_max = merging.slots_max;
        let is_freeing = merging.running.is_some()
            || merging.steps != Durability::Durable
            || (merging.is_punching && self.store.is_giving_space_back());
        let left = left.or(images.any(Image::is_dropped).then_some(slots_max));
        let left = left.or(is_freeing.then_some(0))?;
        Some(CopyProgress {
            total_bytes: u64::from(left.max(slots_max)) << 20,
            left_bytes: u64::from(left) << 20,
            bytes_per_second: 0,
        })
    }
}
