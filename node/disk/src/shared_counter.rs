//! A number that outlives its process but not its machine, and is on no disk: a mapped file in `/dev/shm`. Setting it is a plain store.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::ptr::{self, NonNull};
use std::sync::atomic::{AtomicU64, Ordering};

const FOLDER: &str = "/dev/shm";
const BYTES: usize = size_of::<u64>();

/// The mapping. Dropping it leaves the number in place.
#[derive(Debug)]
pub struct SharedCounter(NonNull<AtomicU64>);

// SAFETY: it owns its mapping, which holds only an atomic.
unsafe impl Send for SharedCounter {}

impl SharedCounter {
    /// Creates the counter of this name, which must be new.
    ///
    /// # Errors
    /// What the kernel said.
    pub fn create(name: &str, value: u64) -> io::Result<SharedCounter> {
        let mut options = File::options();
        let options = options.read(true).write(true).create_new(true).mode(0o600);
        let file = options.open(path(name))?;
        let counter = SharedCounter::map(&file, value);
        // A number that nobody keeps up to date would be false evidence.
        counter.inspect_err(|_| SharedCounter::remove(name))
    }

    fn map(file: &File, value: u64) -> io::Result<SharedCounter> {
        // Allocates the page, so that no later store can find the file system full.
        file.write_all_at(&value.to_ne_bytes(), 0)?;
        let (access, descriptor) = (libc::PROT_READ | libc::PROT_WRITE, file.as_raw_fd());
        // SAFETY: a new mapping, at an address of the kernel's choice, of bytes that the file has.
        let address = unsafe {
            libc::mmap(
                ptr::null_mut(),
                BYTES,
                access,
                libc::MAP_SHARED,
                descriptor,
                0,
            )
        };
        let address = NonNull::new(address).filter(|it| it.as_ptr() != libc::MAP_FAILED);
        let address = address.ok_or_else(io::Error::last_os_error)?;
        Ok(SharedCounter(address.cast()))
    }

    /// Sets the number.
    pub fn set(&self, value: u64) {
        // SAFETY: the mapping is page-aligned and lives as long as `self`.
        unsafe { self.0.as_ref() }.store(value, Ordering::Release);
    }

    /// The number that a process of this user left under the name.
    #[must_use]
    pub fn read(name: &str) -> Option<u64> {
        let flags = libc::O_NOFOLLOW | libc::O_NONBLOCK;
        let file = File::options()
            .read(true)
            .custom_flags(flags)
            .open(path(name))
            .ok()?;
        let is_ours = file.metadata().ok()?.uid() == rustix::process::geteuid().as_raw();
        let mut bytes = [0; BYTES];
        file.read_exact_at(&mut bytes, 0).ok()?;
        is_ours.then_some(u64::from_ne_bytes(bytes))
    }

    /// Removes the counter of this name, if there is one.
    pub fn remove(name: &str) {
        // At worst a page stays in use until the next boot.
        let _ = std::fs::remove_file(path(name));
    }
}

impl Drop for SharedCounter {
    fn drop(&mut self) {
        // SAFETY: the mapping is this one's own, and no reference into it is left.
        unsafe { libc::munmap(self.0.as_ptr().cast(), BYTES) };
    }
}

fn path(name: &str) -> PathBuf {
    Path::new(FOLDER).join(name)
}
