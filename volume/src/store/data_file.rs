//! Operations on the data file. Callers give offsets by slot (`data_offset`). Where the piece table has put a range in several places,
//! one operation becomes several, and completes with the last of them.

use super::{Job, VolumeStore};
use bytes::Bytes;
use isthmus_journal::{Disk, DiskOp, Done};
use smallvec::SmallVec;
use std::io;
use std::ops::Range;

/// An operation that has become several.
#[derive(Debug)]
pub(super) struct Split {
    job: Job,
    left: usize,
    /// What each has read; empty unless they are reads.
    read: Vec<Bytes>,
    failure: Option<io::Error>,
}

impl VolumeStore {
    pub(super) fn submit_read(&mut self, job: Job, offset: u64, length: u64) {
        let file = self.files.data;
        self.submit_runs(job, offset, length, |offset, bytes| DiskOp::Read {
            file,
            offset,
            length: bytes.len(),
        });
    }

    pub(super) fn submit_write(&mut self, job: Job, offset: u64, data: &Bytes) {
        let (file, length) = (self.files.data, data.len() as u64);
        self.submit_runs(job, offset, length, |offset, bytes| DiskOp::Write {
            file,
            offset,
            parts: [data.slice(bytes)].into(),
            durable: false,
        });
    }

    pub(super) fn submit_punch(&mut self, job: Job, offset: u64, length: u64) {
        let file = self.files.data;
        self.submit_runs(job, offset, length, |offset, bytes| DiskOp::Punch {
            file,
            offset,
            length: bytes.len() as u64,
        });
    }

    /// `op` gets a place in the file, and which of the range's bytes are there.
    fn submit_runs(
        &mut self,
        job: Job,
        offset: u64,
        length: u64,
        op: impl Fn(u64, Range<usize>) -> DiskOp,
    ) {
        let runs: SmallVec<[_; 2]> = self.pieces.runs(offset, length).collect();
        if let [(place, _)] = runs[..] {
            return self.submit(job, op(place, 0..length as usize));
        }
        let (number, mut at) = (self.next_ticket(), 0);
        let split = Split {
            job,
            left: runs.len(),
            read: Vec::new(),
            failure: None,
        };
        self.splits.insert(number, split);
        for (run, (place, length)) in runs.into_iter().enumerate() {
            let bytes = at..at + length as usize;
            at = bytes.end;
            self.submit(Job::Run { number, run }, op(place, bytes));
        }
    }

    pub(super) fn on_run(&mut self, number: u64, run: usize, result: io::Result<Done>) {
        let split = self.splits.get_mut(&number).expect("a run completes once");
        match result {
            Ok(Done::Read(bytes)) => {
                (split.read).resize(split.read.len().max(run + 1), Bytes::new());
                split.read[run] = bytes;
            }
            Ok(Done::Finished) => {}
            Err(error) => split.failure = split.failure.take().or(Some(error)),
        }
        split.left -= 1;
        if split.left > 0 {
            return;
        }
        let split = self.splits.remove(&number).expect("a run completes once");
        let result = match split.failure {
            Some(error) => Err(error),
            None if split.read.is_empty() => Ok(Done::Finished),
            None => Ok(Done::Read(split.read.concat().into())),
        };
        self.on_job(split.job, result);
    }

    pub(super) fn reserve_data<D: Disk>(
        &self,
        offset: u64,
        length: u64,
        disk: &mut D,
    ) -> io::Result<()> {
        let mut runs = self.pieces.runs(offset, length);
        runs.try_for_each(|(place, length)| disk.reserve(self.files.data, place, length))
    }

    pub(super) fn read_data_now<D: Disk>(
        &self,
        offset: u64,
        mut into: &mut [u8],
        disk: &mut D,
    ) -> io::Result<()> {
        for (place, length) in self.pieces.runs(offset, into.len() as u64) {
            let (run, rest) = into.split_at_mut(length as usize);
            disk.read_now(self.files.data, place, run)?;
            into = rest;
        }
        Ok(())
    }
}
