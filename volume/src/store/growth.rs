//! Slots given out and taken back. The files grow here, with their space reserved, so that a full disk is met here.

use super::format::{EXTENT_BLOCKS, Entry, Header, PAGE_BYTES, PAGE_ENTRIES, SLOT_BYTES, Stamp};
use super::{Steps, VolumeStore};
use isthmus_journal::Disk;
use std::io;

/// Slots by which the files grow at least and at most: small at first, so that a small volume stays small.
pub(super) const GROWTH_SLOTS_MIN: u32 = 16;
const GROWTH_SLOTS_MAX: u32 = 64;
/// Free slots that are looked at in one go for space that they have kept: each costs a call to the file system.
const KEPT_TRIES_MAX: u32 = 256;
/// Pairs of pages by which the map file grows.
const GROWTH_MAP_PAIRS: u32 = 8;
/// The same for the log of header changes, at most.
const GROWTH_LOG_PAIRS_MAX: u32 = 128;

impl VolumeStore {
    /// Gives the extent a fresh slot, with an empty header and the space of these steps at least.
    pub(super) fn allocate<D: Disk>(
        &mut self,
        extent: u32,
        steps: Steps,
        disk: &mut D,
    ) -> io::Result<u32> {
        self.make_page(0, extent, disk)?;
        let slot = match self.take_thin_slot(steps, disk) {
            Some(slot) => slot,
            None if self.would_be_thin(steps) && self.frees_kept_steps(disk) => {
                return Err(io::ErrorKind::StorageFull.into());
            }
            None => {
                let slot = self
                    .take_slot(disk)
                    .inspect_err(|_| self.checkpoints.note_full())?;
                self.reserved.set(slot, Steps::ALL);
                slot
            }
        };
        self.map.set(
            0,
            extent,
            Some(Entry {
                slot,
                stamp: Stamp::NEVER,
            }),
        );
        self.headers.insert_dirty(extent, slot, Header::empty());
        Ok(slot)
    }

    pub(super) fn make_page<D: Disk>(
        &mut self,
        layer: u32,
        extent: u32,
        disk: &mut D,
    ) -> io::Result<()> {
        if !self.map.has_page_of(layer, extent) {
            if self.map.locations() == self.map_pairs && self.map.free_locations() == 0 {
                self.grow_map(1, disk)?;
            }
            self.map.add_page_of(layer, extent);
        }
        Ok(())
    }

    /// Whether a small write that finds no steps has to come again, when those of an earlier process are free. If a replay took the whole slots
    /// instead, none would be left to go on with. A write that was let in never has to: a slot is ready for it.
    fn frees_kept_steps<D: Disk>(&mut self, disk: &mut D) -> bool {
        self.reserved.is_freeing |= self.kept_before > 0 && self.slots.ready_count() == 0;
        while self.reserved.is_freeing
            && self
                .find_kept_space(io::ErrorKind::StorageFull.into(), disk)
                .is_ok()
        {}
        self.reserved.is_freeing &= self.is_giving_space_back();
        self.reserved.is_freeing
    }

    /// The first free slot; where its space can't be had, one that has its space.
    fn take_slot<D: Disk>(&mut self, disk: &mut D) -> io::Result<u32> {
        if let Some(slot) = self.slots.take() {
            let allocated = self.slots.is_allocated(slot);
            let result = if allocated {
                Ok(())
            } else {
                self.allocate_slots(slot, 1, disk)
            };
            let Err(error) = result else {
                return Ok(slot);
            };
            self.slots.give(slot, true);
            if self.slots.ready_count() == 0 {
                self.find_kept_space(error, disk)?;
            }
            return Ok(self.slots.take_ready().expect("there is one"));
        }
        self.grow_files(1, disk)?;
        Ok(self.slots.take().expect("the files have just grown"))
    }

    /// Extents that can get a slot now, whatever becomes of the file system's space.
    #[must_use]
    pub fn slots_ready(&self) -> u32 {
        self.slots.ready_count().min(self.map_pages_ready())
    }

    /// Map pages that may come into use without more room in the file; no bound when all pages are in use.
    fn map_pages_ready(&self) -> u32 {
        if self.is_layered {
            // The ballast is for these, too.
            return u32::MAX;
        }
        let spare = self.map_pairs - self.map.locations();
        if spare >= self.map_pages_missing() {
            u32::MAX
        } else {
            spare
        }
    }

    /// Pages that the map of a store without layers does not have yet.
    fn map_pages_missing(&self) -> u32 {
        let pages = (self.spec.blocks).div_ceil(EXTENT_BLOCKS * u64::from(PAGE_ENTRIES));
        (pages as u32).saturating_sub(self.map.page_count())
    }

    /// Makes so many locations of the map file free. The room that stands ready for the map stays: writes that were let in count on it.
    pub(super) fn make_room_for_log<D: Disk>(
        &mut self,
        pages: u32,
        disk: &mut D,
    ) -> io::Result<()> {
        let lacking = pages.saturating_sub(self.map.free_locations());
        if lacking == 0 {
            return Ok(());
        }
        let more = lacking.max(GROWTH_LOG_PAIRS_MAX.min(self.header_log_pages() as u32));
        let spare = self.map_pairs - self.map.locations();
        let kept = match self.is_layered {
            true => spare.min(GROWTH_MAP_PAIRS),
            false => spare.min(self.map_pages_missing()),
        };
        if more + kept > spare {
            self.grow_map(more + kept, disk)?;
        }
        self.map.add_free_locations(more);
        Ok(())
    }

    /// Allocates space until [`VolumeStore::slots_ready`] is at least `slots`.
    ///
    /// # Errors
    /// The disk's, `StorageFull` first of all; then some may have been allocated all the same.
    pub fn reserve<D: Disk>(&mut self, slots: u32, disk: &mut D) -> io::Result<()> {
        while self.slots_ready() < slots {
            if !self.starving.tickets.is_empty() {
                return Err(io::ErrorKind::StorageFull.into());
            }
            self.reserve_some(slots, disk)
                .inspect_err(|_| self.checkpoints.note_full())?;
        }
        Ok(())
    }

    fn reserve_some<D: Disk>(&mut self, slots: u32, disk: &mut D) -> io::Result<()> {
        if self.map_pages_ready() < slots {
            return self.grow_map(slots, disk);
        }
        let lacking = slots - self.slots.ready_count();
        let Some((first, count)) = self.slots.unallocated_run(self.run_slots_max(lacking)) else {
            return self.grow_files(lacking, disk);
        };
        let count = self.pieces.batch_of(first, count);
        if self.allocate_slots(first, count, disk).is_err()
            && let Err(error) = self.allocate_slots(first, 1, disk)
        {
            return self.find_kept_space(error, disk);
        }
        Ok(())
    }

    /// Free slots that get their space at once. Thin slots and successors leave many bare ones behind, so it follows what is in use.
    /// No write uses ballast up, so none is reserved ahead.
    fn run_slots_max(&self, lacking: u32) -> u32 {
        match self.is_layered {
            true => lacking,
            false => self.map.mapped().clamp(GROWTH_SLOTS_MIN, GROWTH_SLOTS_MAX),
        }
    }

    /// The disk is full, as `error` says. But an earlier process may have reserved space in free slots, or not have come to giving it back: these
    /// are tried, those at the end first, where the file grew last. Where many are, some are left for the next time.
    pub(super) fn find_kept_space<D: Disk>(
        &mut self,
        error: io::Error,
        disk: &mut D,
    ) -> io::Result<()> {
        for _ in 0..KEPT_TRIES_MAX {
            let slot = self.slots.unallocated_before(self.kept_before).next();
            self.kept_before = slot.unwrap_or(0);
            match slot {
                Some(slot) if self.allocate_slots(slot, 1, disk).is_ok() => return Ok(()),
                // It may have been a thin one.
                Some(slot) if !self.is_small() => self.give_space_back(vec![slot]),
                Some(_) => {}
                None => break,
            }
        }
        Err(error)
    }

    /// Gives the space back that free slots have kept from an earlier process. To be called when nothing counts on it any more: what that
    /// process had let in has its slots, or reserved ones.
    pub fn give_kept_space_back(&mut self) {
        let end = std::mem::take(&mut self.kept_before);
        let kept: Vec<u32> = self.slots.unallocated_before(end).collect();
        self.give_space_back(kept);
    }

    /// Whether trims or thin slots have left more unused space than any volume keeps at hand.
    #[must_use]
    pub fn holds_trimmed_space(&self) -> bool {
        let released = self.checkpoints.released_count();
        self.may_have_spare_space
            && (released + self.slots.ready_count() as usize > GROWTH_SLOTS_MIN as usize
                || (self.is_layered && released > 0))
    }

    /// Gives the space of free slots back, but for `slots_needed` and a few. Slots that a checkpoint refers to follow after the next one.
    pub fn give_trimmed_space_back(&mut self, slots_needed: u32) {
        self.may_have_spare_space = false;
        self.give_spare_slots_back(slots_needed.saturating_add(GROWTH_SLOTS_MIN));
    }

    /// Gives the space of free slots back, but for so many.
    pub fn give_spare_slots_back(&mut self, kept: u32) {
        let spare: Vec<u32> = self.slots.ready().skip(kept as usize).collect();
        self.give_space_back(spare);
    }

    /// Gives the space of one slot beyond `slots_needed` back, so that steps of others can have it. Returns whether there was one.
    pub fn give_one_slot_back(&mut self, slots_needed: u32) -> bool {
        let spare = self.slots.ready().nth(slots_needed as usize);
        self.give_space_back(spare.into_iter().collect());
        spare.is_some()
    }

    fn give_space_back(&mut self, spare: Vec<u32>) {
        for slot in &spare {
            assert!(self.slots.take_exactly(*slot), "slot {slot} is free");
        }
        self.checkpoints.queue_punches(spare);
    }

    fn allocate_slots<D: Disk>(&mut self, first: u32, count: u32, disk: &mut D) -> io::Result<()> {
        self.reserve_headers(first, count, disk)?;
        let (offset, bytes) = (u64::from(first), u64::from(count));
        self.reserve_data(offset * SLOT_BYTES, bytes * SLOT_BYTES, disk)?;
        self.slots.become_allocated(first, count);
        Ok(())
    }

    fn grow_map<D: Disk>(&mut self, pairs: u32, disk: &mut D) -> io::Result<()> {
        let pairs = self.map.locations() + pairs.max(GROWTH_MAP_PAIRS);
        disk.resize(self.files.map, map_bytes(pairs), true)?;
        self.map_pairs = pairs;
        Ok(())
    }

    /// Makes room for more slots: a good many at once, or a single one where no more fits.
    fn grow_files<D: Disk>(&mut self, lacking: u32, disk: &mut D) -> io::Result<()> {
        let capacity = self.slots.capacity();
        let before = u64::from(capacity) * SLOT_BYTES;
        let mut grow_to = |capacity: u32| -> io::Result<()> {
            disk.resize(self.files.headers, headers_bytes(capacity), true)?;
            let bytes = u64::from(capacity) * SLOT_BYTES;
            // A crash may have kept a growth of this file only, and one without space.
            let left_over = disk
                .length(self.files.data)?
                .min(bytes)
                .saturating_sub(before);
            if left_over > 0 {
                disk.reserve(self.files.data, before, left_over)?;
            }
            disk.resize(self.files.data, bytes, true)
        };
        let mut grown = capacity
            + match self.is_layered {
                true => lacking,
                false => capacity.clamp(GROWTH_SLOTS_MIN, GROWTH_SLOTS_MAX),
            };
        if grow_to(grown).is_err() {
            grown = capacity + 1;
            grow_to(grown)?;
        }
        self.checkpoints.note_grown();
        self.slots.grow(grown);
        self.slots.become_allocated(capacity, grown - capacity);
        Ok(())
    }

    /// Makes room for more slots without space for their data. Returns the first.
    pub(super) fn add_bare_slots<D: Disk>(&mut self, count: u32, disk: &mut D) -> io::Result<u32> {
        let capacity = self.slots.capacity();
        let grown = capacity + count;
        disk.resize(self.files.headers, headers_bytes(grown), true)?;
        disk.resize(self.files.data, u64::from(grown) * SLOT_BYTES, false)?;
        self.checkpoints.note_grown();
        self.slots.grow(grown);
        Ok(capacity)
    }

    /// Takes an extent's slot back. One that a checkpoint refers to, or may refer to, is free after the next one.
    pub(super) fn give_back(&mut self, entry: Entry) {
        self.may_have_spare_space = true;
        if entry.stamp == Stamp::NEVER && !self.slots.is_allocated(entry.slot) {
            self.checkpoints.queue_punches(vec![entry.slot]);
        } else if entry.stamp == Stamp::NEVER {
            self.slots.give(entry.slot, false);
        } else {
            self.checkpoints.release(entry.slot);
        }
    }

    /// Slots whose space was given back are free.
    pub(super) fn on_punched(&mut self, slot: u32, count: u32) {
        self.end_punch();
        self.reserved.is_freeing &= self.is_giving_space_back();
        (slot..slot + count).for_each(|slot| self.slots.give(slot, true));
        self.on_space_back(slot, count);
    }
}

/// Length of the header file with room for so many slots.
pub(super) fn headers_bytes(slots: u32) -> u64 {
    u64::from(slots) * 2 * PAGE_BYTES as u64
}

/// Length of the map file with room for so many pairs of pages.
pub(super) fn map_bytes(pairs: u32) -> u64 {
    u64::from(pairs) * 2 * PAGE_BYTES as u64
}
