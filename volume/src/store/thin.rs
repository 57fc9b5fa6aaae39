//! Slots with only a part of their space: a small write to a new place reserves a step of 16 KiB, not the slot's MiB.
//!
//! A write under way is still sure of its space. If its extent has a slot, its steps are reserved before it is let in. If not, a whole slot stands
//! ready for it (`growth`), and is taken only if the steps of a bare one can't be had.

use super::block_set::BlockSet;
use super::extent_map::extent_of;
use super::format::{EXTENT_BLOCKS, SLOT_BYTES};
use super::{VolumeStore, growth};
use isthmus_engine::{BLOCK_BYTES, BlockRange};
use isthmus_journal::Disk;
use std::collections::BTreeSet;
use std::io;

/// Blocks whose space is reserved together.
pub const STEP_BLOCKS: u64 = EXTENT_BLOCKS / 64;
/// From so many steps on, a slot gets all its space: that bounds the calls to the file system, and the pieces of the file.
const STEPS_FOR_WHOLE: u32 = 16;

/// Some of an extent's 64 steps.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Steps(u64);

impl Steps {
    pub(super) const ALL: Steps = Steps(u64::MAX);

    /// The steps of an extent that a range of the volume touches.
    #[must_use]
    pub fn of(range: BlockRange, extent: u64) -> Steps {
        let base = extent * EXTENT_BLOCKS;
        let within = |block: u64| block.clamp(base, base + EXTENT_BLOCKS) - base;
        let (first, end) = (within(range.start), within(range.end()));
        if first == end {
            return Steps(0);
        }
        Steps((u64::MAX << (first / STEP_BLOCKS)) & (u64::MAX >> (63 - (end - 1) / STEP_BLOCKS)))
    }

    /// The steps of both.
    #[must_use]
    pub fn or(self, other: Steps) -> Steps {
        Steps(self.0 | other.0)
    }

    pub(super) fn holding(blocks: BlockSet) -> Steps {
        let held = (0..EXTENT_BLOCKS).filter(|block| blocks.contains(*block));
        Steps(held.fold(0, |steps, block| steps | 1 << (block / STEP_BLOCKS)))
    }

    fn are_many(self) -> bool {
        self.0.count_ones() >= STEPS_FOR_WHOLE
    }
}

/// What is known of the space of slots in use.
#[derive(Debug, Default)]
pub(super) struct Reserved {
    /// By slot. Not stored: after a start, headers tell it.
    steps: Vec<Steps>,
    /// Extents whose next write reserves all their space.
    pub(super) wanted_whole: BTreeSet<u32>,
    /// Slots whose header could not be read: nobody waits to hear of their space.
    pub(super) unreadable: BTreeSet<u32>,
    /// A replay waits for the steps of an earlier process to be given back.
    pub(super) is_freeing: bool,
}

impl Reserved {
    pub(super) fn get(&self, slot: u32) -> Steps {
        self.steps.get(slot as usize).copied().unwrap_or_default()
    }

    pub(super) fn set(&mut self, slot: u32, steps: Steps) {
        let length = self.steps.len().max(slot as usize + 1);
        self.steps.resize(length, Steps(0));
        self.steps[slot as usize] = steps;
    }

    pub(super) fn add(&mut self, slot: u32, steps: Steps) {
        self.set(slot, self.get(slot).or(steps));
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.steps.capacity() * size_of::<Steps>()
    }
}

impl VolumeStore {
    /// Whether the blocks are known to have their space, in those extents that have a slot.
    #[must_use]
    pub fn has_steps_for(&self, range: BlockRange) -> bool {
        extents(range).all(|extent| self.slot_lacking(range, extent).is_none())
    }

    /// Allocates space until [`VolumeStore::has_steps_for`] holds.
    ///
    /// # Errors
    /// The disk's, `StorageFull` first of all.
    pub fn reserve_steps_for<D: Disk>(
        &mut self,
        range: BlockRange,
        disk: &mut D,
    ) -> io::Result<()> {
        for extent in extents(range) {
            if let Some(slot) = self.slot_lacking(range, extent) {
                self.reserve_steps(slot, Steps::of(range, extent.into()), disk)
                    .inspect_err(|_| self.checkpoints.note_full())?;
            }
        }
        Ok(())
    }

    /// Reads the headers that may show that the blocks have their space: a full file system may refuse to reserve even what is written.
    /// Returns whether there are any to wait for.
    pub fn look_up_steps_for(&mut self, range: BlockRange) -> bool {
        let mut waits = false;
        for extent in extents(range) {
            if let Some(entry) = self.target(extent, self.live).1
                && !self.headers.contains(entry.slot)
                && match self.is_layered {
                    true => !self.reserved.unreadable.contains(&entry.slot),
                    false => self.slot_lacking(range, extent).is_some(),
                }
            {
                waits = true;
                if self.active.entry(extent).or_default().loading == 0 {
                    self.load_header(extent, entry);
                }
            }
        }
        waits
    }

    /// Has the next write to the block's extent reserve the space of all of it.
    pub fn reserve_extent_of(&mut self, block: u64) {
        self.reserved.wanted_whole.insert(extent_of(block));
    }

    /// The slot for a write that starts now. `expected` tells which steps other writes count on.
    pub(super) fn slot_for_write<D: Disk>(
        &mut self,
        extent: u32,
        mut steps: Steps,
        expected: &dyn Fn(u64) -> Steps,
        disk: &mut D,
    ) -> io::Result<u32> {
        if self.reserved.wanted_whole.remove(&extent) {
            steps = Steps::ALL;
        }
        let Some(entry) = self.map.get(0, extent) else {
            return self.allocate(extent, steps.or(expected(extent.into())), disk);
        };
        // For copies and replays, which nobody let in. If it fails, the write may still fit, and tells if not.
        let _ = self.reserve_steps(entry.slot, steps, disk);
        Ok(entry.slot)
    }

    /// A slot with the space of just these steps, if they are few and that can be had.
    pub(super) fn take_thin_slot<D: Disk>(&mut self, steps: Steps, disk: &mut D) -> Option<u32> {
        if !self.would_be_thin(steps) {
            return None;
        }
        // Earlier ones may hold an earlier process's space, which a replay counts on.
        let slot = match self.slots.first_unallocated_from(self.kept_before) {
            Some(slot) => slot,
            None => self.add_bare_slots(growth::GROWTH_SLOTS_MIN, disk).ok()?,
        };
        self.reserved.set(slot, Steps(0));
        self.reserve_steps(slot, steps, disk).ok()?;
        assert!(self.slots.take_exactly(slot), "slot {slot} is free");
        self.may_have_spare_space = true;
        Some(slot)
    }

    pub(super) fn would_be_thin(&self, steps: Steps) -> bool {
        !self.is_small() && !steps.are_many()
    }

    /// Whether the slots that any volume keeps at hand hold all of this one: then none is thin.
    pub(super) fn is_small(&self) -> bool {
        !self.is_layered && self.spec.blocks <= u64::from(growth::GROWTH_SLOTS_MIN) * EXTENT_BLOCKS
    }

    fn slot_lacking(&self, range: BlockRange, extent: u32) -> Option<u32> {
        let slot = self.map.get(0, extent)?.slot;
        (self.lacking(slot, Steps::of(range, extent.into())) != 0).then_some(slot)
    }

    pub(super) fn lacking(&self, slot: u32, steps: Steps) -> u64 {
        match self.is_small() || self.is_layered {
            true => 0,
            false => steps.0 & !self.reserved.get(slot).0,
        }
    }

    fn reserve_steps<D: Disk>(&mut self, slot: u32, steps: Steps, disk: &mut D) -> io::Result<()> {
        let base = u64::from(slot) * SLOT_BYTES;
        if self.lacking(slot, steps) != 0
            && self.reserved.get(slot).or(steps).are_many()
            && self.reserve_data(base, SLOT_BYTES, disk).is_ok()
        {
            self.reserved.set(slot, Steps::ALL);
        }
        while let lacking @ 1.. = self.lacking(slot, steps) {
            let first = u64::from(lacking.trailing_zeros());
            let count = u64::from((lacking >> first).trailing_ones());
            let run = BlockRange::new(first * STEP_BLOCKS, count * STEP_BLOCKS);
            self.reserve_data(base + run.start * BLOCK_BYTES, run.bytes(), disk)?;
            self.reserved.add(slot, Steps::of(run, 0));
        }
        Ok(())
    }
}

fn extents(range: BlockRange) -> impl Iterator<Item = u32> {
    extent_of(range.start)..=extent_of(range.end() - 1)
}
