//! [`Layers`]: a volume's content as a stack. A block is what the highest layer says that has written or cleared it (decision 52).
//!
//! The store knows layers by number only. Its owner knows at which ones images end, and names a span of them in each operation.

use super::VolumeStore;
use super::block_set::BlockSet;
use super::extent_map::extent_of;
use super::format::{EXTENT_BLOCKS, Entry};
use isthmus_engine::BlockRange;
use std::ops::RangeInclusive;

/// Neighbouring layers that count as one. A change goes to the highest of them that knows the extent, else to the lowest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Layers {
    /// The lowest. Nothing lies below layer 0.
    pub low: u32,
    /// The highest.
    pub high: u32,
}

impl Layers {
    /// Every layer.
    pub const ALL: Layers = Layers::new(0, u32::MAX);

    /// From `low` to `high`; none if `low` is above `high`.
    #[must_use]
    pub const fn new(low: u32, high: u32) -> Layers {
        Layers { low, high }
    }

    pub(super) fn is_empty(self) -> bool {
        self.low > self.high
    }

    pub(super) fn numbers(self) -> RangeInclusive<u32> {
        self.low..=self.high
    }

    /// All but the lowest.
    pub(super) fn upper(self) -> Layers {
        Layers::new(self.low + 1, self.high)
    }
}

/// Which blocks of an extent a layer decides.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Cover {
    /// Written, be they lost since.
    pub(super) data: BlockSet,
    /// Cleared: they read as zeroes, whatever lies below.
    pub(super) cleared: BlockSet,
}

impl Cover {
    pub(super) const CLEARED: Cover = Cover {
        data: BlockSet::EMPTY,
        cleared: BlockSet::ALL,
    };

    pub(super) fn all(self) -> BlockSet {
        self.data.or(self.cleared)
    }

    /// What the two decide together.
    pub(super) fn over(self, lower: Cover) -> Cover {
        Cover {
            data: self.data.or(lower.data.without(self.all())),
            cleared: self.cleared.or(lower.cleared.without(self.all())),
        }
    }
}

impl VolumeStore {
    /// Sets which layers [`VolumeStore::write`] and [`VolumeStore::clear`] change from now on, and from which one on [`VolumeStore::read`]
    /// and [`VolumeStore::status`] look.
    ///
    /// # Panics
    /// When the three numbers don't ascend.
    pub fn set_layers(&mut self, floor: u32, live: Layers) {
        assert!(
            floor <= live.low && !live.is_empty(),
            "{live:?} above {floor}"
        );
        (self.floor, self.live) = (floor, live);
        self.is_layered |= live.high > 0;
    }

    /// Layers are about to be used: from now on, for good, the store has the second format, and keeps its space as `ballast` says.
    pub fn become_layered(&mut self) {
        self.is_layered = true;
    }

    /// See [`VolumeStore::become_layered`].
    #[must_use]
    pub fn is_layered(&self) -> bool {
        self.is_layered
    }

    /// The layers that make up the volume as it is now.
    #[must_use]
    pub fn view(&self) -> Layers {
        Layers::new(self.floor, self.live.high)
    }

    /// The layers that its changes go to.
    #[must_use]
    #[inline]
    pub fn live(&self) -> Layers {
        self.live
    }

    /// Pages of the map, 4 KiB each: all are in memory.
    #[must_use]
    pub fn map_pages(&self) -> u32 {
        self.map.page_count()
    }

    /// The highest layer that holds anything.
    #[must_use]
    pub fn highest_layer(&self) -> u32 {
        self.map.highest_layer().max(self.holes.highest_layer())
    }

    /// The lowest layer from `low` on that may say something about the range, once all that was submitted is done.
    #[must_use]
    pub fn first_layer_with(&self, range: BlockRange, low: u32) -> Option<u32> {
        let layers = Layers::new(low, u32::MAX);
        let extents = extent_of(range.start)..=extent_of(range.end() - 1);
        let found = extents.flat_map(|extent| {
            let changing = self.active.get(&extent);
            [
                changing.and_then(|queue| queue.lowest_changed(low)),
                (self.map.chain(extent, layers).next_back()).map(|(layer, _)| layer),
                self.holes.chain(extent, layers).next_back(),
            ]
        });
        found.flatten().min()
    }

    /// Whether the extent is a hole in this layer, and in all above it, whatever is under way.
    #[must_use]
    pub fn is_hole_from(&self, layer: u32, extent: u32) -> bool {
        self.holes
            .chain(extent, Layers::new(layer, layer))
            .next()
            .is_some()
            && self
                .extents_within(Layers::new(layer, u32::MAX), extent, extent)
                .next()
                .is_none()
    }

    /// The slots of an extent that no hole of these layers hides, the highest first; and that hole's layer.
    pub(super) fn visible(
        &self,
        extent: u32,
        layers: Layers,
    ) -> (impl Iterator<Item = (u32, Entry)> + '_, Option<u32>) {
        let hole = self.holes.chain(extent, layers).next();
        let above = Layers::new(hole.unwrap_or(layers.low), layers.high);
        (self.map.chain(extent, above), hole)
    }

    /// The layer to which a change of the extent goes, and the slot that it has there.
    pub(super) fn target(&self, extent: u32, layers: Layers) -> (u32, Option<Entry>) {
        let (mut slots, hole) = self.visible(extent, layers);
        match slots.next() {
            Some((layer, entry)) => (layer, Some(entry)),
            None => (hole.unwrap_or(layers.low), None),
        }
    }
}

/// The blocks of some extents.
pub(super) fn blocks_of(first: u32, end: u32) -> BlockRange {
    BlockRange::new(
        u64::from(first) * EXTENT_BLOCKS,
        u64::from(end - first) * EXTENT_BLOCKS,
    )
}
