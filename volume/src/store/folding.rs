//! Which changed headers a checkpoint logs and which it writes whole, and the folding that keeps the log short (decision 69).

use super::block_set::BlockSet;
use super::format::{Entry, LOG_RECORDS, LogPage, PIECE_BLOCKS, ROOT_LOG_BYTES, Record};
use super::header_cache::{Change, Changed};
use super::{CLEAN_HEADERS_MIN, DIRTY_HEADERS_WANTED_MAX, VolumeStore};
use bytes::Bytes;
use isthmus_journal::Disk;
use std::collections::{BTreeSet, VecDeque};

/// A header with more written blocks is written whole.
const BLOCKS_LOGGED_MAX: u64 = 16;
// So a checkpoint that exchanges pieces syncs `map` with the piece table, and `headers` with its length for every slot that the table names.
const _: () = assert!(BLOCKS_LOGGED_MAX < PIECE_BLOCKS);
/// The log's length in records: for each slot in use, and at most for each header that may be cached. Scattered writes fold each header once
/// in the time in which the log is filled.
const RECORDS_A_SLOT: usize = 32;
const RECORDS_A_CACHED_HEADER: usize = 4;
/// Its length in pages at most. Opening reads them all.
const PAGES_MAX: usize = 4096;
/// By so many pages it may exceed its length while folding is behind. Beyond that, headers are written whole.
const PAGES_BEHIND_MAX: usize = 512;
/// Headers that are folded by one checkpoint at most, so that they alone never call for the next.
const FOLDS_MAX: usize = DIRTY_HEADERS_WANTED_MAX / 4;
/// Headers that are read at a time in order to be folded.
const LOADS_MAX: usize = 8;

/// How a store keeps its extents' headers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HeaderPolicy {
    /// Unchanged headers in memory, each for 1 MiB of data. Those of 4 GiB are kept in any case.
    pub cached_max: usize,
    /// A checkpoint uses the log if that spares it at least so many headers. `None`: never, so that versions before 0.3 can open the store.
    pub logs_from: Option<usize>,
}

/// The headers that the next checkpoint is to fold.
#[derive(Debug, Default)]
pub(super) struct Folding {
    due: VecDeque<(u32, Entry)>,
    /// The slots of those that are being read.
    loading: BTreeSet<u32>,
    /// Of those that could not be. They are folded if something else reads them.
    unreadable: BTreeSet<u32>,
}

impl Folding {
    /// A header's read is over. Returns whether it was read in order to be folded.
    pub(super) fn end_load(&mut self, slot: u32, has_failed: bool) -> bool {
        let was_ours = self.loading.remove(&slot);
        match has_failed {
            true => self.unreadable.extend(was_ours.then_some(slot)),
            false => _ = self.unreadable.remove(&slot),
        }
        was_ours
    }
}

/// A page that a checkpoint adds to the log, and its content.
pub(super) type Appended = (LogPage, Bytes);

impl VolumeStore {
    /// Sets how headers are kept from now on.
    pub fn set_header_policy(&mut self, policy: HeaderPolicy) {
        self.logs_from = policy.logs_from;
        self.headers.clean_max = policy.cached_max.max(CLEAN_HEADERS_MIN);
        self.evict_headers();
    }

    /// Pages in the log of header changes.
    #[must_use]
    pub fn header_log_pages(&self) -> usize {
        self.log.pages().len()
    }

    fn log_pages_wanted(&self) -> usize {
        let by_slots = self.map.mapped() as usize * RECORDS_A_SLOT;
        let records = by_slots.min(self.headers.clean_max * RECORDS_A_CACHED_HEADER);
        records.div_ceil(LOG_RECORDS).min(PAGES_MAX)
    }

    /// Logs what it can of the changed headers, and gives the others back, which are to be written whole.
    pub(super) fn log_headers<D: Disk>(
        &mut self,
        changed: Vec<Changed>,
        generation: u64,
        disk: &mut D,
    ) -> (Vec<Appended>, Vec<Changed>) {
        let (mut logged, mut whole): (Vec<Changed>, Vec<Changed>) =
            (changed.into_iter()).partition(|it| !blocks_to_log(it).is_empty());
        let records: Vec<Record> = logged.iter().flat_map(|it| self.records_of(it)).collect();
        let pages = records.len().div_ceil(LOG_RECORDS);
        let is_logged = self.logs_from.is_some_and(|min| logged.len() >= min)
            && self.header_log_pages() + pages <= self.log_pages_wanted() + PAGES_BEHIND_MAX
            && self.starving.tickets.is_empty()
            && self.make_room_to_list(pages * ROOT_LOG_BYTES, disk).is_ok()
            && self.make_room_for_log(pages as u32, disk).is_ok();
        if !is_logged {
            whole.append(&mut logged);
            whole.sort_unstable_by_key(|it| (it.extent, it.slot));
        }
        whole.iter().for_each(|it| self.log.forget(it.slot));
        let mut appended = Vec::new();
        for records in records.chunks(LOG_RECORDS).filter(|_| is_logged) {
            let page = LogPage {
                location: self.map.take_location(),
                generation,
            };
            self.log.append(page, records);
            appended.push((page, page.encode(self.spec.volume, records)));
        }
        (self.map).give_locations(self.log.take_unneeded().map(|page| page.location));
        (appended, whole)
    }

    fn records_of(&self, changed: &Changed) -> impl Iterator<Item = Record> {
        let found = self.map.find(changed.extent, changed.slot);
        let (_, entry) = found.expect("a slot with a header is mapped");
        blocks_to_log(changed).positions().map(move |at| Record {
            extent: changed.extent,
            entry,
            block: at as u8,
            checksum: changed.header.checksums[at as usize],
        })
    }

    /// A checkpoint is durable: chooses the headers for the next one.
    pub(super) fn plan_folding(&mut self) {
        let overdue = self.log.overdue(self.log_pages_wanted());
        self.folding.due = overdue.take(FOLDS_MAX).collect();
    }

    /// Marks the chosen headers as changed, and reads those that are not in memory.
    pub(super) fn step_folding(&mut self) {
        while self.folding.loading.len() < LOADS_MAX
            && let Some((extent, entry)) = self.folding.due.pop_front()
        {
            if self.map.find(extent, entry.slot).map(|(_, it)| it) != Some(entry) {
                self.log.forget(entry.slot);
                self.folding.unreadable.remove(&entry.slot);
            } else if self.headers.contains(entry.slot) {
                self.headers.change(entry.slot);
            } else if !self.active.contains_key(&extent)
                && !self.folding.unreadable.contains(&entry.slot)
            {
                // A busy extent is chosen again after the next checkpoint.
                self.active.entry(extent).or_default();
                self.folding.loading.insert(entry.slot);
                self.load_header(extent, entry);
            }
        }
    }

    /// A checkpoint is being cut, after which the chosen entries are out of date.
    pub(super) fn end_folding(&mut self) {
        self.folding.due.clear();
    }
}

fn blocks_to_log(changed: &Changed) -> BlockSet {
    match changed.change {
        Change::Written(blocks) if blocks.count() <= BLOCKS_LOGGED_MAX => blocks,
        _ => BlockSet::EMPTY,
    }
}
