//! Streams are written once (decision 28): an extent that is being overwritten as a whole gets a *successor*, a slot that is in no map.
//!
//! ```text
//!  a write is staged there ──▶ it is committed, and held ──▶ all blocks are held ──▶ a checkpoint swaps the slots
//!                                   └── anything else wants the extent ──▶ spilled: written as any other
//! ```
//!
//! The owner's journal names the successor instead of holding the blocks. So staged blocks never change, and their slot is in no durable map
//! and goes to nobody else, until a checkpoint is durable whose replay starts behind all records that name it.

use super::block_set::BlockSet;
use super::extent_map::extent_of;
use super::extent_queue::Part;
use super::format::{EXTENT_BLOCKS, Entry, Header, SLOT_BYTES, Stamp, data_offset};
use super::growth::GROWTH_SLOTS_MIN;
use super::layers::Layers;
use super::requests::Work;
use super::{Steps, VolumeStore};
use isthmus_journal::Disk;
use isthmus_mutation::Mutation;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

/// Bounds the memory of held writes, and the space: those of a running checkpoint, of the next one, and of writes in doubt.
const SUCCESSORS_MAX: usize = 96;

/// All successors, and the slots for later ones.
#[derive(Debug, Default)]
pub(super) struct Successors {
    by_slot: BTreeMap<u32, Successor>,
    /// By extent: the newest one's slot.
    newest: BTreeMap<u32, u32>,
    /// Slots that successors have replaced. To punch them and allocate others would cost more than a second write.
    spares: Vec<u32>,
    /// None has begun since all were given up: their slots give their space back, and become no spares.
    are_given_up: bool,
    swapped: u64,
}

#[derive(Debug)]
struct Successor {
    extent: u32,
    course: Course,
    /// Staged parts that are not committed, known by their write's checksums: equal values would not prove equal bytes.
    staged: Vec<(BlockSet, Arc<[u32]>)>,
    filled: BlockSet,
    /// Under way to the slot.
    writes: u32,
    /// Committed parts. They count as running, so that nothing overtakes them.
    held: Vec<Part>,
    is_spoilt: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Course {
    /// Records that would be replayed may name it.
    Named,
    /// None does once the next checkpoint is durable.
    Ended,
    /// That checkpoint runs, and it is given up.
    Leaving,
    /// That checkpoint runs, and has it in its map instead of this one.
    Replacing(u32, Option<Entry>),
}

impl Successor {
    fn is_complete(&self) -> bool {
        self.held.iter().map(|part| part.count).sum::<u64>() == EXTENT_BLOCKS
    }

    fn layers(&self) -> Option<Layers> {
        self.held.first().map(|part| part.layers)
    }
}

impl VolumeStore {
    /// The slot in which these blocks of an extent can be staged, noted as being written. With `begins`, it may be a new one.
    pub(super) fn successor_for<D: Disk>(
        &mut self,
        (extent, blocks): (u32, BlockSet),
        checksums: &Arc<[u32]>,
        begins: bool,
        disk: &mut D,
    ) -> Option<u32> {
        let newest = self.successors.newest.get(&extent).copied();
        let takes = |slot: &u32| {
            let it = &self.successors.by_slot[slot];
            it.course == Course::Named && !it.is_spoilt && !it.filled.intersects(blocks)
        };
        let slot = match newest.filter(takes) {
            Some(slot) => slot,
            None if begins => self.begin_successor(extent, disk)?,
            None => return None,
        };
        let successor = self.successor(slot);
        successor.filled = successor.filled.or(blocks);
        successor.staged.push((blocks, Arc::clone(checksums)));
        successor.writes += 1;
        Some(slot)
    }

    fn begin_successor<D: Disk>(&mut self, extent: u32, disk: &mut D) -> Option<u32> {
        let is_whole = extent < extent_of(self.spec.blocks);
        if !is_whole || self.successors.by_slot.len() >= SUCCESSORS_MAX {
            return None;
        }
        let slot = self.slot_for_successor(disk).ok()?;
        let successor = Successor {
            extent,
            course: Course::Named,
            staged: Vec::new(),
            filled: BlockSet::EMPTY,
            writes: 0,
            held: Vec::new(),
            is_spoilt: false,
        };
        self.successors.are_given_up = false;
        self.successors.by_slot.insert(slot, successor);
        self.successors.newest.insert(extent, slot);
        Some(slot)
    }

    /// Whether a new successor would get a slot that has its space.
    pub(super) fn has_reserved_spare(&self) -> bool {
        (self.successors.spares.last()).is_some_and(|slot| self.reserved.get(*slot) == Steps::ALL)
    }

    /// Never one that stands ready: writes that were let in count on those.
    fn slot_for_successor<D: Disk>(&mut self, disk: &mut D) -> io::Result<u32> {
        let slot = match self.successors.spares.pop() {
            Some(slot) => slot,
            None => {
                let slot = match self.slots.first_unallocated_from(self.kept_before) {
                    Some(slot) => slot,
                    None => self.add_bare_slots(GROWTH_SLOTS_MIN, disk)?,
                };
                self.reserve_headers(slot, 1, disk)?;
                assert!(self.slots.take_exactly(slot), "slot {slot} is free");
                self.reserved.set(slot, Steps::default());
                slot
            }
        };
        if self.reserved.get(slot) != Steps::ALL {
            disk.reserve(self.files.data, data_offset(slot, 0), SLOT_BYTES)
                .inspect_err(|_| self.checkpoints.queue_punches(vec![slot]))?;
            self.reserved.set(slot, Steps::ALL);
        }
        Ok(slot)
    }

    fn successor(&mut self, slot: u32) -> &mut Successor {
        let successor = self.successors.by_slot.get_mut(&slot);
        successor.expect("a successor lives while it is written or holds something")
    }

    /// A write to a successor is over.
    pub(super) fn end_write_to_successor(&mut self, slot: u32, has_failed: bool) {
        self.successor(slot).writes -= 1;
        if has_failed {
            self.spill(slot);
        }
    }

    /// Whether a write that starts is in its extent's successor already, and is left at that.
    pub(super) fn hold(&mut self, extent: u32, part: Part) -> bool {
        let Some(slot) = self.successors.newest.get(&extent).copied() else {
            return false;
        };
        let is_awaited = self.checkpoints.waits_for(part.ticket);
        let Work::Write { checksums, .. } = self.work(part.ticket) else {
            return false;
        };
        let ours = Arc::clone(checksums);
        let successor = self.successor(slot);
        let is_it = |(blocks, theirs): &(BlockSet, Arc<[u32]>)| {
            *blocks == part.blocks() && Arc::ptr_eq(theirs, &ours)
        };
        let Some(at) = successor.staged.iter().position(is_it) else {
            return false;
        };
        successor.staged.swap_remove(at);
        if is_awaited || successor.layers().is_some_and(|it| it != part.layers) {
            self.spill(slot);
            return false;
        }
        successor.held.push(part);
        *self.parts_held(part.ticket) += 1;
        true
    }

    /// Gives a successor up: what it holds is written as any other.
    fn spill(&mut self, slot: u32) {
        let successor = self.successor(slot);
        if matches!(successor.course, Course::Replacing(..)) {
            return;
        }
        successor.is_spoilt = true;
        successor.staged.clear();
        let extent = successor.extent;
        for part in std::mem::take(&mut successor.held) {
            *self.parts_held(part.ticket) -= 1;
            self.queue(extent).pause(part);
            self.list(extent);
        }
    }

    fn spill_where(&mut self, is_meant: impl Fn(u32, &Successor) -> bool) {
        let all = self.successors.by_slot.iter();
        let meant = all.filter(|(slot, it)| is_meant(**slot, it));
        for slot in meant.map(|(slot, _)| *slot).collect::<Vec<_>>() {
            self.spill(slot);
        }
    }

    /// Something waits in the extent, perhaps for what is held.
    pub(super) fn spill_extent(&mut self, extent: u32) {
        if !self.successors.by_slot.is_empty() {
            self.spill_where(|_, it| it.extent == extent && !it.held.is_empty());
        }
    }

    /// Holds nothing that is staged so far, and gives the space of spare slots back.
    pub fn give_successors_up(&mut self) {
        self.spill_where(|_, _| true);
        // Slots have stood ready for writes that never took them.
        self.may_have_spare_space |= !std::mem::replace(&mut self.successors.are_given_up, true);
        self.punch_spares();
    }

    fn punch_spares(&mut self) {
        let spares = std::mem::take(&mut self.successors.spares);
        self.checkpoints.queue_punches(spares);
    }

    /// Whether a checkpoint would end some.
    #[must_use]
    pub fn has_successors(&self) -> bool {
        !self.successors.by_slot.is_empty()
    }

    /// How many have taken their extents over since the store was opened.
    #[must_use]
    pub fn successors_swapped(&self) -> u64 {
        self.successors.swapped
    }

    /// The owner has fixed where the replay of its next checkpoint starts. The records from there on name these slots, and those of successors
    /// that begin later.
    pub fn end_successors_but(&mut self, named: &BTreeSet<u32>) {
        for (slot, successor) in &mut self.successors.by_slot {
            let stays = named.contains(slot) && !Mutation::ReuseNamedSuccessor.is_on();
            if successor.course == Course::Named && !stays {
                successor.course = Course::Ended;
            }
        }
        self.spill_where(|_, it| it.course == Course::Ended && !it.is_complete());
    }

    /// A checkpoint is submitted: it has to have all that is held now.
    pub(super) fn spill_for_checkpoint(&mut self) {
        self.spill_where(|_, it| it.course == Course::Named && !it.held.is_empty());
    }

    /// Whether nothing but what they hold is under way in the ended successors and their extents.
    pub(super) fn are_successors_at_rest(&self) -> bool {
        let mut all = self.successors.by_slot.values();
        all.all(|it| {
            let is_alone = || self.active[&it.extent].runs_only(it.held.len());
            it.course != Course::Ended || (it.writes == 0 && (it.held.is_empty() || is_alone()))
        })
    }

    /// Makes the map pages that the swaps need. Returns whether all could be; if not, there is more to write first.
    pub(super) fn make_pages_for_successors<D: Disk>(&mut self, disk: &mut D) -> bool {
        let mut are_made = true;
        for (slot, extent, layers) in self.due_successors() {
            let layer = self.target(extent, layers).0;
            if self.make_page(layer, extent, disk).is_err() {
                self.spill(slot);
                are_made = false;
            }
        }
        are_made
    }

    fn due_successors(&self) -> Vec<(u32, u32, Layers)> {
        let all = self.successors.by_slot.iter();
        let ended = all.filter(|(_, it)| it.course == Course::Ended);
        let due = ended.filter_map(|(slot, it)| Some((*slot, it.extent, it.layers()?)));
        due.collect()
    }

    /// A checkpoint is being cut: the complete ones take their extents over. Their parts go on running, so nothing writes there yet.
    pub(super) fn swap_successors(&mut self) {
        for (slot, extent, layers) in self.due_successors() {
            assert!(self.successor(slot).is_complete(), "slot {slot}");
            let mut header = Header::empty();
            header.present = BlockSet::ALL;
            for part in &self.successors.by_slot[&slot].held {
                let checksums = self.written(extent, part).1;
                header.checksums[part.first as usize..][..checksums.len()]
                    .copy_from_slice(checksums);
            }
            let (layer, before) = self.target(extent, layers);
            if let Some(before) = before {
                self.headers.remove(before.slot);
            }
            let stamp = Stamp::NEVER;
            self.map.set(layer, extent, Some(Entry { slot, stamp }));
            self.headers.insert_dirty(extent, slot, header);
            self.successor(slot).course = Course::Replacing(layer, before);
        }
        for successor in self.successors.by_slot.values_mut() {
            if successor.course == Course::Ended {
                successor.course = Course::Leaving;
            }
        }
    }

    /// That checkpoint is durable.
    pub(super) fn retire_successors(&mut self) {
        let (over, others) = (std::mem::take(&mut self.successors.by_slot).into_iter())
            .partition(|(_, it)| matches!(it.course, Course::Leaving | Course::Replacing(..)));
        self.successors.by_slot = others;
        for (slot, successor) in over {
            let extent = successor.extent;
            if self.successors.newest.get(&extent) == Some(&slot) {
                self.successors.newest.remove(&extent);
            }
            let Course::Replacing(_, before) = successor.course else {
                self.successors.spares.push(slot);
                continue;
            };
            self.successors.swapped += 1;
            (self.successors.spares).extend(before.map(|entry| entry.slot));
            for part in successor.held {
                *self.parts_held(part.ticket) -= 1;
                self.end_part(extent, part.ticket, None);
            }
            self.list(extent);
        }
        if self.successors.are_given_up {
            self.punch_spares();
        }
    }

    /// It has failed: the extents get their slots back, and what is held is written there.
    pub(super) fn take_swaps_back(&mut self) {
        for slot in self.successors.by_slot.keys().copied().collect::<Vec<_>>() {
            let successor = self.successor(slot);
            let (extent, course) = (successor.extent, successor.course);
            if course != Course::Named {
                successor.course = Course::Ended;
            }
            if let Course::Replacing(layer, before) = course {
                self.headers.remove(slot);
                self.map.set(layer, extent, before);
                if let Some(before) = before {
                    // Every block is about to be written.
                    (self.headers).insert_dirty(extent, before.slot, Header::all_lost());
                }
                self.spill(slot);
            }
        }
    }
}
