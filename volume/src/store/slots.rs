//! [`Slots`]: which slots of the data file are free.

use std::collections::BTreeSet;

/// Slots whose headers give their space back together: one word of the bitmaps.
pub(super) const GROUP_SLOTS: u32 = 64;

/// The slots that files have room for, and which of them may be taken.
#[derive(Debug, Default)]
pub(super) struct Slots {
    capacity: u32,
    free: Vec<u64>,
    free_count: u32,
    /// Slots whose space is allocated in the file system as a whole; of a taken one, as it was when it was taken.
    allocated: Vec<u64>,
    /// Slots that are free and allocated.
    ready_count: u32,
    /// No word before this one has a free slot.
    hint: usize,
    /// The same for one without space.
    bare_hint: usize,
    /// Groups of free slots whose headers may have no space.
    pub(super) stripped: BTreeSet<u32>,
}

impl Slots {
    /// Slots that the files have room for.
    pub(super) fn capacity(&self) -> u32 {
        self.capacity
    }

    /// Slots that no extent has, with their space or without.
    pub(super) fn free_count(&self) -> u32 {
        self.free_count
    }

    /// Slots that may be taken now, whatever becomes of the file system's space.
    pub(super) fn ready_count(&self) -> u32 {
        self.ready_count
    }

    /// Whether the slot's space is allocated.
    pub(super) fn is_allocated(&self, slot: u32) -> bool {
        self.allocated[slot as usize / 64] & (1 << (slot % 64)) != 0
    }

    /// The first run of free slots without space, at most so many: where it starts, and how many they are.
    pub(super) fn unallocated_run(&self, count_max: u32) -> Option<(u32, u32)> {
        let word = (0..self.free.len()).find(|word| self.bare(*word) != 0)?;
        let first = word as u32 * 64 + self.bare(word).trailing_zeros();
        let run = (first..self.capacity).take_while(|slot| self.is_bare(*slot));
        Some((first, run.take(count_max as usize).count() as u32))
    }

    /// Free slots before this one that are not known to have space, the last first.
    pub(super) fn unallocated_before(&self, end: u32) -> impl Iterator<Item = u32> + '_ {
        let slots = (0..end.min(self.capacity)).rev();
        slots.filter(|slot| self.is_bare(*slot))
    }

    /// The first free slot without space, from this one on.
    pub(super) fn first_unallocated_from(&mut self, start: u32) -> Option<u32> {
        while self.bare_hint < self.free.len() && self.bare(self.bare_hint) == 0 {
            self.bare_hint += 1;
        }
        let words = (self.bare_hint.max(start as usize / 64)..self.free.len())
            .filter(|word| self.bare(*word) != 0);
        let mut slots = words.flat_map(|word| word as u32 * 64..(word as u32 + 1) * 64);
        slots.find(|slot| *slot >= start && self.is_bare(*slot))
    }

    fn bare(&self, word: usize) -> u64 {
        self.free[word] & !self.allocated[word]
    }

    fn is_bare(&self, slot: u32) -> bool {
        self.bare(slot as usize / 64) & (1 << (slot % 64)) != 0
    }

    /// Takes a group's slots if all are free and without space.
    pub(super) fn take_bare_group(&mut self, group: u32) -> bool {
        let is_bare = self.bare(group as usize) == u64::MAX && !self.stripped.contains(&group);
        if is_bare {
            self.free[group as usize] = 0;
            self.free_count -= GROUP_SLOTS;
        }
        is_bare
    }

    /// Gives such a group back, without its headers' space.
    pub(super) fn give_stripped(&mut self, group: u32) {
        (group * GROUP_SLOTS..(group + 1) * GROUP_SLOTS).for_each(|slot| self.give(slot, true));
        self.stripped.insert(group);
    }

    /// An earlier process may have stripped any group that is free.
    pub(super) fn doubt_free_groups(&mut self) {
        let groups = (0u32..).zip(&self.free);
        self.stripped = (groups.filter(|(_, free)| **free == u64::MAX))
            .map(|(group, _)| group)
            .collect();
    }

    /// The space of free slots was allocated.
    pub(super) fn become_allocated(&mut self, first: u32, count: u32) {
        for slot in first..first + count {
            let (index, bit) = (slot as usize / 64, 1 << (slot % 64));
            if self.free[index] & bit != 0 && self.allocated[index] & bit == 0 {
                self.ready_count += 1;
            }
            self.allocated[index] |= bit;
        }
    }

    /// The slots that are free and allocated, ascending.
    pub(super) fn ready(&self) -> impl Iterator<Item = u32> + '_ {
        let words = self.free.iter().zip(&self.allocated);
        let words = (0u32..).zip(words.map(|(free, allocated)| free & allocated));
        words
            .filter(|(_, bits)| *bits != 0)
            .flat_map(|(word, bits)| {
                (0..64)
                    .filter(move |bit| bits & (1 << bit) != 0)
                    .map(move |bit| word * 64 + bit)
            })
    }

    /// The first slot that is free and allocated.
    pub(super) fn take_ready(&mut self) -> Option<u32> {
        let word =
            (0..self.free.len()).find(|word| self.free[*word] & self.allocated[*word] != 0)?;
        let bits = self.free[word] & self.allocated[word];
        let slot = word as u32 * 64 + bits.trailing_zeros();
        assert!(self.take_exactly(slot), "slot {slot} is free");
        Some(slot)
    }

    /// Adds free slots at the end; not known to be allocated.
    pub(super) fn grow(&mut self, capacity: u32) {
        assert!(
            capacity >= self.capacity,
            "{} slots grow to {capacity}",
            self.capacity
        );
        self.free.resize((capacity as usize).div_ceil(64), 0);
        self.allocated.resize(self.free.len(), 0);
        for slot in self.capacity..capacity {
            self.free[slot as usize / 64] |= 1 << (slot % 64);
        }
        self.hint = self.hint.min(self.capacity as usize / 64);
        self.bare_hint = self.bare_hint.min(self.capacity as usize / 64);
        self.free_count += capacity - self.capacity;
        self.capacity = capacity;
    }

    /// Takes the first free slot.
    pub(super) fn take(&mut self) -> Option<u32> {
        if self.free_count == 0 {
            return None;
        }
        while self.free[self.hint] == 0 {
            self.hint += 1;
        }
        let slot = self.hint as u32 * 64 + self.free[self.hint].trailing_zeros();
        assert!(self.take_exactly(slot), "slot {slot} is free");
        Some(slot)
    }

    pub(super) fn is_free(&self, slot: u32) -> bool {
        (self.free.get(slot as usize / 64)).is_some_and(|word| word & (1 << (slot % 64)) != 0)
    }

    /// Takes this slot, as a map that is being opened says. False when it is not there or already taken.
    pub(super) fn take_exactly(&mut self, slot: u32) -> bool {
        let bit = 1 << (slot % 64);
        match self.free.get_mut(slot as usize / 64) {
            Some(word) if *word & bit != 0 => {
                *word &= !bit;
                self.free_count -= 1;
                self.ready_count -= u32::from(self.allocated[slot as usize / 64] & bit != 0);
                true
            }
            _ => false,
        }
    }

    /// Gives a slot back; its space was punched, or not.
    pub(super) fn give(&mut self, slot: u32, punched: bool) {
        let index = slot as usize / 64;
        let bit = 1 << (slot % 64);
        assert!(
            slot < self.capacity && self.free[index] & bit == 0,
            "slot {slot} of {} is taken",
            self.capacity
        );
        self.free[index] |= bit;
        self.free_count += 1;
        if punched {
            self.allocated[index] &= !bit;
        }
        self.ready_count += u32::from(self.allocated[index] & bit != 0);
        self.hint = self.hint.min(index);
        self.bare_hint = self.bare_hint.min(index);
    }

    pub(super) fn memory_bytes(&self) -> usize {
        (self.free.capacity() + self.allocated.capacity()) * 8
    }
}
