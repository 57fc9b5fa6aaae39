//! How many blocks each image refers to, and how many only it does. From headers alone.

use super::extent_map::extent_of;
use super::extent_queue::{Part, PartKind};
use super::format::EXTENT_BLOCKS;
use super::layers::{Cover, Layers};
use super::requests::Work;
use super::{StoreOp, VolumeStore};
use isthmus_engine::BlockRange;
use std::collections::BTreeMap;

/// Slots that one step looks at, about: it takes the data thread some hundred microseconds.
const STEP_SLOTS: usize = 1024;

/// Blocks of data, counted over some extents. Each image has one number in each list, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Measure {
    /// The highest layer of each image, ascending. The last stands for the volume as it is now.
    pub tops: Vec<u32>,
    /// How many more it refers to than the one before.
    pub growth: Vec<i64>,
    /// How many no other one refers to.
    pub exclusive: Vec<u64>,
    /// All that are kept.
    pub kept: u64,
    /// For each set of images: which image would take over each one's layers if the set were deleted, and how many blocks that would free.
    pub sets: Vec<(Vec<usize>, u64)>,
}

impl Measure {
    /// Nothing so far, of images that end at these layers.
    #[must_use]
    pub fn of(tops: Vec<u32>) -> Measure {
        Measure {
            growth: vec![0; tops.len()],
            exclusive: vec![0; tops.len()],
            kept: 0,
            sets: Vec::new(),
            tops,
        }
    }

    /// Also counts what deleting these images together would free. The last one, the volume itself, always stays.
    pub fn add_set(&mut self, is_member: impl Fn(usize) -> bool) {
        let mut heirs = Vec::from_iter(0..self.tops.len());
        for image in (0..heirs.len().saturating_sub(1))
            .rev()
            .filter(|it| is_member(*it))
        {
            heirs[image] = heirs[image + 1];
        }
        self.sets.push((heirs, 0));
    }

    /// Adds an extent, by what each image has changed in it.
    fn add(&mut self, changes: &BTreeMap<usize, Cover>) {
        for (heirs, freed) in &mut self.sets {
            let (mut heir, mut merged) = (usize::MAX, Cover::default());
            for (&image, cover) in changes {
                if heirs[image] != heir {
                    (heir, merged) = (heirs[image], Cover::default());
                }
                *freed += merged.data.and(cover.all()).count();
                merged = cover.over(merged);
            }
        }
        let mut seen = Cover::default();
        for (&image, cover) in changes {
            let before = seen.data.count();
            seen = cover.over(seen);
            self.growth[image] += seen.data.count() as i64 - before as i64;
            self.exclusive[image] += match changes.get(&(image + 1)) {
                Some(next) => cover.data.and(next.all()).count(),
                None if image + 1 == self.tops.len() => cover.data.count(),
                None => 0,
            };
        }
    }
}

impl VolumeStore {
    /// Adds some extents from `block` on to a measure. Returns the block at which to go on, if any.
    pub fn measure(&mut self, op: StoreOp, so_far: Measure, block: u64) -> Option<u64> {
        let layers = Layers::new(0, so_far.tops.last().copied().unwrap_or(0));
        let count = (STEP_SLOTS / so_far.tops.len().max(8)).max(4);
        let last = extent_of(self.spec.blocks - 1);
        let mut mapped = self.map.mapped_within(layers, extent_of(block), last);
        let extents: Vec<u32> = mapped.by_ref().take(count).collect();
        let next = mapped.next().map(|it| u64::from(it) * EXTENT_BLOCKS);
        drop(mapped);
        let (range, work) = (BlockRange::new(0, self.spec.blocks), Box::new(so_far));
        let part = (PartKind::Measure, layers);
        self.begin(op, range, Work::Measure(work), part, extents);
        next
    }

    pub(super) fn measure_extent(&mut self, extent: u32, part: Part) {
        let slots = self.map.chain(extent, part.layers);
        let mut covers: Vec<(u32, Cover)> = (self.holes.chain(extent, part.layers))
            .map(|layer| (layer, Cover::CLEARED))
            .chain(slots.filter_map(|(layer, it)| Some((layer, self.headers.cover(it.slot)?))))
            .collect();
        // Stable: a layer's hole lies below its slot.
        covers.sort_by_key(|(layer, _)| *layer);
        let Work::Measure(measure) = self.work(part.ticket) else {
            panic!("a measure's part is of a measure")
        };
        let mut changes = BTreeMap::new();
        for (layer, cover) in covers {
            measure.kept += cover.data.count();
            let image = measure.tops.partition_point(|top| *top < layer);
            let below = changes.entry(image).or_default();
            *below = cover.over(*below);
        }
        measure.add(&changes);
        self.end_part(extent, part.ticket, None);
    }
}
