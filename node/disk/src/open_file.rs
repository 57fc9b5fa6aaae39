//! One open file: how it is read, written, synced and punched, on the caller's thread or a worker's.

use crate::aligned::{ALIGNMENT, AlignedBuffer};
use bytes::Bytes;
use rustix::fs::{
    Advice, FallocateFlags, OFlags, SeekFrom, fadvise, fallocate, fcntl_setfl, fdatasync, seek,
};
use rustix::io::{Errno, ReadWriteFlags, preadv2, pwritev};
use smallvec::SmallVec;
use std::fs::File;
use std::io::{self, IoSlice, IoSliceMut};
use std::num::NonZeroU64;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::SystemTime;

/// Parts handed to the kernel in one call; Linux takes at most 1024.
const PARTS_A_CALL_MAX: usize = 256;

/// Bytes handed to the kernel in one buffered write. The kernel keeps what comes in one call in one piece of its cache, and ext4 walks
/// over all 4 KiB blocks of that piece at every later write into it: 30 us for a block in a piece of 1 MiB.
const BYTES_A_CALL_MAX: usize = 64 << 10;

/// Bytes with which the device is let begin at once, of those that wait for a sync. Left to the sync, they are thousands of writes in one go,
/// behind which the journal's wait for milliseconds; behind these few they hardly do.
const BEGUN_AT_ONCE: u64 = 1 << 20;
/// What a write counts for at least: a short one keeps the device busy for as long as one of this length.
const BEGUN_FOR_EACH: u64 = 128 << 10;

/// The name of the file with a volume's blocks. Only syncs make it durable, so its direct descriptor serves `bypass`.
const DATA_FILE: &str = "data";

/// The largest page of a supported kernel.
const PAGE_BYTES_MAX: u64 = 64 << 10;

/// What came of an attempt that must not wait for the device.
#[derive(Debug)]
pub(crate) enum Attempt<T> {
    /// Done.
    Finished(T),
    /// Not possible without waiting; a worker has to do it.
    WouldWait,
}

/// Parts of a write, and how far it has got.
struct Unwritten<'a> {
    parts: &'a [Bytes],
    /// Bytes of the first part that are written.
    skip: usize,
}

impl<'a> Unwritten<'a> {
    fn of(parts: &'a [Bytes]) -> Unwritten<'a> {
        Unwritten { parts, skip: 0 }
    }

    /// What to write next; nothing when all is written.
    fn next_call(&self) -> SmallVec<[IoSlice<'a>; 4]> {
        let mut slices = SmallVec::new();
        let (mut bytes, mut skip) = (0, self.skip);
        for part in self.parts {
            let part = &part[std::mem::take(&mut skip)..];
            let part = &part[..part.len().min(BYTES_A_CALL_MAX - bytes)];
            bytes += part.len();
            if !part.is_empty() {
                slices.push(IoSlice::new(part));
            }
            if bytes == BYTES_A_CALL_MAX || slices.len() == PARTS_A_CALL_MAX {
                break;
            }
        }
        slices
    }

    fn advance(&mut self, count: usize) {
        self.skip += count;
        while let Some(first) = self.parts.first()
            && self.skip >= first.len()
        {
            self.skip -= first.len();
            self.parts = &self.parts[1..];
        }
    }
}

/// Tells a file from another one of its name: device, inode, and birth where that is kept, since inodes are used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Identity(u64, u64, Option<SystemTime>);

/// What an earlier process has written may be in the page cache only: it counts as a change, so that the first durable write covers it.
const CHANGED_AT_OPENING: u64 = 1;

/// A file of the data directory. All methods may be called from several threads at once.
#[derive(Debug)]
pub(crate) struct OpenFile {
    identity: Identity,
    buffered: File,
    /// Opened for direct writes, where the file system has them. They are synced, unless `is_data`.
    direct: Option<File>,
    is_data: bool,
    /// Cleared by the first direct write that the file system refuses for its form.
    direct_works: AtomicBool,
    /// Changes that are on their way to a worker, or with one.
    expected: AtomicU64,
    /// Unsynced changes (writes, punches) that have completed.
    changed: AtomicU64,
    /// The value of `changed` up to which a completed sync covers everything.
    synced: AtomicU64,
    /// Bytes written since the device was let begin last.
    not_begun: AtomicU64,
    /// A sync failed. The kernel may have dropped the pages and would report the next sync as good, so none is good again.
    sync_failed: AtomicBool,
}

impl OpenFile {
    /// Opens an existing file.
    pub(crate) fn open(path: &Path) -> io::Result<OpenFile> {
        let buffered = File::options().read(true).write(true).open(path)?;
        // Even a cached read would update the access time, which waits for the file system's journal, and so for a hung disk.
        // Only the file's owner may turn that off.
        let _ = fcntl_setfl(&buffered, OFlags::NOATIME);
        let metadata = buffered.metadata()?;
        if !metadata.is_file() {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("{} is not a regular file", path.display()),
            ));
        }
        let is_data = path.ends_with(DATA_FILE);
        let direct = File::options()
            .write(true)
            // Not rustix's `OFlags::DSYNC`: that is `O_SYNC`, which also makes the time of each write durable.
            .custom_flags(libc::O_DIRECT | if is_data { 0 } else { libc::O_DSYNC })
            .open(path)
            .ok();
        Ok(OpenFile {
            identity: Identity(metadata.dev(), metadata.ino(), metadata.created().ok()),
            buffered,
            direct,
            is_data,
            expected: AtomicU64::new(0),
            direct_works: AtomicBool::new(true),
            changed: AtomicU64::new(CHANGED_AT_OPENING),
            synced: AtomicU64::new(0),
            not_begun: AtomicU64::new(0),
            sync_failed: AtomicBool::new(false),
        })
    }

    pub(crate) fn identity(&self) -> Identity {
        self.identity
    }

    /// Waits for direct writes that a killed process has left at the device. The kernel frees that process's locks first, so such a
    /// write could otherwise land on newer data. On ext4 and XFS, `fallocate` waits for them. Within existing data it allocates nothing.
    /// A file whose first write is still at the device has allocated blocks but no data yet, and there it may allocate one more.
    pub(crate) fn wait_for_earlier_writes(&self) {
        let has_blocks = || self.buffered.metadata().is_ok_and(|it| it.blocks() > 0);
        let data = seek(&self.buffered, SeekFrom::Data(0)).ok();
        if let Some(offset) = data.or_else(|| has_blocks().then_some(0)) {
            // A full disk fails it only after the wait, and other errors show at the file's next use.
            let _ = retry_interrupted(|| {
                fallocate(&self.buffered, FallocateFlags::KEEP_SIZE, offset, 1)
            });
        }
    }

    /// Whether it was changed through these descriptors since its last sync.
    pub(crate) fn has_unsynced_changes(&self) -> bool {
        let changed = self.changed();
        changed > CHANGED_AT_OPENING && !self.is_synced(changed)
    }

    /// No sync is good from now on.
    pub(crate) fn note_failed_sync(&self) {
        self.sync_failed.store(true, Ordering::SeqCst);
    }

    /// The file, for reads through the page cache.
    pub(crate) fn buffered(&self) -> &File {
        &self.buffered
    }

    /// The file's length in bytes.
    pub(crate) fn length(&self) -> io::Result<u64> {
        Ok(self.buffered.metadata()?.len())
    }

    /// Fills `buffer` from `offset`; what lies past the end of the file is zeroes.
    pub(crate) fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        match self.read_with(offset, buffer, ReadWriteFlags::empty(), read_at)? {
            Attempt::Finished(()) => Ok(()),
            Attempt::WouldWait => Err(io::ErrorKind::WouldBlock.into()),
        }
    }

    /// As [`OpenFile::read`], but only from the page cache.
    pub(crate) fn read_cached(&self, offset: u64, buffer: &mut [u8]) -> io::Result<Attempt<()>> {
        self.read_with(offset, buffer, ReadWriteFlags::NOWAIT, read_at)
    }

    fn read_with(
        &self,
        offset: u64,
        buffer: &mut [u8],
        flags: ReadWriteFlags,
        call: impl Fn(&File, &mut [IoSliceMut<'_>], u64, ReadWriteFlags) -> rustix::io::Result<usize>,
    ) -> io::Result<Attempt<()>> {
        let mut filled = 0;
        while filled < buffer.len() {
            let mut rest = [IoSliceMut::new(&mut buffer[filled..])];
            let position = end_of(offset, filled)?;
            match call(&self.buffered, &mut rest, position, flags) {
                // Linux 5.9 and 5.10 also say so in the middle of a file (preadv2(2), BUGS).
                Ok(0) if !flags.is_empty() && position < self.length()? => {
                    return Ok(Attempt::WouldWait);
                }
                Ok(0) => {
                    buffer[filled..].fill(0);
                    break;
                }
                Ok(count) => filled += count,
                Err(Errno::INTR) => {}
                Err(error) if would_wait(error, flags) => return Ok(Attempt::WouldWait),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(Attempt::Finished(()))
    }

    /// Writes the parts one behind the other into the page cache.
    pub(crate) fn write(&self, offset: u64, parts: &[Bytes]) -> io::Result<()> {
        let mut written = 0;
        let mut left = Unwritten::of(parts);
        loop {
            let slices = left.next_call();
            if slices.is_empty() {
                self.note_change();
                return Ok(());
            }
            match pwritev(&self.buffered, &slices, end_of(offset, written)?) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(count) => {
                    written += count;
                    left.advance(count);
                }
                Err(Errno::INTR) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// As [`OpenFile::write`], for bytes that are to be durable by a later sync: once there are some, the device is let begin with them.
    pub(crate) fn write_ahead(&self, offset: u64, parts: &[Bytes]) -> io::Result<()> {
        self.write(offset, parts)?;
        let length: u64 = parts.iter().map(|part| part.len() as u64).sum();
        let bytes = length.max(BEGUN_FOR_EACH);
        if self.not_begun.fetch_add(bytes, Ordering::Relaxed) + bytes >= BEGUN_AT_ONCE {
            self.not_begun.store(0, Ordering::Relaxed);
            self.begin();
        }
        Ok(())
    }

    /// Lets the device begin with all that only the page cache has, and does not wait for it. Nothing is durable by that.
    fn begin(&self) {
        let flags = libc::SYNC_FILE_RANGE_WRITE;
        // SAFETY: it gets a descriptor, which is open as long as `self`, and no memory.
        let result = unsafe { libc::sync_file_range(self.buffered.as_raw_fd(), 0, 0, flags) };
        if result == 0 {
            return;
        }
        match io::Error::last_os_error().raw_os_error() {
            // Not to be had here: the sync does it all.
            Some(libc::ENOSYS | libc::EPERM | libc::EINVAL | libc::EOPNOTSUPP) => {}
            // As of a failed sync: the kernel may say it only once.
            _ => self.note_failed_sync(),
        }
    }

    /// Writes the parts so that they, and everything that completed before on this file, are on stable storage.
    pub(crate) fn write_durably(
        &self,
        offset: u64,
        parts: &[Bytes],
        buffer: &mut AlignedBuffer,
    ) -> io::Result<()> {
        self.check_syncs()?;
        let completed_before = self.changed();
        if self.write_direct(offset, parts, buffer)? {
            if !self.is_synced(completed_before) {
                self.sync()?;
            }
            return self.check_syncs();
        }
        self.write(offset, parts)?;
        self.sync().inspect_err(|_| {
            // The next process must not find in the cache what never reached the device.
            // The kernel drops only whole pages, which have up to 64 KiB on arm64.
            let length: u64 = parts.iter().map(|part| part.len() as u64).sum();
            let start = offset - offset % PAGE_BYTES_MAX;
            let end = (offset + length).next_multiple_of(PAGE_BYTES_MAX);
            let length = NonZeroU64::new(end - start);
            let _ = fadvise(&self.buffered, start, length, Advice::DontNeed);
        })
    }

    /// The file for direct, synced writes, where file system, offset and length allow one.
    pub(crate) fn direct_for(&self, offset: u64, length: usize) -> Option<&File> {
        self.direct_if_aligned(offset, length)
            .filter(|_| !self.is_data)
    }

    /// The same for direct writes that are not synced. The caller reports each with [`OpenFile::note_change`].
    pub(crate) fn bypass_for(&self, offset: u64, length: usize) -> Option<&File> {
        self.direct_if_aligned(offset, length)
            .filter(|_| self.is_data)
    }

    fn direct_if_aligned(&self, offset: u64, length: usize) -> Option<&File> {
        let aligned = offset.is_multiple_of(ALIGNMENT as u64) && length.is_multiple_of(ALIGNMENT);
        let works = self.direct_works.load(Ordering::Relaxed);
        self.direct.as_ref().filter(|_| aligned && works)
    }

    /// The file system refuses direct writes for their form.
    pub(crate) fn give_direct_up(&self) {
        self.direct_works.store(false, Ordering::Relaxed);
    }

    /// A direct, synced write, where one is possible; false where it isn't.
    fn write_direct(
        &self,
        offset: u64,
        parts: &[Bytes],
        buffer: &mut AlignedBuffer,
    ) -> io::Result<bool> {
        let length: usize = parts.iter().map(Bytes::len).sum();
        let Some(direct) = self.direct_for(offset, length) else {
            return Ok(false);
        };
        match direct.write_all_at(buffer.gather(parts), offset) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => {
                self.give_direct_up();
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// A change has completed that only a sync makes durable.
    pub(crate) fn note_change(&self) {
        self.changed.fetch_add(1, Ordering::SeqCst);
    }

    /// A worker is going to change the file, and then to call [`OpenFile::end_expected_change`].
    pub(crate) fn expect_change(&self) {
        self.expected.fetch_add(1, Ordering::SeqCst);
    }

    pub(crate) fn end_expected_change(&self) {
        let before = self.expected.fetch_sub(1, Ordering::SeqCst);
        assert!(before > 0, "each change of a worker was expected");
    }

    pub(crate) fn expects_changes(&self) -> bool {
        self.expected.load(Ordering::SeqCst) > 0
    }

    /// Buffered changes that have completed so far.
    pub(crate) fn changed(&self) -> u64 {
        self.changed.load(Ordering::SeqCst)
    }

    /// Whether a completed sync covers the first `changed` buffered changes.
    pub(crate) fn is_synced(&self, changed: u64) -> bool {
        self.synced.load(Ordering::SeqCst) >= changed
    }

    /// Makes every change that completed before the call durable.
    pub(crate) fn sync(&self) -> io::Result<()> {
        self.check_syncs()?;
        let completed_before = self.changed();
        if let Err(error) = fdatasync(&self.buffered) {
            self.note_failed_sync();
            return Err(error.into());
        }
        self.check_syncs()?;
        self.synced.fetch_max(completed_before, Ordering::SeqCst);
        Ok(())
    }

    /// Fails once a sync of this file has failed.
    pub(crate) fn check_syncs(&self) -> io::Result<()> {
        if self.sync_failed.load(Ordering::SeqCst) {
            return Err(io::Error::other(
                "an earlier sync of this file failed, so its contents are unknown; durable writes to it fail until the node is restarted",
            ));
        }
        Ok(())
    }

    /// Gives the space of a range back; it reads as zeroes afterwards.
    pub(crate) fn punch(&self, offset: u64, length: u64) -> io::Result<()> {
        let end = offset
            .checked_add(length)
            .ok_or(io::ErrorKind::InvalidInput)?;
        if length == 0 {
            return Ok(());
        }
        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        match retry_interrupted(|| fallocate(&self.buffered, flags, offset, length)) {
            Ok(()) => {}
            // No holes on this file system: the content must be the same all the same.
            Err(Errno::OPNOTSUPP) => self.write_zeroes(offset, end.min(self.length()?))?,
            Err(error) => return Err(error.into()),
        }
        self.note_change();
        Ok(())
    }

    fn write_zeroes(&self, offset: u64, end: u64) -> io::Result<()> {
        write_zeroes(&self.buffered, offset, end)
    }

    /// Allocates the space of a range within the file. What is there stays; without allocation on this file system, nothing can be
    /// promised, and nothing is done.
    pub(crate) fn reserve(&self, offset: u64, bytes: u64) -> io::Result<()> {
        let end = offset
            .checked_add(bytes)
            .ok_or(io::ErrorKind::InvalidInput)?;
        if bytes == 0 || end > self.length()? {
            return Err(io::ErrorKind::InvalidInput.into());
        }
        let flags = FallocateFlags::KEEP_SIZE;
        match retry_interrupted(|| fallocate(&self.buffered, flags, offset, bytes)) {
            Err(Errno::OPNOTSUPP) => Ok(()),
            result => Ok(result?),
        }
    }

    /// Sets the length, durably where it shrinks; with `reserve`, the space of what is new is allocated.
    pub(crate) fn resize(&self, bytes: u64, reserve: bool) -> io::Result<()> {
        let before = self.length()?;
        if reserve && bytes > before {
            reserve_space(&self.buffered, before, bytes)?;
        }
        self.buffered.set_len(bytes)?;
        if bytes >= before {
            // A sync covers it, as it does a write.
            self.note_change();
            return Ok(());
        }
        // All of it: a data sync need not keep a length that only shrank.
        self.buffered
            .sync_all()
            .inspect_err(|_| self.note_failed_sync())?;
        self.sync()
    }
}

/// Allocates the space from `from` to `to` and makes the file that long.
pub(crate) fn reserve_space(file: &File, from: u64, to: u64) -> io::Result<()> {
    assert!(from < to, "space is reserved forwards, from {from} to {to}");
    match retry_interrupted(|| fallocate(file, FallocateFlags::empty(), from, to - from)) {
        // Without allocation on this file system, writing is what takes the space.
        Err(Errno::OPNOTSUPP) => write_zeroes(file, from, to),
        result => Ok(result?),
    }
}

/// Writes zeroes from `offset` up to `end`.
pub(crate) fn write_zeroes(file: &File, offset: u64, end: u64) -> io::Result<()> {
    let zeroes = vec![0; 4 << 20];
    let mut position = offset;
    while position < end {
        let count =
            usize::try_from(end - position).map_or(zeroes.len(), |left| left.min(zeroes.len()));
        file.write_all_at(&zeroes[..count], position)?;
        position += count as u64;
    }
    Ok(())
}

fn read_at(
    file: &File,
    into: &mut [IoSliceMut<'_>],
    position: u64,
    flags: ReadWriteFlags,
) -> rustix::io::Result<usize> {
    preadv2(file, into, position, flags)
}

fn end_of(offset: u64, count: usize) -> io::Result<u64> {
    Ok(offset
        .checked_add(count as u64)
        .ok_or(io::ErrorKind::InvalidInput)?)
}

fn would_wait(error: Errno, flags: ReadWriteFlags) -> bool {
    flags.contains(ReadWriteFlags::NOWAIT) && (error == Errno::AGAIN || error == Errno::OPNOTSUPP)
}

fn retry_interrupted(mut call: impl FnMut() -> rustix::io::Result<()>) -> rustix::io::Result<()> {
    loop {
        match call() {
            Err(Errno::INTR) => {}
            result => return result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_durable_write_syncs_its_data_and_not_the_time_of_the_file() {
        let named = tempfile::NamedTempFile::new().unwrap();
        let file = OpenFile::open(named.path()).unwrap();
        // Older kernels have no direct writes in memory.
        let Some(direct) = file.direct else { return };
        let flags = rustix::fs::fcntl_getfl(direct).unwrap().bits();
        assert_eq!(flags.cast_signed() & libc::O_SYNC, libc::O_DSYNC);
    }

    #[test]
    fn a_read_does_not_update_the_access_time() {
        let named = tempfile::NamedTempFile::new().unwrap();
        named.as_file().write_all_at(&[1; 512], 0).unwrap();
        let long_ago = SystemTime::UNIX_EPOCH;
        named
            .as_file()
            .set_times(std::fs::FileTimes::new().set_accessed(long_ago))
            .unwrap();
        OpenFile::open(named.path())
            .unwrap()
            .read(0, &mut [0; 512])
            .unwrap();
        assert_eq!(
            named.as_file().metadata().unwrap().accessed().unwrap(),
            long_ago
        );
    }

    #[test]
    fn a_cached_read_of_nothing_is_the_end_only_at_the_end_of_the_file() {
        let named = tempfile::NamedTempFile::new().unwrap();
        named.as_file().set_len(8192).unwrap();
        let file = OpenFile::open(named.path()).unwrap();
        let read = |at| {
            file.read_with(at, &mut [1; 512], ReadWriteFlags::NOWAIT, |_, _, _, _| {
                Ok(0)
            })
        };
        assert!(matches!(read(4096), Ok(Attempt::WouldWait)));
        assert!(matches!(read(8192), Ok(Attempt::Finished(()))));
    }
}
