//! After a failed sync Linux takes pages for written that are not: they can be read, and no later sync writes them.

use bytes::Bytes;
use isthmus_journal::{Disk, DiskBusy, DiskOp, Done, FileId, Journal, OpId, Shape, StreamId};
use isthmus_simulated_disk::SimulatedDisk;
use std::collections::BTreeMap;
use std::io;

const PAGE: usize = 4096;

/// A disk on which that happens to every write that is only held.
struct Forgetful {
    device: SimulatedDisk,
    ids: BTreeMap<String, FileId>,
    cached: BTreeMap<(FileId, u64), Vec<u8>>,
}

impl Disk for Forgetful {
    fn open(&mut self, path: &str) -> io::Result<FileId> {
        let file = self.device.open(path)?;
        Ok(*self.ids.entry(path.to_owned()).or_insert(file))
    }
    fn create(&mut self, path: &str, bytes: u64, reserve: bool) -> io::Result<FileId> {
        self.device.create(path, bytes, reserve)
    }
    fn resize(&mut self, file: FileId, bytes: u64, reserve: bool) -> io::Result<()> {
        self.device.resize(file, bytes, reserve)
    }
    fn reserve(&mut self, file: FileId, offset: u64, bytes: u64) -> io::Result<()> {
        self.device.reserve(file, offset, bytes)
    }
    fn length(&mut self, file: FileId) -> io::Result<u64> {
        self.device.length(file)
    }
    fn remove(&mut self, path: &str) -> io::Result<()> {
        self.device.remove(path)
    }
    fn list(&mut self, folder: &str) -> io::Result<Vec<String>> {
        self.device.list(folder)
    }
    fn read_now(&mut self, file: FileId, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.device.read_now(file, offset, buffer)?;
        for (page, at) in buffer.chunks_mut(PAGE).zip((offset..).step_by(PAGE)) {
            if let Some(cached) = self.cached.get(&(file, at)) {
                page.copy_from_slice(cached);
            }
        }
        Ok(())
    }
    fn write_now(&mut self, file: FileId, offset: u64, data: &[u8]) -> io::Result<()> {
        self.device.write_now(file, offset, data)
    }
    fn write_again(&mut self, file: FileId, offset: u64, length: usize) -> io::Result<()> {
        let mut bytes = vec![0; length];
        self.read_now(file, offset, &mut bytes)?;
        self.write_now(file, offset, &bytes)
    }
    fn submit(&mut self, _: OpId, op: DiskOp) -> Result<(), DiskBusy> {
        if let DiskOp::Write {
            file,
            offset,
            parts,
            ..
        } = op
        {
            for (page, at) in parts.concat().chunks(PAGE).zip((offset..).step_by(PAGE)) {
                self.cached.insert((file, at), page.to_vec());
            }
        }
        Ok(())
    }
    fn completed(&mut self, _: &mut Vec<(OpId, io::Result<Done>)>) {}
}

fn open(disk: &mut impl Disk) -> (Journal, usize) {
    let mut found = 0;
    let journal = Journal::open(disk, "journal", 1, &mut |_, _, _| found += 1);
    (journal.expect("it opens"), found)
}

#[test]
fn what_a_restart_finds_only_in_the_cache_survives_the_next_loss_of_power() {
    let mut disk = Forgetful {
        device: SimulatedDisk::new(1),
        ids: BTreeMap::new(),
        cached: BTreeMap::new(),
    };
    let shape = Shape {
        segment_bytes: 256 << 10,
        segments: 4,
    };
    Journal::format(&mut disk, "journal", shape, 7).unwrap();
    let (mut journal, _) = open(&mut disk);
    let record = Bytes::from(vec![0xab; 3 * PAGE]);
    journal.append_to_be_held(StreamId(1), &[record]).unwrap();
    journal.step(&mut disk);
    assert_eq!(open(&mut disk).1, 1, "the restart counts it as durable");
    disk.device.crash();
    assert_eq!(open(&mut disk.device).1, 1);
}
