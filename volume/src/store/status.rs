//! Which blocks some layers have written, cleared, or left to those below. Above an image, that is what differs from it.

use super::extent_map::extent_of;
use super::extent_queue::PartKind;
use super::format::EXTENT_BLOCKS;
use super::layers::{Cover, Layers, blocks_of};
use super::requests::Work;
use super::{StoreEvent, StoreOp, VolumeStore};
use isthmus_engine::BlockRange;
use std::collections::BTreeMap;

/// Extents with content, and runs of holes, that one status looks at; it answers for the part of its range before the next one.
const STATUS_EXTENTS_MAX: usize = 256;

/// What a status has so far.
#[derive(Debug)]
pub(super) struct Finding {
    /// Whether something may lie below the layers.
    inherits: bool,
    /// By their first extent: so many extents are covered like this.
    found: BTreeMap<u32, (u32, Cover)>,
}

impl VolumeStore {
    /// Asks which blocks have content.
    ///
    /// # Panics
    /// When the range is empty or not within the volume.
    pub fn status(&mut self, op: StoreOp, range: BlockRange) {
        self.status_in(op, self.view(), range);
    }

    /// [`VolumeStore::status`] of these layers.
    pub fn status_in(&mut self, op: StoreOp, layers: Layers, range: BlockRange) {
        let mut in_use = self.extents_in_use(layers, range).peekable();
        let (mut at, all) = (extent_of(range.start), extent_of(range.end() - 1) + 1);
        let (mut extents, mut found) = (Vec::new(), BTreeMap::new());
        let inherits = layers.low > 0;
        loop {
            let next = in_use.peek().copied().unwrap_or(all);
            let holes = inherits.then(|| self.holes.next_run(layers, at..next));
            let holes = holes.flatten();
            at = holes.as_ref().map_or(next, |run| run.start);
            if at == all || extents.len() + found.len() == STATUS_EXTENTS_MAX {
                break;
            }
            let count = holes.as_ref().map_or(1, |run| run.end - run.start);
            match holes {
                Some(_) => drop(found.insert(at, (count, Cover::CLEARED))),
                None => extents.extend(in_use.next()),
            }
            at += count;
        }
        drop(in_use);
        let end = range.end().min(u64::from(at) * EXTENT_BLOCKS);
        let range = BlockRange::new(range.start, end - range.start);
        let work = Work::Status(Finding { inherits, found });
        self.begin(op, range, work, (PartKind::Status, layers), extents);
    }

    pub(super) fn add_status(&mut self, ticket: u64, extent: u32, cover: Cover) {
        match self.work(ticket) {
            Work::Status(finding) => finding.found.insert(extent, (1, cover)),
            other => panic!("a status's part is of a status, not of {other:?}"),
        };
    }
}

impl Finding {
    pub(super) fn into_event(self, op: StoreOp, range: BlockRange) -> StoreEvent {
        let mut runs: Vec<(u64, bool)> = Vec::new();
        let mut inherited: Vec<BlockRange> = Vec::new();
        let mut at = range.start;
        // Up to a block: whether they hold data, if the layers say anything.
        let mut add = |end: u64, is_data: Option<bool>| {
            let count = end.min(range.end()).saturating_sub(at);
            match runs.last_mut() {
                _ if count == 0 => return,
                Some(last) if last.1 == (is_data == Some(true)) => last.0 += count,
                _ => runs.push((count, is_data == Some(true))),
            }
            match inherited.last_mut() {
                _ if is_data.is_some() || !self.inherits => {}
                Some(last) if last.end() == at => last.count += count,
                _ => inherited.push(BlockRange::new(at, count)),
            }
            at += count;
        };
        for (extent, (count, cover)) in &self.found {
            let blocks = blocks_of(*extent, extent + count);
            add(blocks.start, None);
            if *cover != Cover::CLEARED {
                for block in 0..EXTENT_BLOCKS {
                    let is_data = (cover.all().contains(block)).then(|| cover.data.contains(block));
                    add(blocks.start + block + 1, is_data);
                }
            }
            add(blocks.end(), Some(false));
        }
        add(range.end(), None);
        StoreEvent::Status {
            op,
            range,
            runs,
            inherited,
        }
    }
}
