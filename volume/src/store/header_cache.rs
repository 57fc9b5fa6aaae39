//! [`HeaderCache`]: extent headers in memory. Clean ones are dropped, least recently used first, above a bound; changed
//! ones stay until a checkpoint has made them durable.

use super::block_set::BlockSet;
use super::format::Header;
use super::layers::Cover;
use std::collections::BTreeMap;
use std::sync::Arc;

/// How a header has changed since the last cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// These blocks were written, and nothing else happened.
    Written(BlockSet),
    /// In any way.
    Whole,
}

/// A changed header as a checkpoint gets it.
#[derive(Debug)]
pub(super) struct Changed {
    pub(super) extent: u32,
    pub(super) slot: u32,
    pub(super) header: Arc<Header>,
    pub(super) change: Change,
}

/// A header in memory. It is clean when neither dirty nor in a checkpoint.
#[derive(Debug)]
struct Cached {
    extent: u32,
    /// Shared with a running checkpoint; copied when changed meanwhile.
    header: Arc<Header>,
    /// Changed since the last cut.
    dirty: bool,
    /// Part of the running checkpoint.
    in_checkpoint: bool,
    /// When it was last used; the key in `order` while it is clean.
    used: u64,
}

impl Cached {
    fn is_clean(&self) -> bool {
        !self.dirty && !self.in_checkpoint
    }
}

/// What is remembered of a header that was dropped, so that a read under many layers needs only the header that has its blocks.
#[derive(Debug, Default)]
enum Remembered {
    #[default]
    Nothing,
    AllWritten,
    Some(Box<Cover>),
}

/// Headers in memory by slot.
#[derive(Debug)]
pub(super) struct HeaderCache {
    cached: BTreeMap<u32, Cached>,
    /// Clean headers by their last use.
    order: BTreeMap<u64, u32>,
    dirty: BTreeMap<u32, Change>,
    /// By slot.
    remembered: Vec<Remembered>,
    clock: u64,
    pub(super) clean_max: usize,
}

impl HeaderCache {
    pub(super) fn new(clean_max: usize) -> HeaderCache {
        HeaderCache {
            cached: BTreeMap::new(),
            order: BTreeMap::new(),
            dirty: BTreeMap::new(),
            remembered: Vec::new(),
            clock: 0,
            clean_max,
        }
    }

    pub(super) fn contains(&self, slot: u32) -> bool {
        self.cached.contains_key(&slot)
    }

    pub(super) fn peek(&self, slot: u32) -> Option<&Header> {
        self.cached.get(&slot).map(|cached| &*cached.header)
    }

    /// Which blocks the slot decides, if that is known.
    pub(super) fn cover(&self, slot: u32) -> Option<Cover> {
        if let Some(header) = self.peek(slot) {
            return Some(header.cover());
        }
        match self.remembered.get(slot as usize)? {
            Remembered::Nothing => None,
            Remembered::AllWritten => Some(Cover {
                data: BlockSet::ALL,
                cleared: BlockSet::EMPTY,
            }),
            Remembered::Some(cover) => Some(**cover),
        }
    }

    pub(super) fn dirty_count(&self) -> usize {
        self.dirty.len()
    }

    /// The header, which must be there.
    pub(super) fn get(&mut self, slot: u32) -> &Arc<Header> {
        self.clock += 1;
        let cached = self
            .cached
            .get_mut(&slot)
            .expect("a header is loaded before it is used");
        // One that was used lately is not moved: the order needs not be exact.
        if cached.is_clean() && cached.used + (self.clean_max as u64 / 8) < self.clock {
            self.order.remove(&cached.used);
            cached.used = self.clock;
            self.order.insert(self.clock, slot);
        }
        &cached.header
    }

    /// Adds a header as it is on disk.
    pub(super) fn insert_clean(&mut self, extent: u32, slot: u32, header: Header) {
        self.insert(extent, slot, header, false);
        self.order.insert(self.clock, slot);
    }

    /// Adds the header of a fresh slot.
    pub(super) fn insert_dirty(&mut self, extent: u32, slot: u32, header: Header) {
        self.insert(extent, slot, header, true);
        self.dirty.insert(slot, Change::Whole);
    }

    fn insert(&mut self, extent: u32, slot: u32, header: Header, dirty: bool) {
        self.clock += 1;
        let cached = Cached {
            extent,
            header: Arc::new(header),
            dirty,
            in_checkpoint: false,
            used: self.clock,
        };
        let before = self.cached.insert(slot, cached);
        assert!(before.is_none(), "slot {slot} has one header");
    }

    /// The header, to be changed.
    pub(super) fn change(&mut self, slot: u32) -> &mut Header {
        self.dirty.insert(slot, Change::Whole);
        self.make_dirty(slot)
    }

    /// Blocks from position `first` on were written, and have these checksums.
    pub(super) fn set_written(&mut self, slot: u32, first: u64, checksums: &[u32]) {
        let change = self.dirty.entry(slot);
        if let Change::Written(blocks) = change.or_insert(Change::Written(BlockSet::EMPTY)) {
            *blocks = blocks.or(BlockSet::range(first, checksums.len() as u64));
        }
        self.make_dirty(slot).set_written(first, checksums);
    }

    fn make_dirty(&mut self, slot: u32) -> &mut Header {
        let cached = self
            .cached
            .get_mut(&slot)
            .expect("a header is loaded before it is changed");
        if cached.is_clean() {
            self.order.remove(&cached.used);
        }
        cached.dirty = true;
        Arc::make_mut(&mut cached.header)
    }

    /// Forgets the header of a slot that was given back.
    pub(super) fn remove(&mut self, slot: u32) {
        if let Some(remembered) = self.remembered.get_mut(slot as usize) {
            *remembered = Remembered::Nothing;
        }
        if let Some(cached) = self.cached.remove(&slot) {
            if cached.is_clean() {
                self.order.remove(&cached.used);
            }
            self.dirty.remove(&slot);
        }
    }

    /// Hands all changed headers to a checkpoint, in the order of the extents.
    pub(super) fn cut(&mut self) -> Vec<Changed> {
        let cuts = std::mem::take(&mut self.dirty)
            .into_iter()
            .map(|(slot, change)| {
                let cached = self.cached.get_mut(&slot).expect("dirty headers stay");
                assert!(
                    cached.dirty && !cached.in_checkpoint,
                    "one checkpoint at a time"
                );
                cached.dirty = false;
                cached.in_checkpoint = true;
                Changed {
                    extent: cached.extent,
                    slot,
                    header: cached.header.clone(),
                    change,
                }
            });
        let mut cuts: Vec<_> = cuts.collect();
        cuts.sort_unstable_by_key(|it| (it.extent, it.slot));
        cuts
    }

    /// The checkpoint that a header was handed to is over.
    pub(super) fn end_checkpoint(&mut self, slot: u32, durable: bool) {
        let Some(cached) = self.cached.get_mut(&slot) else {
            return;
        };
        assert!(cached.in_checkpoint, "slot {slot} is not used again before");
        cached.in_checkpoint = false;
        if !durable {
            cached.dirty = true;
            self.dirty.insert(slot, Change::Whole);
        } else if !cached.dirty {
            self.clock += 1;
            cached.used = self.clock;
            self.order.insert(self.clock, slot);
        }
    }

    /// Drops the least recently used clean headers above the bound, sparing those of extents that are `needed` now.
    pub(super) fn evict(&mut self, remembers: bool, needed: impl Fn(u32) -> bool) {
        while self.order.len() > self.clean_max {
            let mut order = self.order.iter();
            let Some((&used, &slot)) = order.find(|(_, it)| !needed(self.cached[it].extent)) else {
                return;
            };
            self.order.remove(&used);
            if let Some(cached) = self.cached.remove(&slot).filter(|_| remembers) {
                let length = self.remembered.len().max(slot as usize + 1);
                self.remembered.resize_with(length, Remembered::default);
                self.remembered[slot as usize] = match cached.header.cover() {
                    cover if cover.data == BlockSet::ALL => Remembered::AllWritten,
                    cover => Remembered::Some(Box::new(cover)),
                };
            }
        }
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.cached.len() * (size_of::<Header>() + 64)
            + self.order.len() * 16
            + self.remembered.len() * (size_of::<Remembered>() + size_of::<Cover>())
    }
}
