//! Layers that no image parts any more become one, extent by extent, and the blocks that they hid give their space back.
//!
//! Of two slots, the one with fewer blocks to bring is copied into the other, unless that would keep the space of cleared blocks. A crash in between finds both as the last checkpoint
//! has them: what was overwritten in the lower one is hidden, and what was added to the upper one is not in its header.

use super::block_set::BlockSet;
use super::extent_map::extent_of;
use super::extent_queue::{Part, PartKind};
use super::format::{EXTENT_BLOCKS, Header, data_offset};
use super::layers::Layers;
use super::requests::Work;
use super::{Job, StoreOp, VolumeStore};
use bytes::Bytes;
use isthmus_engine::{BLOCK_BYTES, BlockRange};
use isthmus_journal::{Disk, Done};
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;
use std::io;

/// Extents in one step: clients wait for at most so many MiB.
const STEP_EXTENTS: usize = 8;
/// Runs of holes in one step, and slots that are given up under them. These take no I/O.
const STEP_HOLES: usize = 256;

/// Two slots of an extent on their way into one.
#[derive(Debug)]
pub(super) struct Merging {
    part: Part,
    upper: u32,
    lower: u32,
    /// One of the two.
    from: u32,
    blocks: BlockSet,
    /// Writes under way, and the first that failed.
    writes: u32,
    failure: Option<io::Error>,
    /// The way back, until it is tried: it reads the other slot, and needs other space.
    other_way: Option<(u32, BlockSet)>,
}

impl Merging {
    fn to(&self) -> u32 {
        self.upper ^ self.lower ^ self.from
    }
}

impl VolumeStore {
    /// How many slots are left to merge in these layers; `None` when nothing is, not even a hole.
    #[must_use]
    pub fn left_to_merge(&self, layers: Layers) -> Option<u32> {
        let slots = self.map.mapped_in_upper(layers);
        (slots > 0 || self.holes.has_any(layers.upper())).then_some(slots)
    }

    /// Merges some extents from `block` on into the lowest of the layers; what they say together stays the same. Returns the block at which to go
    /// on, if any. No checkpoint that may still be opened may part these layers.
    ///
    /// # Panics
    /// When the block is not within the volume.
    pub fn merge(&mut self, op: StoreOp, layers: Layers, block: u64) -> Option<u64> {
        let (first, all) = (extent_of(block), extent_of(self.spec.blocks - 1) + 1);
        let mapped = self.map.mapped_within(layers.upper(), first, all - 1);
        let mut extents: BTreeSet<u32> = mapped.take(STEP_EXTENTS + 1).collect();
        let mut end = all;
        if extents.len() > STEP_EXTENTS {
            end = extents.pop_last().unwrap_or(all);
        }
        let mut at = first;
        for _ in 0..STEP_HOLES {
            let Some(run) = self.holes.next_run(layers.upper(), at..end) else {
                at = end;
                break;
            };
            let in_use = self.extents_within(layers, run.start, run.end - 1).next();
            self.holes.set(layers, run.start..in_use.unwrap_or(run.end));
            extents.extend(in_use);
            at = in_use.map_or(run.end, |extent| extent + 1);
        }
        let range = BlockRange::new(0, self.spec.blocks);
        self.begin(op, range, Work::Merge, (PartKind::Merge, layers), extents);
        (at < all).then(|| u64::from(at) * EXTENT_BLOCKS)
    }

    /// Takes the next step for an extent, in which nothing else runs.
    pub(super) fn merge_extent<D: Disk>(&mut self, extent: u32, part: Part, disk: &mut D) {
        let layers = part.layers;
        let hole = self.visible(extent, layers).1;
        if let Some(hole) = hole.filter(|hole| *hole > layers.low) {
            self.release_all(extent, Layers::new(layers.low, hole - 1));
            self.holes.set(layers, extent..extent + 1);
        }
        let slots: Vec<_> = self.map.chain(extent, layers).take(2).collect();
        match slots[..] {
            [(_, upper), (_, lower)] => self.begin_merging(extent, part, upper.slot, lower.slot),
            [(layer, entry)] => {
                if layer > layers.low {
                    if let Err(error) = self.make_page(layers.low, extent, disk) {
                        return self.fail_or_starve(extent, part, error);
                    }
                    self.map.set(layer, extent, None);
                    self.map.set(layers.low, extent, Some(entry));
                }
                if layers.low == 0 && !self.headers.get(entry.slot).cleared.is_empty() {
                    self.headers.change(entry.slot).cleared = BlockSet::EMPTY;
                }
                self.end_part(extent, part.ticket, None);
            }
            _ => self.end_part(extent, part.ticket, None),
        }
    }

    fn begin_merging(&mut self, extent: u32, part: Part, upper: u32, lower: u32) {
        let above = self.headers.get(upper).clone();
        let below = self.headers.get(lower).present;
        let shining = below.without(above.cover().all());
        // Cleared blocks would keep their space in the lower slot.
        let frees_more = below.intersects(above.cleared);
        let (up, down) = ((lower, shining), (upper, above.present));
        let ((from, blocks), other_way) =
            match shining.count() < above.present.count() || shining.is_empty() || frees_more {
                true => (up, down),
                false => (down, up),
            };
        let merging = Merging {
            part,
            upper,
            lower,
            from,
            blocks,
            writes: 0,
            failure: None,
            other_way: Some(other_way),
        };
        self.copy_for(extent, merging);
    }

    fn copy_for(&mut self, extent: u32, merging: Merging) {
        let from = merging.from;
        let Some((first, last)) = merging.blocks.bounds() else {
            return self.end_merging(extent, &merging);
        };
        self.merging.insert(extent, merging);
        let length = (last + 1 - first) * BLOCK_BYTES;
        self.submit_read(Job::MergeRead { extent }, data_offset(from, first), length);
    }

    /// The blocks go on unchecked, with their checksums: a bad one stays bad.
    pub(super) fn on_merge_read(&mut self, extent: u32, result: io::Result<Done>) {
        let merging = self.merging.get_mut(&extent).expect("it was begun");
        let bytes: Bytes = match result {
            Ok(Done::Read(bytes)) => bytes,
            Ok(Done::Finished) => panic!("a read completes with what was read"),
            Err(error) => {
                merging.writes = 1;
                return self.on_merge_written(extent, Err(error));
            }
        };
        let (blocks, to) = (merging.blocks, merging.to());
        merging.writes = blocks.runs(0).count() as u32;
        let base = blocks.bounds().map_or(0, |(first, _)| first);
        for (first, count) in blocks.runs(0) {
            let at = ((first - base) * BLOCK_BYTES) as usize;
            let data = bytes.slice(at..at + (count * BLOCK_BYTES) as usize);
            self.submit_write(Job::MergeWrite { extent }, data_offset(to, first), &data);
        }
        // All else in this extent waits for them.
        self.hurried = true;
    }

    pub(super) fn on_merge_written(&mut self, extent: u32, result: io::Result<Done>) {
        let merging = self.merging.get_mut(&extent).expect("it was begun");
        merging.writes -= 1;
        merging.failure = merging.failure.take().or(result.err());
        if merging.writes > 0 {
            return;
        }
        let mut merging = self.merging.remove(&extent).expect("it was begun");
        match merging.failure.take() {
            Some(error) => match merging.other_way.take() {
                Some((from, blocks)) => self.copy_for(
                    extent,
                    Merging {
                        from,
                        blocks,
                        ..merging
                    },
                ),
                None => self.fail_or_starve(extent, merging.part, error),
            },
            None => {
                (self.checkpoints).note_written(merging.blocks.count() * BLOCK_BYTES);
                self.end_merging(extent, &merging);
            }
        }
        self.list(extent);
    }

    /// The blocks are in one slot: the other one goes.
    fn end_merging(&mut self, extent: u32, merging: &Merging) {
        let upper = self.headers.get(merging.upper).clone();
        let lower = self.headers.get(merging.lower).clone();
        *self.headers.change(merging.to()) = match Mutation::MergeKeepsOlder.is_on() {
            true => Header::over(&lower, &upper),
            false => Header::over(&upper, &lower),
        };
        let (layer, entry) = self.map.find(extent, merging.from).expect("it is mapped");
        self.release(layer, extent, entry);
        self.queue(extent).pause(merging.part);
    }
}
