//! Writing and clearing within one extent. Lower layers are left as they are.

use super::block_set::BlockSet;
use super::extent_map::extent_of;
use super::extent_queue::{Part, PartKind};
use super::format::data_offset;
use super::layers::Layers;
use super::requests::Work;
use super::{Job, Steps, StoreOp, VolumeStore};
use isthmus_engine::BlockRange;
use isthmus_journal::{Disk, Done};
use isthmus_mutation::Mutation;
use smallvec::SmallVec;
use std::io;

impl VolumeStore {
    pub(super) fn start_write<D: Disk>(
        &mut self,
        extent: u32,
        part: Part,
        expected: &dyn Fn(u64) -> Steps,
        disk: &mut D,
    ) {
        let steps = Steps::of(BlockRange::new(part.first, part.count), 0);
        let slot = match self.is_layered {
            true => self.sparse_slot(extent, part.layers, disk),
            false => self.slot_for_write(extent, steps, expected, disk),
        };
        let slot = match slot {
            Ok(slot) => slot,
            Err(error) => return self.fail_or_starve(extent, part, error),
        };
        if !self.hold_pieces(extent, slot, part) {
            let (offset, data) = (data_offset(slot, part.first), self.written(extent, &part).0);
            self.submit_write(Job::Write { extent, slot, part }, offset, &data);
        }
    }

    pub(super) fn on_written(
        &mut self,
        extent: u32,
        slot: u32,
        part: Part,
        result: io::Result<Done>,
    ) {
        let (bytes, checksums) = self.written(extent, &part);
        let checksums = SmallVec::<[u32; 32]>::from_slice(checksums);
        match result {
            Ok(_) => {
                self.headers.set_written(slot, part.first, &checksums);
                self.checkpoints.note_written(bytes.len() as u64);
                self.end_part(extent, part.ticket, None);
            }
            Err(error) => {
                // What is there now is anyone's guess.
                let header = self.headers.change(slot);
                header.forget(part.blocks());
                header.lost = header.lost.or(part.blocks());
                self.fail_or_starve(extent, part, error);
            }
        }
        self.list(extent);
    }

    pub(super) fn clear_blocks<D: Disk>(&mut self, extent: u32, part: Part, disk: &mut D) {
        let (layer, entry) = self.target(extent, part.layers);
        let blocks = part.blocks();
        if self.is_whole(extent, &part) {
            self.clear_whole(extent, part.layers);
        } else if layer == 0 || Mutation::ClearLeavesNoWhiteout.is_on() {
            if let Some(entry) = entry
                && (self.headers.get(entry.slot).cover().all()).intersects(blocks)
            {
                self.headers.change(entry.slot).forget(blocks);
            }
        } else if entry.is_some() || self.visible(extent, part.layers).1.is_none() {
            let slot = match self.sparse_slot(extent, part.layers, disk) {
                Ok(slot) => slot,
                Err(error) => return self.fail_or_starve(extent, part, error),
            };
            let header = self.headers.change(slot);
            header.forget(blocks);
            header.cleared = header.cleared.or(blocks);
            if header.cleared == BlockSet::ALL && self.active[&extent].runs_one() {
                self.clear_whole(extent, part.layers);
            }
        }
        self.end_part(extent, part.ticket, None);
    }

    fn clear_whole(&mut self, extent: u32, layers: Layers) {
        self.release_all(extent, layers);
        self.holes.set(layers, extent..extent + 1);
    }

    /// Takes all that these layers say away, so that lower ones show again.
    pub fn discard(&mut self, op: StoreOp, layers: Layers) {
        let all = BlockRange::new(0, self.spec.blocks);
        let extents: Vec<u32> = self.extents_in_use(layers, all).collect();
        let mut at = 0;
        for extent in extents
            .iter()
            .copied()
            .chain([extent_of(all.end() - 1) + 1])
        {
            self.holes.remove(layers, at..extent);
            at = extent + 1;
        }
        self.begin(op, all, Work::Clear, (PartKind::Discard, layers), extents);
    }

    pub(super) fn discard_extent(&mut self, extent: u32, part: Part) {
        self.release_all(extent, part.layers);
        self.holes.remove(part.layers, extent..extent + 1);
        self.end_part(extent, part.ticket, None);
    }

    /// Gives back every slot that the extent has in these layers.
    pub(super) fn release_all(&mut self, extent: u32, layers: Layers) {
        while let Some((layer, entry)) = { self.map.chain(extent, layers).next() } {
            self.release(layer, extent, entry);
        }
    }
}
