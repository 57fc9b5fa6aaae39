//! How many files may be open, and a few descriptors kept at hand for when something else has taken all others.

use crate::open_file::OpenFile;
use isthmus_journal::error::file_limit_met;
use rustix::process::{Resource, getrlimit};
use std::fs::File;
use std::io;
use std::path::Path;
use std::time::Duration;

/// How a call that can't be put off waits for a descriptor.
const TRIES_MAX: u32 = 100;
const PAUSE: Duration = Duration::from_millis(10);
const SPARES: usize = 8;
/// Spares that only a call which can't wait may take. It gives them back before it returns.
pub(crate) const SPARES_FOR_CALLS: usize = 2;
/// Descriptors beside those of the files that are kept open: the spares, a call's, a chore's, and those of a removal.
const BESIDE: u64 = SPARES as u64 + 8;

/// Files that may be kept open, with two descriptors each, within half of the limit as it is now.
pub(crate) fn files_max() -> usize {
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let files = (limit / 2).saturating_sub(BESIDE) / 2;
    usize::try_from(files.max(1)).unwrap_or(usize::MAX)
}

pub(crate) fn is_shortage(error: &io::Error) -> bool {
    file_limit_met(error).is_some()
}

/// Tries again for a while where no descriptor is to be had. For threads that may wait.
pub(crate) fn patiently<T>(mut call: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    for _ in 1..TRIES_MAX {
        match call() {
            Err(error) if is_shortage(&error) => std::thread::sleep(PAUSE),
            result => return result,
        }
    }
    call()
}

/// Descriptors that only hold a place.
#[derive(Default)]
pub(crate) struct Spares {
    held: Vec<File>,
    wanted: usize,
}

impl Spares {
    pub(crate) fn take() -> Spares {
        let mut spares = Spares {
            held: Vec::new(),
            wanted: SPARES,
        };
        spares.refill();
        spares
    }

    pub(crate) fn refill(&mut self) {
        while self.held.len() < self.wanted
            && let Ok(spare) = File::open("/dev/null")
        {
            self.held.push(spare);
        }
    }

    /// Opens a file, if need be in the place of a spare, of which `kept` stay.
    pub(crate) fn open(&mut self, path: &Path, kept: usize) -> io::Result<OpenFile> {
        loop {
            match OpenFile::open(path) {
                Err(error) if is_shortage(&error) && self.held.len() > kept => {
                    drop(self.held.pop())
                }
                opened => return opened,
            }
        }
    }
}
