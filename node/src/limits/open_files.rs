//! Whether this process is about to run out of file descriptors.

use rustix::io::Errno;
use rustix::process::{Resource, getrlimit, setrlimit};
use std::fs;

/// Kept for the node's own work: sessions with peers, snapshots, and telling clients that there is no room.
pub const FREE_MIN: u64 = 32;

/// Takes as many open files as the process may have: what a shell gives is 1,024.
pub fn raise() {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        tracing::info!(%error, "could not raise the limit of open files");
    }
}

/// The limit of open files.
pub fn limit() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

/// The limit of open files, if it is nearly reached.
pub fn limit_reached() -> Option<u64> {
    let limit = limit()?;
    let high = limit.saturating_sub(FREE_MIN);
    // Counting takes long where there are many; while none of the highest numbers is in use, enough are free.
    (high..limit).find(|number| is_open(*number))?;
    let is_reached = match fs::read_dir("/proc/self/fd") {
        Ok(open) => open.count() as u64 > high,
        Err(error) => Errno::from_io_error(&error) == Some(Errno::MFILE),
    };
    is_reached.then_some(limit)
}

fn is_open(number: u64) -> bool {
    // SAFETY: it only asks; a number that is no descriptor gives an error.
    i32::try_from(number).is_ok_and(|number| unsafe { libc::fcntl(number, libc::F_GETFD) } >= 0)
}
