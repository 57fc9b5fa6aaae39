//! The extents that records write which are not applied yet. They are counted as records come and go: a replica that is behind would never
//! catch up if each new record had to walk all that wait.

use isthmus_engine::{BlockRange, Entry, RecordKind};
use isthmus_volume::{EXTENT_BLOCKS, Steps};
use std::collections::BTreeMap;

/// By extent: how many records of the window, or on their way into the extents, write it; and at least the steps that they write.
#[derive(Debug, Default)]
pub(in crate::replica) struct Unapplied {
    extents: BTreeMap<u64, (u32, Steps)>,
    /// The blocks of all these records.
    blocks: u64,
}

impl Unapplied {
    pub fn add(&mut self, entry: Entry) {
        self.blocks += blocks(entry);
        for extent in written(entry) {
            let (count, steps) = self.extents.entry(extent).or_default();
            *count += 1;
            *steps = steps.or(Steps::of(entry.range, extent));
        }
    }

    pub fn remove(&mut self, entry: Entry) {
        self.blocks -= blocks(entry);
        for extent in written(entry) {
            let (count, _) = self.extents.get_mut(&extent).expect("it was added");
            *count -= 1;
            if *count == 0 {
                self.extents.remove(&extent);
            }
        }
    }

    pub fn blocks(&self) -> u64 {
        self.blocks
    }

    pub fn steps(&self, extent: u64) -> Steps {
        self.extents
            .get(&extent)
            .map(|(_, steps)| *steps)
            .unwrap_or_default()
    }

    pub fn counts(&self) -> impl Iterator<Item = (u64, u32)> {
        self.extents
            .iter()
            .map(|(extent, (count, _))| (*extent, *count))
    }

    pub fn contains(&self, extent: u64) -> bool {
        self.extents.contains_key(&extent)
    }

    pub fn extents(&self) -> impl ExactSizeIterator<Item = u64> {
        self.extents.keys().copied()
    }
}

fn blocks(entry: Entry) -> u64 {
    match entry.kind {
        RecordKind::Write => entry.range.count,
        RecordKind::Clear | RecordKind::Cut { .. } => 0,
    }
}

fn written(entry: Entry) -> impl Iterator<Item = u64> {
    let range = (entry.kind == RecordKind::Write).then_some(entry.range);
    range.into_iter().flat_map(extents)
}

pub(in crate::replica) fn extents(range: BlockRange) -> impl Iterator<Item = u64> {
    range.start / EXTENT_BLOCKS..=(range.end() - 1) / EXTENT_BLOCKS
}
