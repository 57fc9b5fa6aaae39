//! What an operation does within one extent: when it starts, which headers it waits for, and how it ends.

use super::block_set::BlockSet;
use super::extent_queue::{ExtentQueue, Part, PartKind};
use super::format::{EXTENT_BLOCKS, Entry, Header, PAGE_BYTES};
use super::layers::Cover;
use super::{Job, Steps, VolumeStore};
use isthmus_journal::{Disk, DiskOp, Done};
use std::io;

/// Headers of one extent that are read at once: a block may lie under a thousand layers, or in the first.
const LOADS_MAX: usize = 16;

impl VolumeStore {
    pub(super) fn queue(&mut self, extent: u32) -> &mut ExtentQueue {
        let queue = self.active.get_mut(&extent);
        queue.expect("an extent is active while it is listed, or something runs in it")
    }

    /// Starts what may start in an extent.
    pub(super) fn look_at<D: Disk>(
        &mut self,
        extent: u32,
        expected: &dyn Fn(u64) -> Steps,
        disk: &mut D,
    ) {
        loop {
            let started = self.queue(extent).start();
            if started.is_empty() {
                break;
            }
            for part in started {
                self.start(extent, part, expected, disk);
            }
        }
        self.queue(extent).listed = false;
        if self.active[&extent].has_waiting() {
            self.spill_extent(extent);
        }
        if self.active[&extent].holds_up_others() {
            self.hurried = true;
        }
        if self.active[&extent].is_idle() {
            self.active.remove(&extent);
        }
    }

    /// Puts the extent on the list of those to look at.
    pub(super) fn list(&mut self, extent: u32) {
        if !std::mem::replace(&mut self.queue(extent).listed, true) {
            self.listed.push_back(extent);
        }
    }

    fn start<D: Disk>(
        &mut self,
        extent: u32,
        part: Part,
        expected: &dyn Fn(u64) -> Steps,
        disk: &mut D,
    ) {
        if part.kind == PartKind::Write && self.hold(extent, part) {
            return;
        }
        if self.active[&extent].loading > 0 {
            return self.queue(extent).pause(part);
        }
        let missing = self.missing_headers(extent, &part);
        if !missing.is_empty() {
            missing
                .into_iter()
                .for_each(|entry| self.load_header(extent, entry));
            return self.queue(extent).pause(part);
        }
        if self.postpone(extent, part, disk) {
            return;
        }
        match part.kind {
            PartKind::Read => self.start_read(extent, part),
            PartKind::Status => self.find_status(extent, part),
            PartKind::Measure => self.measure_extent(extent, part),
            PartKind::Write => self.start_write(extent, part, expected, disk),
            PartKind::Clear => self.clear_blocks(extent, part, disk),
            PartKind::Discard => self.discard_extent(extent, part),
            PartKind::Merge => self.merge_extent(extent, part, disk),
        }
    }

    /// The slots whose headers have to be read before the part can go on.
    fn missing_headers(&self, extent: u32, part: &Part) -> Vec<Entry> {
        let is_missing = |entry: &Entry| !self.headers.contains(entry.slot);
        let slots = self.visible(extent, part.layers).0.map(|(_, entry)| entry);
        match part.kind {
            PartKind::Discard => Vec::new(),
            PartKind::Clear if self.is_whole(extent, part) => Vec::new(),
            PartKind::Write | PartKind::Clear => slots.take(1).filter(is_missing).collect(),
            PartKind::Merge => slots.take(2).filter(is_missing).collect(),
            PartKind::Measure => (self.map.chain(extent, part.layers).map(|(_, entry)| entry))
                .filter(|entry| self.headers.cover(entry.slot).is_none())
                .take(LOADS_MAX)
                .collect(),
            PartKind::Read | PartKind::Status => {
                let (mut missing, mut open) = (Vec::new(), part.blocks());
                for entry in slots {
                    let cover = self.headers.cover(entry.slot);
                    let is_read =
                        |cover: Cover| part.kind == PartKind::Read && cover.data.intersects(open);
                    if cover.is_none_or(is_read) && is_missing(&entry) {
                        missing.push(entry);
                    }
                    open = open.without(cover.unwrap_or_default().all());
                    if open.is_empty() || missing.len() == LOADS_MAX {
                        break;
                    }
                }
                missing
            }
        }
    }

    /// Whether the part has all blocks of its extent that lie in the volume.
    pub(super) fn is_whole(&self, extent: u32, part: &Part) -> bool {
        let size = (self.spec.blocks - u64::from(extent) * EXTENT_BLOCKS).min(EXTENT_BLOCKS);
        part.first == 0 && part.count == size
    }

    pub(super) fn load_header(&mut self, extent: u32, entry: Entry) {
        self.queue(extent).loading += 1;
        let op = DiskOp::Read {
            file: self.files.headers,
            offset: header_offset(entry.slot, entry.stamp.copy()),
            length: PAGE_BYTES,
        };
        self.submit(Job::LoadHeader { extent, entry }, op);
    }

    pub(super) fn on_header_loaded(&mut self, extent: u32, entry: Entry, result: io::Result<Done>) {
        self.queue(extent).loading -= 1;
        assert!(
            self.map.find(extent, entry.slot).is_some(),
            "extent {extent} keeps its slot while its header is read"
        );
        let is_to_fold = self.folding.end_load(entry.slot, result.is_err());
        match result {
            Ok(Done::Read(page)) => {
                // What a damaged header said is lost; each block is bad until it is written or cleared.
                let header = Header::decode(&page, self.spec.volume, extent, entry);
                let mut header = header.unwrap_or_else(|_| Header::all_lost());
                self.log.apply(extent, entry, &mut header);
                self.reserved
                    .add(entry.slot, Steps::holding(header.present));
                self.headers.insert_clean(extent, entry.slot, header);
                if is_to_fold {
                    self.headers.change(entry.slot);
                }
            }
            Ok(Done::Finished) => panic!("a read completes with what was read"),
            // What waits may not need this header. If it does, it reads it itself.
            Err(_) if is_to_fold => {}
            Err(error) => {
                // A write must not wait for ever to hear of its space: it shall meet this error itself.
                self.reserved.set(entry.slot, Steps::ALL);
                self.reserved.unreadable.insert(entry.slot);
                self.give_up_waiting(extent, &error);
            }
        }
        self.list(extent);
    }

    /// Ends all parts that wait for a header that can't be read now; later operations try again.
    fn give_up_waiting(&mut self, extent: u32, error: &io::Error) {
        for part in self.queue(extent).give_up_waiting() {
            let mut failure = None;
            match part.kind {
                PartKind::Read => {
                    let base = u64::from(extent) * EXTENT_BLOCKS + part.first;
                    let reading = self.reading(part.ticket);
                    (base..base + part.count).for_each(|block| reading.add_bad(block, None));
                }
                PartKind::Status => {
                    let cover = Cover {
                        data: BlockSet::ALL,
                        cleared: BlockSet::EMPTY,
                    };
                    self.add_status(part.ticket, extent, cover);
                }
                PartKind::Measure => {}
                PartKind::Write | PartKind::Clear | PartKind::Discard | PartKind::Merge => {
                    failure = Some(io::Error::new(error.kind(), error.to_string()));
                }
            }
            self.finish_part(part.ticket, failure);
        }
    }

    /// Ends a running part, and gives the slot back that it was about when nothing is left in it.
    pub(super) fn end_part(&mut self, extent: u32, ticket: u64, failure: Option<io::Error>) {
        let part = self.queue(extent).complete(ticket);
        if !self.active[&extent].is_writing()
            && let (layer, Some(entry)) = self.target(extent, part.layers)
            && self.headers.contains(entry.slot)
            && self.headers.get(entry.slot).is_empty()
        {
            self.release(layer, extent, entry);
        }
        self.finish_part(ticket, failure);
    }

    pub(super) fn release(&mut self, layer: u32, extent: u32, entry: Entry) {
        assert_eq!(self.map.get(layer, extent), Some(entry), "extent {extent}");
        self.headers.remove(entry.slot);
        self.map.set(layer, extent, None);
        self.give_back(entry);
    }
}

/// Where a copy of a slot's header is.
pub(super) fn header_offset(slot: u32, copy: u32) -> u64 {
    (u64::from(slot) * 2 + u64::from(copy)) * PAGE_BYTES as u64
}
