//! [`Holes`]: the extents that a layer has cleared whole. They need no slot, so a trim of any length costs a few bits.

use super::BLOCKS_MAX;
use super::format::EXTENT_BLOCKS;
use super::layers::Layers;
use crate::region_map::{GRANULE_BLOCKS, RegionMap};
use isthmus_engine::BlockRange;
use std::collections::BTreeMap;
use std::ops::Range;

/// In these maps a granule stands for an extent.
const MAP_BLOCKS: u64 = BLOCKS_MAX / EXTENT_BLOCKS * GRANULE_BLOCKS;

/// By layer. A hole hides all lower layers; a slot of its own layer lies above it. Layer 0 has none.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Holes(BTreeMap<u32, RegionMap>);

impl Holes {
    fn of(&self, layers: Layers) -> impl DoubleEndedIterator<Item = (&u32, &RegionMap)> {
        let maps = (!layers.is_empty()).then(|| self.0.range(layers.numbers()));
        maps.into_iter().flatten()
    }

    /// The layers with a hole at this extent, the highest first.
    pub(super) fn chain(
        &self,
        extent: u32,
        layers: Layers,
    ) -> impl DoubleEndedIterator<Item = u32> + '_ {
        let block = u64::from(extent) * GRANULE_BLOCKS;
        let maps = self.of(layers).rev();
        maps.filter(move |(_, map)| map.is_marked(block))
            .map(|(layer, _)| *layer)
    }

    /// The run of holes in one of these layers that begins first, within `extents`.
    pub(super) fn next_run(&self, layers: Layers, extents: Range<u32>) -> Option<Range<u32>> {
        let from = u64::from(extents.start) * GRANULE_BLOCKS;
        let runs = self.of(layers).filter_map(|(_, map)| map.next_run(from));
        let run = runs.min_by_key(|run| run.start)?;
        let extent = |block: u64| (block / GRANULE_BLOCKS) as u32;
        Some(extent(run.start)..extent(run.end()).min(extents.end)).filter(|run| !run.is_empty())
    }

    pub(super) fn has_any(&self, layers: Layers) -> bool {
        self.of(layers).next().is_some()
    }

    pub(super) fn highest_layer(&self) -> u32 {
        self.0.last_key_value().map_or(0, |(layer, _)| *layer)
    }

    /// These extents have a hole in the lowest of the layers, and in no other of them.
    pub(super) fn set(&mut self, layers: Layers, extents: Range<u32>) {
        self.remove(layers.upper(), extents.clone());
        if layers.low > 0 && !extents.is_empty() {
            let map = self.0.entry(layers.low);
            map.or_insert_with(|| RegionMap::new(MAP_BLOCKS))
                .mark(granules(extents));
        }
    }

    /// These extents have a hole in none of the layers.
    pub(super) fn remove(&mut self, layers: Layers, extents: Range<u32>) {
        if self.has_any(layers) && !extents.is_empty() {
            let range = granules(extents);
            (self.0.range_mut(layers.numbers())).for_each(|(_, map)| map.clear(range));
            self.0.retain(|_, map| !map.is_empty());
        }
    }

    /// For each layer, ascending: its number u32, its map's length u32, and the map.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        for (layer, map) in &self.0 {
            let map = map.encode();
            out.extend(layer.to_le_bytes());
            out.extend((map.len() as u32).to_le_bytes());
            out.extend(map);
        }
        out
    }

    pub(super) fn decode(mut bytes: &[u8]) -> Option<Holes> {
        let mut holes = Holes::default();
        while !bytes.is_empty() {
            let (layer, rest) = bytes.split_first_chunk()?;
            let (length, rest) = rest.split_first_chunk()?;
            let (map, rest) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
            let layer = u32::from_le_bytes(*layer);
            let map = RegionMap::decode(map, MAP_BLOCKS).ok()?;
            if layer <= holes.highest_layer() || map.is_empty() {
                return None;
            }
            holes.0.insert(layer, map);
            bytes = rest;
        }
        Some(holes)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.0.values().map(RegionMap::memory_bytes).sum()
    }
}

fn granules(extents: Range<u32>) -> BlockRange {
    BlockRange::new(
        u64::from(extents.start) * GRANULE_BLOCKS,
        extents.len() as u64 * GRANULE_BLOCKS,
    )
}
