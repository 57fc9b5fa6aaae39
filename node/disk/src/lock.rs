//! The lock on a data directory: one process at a time.

use rustix::fs::{FlockOperation, flock};
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::Path;

/// Held by the process that uses a data directory, until dropped or until the process ends in any way.
#[derive(Debug)]
pub struct DirectoryLock {
    _file: File,
}

impl DirectoryLock {
    /// Locks `root` (which is made when it is absent) by its file `lock`, which then holds the process id as text.
    ///
    /// # Errors
    /// `ResourceBusy`, with a sentence for people, when another process (or this one) holds it; else what the file system said.
    pub fn acquire(root: &Path) -> io::Result<DirectoryLock> {
        std::fs::create_dir_all(root)?;
        let path = root.join("lock");
        let mut file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&path)?;
        if let Err(error) = flock(&file, FlockOperation::NonBlockingLockExclusive) {
            if error != rustix::io::Errno::WOULDBLOCK {
                return Err(error.into());
            }
            return Err(io::Error::new(
                io::ErrorKind::ResourceBusy,
                format!(
                    "the data directory {} is in use by {}; stop that process or choose another directory",
                    root.display(),
                    holder(&mut file)
                ),
            ));
        }
        // The id is only for people: a disk without room for it keeps no node from starting.
        let id = format!("{}\n", std::process::id());
        let written = file.write_all(id.as_bytes()).map_or(0, |()| id.len());
        let _ = file.set_len(written as u64);
        Ok(DirectoryLock { _file: file })
    }

    /// Keeps nodes out of `root` without writing anything. A directory without a lock file has no running node.
    ///
    /// # Errors
    /// As [`DirectoryLock::acquire`].
    pub fn acquire_for_reading(root: &Path) -> io::Result<Option<DirectoryLock>> {
        let mut file = match File::open(root.join("lock")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            file => file?,
        };
        match flock(&file, FlockOperation::NonBlockingLockShared) {
            Ok(()) => Ok(Some(DirectoryLock { _file: file })),
            Err(rustix::io::Errno::WOULDBLOCK) => Err(io::Error::new(
                io::ErrorKind::ResourceBusy,
                format!(
                    "the data directory {} is in use by {}; stop the node first",
                    root.display(),
                    holder(&mut file)
                ),
            )),
            Err(error) => Err(error.into()),
        }
    }
}

fn holder(file: &mut File) -> String {
    let mut text = String::new();
    match file.take(20).read_to_string(&mut text) {
        Ok(_) if text.trim().parse::<u32>().is_ok() => format!("process {}", text.trim()),
        _ => "another process".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_data_directory_is_held_by_one_at_a_time_and_names_its_holder() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("data");
        let held = DirectoryLock::acquire(&folder).unwrap();
        let refused = DirectoryLock::acquire(&folder).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::ResourceBusy);
        let named = format!("process {}", std::process::id());
        assert!(refused.to_string().contains(&named), "{refused}");
        drop(held);
        DirectoryLock::acquire(&folder).unwrap();
    }
}
