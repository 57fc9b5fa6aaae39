//! How much data each image refers to, and how much only it does: measured now and then, in small steps, while something changes.

use super::reading::ImageWork;
use crate::replica::Replica;
use crate::status::Sizes;
use isthmus_catalog::Catalog;
use isthmus_engine::{BLOCK_BYTES, Seq, SnapshotId, Time};
use isthmus_volume::{Measure, StoreEvent};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Between two steps, so that clients get the thread.
const STEP_GAP: Duration = Duration::from_millis(2);
/// Between two passes: this at least, and so many times as long as the last one took.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_TIMES: u32 = 8;

/// The images that each schedule may delete.
type Series = BTreeMap<String, BTreeSet<SnapshotId>>;

/// The last sizes, and the pass under way.
#[derive(Debug, Default)]
pub(super) struct Measuring {
    images: BTreeMap<SnapshotId, Sizes>,
    live: Option<Sizes>,
    kept_bytes: Option<u64>,
    series: Series,
    /// The series of the last pass, and the bytes that deleting each would free.
    measured_series: (Series, Vec<u64>),
    /// What was committed when the last pass began; none if something else has changed since.
    as_of: Option<Seq>,
    due: Time,
    pass: Option<Pass>,
}

#[derive(Debug)]
struct Pass {
    since: Time,
    snapshots: Vec<SnapshotId>,
    series: Series,
    /// None while the store has it.
    so_far: Option<Measure>,
    next: Option<u64>,
}

impl Measuring {
    pub fn stir(&mut self) {
        self.as_of = None;
    }

    pub fn of(&self, snapshot: SnapshotId) -> Option<Sizes> {
        self.images.get(&snapshot).copied()
    }

    pub fn live(&self) -> Option<Sizes> {
        self.live
    }

    /// Leaves out a figure that counts an image which its schedule has deleted since, or may delete no more.
    pub fn of_schedules(&self) -> BTreeMap<String, u64> {
        let (series, bytes) = &self.measured_series;
        let valid = series.iter().zip(bytes).filter(|((name, images), _)| {
            (self.series.get(*name)).is_some_and(|now| images.is_subset(now))
        });
        valid
            .map(|((name, _), bytes)| (name.clone(), *bytes))
            .collect()
    }
}

impl<R> Replica<R> {
    /// All data of the replica. Without layers it is counted in slots.
    pub(in crate::replica) fn used_bytes(&self) -> u64 {
        (self.images.sizes.kept_bytes).unwrap_or(u64::from(self.store.slots_used()) << 20)
    }

    /// The catalog or the table has changed.
    pub(super) fn follow_series(&mut self, catalog: &Catalog) {
        let mut series = Series::new();
        for id in self.images.table.kept().map(|image| image.snapshot) {
            if let Some(record) = catalog.snapshots.get(&id)
                && let Some(schedule) = record.schedule.as_ref().filter(|_| record.holds.is_empty())
                && !catalog.volumes.is_cloned(self.volume, id)
            {
                series.entry(schedule.clone()).or_default().insert(id);
            }
        }
        if series != self.images.sizes.series {
            self.images.sizes.series = series;
            self.images.sizes.stir();
        }
    }

    /// A volume without images and origin is not measured: that would read all its headers.
    fn has_sizes(&self) -> bool {
        let table = &self.images.table;
        table.origin.is_some() || table.kept().next().is_some()
    }

    pub(super) fn next_look_at_sizes(&self) -> Option<Time> {
        let sizes = &self.images.sizes;
        let is_due = match &sizes.pass {
            Some(pass) => pass.so_far.is_some(),
            None if !self.has_sizes() => sizes.live.is_some(),
            None => sizes.as_of != Some(self.engine.log().committed()),
        };
        is_due.then_some(sizes.due)
    }

    pub(super) fn look_at_sizes(&mut self, now: Time) {
        if self.next_look_at_sizes().is_none_or(|due| now < due) {
            return;
        }
        if !self.has_sizes() {
            self.images.sizes = Measuring::default();
            return;
        }
        let mut pass = self.images.sizes.pass.take().unwrap_or_else(|| {
            let table = &self.images.table;
            let tops = table.kept().map(|image| image.layer).chain([table.top]);
            self.images.sizes.as_of = Some(self.engine.log().committed());
            let snapshots = Vec::from_iter(table.kept().map(|image| image.snapshot));
            let (mut measure, series) = (
                Measure::of(tops.collect()),
                self.images.sizes.series.clone(),
            );
            for images in series.values() {
                measure.add_set(|index| images.contains(&snapshots[index]));
            }
            Pass {
                since: now,
                snapshots,
                series,
                so_far: Some(measure),
                next: Some(0),
            }
        });
        if let (Some(so_far), Some(block)) = (pass.so_far.take(), pass.next) {
            let op = self.begin_image_work(ImageWork::Measure);
            pass.next = self.store.measure(op, so_far, block);
            self.images.sizes.pass = Some(pass);
        }
    }

    pub(super) fn measured(&mut self, now: Time, event: StoreEvent) {
        let sizes = &mut self.images.sizes;
        let (Some(mut pass), StoreEvent::Measured { measure, .. }) = (sizes.pass.take(), event)
        else {
            return;
        };
        if pass.next.is_some() {
            pass.so_far = Some(measure);
            (sizes.pass, sizes.due) = (Some(pass), now + STEP_GAP);
            return;
        }
        sizes.due = now + PAUSE_MIN.max(now.since(pass.since) * PAUSE_TIMES);
        let mut used = 0;
        let mut each = (measure.growth.iter().zip(&measure.exclusive)).map(|(growth, alone)| {
            used += growth;
            Sizes {
                used_bytes: used.unsigned_abs() * BLOCK_BYTES,
                exclusive_bytes: alone * BLOCK_BYTES,
            }
        });
        sizes.images = pass.snapshots.into_iter().zip(&mut each).collect();
        sizes.live = each.next();
        let freed = measure.sets.iter().map(|(_, blocks)| blocks * BLOCK_BYTES);
        sizes.measured_series = (pass.series, freed.collect());
        sizes.kept_bytes = Some(measure.kept * BLOCK_BYTES);
    }
}
