//! Finds out which kind of data a new volume has got from its source.

use crate::waiting;
use isthmus_attach::nbd::allocation::Allocation;
use isthmus_attach::{luks, nbd};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::io;
use std::time::Duration;

const READ_WITHIN: Duration = Duration::from_secs(10);
const REFUSED_BACKUPS_MAX: usize = 256;
const XFS_MAGIC: (usize, &[u8]) = (0, b"XFSB");
const EXT4_MAGIC: (usize, &[u8]) = (1080, &[0x53, 0xef]);

/// The kind of data at the start of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Content {
    /// All of it reads as zeroes.
    Blank,
    /// A LUKS header.
    Encrypted,
    /// This file system.
    FileSystem(&'static str),
    /// Any other data.
    Other,
}

impl Content {
    /// Reads the start of a volume at this NBD server.
    pub fn read(address: &str, volume: &str) -> io::Result<Content> {
        let unopened = |error: nbd::OpenError| io::Error::other(error.to_string());
        // The node may not have heard of a new volume yet.
        let open = || Ok::<_, io::Error>(nbd::open(address, volume));
        let is_final =
            |it: &Result<_, _>| matches!(it, Ok(_) | Err(nbd::OpenError::Unreachable(_)));
        let (mut link, export) = waiting::until(READ_WITHIN, open, is_final)?.map_err(unopened)?;
        let mut start = [0; 4096];
        link.socket().set_read_timeout(Some(READ_WITHIN))?;
        nbd::read(&mut link, 0, &mut start)?;
        nbd::leave(&mut link);
        let has = |(at, magic): (usize, &[u8])| start[at..].starts_with(magic);
        if has((0, luks::MAGIC)) {
            return Ok(Content::Encrypted);
        } else if has(XFS_MAGIC) {
            return Ok(Content::FileSystem("xfs"));
        } else if has(EXT4_MAGIC) {
            return Ok(Content::FileSystem("ext4"));
        }
        let (mut allocation, mut at) = (Allocation::open(address, volume).map_err(unopened)?, 0);
        while at < export.bytes {
            match allocation.run_at(at)? {
                run if run.is_zero => at = run.end,
                _ => return Ok(Content::Other),
            }
        }
        Ok(Content::Blank)
    }
}

/// The content of the backups that were last restored in vain, by backup ID and volume. The provisioner repeats a refused call for ever,
/// and each one would download the backup again.
#[derive(Debug, Default)]
pub struct RefusedBackups(Mutex<VecDeque<(String, String, Content)>>);

impl RefusedBackups {
    /// Remembers the content, and forgets the oldest one if there are too many.
    pub fn insert(&self, backup: String, volume: String, content: Content) {
        let mut all = self.0.lock();
        all.push_front((backup, volume, content));
        all.truncate(REFUSED_BACKUPS_MAX);
    }

    /// The content, if it is remembered.
    pub fn get(&self, backup: &str, volume: &str) -> Option<Content> {
        let all = self.0.lock();
        let found = all.iter().find(|it| it.0 == backup && it.1 == volume);
        found.map(|it| it.2)
    }
}
