//! [`ExtentMap`]: which slot holds which extent of which layer, in pages as on disk. Only pages that are or were in use exist.

use super::format::{EXTENT_BLOCKS, Entries, Entry, PAGE_ENTRIES, StoredPage};
use super::layers::Layers;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A page's index and its layer: the pages that have an extent are neighbours.
type PageKey = (u32, u32);

/// One page of the map.
#[derive(Debug)]
struct Page {
    /// Shared with a running checkpoint; copied when changed meanwhile.
    entries: Arc<Entries>,
    used: u32,
    location: u32,
    /// Copy and generation of the last checkpoint that wrote the page.
    stored: Option<(u32, u64)>,
}

/// A page as a checkpoint writes it.
#[derive(Debug)]
pub(super) struct PageCut {
    pub(super) stored: StoredPage,
    pub(super) entries: Arc<Entries>,
}

/// The map from extents to slots.
#[derive(Debug)]
pub(super) struct ExtentMap {
    pages: BTreeMap<PageKey, Page>,
    /// Pages changed since the last cut.
    dirty: BTreeSet<PageKey>,
    mapped: u32,
    /// Of those, how many each layer above 0 has; never none.
    mapped_above: BTreeMap<u32, u32>,
    /// Pairs of pages in the map file that were given out.
    locations: u32,
    /// Those that came back. The first are free once the next checkpoint is durable.
    leaving: Vec<u32>,
    free: Vec<u32>,
    /// Shared by all pages without entries.
    no_entries: Arc<Entries>,
}

impl ExtentMap {
    pub(super) fn new() -> ExtentMap {
        ExtentMap {
            pages: BTreeMap::new(),
            dirty: BTreeSet::new(),
            mapped: 0,
            mapped_above: BTreeMap::new(),
            locations: 0,
            leaving: Vec::new(),
            free: Vec::new(),
            no_entries: Arc::new([0; PAGE_ENTRIES as usize]),
        }
    }

    /// Adds a page read from disk.
    pub(super) fn add_stored(&mut self, stored: StoredPage, entries: &Entries) {
        let used = entries
            .iter()
            .filter(|entry| Entry::unpack(**entry).is_some())
            .count() as u32;
        let entries = if used == 0 {
            self.no_entries.clone()
        } else {
            Arc::new(*entries)
        };
        let page = Page {
            entries,
            used,
            location: stored.location,
            stored: Some((stored.copy, stored.generation)),
        };
        let before = self.pages.insert((stored.index, stored.layer), page);
        assert!(before.is_none(), "{stored:?} is added once");
        self.count(stored.layer, used, 0);
    }

    /// All pages on disk are added: the locations between them and these `others` are free.
    pub(super) fn find_free_locations(&mut self, others: impl Iterator<Item = u32>) {
        let own = self.pages.values().map(|page| page.location);
        let taken: BTreeSet<u32> = own.chain(others).collect();
        self.locations = taken.last().map_or(0, |last| last + 1);
        self.free = (0..self.locations)
            .filter(|location| !taken.contains(location))
            .collect();
    }

    fn count(&mut self, layer: u32, more: u32, fewer: u32) {
        self.mapped = self.mapped + more - fewer;
        if layer > 0 && more != fewer {
            let count = self.mapped_above.entry(layer).or_default();
            *count = *count + more - fewer;
            if *count == 0 {
                self.mapped_above.remove(&layer);
            }
        }
    }

    /// How many slots are in use.
    pub(super) fn mapped(&self) -> u32 {
        self.mapped
    }

    /// How many of them these layers have, the lowest one aside.
    pub(super) fn mapped_in_upper(&self, layers: Layers) -> u32 {
        let above = self.mapped_above.range(layers.numbers());
        let upper = above.filter(|(layer, _)| **layer > layers.low);
        upper.map(|(_, count)| count).sum()
    }

    pub(super) fn highest_layer(&self) -> u32 {
        (self.mapped_above.last_key_value()).map_or(0, |(layer, _)| *layer)
    }

    /// How many pages there are, with entries or without.
    pub(super) fn page_count(&self) -> u32 {
        self.pages.len() as u32
    }

    /// For how many pairs of pages the map file must have room.
    pub(super) fn locations(&self) -> u32 {
        self.locations
    }

    /// How many more pages need no further room.
    pub(super) fn free_locations(&self) -> u32 {
        self.free.len() as u32
    }

    /// Gives so many more locations out to the free ones.
    pub(super) fn add_free_locations(&mut self, count: u32) {
        self.free
            .extend((self.locations..self.locations + count).rev());
        self.locations += count;
    }

    /// A free location of the map file, or the next one.
    pub(super) fn take_location(&mut self) -> u32 {
        let location = self.free.pop().unwrap_or(self.locations);
        self.locations = self.locations.max(location + 1);
        location
    }

    /// These are free once the next checkpoint is durable.
    pub(super) fn give_locations(&mut self, locations: impl Iterator<Item = u32>) {
        self.leaving.extend(locations);
    }

    pub(super) fn get(&self, layer: u32, extent: u32) -> Option<Entry> {
        let page = self.pages.get(&(extent / PAGE_ENTRIES, layer))?;
        Entry::unpack(page.entries[(extent % PAGE_ENTRIES) as usize])
    }

    /// The extent's slots in these layers, the highest first.
    pub(super) fn chain(
        &self,
        extent: u32,
        layers: Layers,
    ) -> impl DoubleEndedIterator<Item = (u32, Entry)> + '_ {
        let (index, at) = (extent / PAGE_ENTRIES, (extent % PAGE_ENTRIES) as usize);
        let keys = (index, layers.low)..=(index, layers.high);
        let pages = (!layers.is_empty()).then(|| self.pages.range(keys));
        (pages.into_iter().flatten().rev())
            .filter_map(move |((_, layer), page)| Some((*layer, Entry::unpack(page.entries[at])?)))
    }

    /// The layer in which the extent has this slot.
    pub(super) fn find(&self, extent: u32, slot: u32) -> Option<(u32, Entry)> {
        (self.chain(extent, Layers::ALL)).find(|(_, entry)| entry.slot == slot)
    }

    /// Whether the extent's page exists, so that [`ExtentMap::set`] may be called.
    pub(super) fn has_page_of(&self, layer: u32, extent: u32) -> bool {
        self.pages.contains_key(&(extent / PAGE_ENTRIES, layer))
    }

    /// Makes the extent's page, at a free or the next location of the map file. Above layer 0 it lasts only until a checkpoint finds it empty.
    pub(super) fn add_page_of(&mut self, layer: u32, extent: u32) {
        let location = self.take_location();
        let page = Page {
            entries: self.no_entries.clone(),
            used: 0,
            location,
            stored: None,
        };
        let before = self.pages.insert((extent / PAGE_ENTRIES, layer), page);
        assert!(before.is_none(), "the page of extent {extent} is made once");
    }

    pub(super) fn set(&mut self, layer: u32, extent: u32, entry: Option<Entry>) {
        let key = (extent / PAGE_ENTRIES, layer);
        let page = self
            .pages
            .get_mut(&key)
            .expect("the page is made before its entries");
        let packed = &mut Arc::make_mut(&mut page.entries)[(extent % PAGE_ENTRIES) as usize];
        let was = u32::from(Entry::unpack(*packed).is_some());
        let is = u32::from(entry.is_some());
        *packed = Entry::pack(entry);
        page.used = page.used + is - was;
        if page.used == 0 {
            page.entries = self.no_entries.clone();
        }
        self.count(layer, is, was);
        self.dirty.insert(key);
    }

    /// The first extent from `first` to `last` that has a slot in one of these layers.
    pub(super) fn next_mapped(&self, layers: Layers, first: u32, mut last: u32) -> Option<u32> {
        let mut found = None;
        for (&(index, layer), page) in self.pages.range((first / PAGE_ENTRIES, layers.low)..) {
            let base = index * PAGE_ENTRIES;
            if base > last || first > last {
                break;
            }
            if page.used == 0 || !layers.numbers().contains(&layer) {
                continue;
            }
            let mut extents = first.max(base)..=last.min(base + PAGE_ENTRIES - 1);
            match extents.find(|it| Entry::unpack(page.entries[(it - base) as usize]).is_some()) {
                Some(extent) if extent == first => return Some(extent),
                Some(extent) => (found, last) = (Some(extent), extent - 1),
                None => {}
            }
        }
        found
    }

    /// The extents from `first` to `last` that have a slot in one of these layers, ascending.
    pub(super) fn mapped_within(
        &self,
        layers: Layers,
        mut first: u32,
        last: u32,
    ) -> impl Iterator<Item = u32> + '_ {
        std::iter::from_fn(move || {
            let next = (first <= last).then(|| self.next_mapped(layers, first, last))??;
            first = next + 1;
            Some(next)
        })
    }

    /// The changed pages for checkpoint `generation`, each in the copy that is not current, and where all pages are once
    /// it is current.
    pub(super) fn cut(&mut self, generation: u64) -> (Vec<PageCut>, Vec<StoredPage>) {
        self.pages.retain(|(_, layer), page| {
            let stays = *layer == 0 || page.used > 0;
            self.leaving.extend((!stays).then_some(page.location));
            stays
        });
        let mut cuts = Vec::with_capacity(self.dirty.len());
        let mut table = Vec::with_capacity(self.pages.len());
        for (&(index, layer), page) in &self.pages {
            let at = |(copy, generation)| StoredPage {
                index,
                layer,
                location: page.location,
                copy,
                generation,
            };
            if self.dirty.contains(&(index, layer)) {
                let stored = at((page.stored.map_or(0, |(copy, _)| 1 - copy), generation));
                cuts.push(PageCut {
                    stored,
                    entries: page.entries.clone(),
                });
                table.push(stored);
            } else {
                table.extend(page.stored.map(at));
            }
        }
        self.dirty.clear();
        (cuts, table)
    }

    /// The checkpoint that cut these pages is durable.
    pub(super) fn become_stored(&mut self, pages: Vec<StoredPage>) {
        for stored in pages {
            let page = self.pages.get_mut(&(stored.index, stored.layer));
            let page = page.expect("pages stay until the next cut");
            page.stored = Some((stored.copy, stored.generation));
        }
        self.free.append(&mut self.leaving);
    }

    /// The checkpoint that cut this page failed: the next one writes it again.
    pub(super) fn become_dirty(&mut self, stored: StoredPage) {
        self.dirty.insert((stored.index, stored.layer));
    }

    pub(super) fn memory_bytes(&self) -> usize {
        let full = self.pages.values().filter(|page| page.used > 0).count();
        full * size_of::<Entries>() + self.pages.len() * 48 + self.dirty.len() * 8
    }
}

/// The extent of a block.
pub(super) fn extent_of(block: u64) -> u32 {
    u32::try_from(block / EXTENT_BLOCKS).expect("a volume's size is bounded when it is formatted")
}
