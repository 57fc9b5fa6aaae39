//! Snapshot files: two, written in turn, so that one whole snapshot is always there.
//!
//! A file is the length of the first envelope (u32, little-endian), an envelope of number and Raft's description, and the
//! catalog's envelope. A file whose envelopes are not whole was being written in a crash, and the other one counts.

use bytes::Bytes;
use isthmus_catalog::Catalog;
use isthmus_catalog::codec::{self, CodecError, ENVELOPE_BYTES, PAYLOAD_BYTES_MAX};
use isthmus_journal::{Disk, DiskOp, bit_flip};
use std::io;

use crate::group::{LogId, SnapshotMeta, kind};

const LENGTH_BYTES: usize = 4;
/// Bytes of Raft's description at most: 1024 members would fit.
const META_BYTES_MAX: usize = 1 << 20;
/// Bytes in which each bit is tried in turn: the description of 256 members would fit.
const SEARCHED_BYTES_MAX: usize = 16 << 10;
const FILE_BYTES_MAX: u64 =
    (LENGTH_BYTES + META_BYTES_MAX + ENVELOPE_BYTES + PAYLOAD_BYTES_MAX) as u64;

/// A durable snapshot.
#[derive(Clone, Debug)]
pub(crate) struct StoredSnapshot {
    pub meta: SnapshotMeta,
    /// The catalog in its envelope.
    pub catalog: Bytes,
}

/// Which file comes next.
#[derive(Debug, Default)]
pub(super) struct SnapshotFiles {
    folder: String,
    number: u64,
    /// Where the last snapshot ends that this process has begun, and the last that it has written.
    begun: Option<LogId>,
    written: Option<LogId>,
}

fn path(folder: &str, number: u64) -> String {
    format!("{folder}/snapshot-{}", number % 2)
}

pub(super) fn remove_all<D: Disk>(disk: &mut D, folder: &str) -> io::Result<()> {
    disk.remove(&path(folder, 0))?;
    disk.remove(&path(folder, 1))
}

impl SnapshotFiles {
    /// The newest whole snapshot, if any. A log that is `purged` up to an index proves that a snapshot was written completely: if none
    /// reaches that far, a flipped bit is looked for.
    ///
    /// # Errors
    /// What the disk says.
    pub(super) fn open<D: Disk>(
        disk: &mut D,
        folder: &str,
        purged: Option<u64>,
    ) -> io::Result<(SnapshotFiles, Option<StoredSnapshot>)> {
        let files = [read(disk, &path(folder, 0))?, read(disk, &path(folder, 1))?];
        let newest_by = |parse: fn(&[u8]) -> Option<(u64, StoredSnapshot)>| {
            let parsed = files.iter().filter_map(|bytes| parse(bytes));
            parsed.max_by_key(|(number, _)| *number)
        };
        let mut newest = newest_by(parse);
        let covered = newest.as_ref().and_then(|(_, it)| it.meta.last_log_id);
        if covered.map(|last| last.index) < purged {
            tracing::warn!("kvdb's snapshot is damaged; check the disk");
            newest = newest_by(|bytes| parse(bytes).or_else(|| parse_corrected(bytes)));
        }
        let number = newest.as_ref().map_or(0, |(number, _)| *number);
        Ok((
            SnapshotFiles {
                folder: folder.to_owned(),
                number,
                begun: None,
                written: None,
            },
            newest.map(|(_, snapshot)| snapshot),
        ))
    }

    /// Makes the snapshot that [`Self::open`] has found durable. If its writer was killed before the sync, it is only in the page cache.
    /// A torn rewrite does no harm, because the bytes are the same.
    ///
    /// # Errors
    /// The disk's error.
    pub(super) fn sync_newest<D: Disk>(&self, disk: &mut D) -> io::Result<()> {
        let path = path(&self.folder, self.number);
        let (bytes, file) = (read(disk, &path)?, disk.open(&path)?);
        match disk.write_now(file, 0, &bytes) {
            // A full copy-on-write file system can only sync.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
                ) =>
            {
                disk.write_now(file, 0, &[])
            }
            written => written,
        }
    }

    /// Whether this one was overtaken while it waited for another try. It must not be written: the log may go on from the newer one.
    pub(super) fn has_newer_than(&self, snapshot: &StoredSnapshot) -> bool {
        self.written > snapshot.meta.last_log_id
    }

    /// Makes the file of the next snapshot, and returns what is to be written there. Until that is durable, the snapshot before
    /// it is the newest.
    ///
    /// # Errors
    /// What the disk says.
    pub(super) fn begin<D: Disk>(
        &mut self,
        disk: &mut D,
        snapshot: &StoredSnapshot,
    ) -> io::Result<DiskOp> {
        self.begun = snapshot.meta.last_log_id;
        let number = self.number + 1;
        let bytes = bytes(number, snapshot).map_err(io::Error::other)?;
        let path = path(&self.folder, number);
        disk.remove(&path)?;
        let file = disk.create(&path, bytes.len() as u64, false)?;
        Ok(DiskOp::Write {
            file,
            offset: 0,
            parts: [bytes.into()].into(),
            durable: true,
        })
    }

    /// The write has ended: if well, the next snapshot goes to the other file.
    pub(super) fn was_written(&mut self, well: bool) {
        if well {
            self.number += 1;
            self.written = self.begun;
        }
    }
}

/// A snapshot file's content; empty if there is no such file.
fn read<D: Disk>(disk: &mut D, path: &str) -> io::Result<Vec<u8>> {
    let file = match disk.open(path) {
        Ok(file) => file,
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::IsADirectory
            ) =>
        {
            return Ok(Vec::new());
        }
        Err(error) => return Err(error),
    };
    let length = disk.length(file)?;
    if length > FILE_BYTES_MAX {
        return Ok(Vec::new());
    }
    let mut bytes = vec![0; usize::try_from(length).map_err(io::Error::other)?];
    disk.read_now(file, 0, &mut bytes)?;
    Ok(bytes)
}

/// As [`parse`], for a file with one flipped bit.
fn parse_corrected(bytes: &[u8]) -> Option<(u64, StoredSnapshot)> {
    let meta_bytes = u32::from_le_bytes(*bytes.first_chunk()?) as usize;
    let catalog_at = LENGTH_BYTES + meta_bytes;
    let in_payload = || {
        let mut bytes = bytes.to_vec();
        let syndrome = codec::syndrome(bytes.get(catalog_at..)?)?;
        bit_flip::correct(&mut bytes[catalog_at + ENVELOPE_BYTES..], syndrome);
        // A long catalog may seem corrected by chance.
        let is_sound = |it: &StoredSnapshot| {
            Catalog::decode(&it.catalog).is_ok_and(|it| it.broken_rules().is_empty())
        };
        parse(&bytes).filter(|(_, snapshot)| is_sound(snapshot))
    };
    let before_payload = (catalog_at + ENVELOPE_BYTES).min(SEARCHED_BYTES_MAX);
    in_payload().or_else(|| bit_flip::search(bytes, before_payload, parse))
}

/// A snapshot file's content.
pub(crate) fn bytes(number: u64, snapshot: &StoredSnapshot) -> Result<Vec<u8>, CodecError> {
    let meta = codec::seal(kind::SNAPSHOT, &(number, &snapshot.meta))?;
    let length = u32::try_from(meta.len()).map_err(|_| CodecError::Length(meta.len()))?;
    Ok([length.to_le_bytes().as_slice(), &meta, &snapshot.catalog].concat())
}

/// The number and the snapshot that a file's content holds, if it is whole.
pub(crate) fn parse(bytes: &[u8]) -> Option<(u64, StoredSnapshot)> {
    let (length, rest) = bytes.split_first_chunk::<LENGTH_BYTES>()?;
    let (meta, catalog) = rest.split_at_checked(u32::from_le_bytes(*length) as usize)?;
    let (number, meta): (u64, SnapshotMeta) = codec::unseal(kind::SNAPSHOT, meta).ok()?;
    Catalog::decode(catalog).ok()?;
    Some((
        number,
        StoredSnapshot {
            meta,
            catalog: Bytes::copy_from_slice(catalog),
        },
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_flipped_bit_anywhere_in_a_file_is_corrected() {
        let snapshot = StoredSnapshot {
            meta: SnapshotMeta::default(),
            catalog: Catalog::default().encode().unwrap().into(),
        };
        let sound = bytes(7, &snapshot).unwrap();
        for at in 0..sound.len() {
            let mut damaged = sound.clone();
            damaged[at] ^= 1 << (at % 8);
            let (number, found) = parse(&damaged)
                .or_else(|| parse_corrected(&damaged))
                .unwrap();
            assert_eq!(
                (number, &found.catalog),
                (7, &snapshot.catalog),
                "byte {at}"
            );
        }
    }
}
