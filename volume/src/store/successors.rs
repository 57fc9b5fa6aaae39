//! Long writes are written once (decision 28). Their blocks go to a *successor*, which lies in a slot that is in no map. It is either that
//! whole slot, for an extent that a stream overwrites, or some of its pieces, for one write. Those of the second kind share slots.
//!
//! ```text
//!  a write is staged there ──▶ it is committed, and held ──▶ all blocks are held ──▶ a checkpoint swaps it in (`swaps`)
//!                                   └── anything else wants the extent ──▶ spilled: written as any other
//! ```
//!
//! The owner's journal names the successor instead of holding the blocks. So staged blocks never change, their slot is in no durable map,
//! and their place goes to nobody else, until a checkpoint is durable whose replay starts behind all records that name it.

use super::block_set::BlockSet;
use super::extent_map::extent_of;
use super::extent_queue::Part;
use super::format::{Entry, SLOT_BYTES, data_offset};
use super::growth::GROWTH_SLOTS_MIN;
use super::pieces::are_pieces;
use super::requests::Work;
use super::{Staged, Steps, VolumeStore};
use isthmus_journal::Disk;
use isthmus_mutation::Mutation;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

/// Bounds the memory of held writes, and the space: those of a running checkpoint, of the next one, and of writes in doubt.
const SLOTS_MAX: usize = 96;

/// Where a successor begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Id {
    pub(super) slot: u32,
    first: u8,
}

/// All successors, and the slots for later ones.
#[derive(Debug, Default)]
pub(super) struct Successors {
    pub(super) all: BTreeMap<Id, Successor>,
    /// By slot: the blocks that successors have there.
    taken: BTreeMap<u32, BlockSet>,
    /// By extent: the newest whole one.
    newest: BTreeMap<u32, Id>,
    /// Slots that successors have left or replaced. To punch them and allocate others would cost more than a second write.
    pub(super) spares: Vec<u32>,
    /// None has begun since all were given up: their slots give their space back, and become no spares.
    pub(super) are_given_up: bool,
    pub(super) swapped: u64,
}

#[derive(Debug)]
pub(super) struct Successor {
    pub(super) extent: u32,
    /// The blocks that it is to replace: all, or whole pieces.
    pub(super) span: BlockSet,
    /// For pieces that are held: the extent's slot, with which they are to be exchanged.
    pub(super) partner: Option<u32>,
    pub(super) course: Course,
    /// Staged parts that are not committed, known by their write's checksums: equal values would not prove equal bytes.
    staged: Vec<(BlockSet, Arc<[u32]>)>,
    filled: BlockSet,
    /// Under way to the slot.
    pub(super) writes: u32,
    /// Committed parts. They count as running, so that nothing overtakes them.
    pub(super) held: Vec<Part>,
    is_spoilt: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Course {
    /// Records that would be replayed may name it.
    Named,
    /// None does once the next checkpoint is durable.
    Ended,
    /// That checkpoint runs, and it is given up.
    Leaving,
    /// That checkpoint runs, and has it in its map instead of this one.
    Replacing(u32, Option<Entry>),
    /// That checkpoint runs, and has its pieces exchanged with this slot's.
    Exchanging(u32),
}

impl Successor {
    pub(super) fn is_complete(&self) -> bool {
        self.held.iter().map(|part| part.count).sum::<u64>() == self.span.count()
    }
}

impl Successors {
    /// A slot that successors share, and in which none has these blocks.
    fn shared_slot_for(&self, span: BlockSet) -> Option<u32> {
        let mut slots = self.taken.iter();
        slots.find_map(|(slot, taken)| (!taken.intersects(span)).then_some(*slot))
    }

    /// Forgets a successor. Returns it, and whether its slot has no other.
    pub(super) fn remove(&mut self, id: Id) -> (Successor, bool) {
        let successor = self.all.remove(&id).expect("a successor ends once");
        if self.newest.get(&successor.extent) == Some(&id) {
            self.newest.remove(&successor.extent);
        }
        let left = self.taken[&id.slot].without(successor.span);
        match left.is_empty() {
            true => self.taken.remove(&id.slot),
            false => self.taken.insert(id.slot, left),
        };
        (successor, left.is_empty())
    }

    pub(super) fn ids_where(&self, is_meant: impl Fn(&Successor) -> bool) -> Vec<Id> {
        let meant = self.all.iter().filter(|(_, it)| is_meant(it));
        meant.map(|(id, _)| *id).collect()
    }
}

impl VolumeStore {
    /// The successor in which these blocks of an extent can be staged, noted as being written. Given a `span`, it may be a new one.
    pub(super) fn successor_for<D: Disk>(
        &mut self,
        (extent, blocks): (u32, BlockSet),
        checksums: &Arc<[u32]>,
        span: Option<BlockSet>,
        disk: &mut D,
    ) -> Option<Id> {
        let newest = self.successors.newest.get(&extent).copied();
        let takes = |id: &Id| {
            let it = &self.successors.all[id];
            it.course == Course::Named && !it.is_spoilt && !it.filled.intersects(blocks)
        };
        let id = match newest.filter(takes) {
            Some(id) => id,
            None => self.begin_successor(extent, span?, disk)?,
        };
        let successor = self.successor(id);
        successor.filled = successor.filled.or(blocks);
        successor.staged.push((blocks, Arc::clone(checksums)));
        successor.writes += 1;
        Some(id)
    }

    fn begin_successor<D: Disk>(
        &mut self,
        extent: u32,
        span: BlockSet,
        disk: &mut D,
    ) -> Option<Id> {
        let is_whole = span == BlockSet::ALL;
        if is_whole && extent >= extent_of(self.spec.blocks) {
            return None;
        }
        let slot = match self.successors.shared_slot_for(span) {
            Some(slot) => slot,
            None if self.successors.taken.len() >= SLOTS_MAX => return None,
            None => self.slot_for_successor(is_whole, disk).ok()?,
        };
        let first = span.bounds().map_or(0, |(first, _)| first as u8);
        let id = Id { slot, first };
        let successor = Successor {
            extent,
            span,
            partner: None,
            course: Course::Named,
            staged: Vec::new(),
            filled: BlockSet::EMPTY,
            writes: 0,
            held: Vec::new(),
            is_spoilt: false,
        };
        self.successors.are_given_up = false;
        self.successors.all.insert(id, successor);
        let taken = self.successors.taken.entry(slot).or_default();
        *taken = taken.or(span);
        if is_whole {
            self.successors.newest.insert(extent, id);
        }
        Some(id)
    }

    /// Whether a new whole successor would get a slot that has its space.
    pub(super) fn has_reserved_spare(&self) -> bool {
        (self.successors.spares.last()).is_some_and(|slot| self.reserved.get(*slot) == Steps::ALL)
    }

    /// Whether new successors for these pieces would make the files grow.
    pub(super) fn may_grow_for(&mut self, span: BlockSet) -> bool {
        self.successors.spares.is_empty()
            && self.successors.taken.len() < SLOTS_MAX
            && self.successors.shared_slot_for(span).is_none()
            && (self.slots.first_unallocated_from(self.kept_before)).is_none()
    }

    /// Never one that stands ready: writes that were let in count on those. Pieces get their space by being written.
    fn slot_for_successor<D: Disk>(&mut self, is_whole: bool, disk: &mut D) -> io::Result<u32> {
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
        if is_whole && self.reserved.get(slot) != Steps::ALL {
            self.reserve_data(data_offset(slot, 0), SLOT_BYTES, disk)
                .inspect_err(|_| self.checkpoints.queue_punches(vec![slot]))?;
            self.reserved.set(slot, Steps::ALL);
        }
        Ok(slot)
    }

    pub(super) fn successor(&mut self, id: Id) -> &mut Successor {
        let successor = self.successors.all.get_mut(&id);
        successor.expect("a successor lives while it is written or holds something")
    }

    /// A write to a successor is over.
    pub(super) fn end_write_to_successor(&mut self, id: Id, has_failed: bool) {
        self.successor(id).writes -= 1;
        if has_failed {
            self.spill(id);
        }
    }

    /// Whether a write that starts is in its extent's whole successor already, and is left at that.
    pub(super) fn hold(&mut self, extent: u32, part: Part) -> bool {
        let newest = self.successors.newest.get(&extent).copied();
        newest.is_some_and(|id| self.hold_in(id, part))
    }

    /// The same for a successor of pieces. The write would go to `slot` otherwise, whose header is in memory and whose space is there.
    pub(super) fn hold_pieces(&mut self, extent: u32, slot: u32, part: Part) -> bool {
        if !are_pieces(part.first, part.count) || part.blocks() == BlockSet::ALL {
            return false;
        }
        let span = part.blocks();
        let ids = (self.successors).ids_where(|it| it.extent == extent && it.span == span);
        let held = ids.into_iter().find(|id| self.hold_in(*id, part));
        if let Some(id) = held {
            self.successor(id).partner = Some(slot);
        }
        held.is_some()
    }

    fn hold_in(&mut self, id: Id, part: Part) -> bool {
        let is_awaited = self.checkpoints.waits_for(part.ticket);
        let Work::Write { checksums, .. } = self.work(part.ticket) else {
            return false;
        };
        let ours = Arc::clone(checksums);
        let successor = self.successor(id);
        let is_it = |(blocks, theirs): &(BlockSet, Arc<[u32]>)| {
            *blocks == part.blocks() && Arc::ptr_eq(theirs, &ours)
        };
        let Some(at) = successor.staged.iter().position(is_it) else {
            return false;
        };
        successor.staged.swap_remove(at);
        if is_awaited || (successor.held.first()).is_some_and(|it| it.layers != part.layers) {
            self.spill(id);
            return false;
        }
        successor.held.push(part);
        *self.parts_held(part.ticket) += 1;
        true
    }

    /// Gives a successor up: what it holds is written as any other.
    pub(super) fn spill(&mut self, id: Id) {
        let successor = self.successor(id);
        if matches!(
            successor.course,
            Course::Replacing(..) | Course::Exchanging(_)
        ) {
            return;
        }
        (successor.is_spoilt, successor.partner) = (true, None);
        successor.staged.clear();
        let extent = successor.extent;
        for part in std::mem::take(&mut successor.held) {
            *self.parts_held(part.ticket) -= 1;
            self.queue(extent).pause(part);
            self.list(extent);
        }
    }

    pub(super) fn spill_where(&mut self, is_meant: impl Fn(&Successor) -> bool) {
        for id in self.successors.ids_where(is_meant) {
            self.spill(id);
        }
    }

    /// Something waits in the extent, perhaps for what is held.
    pub(super) fn spill_extent(&mut self, extent: u32) {
        if self.has_successors() {
            self.spill_where(|it| it.extent == extent && !it.held.is_empty());
        }
    }

    /// Holds nothing that is staged so far, and gives the space of spare slots back.
    pub fn give_successors_up(&mut self) {
        self.spill_where(|_| true);
        // Slots have stood ready for writes that never took them.
        self.may_have_spare_space |= !std::mem::replace(&mut self.successors.are_given_up, true);
        self.punch_spares();
    }

    pub(super) fn punch_spares(&mut self) {
        let spares = std::mem::take(&mut self.successors.spares);
        self.checkpoints.queue_punches(spares);
    }

    /// Whether a checkpoint would end some.
    #[must_use]
    pub fn has_successors(&self) -> bool {
        !self.successors.all.is_empty()
    }

    /// How many have taken their extents or pieces over since the store was opened.
    #[must_use]
    pub fn successors_swapped(&self) -> u64 {
        self.successors.swapped
    }

    /// The owner has fixed where the replay of its next checkpoint starts. The records from there on name the successors of these writes,
    /// and those that begin later.
    pub fn end_successors_but(&mut self, in_doubt: impl Iterator<Item = Staged>) {
        let named: BTreeSet<Id> = in_doubt.flat_map(|it| it.successors).flatten().collect();
        for (id, successor) in &mut self.successors.all {
            let stays = named.contains(id) && !Mutation::ReuseNamedSuccessor.is_on();
            if successor.course == Course::Named && !stays {
                successor.course = Course::Ended;
            }
        }
        self.spill_where(|it| it.course == Course::Ended && !it.is_complete());
    }

    /// A checkpoint is submitted: it has to have all that is held now.
    pub(super) fn spill_for_checkpoint(&mut self) {
        self.spill_where(|it| it.course == Course::Named && !it.held.is_empty());
    }
}
