//! Keeps the writes to a read-only volume in memory, and shows them in later reads.
//!
//! A snapshot of a mounted file system has a dirty journal, which even a read-only mount must replay to show all synced files. Each
//! machine replays it into its own overlay, so the volume stays unchanged, and readers need not coordinate.

use super::{Action, Done, EIO};
use parking_lot::Mutex;
use rustix::fs::{FallocateFlags, MemfdFlags};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::sync::Arc;

/// The largest log that XFS has. The largest usual journal of ext4 is half of that.
const BYTES_MAX: u64 = 2 << 30;

pub(super) struct Overlay {
    /// The changed bytes, at their offsets in the volume.
    file: File,
    /// The ends of the changed ranges, by their starts. No two touch.
    ranges: Mutex<BTreeMap<u64, u64>>,
}

impl Overlay {
    pub(super) fn new() -> io::Result<Overlay> {
        let file = File::from(rustix::fs::memfd_create("overlay", MemfdFlags::CLOEXEC)?);
        file.set_len(i64::MAX.cast_unsigned())?;
        let ranges = Mutex::default();
        Ok(Overlay { file, ranges })
    }

    /// Takes any request but a read.
    pub(super) fn change(&self, action: &Action, offset: u64) -> Result<Vec<u8>, i32> {
        let mut ranges = self.ranges.lock();
        let (mut start, mut end) = (offset, offset + self.store(action, offset).map_err(number)?);
        if start < end {
            while let Some((&from, &to)) =
                ranges.range(..=end).next_back().filter(|it| *it.1 >= start)
            {
                ranges.remove(&from);
                (start, end) = (start.min(from), end.max(to));
            }
            ranges.insert(start, end);
        }
        Ok(Vec::new())
    }

    /// Returns how many bytes have changed.
    fn store(&self, action: &Action, offset: u64) -> io::Result<u64> {
        match action {
            Action::Write(_) if self.file.metadata()?.blocks() * 512 >= BYTES_MAX => {
                Err(rustix::io::Errno::NOSPC.into())
            }
            Action::Write(data) => {
                (self.file.write_all_at(data, offset)).map(|()| data.len() as u64)
            }
            Action::Zero(bytes @ 1..) => {
                let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
                rustix::fs::fallocate(&self.file, flags, offset, u64::from(*bytes))?;
                Ok(u64::from(*bytes))
            }
            Action::Zero(0) | Action::Read(_) | Action::Flush => Ok(0),
        }
    }

    /// Lays the changes over the result of a read, before `done` gets it.
    pub(super) fn after_read(self: &Arc<Self>, offset: u64, done: Done) -> Done {
        let overlay = Arc::clone(self);
        Box::new(move |read| done(read.and_then(|it| overlay.patch(offset, it).map_err(number))))
    }

    fn patch(&self, offset: u64, mut data: Vec<u8>) -> io::Result<Vec<u8>> {
        let (ranges, end) = (self.ranges.lock(), offset + data.len() as u64);
        for (&from, &to) in ranges.range(..end).rev().take_while(|it| *it.1 > offset) {
            let (from, to) = (from.max(offset), to.min(end));
            let part = &mut data[(from - offset) as usize..(to - offset) as usize];
            self.file.read_exact_at(part, from)?;
        }
        Ok(data)
    }
}

fn number(error: io::Error) -> i32 {
    error.raw_os_error().unwrap_or(EIO)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_shows_the_newest_change_of_each_byte() {
        let (overlay, mut model, mut seed) = (Overlay::new().unwrap(), vec![0xff; 256], 1_u64);
        let mut next = |below: u64| {
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            ((seed >> 33) % below) as usize
        };
        for round in 1..40 {
            let (at, bytes) = (next(240), next(16));
            let (action, byte) = match round % 3 {
                0 => (Action::Zero(bytes as u32), 0),
                _ => (Action::Write(vec![round; bytes].into()), round),
            };
            overlay.change(&action, at as u64).unwrap();
            model[at..at + bytes].fill(byte);
            for (at, bytes) in [(0, 256), (next(200), next(56))] {
                let read = overlay.patch(at as u64, vec![0xff; bytes]).unwrap();
                assert_eq!(read, model[at..at + bytes], "round {round}");
            }
        }
    }
}
