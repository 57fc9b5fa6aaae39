//! Whether this process is about to run out of file descriptors.

use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};
use std::fs;

/// With fewer left, a replica and its clients may not fit.
const FREE_MIN: u64 = 16;

/// The limit of open files, if it is nearly reached.
pub fn limit_reached() -> Option<u64> {
    let limit = getrlimit(Resource::Nofile).current?;
    let high = limit.saturating_sub(FREE_MIN);
    // Counting takes long where there are many; while none of the highest numbers is in use, enough are free.
    (high..limit).find(|number| fs::read_link(format!("/proc/self/fd/{number}")).is_ok())?;
    let is_reached = match fs::read_dir("/proc/self/fd") {
        Ok(open) => open.count() as u64 > high,
        Err(error) => Errno::from_io_error(&error) == Some(Errno::MFILE),
    };
    is_reached.then_some(limit)
}
