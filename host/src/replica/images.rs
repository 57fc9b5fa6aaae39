//! Images: a volume as it was at a snapshot (decision 52). A *cut* is a record, so every replica ends the same layer at the same place.
//!
//! ```text
//! catalog: cutting ──▶ cut ordered ──▶ committed: an image ──▶ dropped ──▶ checkpoint ──▶ merged into the next
//!                      (a group: writes are held until all cuts are noted)
//! ```
//!
//! Invariants:
//! * The table of images changes by committed records, rebases and drops only, and is checkpointed with the committed position.
//! * The layers of a whole image are written only with what it holds already.
//! * A dropped image parts the layers until a checkpoint that knows of the drop is durable.
//! * Outside the to-do map, every image is right.
//!
//! Modules in reading order: `table` (which layers are whose), `following` (the catalog), `cutting`, `reading`, `origin` (of a clone), `flattening`,
//! `restoring`, `rebasing` (what a joiner lacks), `fallback` (what it held before), `merging`, `sizes`, `repair` (of bad blocks).

mod cutting;
mod fallback;
mod flattening;
mod following;
mod merging;
mod origin;
mod reading;
mod rebasing;
mod repair;
mod restoring;
mod sizes;
mod table;

pub(crate) use origin::OriginQuestion;
pub(super) use reading::ImageWork;
pub(crate) use reading::Recipient;
pub(super) use table::{Step, Table};

use super::{Context, Replica};
use crate::status::{ImageStatus, ImagesStatus};
use isthmus_engine::{History, Seq, Time};

/// A replica's images, and what is under way with them.
#[derive(Debug)]
pub(super) struct Images<R> {
    table: Table,
    /// The table has changed since it was held against the catalog.
    is_unseen: bool,
    /// What can be read has changed since the clones on this node were told.
    is_news: bool,
    /// The catalog wants a cut, a restore or flattening, for which there has to be a primary.
    needs_primary: bool,
    /// The revision of the last catalog that has dropped an image.
    dropped_at: u64,
    /// The log that a rebase is about to end, if it is to be kept.
    ending: Option<(History, Seq)>,
    has_given_fallback_up: bool,
    /// The disk was found full since the host asked.
    has_found_full: bool,
    cutting: cutting::Cutting,
    readers: reading::Readers<R>,
    origin: origin::Questions,
    flattening: flattening::Flattening,
    restoring: restoring::Restoring,
    merging: merging::Merging,
    sizes: sizes::Measuring,
    repairs: repair::Repairs,
}

impl<R> Images<R> {
    /// `flattened`: how far a clone has copied its origin.
    pub fn new(table: Table, flattened: u64) -> Images<R> {
        Images {
            table,
            is_unseen: true,
            is_news: true,
            needs_primary: false,
            dropped_at: 0,
            ending: None,
            has_given_fallback_up: false,
            has_found_full: false,
            cutting: cutting::Cutting::default(),
            readers: reading::Readers::new(),
            origin: origin::Questions::default(),
            flattening: flattening::Flattening::resumed_at(flattened),
            restoring: restoring::Restoring::default(),
            merging: merging::Merging::default(),
            sizes: sizes::Measuring::default(),
            repairs: repair::Repairs::default(),
        }
    }

    pub fn table(&self) -> &Table {
        &self.table
    }

    pub fn keep_log(&mut self, history: History, end: Seq) {
        self.ending = Some((history, end));
    }

    pub fn note_full(&mut self) {
        self.has_found_full = true;
    }

    pub fn dropped_at(&self) -> u64 {
        self.dropped_at
    }

    /// Whether there are images, or layers of dropped ones that wait to be merged.
    pub fn may_merge(&self) -> bool {
        !self.table.images.is_empty() || self.merging.is_under_way()
    }

    pub fn needs_primary(&self) -> bool {
        self.needs_primary
    }
}

impl<R> Replica<R> {
    /// Lets everything about images go on that can. Called in each round, so it does next to nothing for a volume without any.
    #[inline]
    pub fn look_at_images(&mut self, context: &mut Context<'_, R>) {
        if self.images.is_unseen {
            self.follow_snapshots(context);
        }
        if self.images.needs_primary {
            self.look_at_cutting(context);
            self.look_at_restoring(context);
        }
        if self.store.is_layered() {
            self.look_at_flattening(context.now);
            self.look_at_merging(context.now);
            self.look_at_sizes(context.now);
            self.look_at_repairs(context);
            self.release_origin_if_unused();
        }
    }

    pub(super) fn next_look_at_images(&self) -> Option<Time> {
        let images = &self.images;
        if !self.store.is_layered() {
            return images.cutting.next_look();
        }
        let looks = [
            images.is_unseen.then_some(Time::default()),
            images.cutting.next_look(),
            images.merging.next_look(),
            self.next_look_at_sizes(),
            images.repairs.next_look(),
            self.next_look_at_flattening(),
            self.may_release_origin().then_some(Time::default()),
        ];
        looks.into_iter().flatten().min()
    }

    pub(super) fn images_status(&self) -> ImagesStatus {
        let held = self.images.table.kept().map(|image| ImageStatus {
            snapshot: image.snapshot,
            is_whole: self.is_whole(image),
            sizes: self.images.sizes.of(image.snapshot),
            bad_block: self.images.repairs.last_bad.get(&image.snapshot).copied(),
        });
        ImagesStatus {
            held: held.collect(),
            live: self.images.sizes.live(),
            schedule_bytes: self.images.sizes.of_schedules(),
            older_copy: self.older_copy(),
            merging: self.merging_progress(),
            flattening: self.flattening_status(),
            lacks_origin: self.lacks_origin(),
            restoring: self.images.restoring.progress(self.bytes),
        }
    }
}
