//! Reading within one extent: each block comes from the highest layer that has it.

use super::block_set::BlockSet;
use super::extent_queue::Part;
use super::format::{EXTENT_BLOCKS, data_offset};
use super::layers::{Cover, Layers};
use super::{Job, VolumeStore};
use isthmus_engine::BLOCK_BYTES;
use isthmus_journal::Done;
use std::io;

/// Above layer 0, runs of blocks up to so far apart are read in one go. Farther ones are not: a hundred layers would each be read whole.
const GAP_BLOCKS_MAX: u64 = 8;

/// A read of the disk for a part.
#[derive(Clone, Copy, Debug)]
pub(super) struct DataRead {
    extent: u32,
    slot: u32,
    ticket: u64,
    /// Which blocks count; others between them are read in passing.
    wanted: BlockSet,
    first: u64,
    count: u64,
    /// How many behind these are still to be read, one by one.
    behind: u64,
}

impl VolumeStore {
    pub(super) fn start_read(&mut self, extent: u32, part: Part) {
        let base = u64::from(extent) * EXTENT_BLOCKS;
        let (mut open, mut jobs) = (part.blocks(), 0);
        let hole = self.visible(extent, part.layers).1;
        let mut layers = Layers::new(hole.unwrap_or(part.layers.low), part.layers.high);
        while !open.is_empty()
            && let Some((layer, entry)) = { self.map.chain(extent, layers).next() }
        {
            let cover = self.headers.cover(entry.slot).expect("it was read");
            if cover.data.intersects(open) {
                let gap = if layer == 0 { u64::MAX } else { GAP_BLOCKS_MAX };
                jobs += self.read_slot(extent, entry.slot, part.ticket, open, gap);
            }
            open = open.without(cover.all());
            if layer == layers.low {
                break;
            }
            layers.high = layer - 1;
        }
        if hole.is_none() && part.layers.low > 0 {
            let reading = self.reading(part.ticket);
            (open.runs(0)).for_each(|(first, count)| reading.add_inherited(base + first, count));
        }
        match jobs {
            0 => self.end_part(extent, part.ticket, None),
            jobs => self.queue(extent).wait_for(part.ticket, jobs),
        }
    }

    /// Reads what the slot has of these blocks. Returns by how many reads.
    fn read_slot(&mut self, extent: u32, slot: u32, ticket: u64, open: BlockSet, gap: u64) -> u32 {
        let header = self.headers.get(slot);
        let (lost, wanted) = (header.lost.and(open), header.present.and(open));
        for at in lost.positions() {
            let block = u64::from(extent) * EXTENT_BLOCKS + at;
            self.reading(ticket).add_bad(block, None);
        }
        let mut jobs = 0;
        for (first, count) in wanted.runs(gap) {
            jobs += 1;
            self.read_data(DataRead {
                extent,
                slot,
                ticket,
                wanted,
                first,
                count,
                behind: 0,
            });
        }
        jobs
    }

    fn read_data(&mut self, read: DataRead) {
        let offset = data_offset(read.slot, read.first);
        self.submit_read(Job::Read(read), offset, read.count * BLOCK_BYTES);
    }

    pub(super) fn on_read(&mut self, read: DataRead, result: io::Result<Done>) {
        let DataRead { first, count, .. } = read;
        if result.is_err() && count > 1 {
            // One sector is enough to fail them all: only those that fail alone are bad.
            return self.read_data(DataRead {
                count: 1,
                behind: count - 1,
                ..read
            });
        }
        let header = self.headers.get(read.slot);
        let expected: Vec<Option<u32>> = (first..first + count)
            .map(|at| (read.wanted.contains(at)).then(|| header.checksums[at as usize]))
            .collect();
        let block = u64::from(read.extent) * EXTENT_BLOCKS + first;
        let reading = self.reading(read.ticket);
        match result {
            Ok(Done::Read(bytes)) => reading.add(block, &bytes, &expected),
            Ok(Done::Finished) => panic!("a read completes with what was read"),
            Err(_) if expected[0].is_some() => reading.add_bad(block, expected[0]),
            Err(_) => {}
        }
        if read.behind > 0 {
            return self.read_data(DataRead {
                first: first + count,
                count: 1,
                behind: read.behind - 1,
                ..read
            });
        }
        if self.queue(read.extent).end_job(read.ticket) {
            self.end_part(read.extent, read.ticket, None);
            self.list(read.extent);
        }
    }

    pub(super) fn find_status(&mut self, extent: u32, part: Part) {
        let (slots, hole) = self.visible(extent, part.layers);
        // Those that are not known lie under others, as far as this part goes.
        let covers = slots.filter_map(|(_, entry)| self.headers.cover(entry.slot));
        let cover =
            (covers.chain(hole.map(|_| Cover::CLEARED))).fold(Cover::default(), Cover::over);
        self.add_status(part.ticket, extent, cover);
        self.end_part(extent, part.ticket, None);
    }
}
