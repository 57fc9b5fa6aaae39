//! Space in a store with layers: a slot takes only the blocks that are written to it, and nothing is reserved for them one by one.
//!
//! Instead, free slots with their whole space stand ready as *ballast*: its owner lets a write in only while they outweigh all that is under
//! way. A change that finds the disk full *starves*: one of these slots gives its space back, and the change is made again.

use super::block_set::BlockSet;
use super::extent_map::extent_of;
use super::extent_queue::{Part, PartKind};
use super::format::{EXTENT_BLOCKS, Entry, Header, SLOT_BYTES, Stamp};
use super::growth::headers_bytes;
use super::layers::Layers;
use super::slots::GROUP_SLOTS;
use super::{Job, Steps, VolumeStore};
use isthmus_engine::{BLOCK_BYTES, BlockRange};
use isthmus_journal::{Disk, DiskOp};
use std::collections::BTreeSet;
use std::io;

/// Slots of ballast for what does not grow with the writes: the next group of headers, the map's and the root's growth, the file system's own, and
/// what other volumes take of the space that was freed.
const FIXED_SLOTS: u64 = 4;

/// The changes that have found the disk full.
#[derive(Debug, Default)]
pub(super) struct Starving {
    /// Those that wait for space, and why.
    waiting: Vec<(u32, Part, io::Error)>,
    /// The requests of all, until they are over. Meanwhile no ballast is taken on: it would take what was freed for them.
    pub(super) tickets: BTreeSet<u64>,
    /// Slots of ballast that admitted writes count on.
    promised: u32,
}

/// The slots of ballast that outweigh writes of so many blocks in so many extents.
#[must_use]
pub fn ballast_for(blocks: u64, extents: u64) -> u32 {
    let bytes = blocks * BLOCK_BYTES + extents * headers_bytes(1);
    u32::try_from(bytes.div_ceil(SLOT_BYTES) + FIXED_SLOTS).unwrap_or(u32::MAX)
}

impl VolumeStore {
    /// Whether a write of these blocks is known to replace written ones in place, so that it needs no space.
    #[must_use]
    pub fn overwrites(&self, range: BlockRange) -> bool {
        (extent_of(range.start)..=extent_of(range.end() - 1)).all(|extent| {
            let base = u64::from(extent) * EXTENT_BLOCKS;
            let first = range.start.saturating_sub(base);
            let blocks = BlockSet::range(first, (range.end() - base).min(EXTENT_BLOCKS) - first);
            let entry = self.target(extent, self.live).1;
            let header = entry.and_then(|entry| self.headers.peek(entry.slot));
            header.is_some_and(|header| blocks.without(header.present).is_empty())
        })
    }

    /// So many slots of ballast are promised to writes: a merge leaves them alone.
    pub fn promise_ballast(&mut self, slots: u32) {
        self.starving.promised = slots;
    }

    /// Slots that the files are long enough for. No ballast helps a file that may not grow.
    #[must_use]
    pub fn free_slots(&self) -> u32 {
        self.slots.free_count()
    }

    /// Lengthens the files until [`VolumeStore::free_slots`] is at least `slots`.
    ///
    /// # Errors
    /// The disk's, `StorageFull` first of all.
    pub fn reserve_free_slots<D: Disk>(&mut self, slots: u32, disk: &mut D) -> io::Result<()> {
        let lacking = slots.saturating_sub(self.free_slots());
        if lacking > 0
            && self
                .add_bare_slots(lacking.next_multiple_of(GROUP_SLOTS), disk)
                .is_err()
        {
            self.add_bare_slots(lacking, disk)
                .inspect_err(|_| self.checkpoints.note_full())?;
        }
        Ok(())
    }

    /// The slot to which a change of the extent goes; a fresh one has no space for data.
    pub(super) fn sparse_slot<D: Disk>(
        &mut self,
        extent: u32,
        layers: Layers,
        disk: &mut D,
    ) -> io::Result<u32> {
        let (layer, entry) = self.target(extent, layers);
        match entry {
            Some(entry) => Ok(entry.slot),
            None => self.allocate_sparse(layer, extent, disk),
        }
    }

    fn allocate_sparse<D: Disk>(
        &mut self,
        layer: u32,
        extent: u32,
        disk: &mut D,
    ) -> io::Result<u32> {
        self.make_page(layer, extent, disk)?;
        // Earlier ones may hold an earlier process's ballast.
        let slot = match self.slots.first_unallocated_from(self.kept_before) {
            Some(slot) => slot,
            // Few at first: their headers take space.
            None => self.add_bare_slots(self.slots.capacity().clamp(1, GROUP_SLOTS), disk)?,
        };
        self.reserve_headers(slot, 1, disk)?;
        assert!(self.slots.take_exactly(slot), "slot {slot} is free");
        self.may_have_spare_space = true;
        self.reserved.set(slot, Steps::default());
        let stamp = Stamp::NEVER;
        self.map.set(layer, extent, Some(Entry { slot, stamp }));
        self.headers.insert_dirty(extent, slot, Header::empty());
        Ok(slot)
    }

    /// A running change has failed: it ends, or waits for ballast to go.
    pub(super) fn fail_or_starve(&mut self, extent: u32, part: Part, error: io::Error) {
        use io::ErrorKind::{QuotaExceeded, StorageFull};
        if !self.is_layered || !matches!(error.kind(), StorageFull | QuotaExceeded) {
            return self.end_part(extent, part.ticket, Some(error));
        }
        self.checkpoints.note_full();
        self.starving.tickets.insert(part.ticket);
        self.starving.waiting.push((extent, part, error));
    }

    /// Frees space for the changes that wait for it. Without ballast they fail.
    pub(super) fn feed_starving<D: Disk>(&mut self, disk: &mut D) {
        let Starving {
            waiting, promised, ..
        } = &self.starving;
        let is_spare = *promised == 0 || self.slots.ready_count() > *promised;
        let may_have_it = |(_, part, _): &(u32, Part, _)| part.kind != PartKind::Merge || is_spare;
        if waiting.is_empty() || (waiting.iter().any(may_have_it) && self.drop_ballast(disk)) {
            return;
        }
        for (extent, part, error) in std::mem::take(&mut self.starving.waiting) {
            self.end_part(extent, part.ticket, Some(error));
            self.list(extent);
        }
    }

    /// Returns whether space is on its way back to the file system.
    pub(super) fn drop_ballast<D: Disk>(&mut self, disk: &mut D) -> bool {
        while !self.is_giving_space_back() && !self.give_one_slot_back(0) && self.kept_before > 0 {
            let _ = self.find_kept_space(io::ErrorKind::StorageFull.into(), disk);
        }
        self.is_giving_space_back()
    }

    /// Space has come back: who waited tries again. Groups of slots that are all free now give their headers' space back, too.
    pub(super) fn on_space_back(&mut self, slot: u32, count: u32) {
        for (extent, part, _) in std::mem::take(&mut self.starving.waiting) {
            self.queue(extent).pause(part);
            self.list(extent);
        }
        if !self.is_layered || !self.starving.tickets.is_empty() {
            return;
        }
        for group in slot / GROUP_SLOTS..=(slot + count - 1) / GROUP_SLOTS {
            if self.slots.take_bare_group(group) {
                let op = DiskOp::Punch {
                    file: self.files.headers,
                    offset: headers_bytes(group * GROUP_SLOTS),
                    length: headers_bytes(GROUP_SLOTS),
                };
                self.submit(Job::PunchHeaders { group }, op);
            }
        }
    }

    /// Sees to it that the headers of these free slots have their space: a checkpoint must never find the disk full.
    pub(super) fn reserve_headers<D: Disk>(
        &mut self,
        slot: u32,
        count: u32,
        disk: &mut D,
    ) -> io::Result<()> {
        for group in slot / GROUP_SLOTS..=(slot + count - 1) / GROUP_SLOTS {
            if self.slots.stripped.contains(&group) {
                let offset = headers_bytes(group * GROUP_SLOTS);
                disk.reserve(self.files.headers, offset, headers_bytes(GROUP_SLOTS))?;
                self.slots.stripped.remove(&group);
            }
        }
        Ok(())
    }
}
