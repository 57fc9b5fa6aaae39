//! [`HeaderLog`]: blocks that were written since their extents' headers were (decision 69).
//!
//! A checkpoint after scattered writes would write a header page for each of them. It appends a short record for each block instead, to
//! pages in the map file. A header is read together with its records, and they are dropped when it is written whole again (*folded*).
//!
//! Invariant: each record of a mapped header is in a page of the log. So pages leave from the front, and only after their headers are folded.

use super::format::{Entry, Header, LogPage, Record};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The records of one header.
#[derive(Debug)]
struct Logged {
    extent: u32,
    entry: Entry,
    /// The number of the oldest page that has one of them.
    since: u64,
    /// Position and checksum, one for each block.
    blocks: Vec<(u8, u32)>,
}

/// The log's pages, and what they say by slot.
#[derive(Debug, Default)]
pub(super) struct HeaderLog {
    /// Oldest first.
    pages: VecDeque<LogPage>,
    /// The number of the first page. Numbers are not stored.
    first: u64,
    by_slot: BTreeMap<u32, Logged>,
    by_age: BTreeSet<(u64, u32)>,
    records: usize,
}

impl HeaderLog {
    pub(super) fn pages(&self) -> &VecDeque<LogPage> {
        &self.pages
    }

    /// Adds a page with these records. They replace those of an earlier header of the same slot.
    pub(super) fn append(&mut self, page: LogPage, records: &[Record]) {
        let since = self.first + self.pages.len() as u64;
        self.pages.push_back(page);
        for record in records {
            let (extent, entry) = (record.extent, record.entry);
            if self.find(extent, entry).is_none() {
                self.forget(entry.slot);
                self.by_age.insert((since, entry.slot));
            }
            let logged = self.by_slot.entry(entry.slot).or_insert(Logged {
                extent,
                entry,
                since,
                blocks: Vec::new(),
            });
            match (logged.blocks).binary_search_by_key(&record.block, |(block, _)| *block) {
                Ok(at) => logged.blocks[at].1 = record.checksum,
                Err(at) => {
                    logged.blocks.insert(at, (record.block, record.checksum));
                    self.records += 1;
                }
            }
        }
    }

    fn find(&self, extent: u32, entry: Entry) -> Option<&Logged> {
        (self.by_slot.get(&entry.slot)).filter(|it| (it.extent, it.entry) == (extent, entry))
    }

    /// Brings a header that was just read up to date.
    pub(super) fn apply(&self, extent: u32, entry: Entry, header: &mut Header) {
        for (block, checksum) in self.find(extent, entry).iter().flat_map(|it| &it.blocks) {
            header.set_written(u64::from(*block), &[*checksum]);
        }
    }

    /// Drops the records of a slot.
    pub(super) fn forget(&mut self, slot: u32) {
        if let Some(logged) = self.by_slot.remove(&slot) {
            self.by_age.remove(&(logged.since, slot));
            self.records -= logged.blocks.len();
        }
    }

    /// Drops the records of all headers that `is_mapped` does not know.
    pub(super) fn keep_only(&mut self, is_mapped: impl Fn(u32, Entry) -> bool) {
        let all = self.by_slot.values();
        let stale = all.filter(|it| !is_mapped(it.extent, it.entry));
        for slot in stale.map(|it| it.entry.slot).collect::<Vec<u32>>() {
            self.forget(slot);
        }
    }

    /// The headers that keep the log from shrinking to `pages_max`, oldest first.
    pub(super) fn overdue(&self, pages_max: usize) -> impl Iterator<Item = (u32, Entry)> {
        let excess = self.pages.len().saturating_sub(pages_max) as u64;
        let old = self.by_age.range(..(self.first + excess, 0));
        old.map(|(_, slot)| &self.by_slot[slot])
            .map(|it| (it.extent, it.entry))
    }

    /// Takes the pages off the front that no header needs.
    pub(super) fn take_unneeded(&mut self) -> impl Iterator<Item = LogPage> {
        let needed = self.by_age.first().map_or(u64::MAX, |(since, _)| *since);
        let count = (needed - self.first).min(self.pages.len() as u64);
        self.first += count;
        self.pages.drain(..count as usize)
    }

    /// Takes the pages of a checkpoint that has failed. The caller has forgotten the slots that they name.
    pub(super) fn take_failed(&mut self, generation: u64) -> impl Iterator<Item = LogPage> {
        let kept = self.pages.partition_point(|it| it.generation != generation);
        self.pages.drain(kept..)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.pages.len() * size_of::<LogPage>()
            + self.by_slot.len() * (size_of::<Logged>() + 64)
            + self.records * 12
    }
}
