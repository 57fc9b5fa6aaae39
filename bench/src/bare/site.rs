//! The three ways in which a bare site can make a batch of writes durable.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::{mem, thread};

/// The longest batch, and so the longest request.
pub(super) const BATCH_BYTES: usize = 4 << 20;
pub(super) const PAGE_BYTES: usize = 4096;
const LOG_BYTES: usize = 64 << 20;
/// Bytes for which the thread that places blocks is woken, and how many such handfuls may wait for it.
const HANDFUL_BYTES: usize = 128 << 10;
const HANDFULS_MAX: usize = 256;
/// Placed bytes after which they are synced, so that the log could be used again.
const SYNC_BYTES: usize = 32 << 20;

/// Where the blocks go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layout {
    /// To a log, and never anywhere else. No volume can be kept so: nothing is indexed, and no space is used again.
    Log,
    /// To a log, and later to their places, as in Isthmus.
    Journal,
    /// Straight to their places, as in DRBD. A crash can tear them.
    InPlace,
}

/// Where in the volume a write goes, and its length.
pub(super) type Place = (u64, usize);

/// The files of one lane of a site, and the batch that goes there next.
pub(super) struct Site {
    pub(super) log: Log,
    pub(super) places: Vec<Place>,
    volume: Volume,
}

enum Volume {
    None,
    Later(SyncSender<Handful>, Handful),
    Now(File),
}

#[derive(Default)]
struct Handful {
    places: Vec<Place>,
    bytes: Vec<u8>,
}

impl Site {
    pub(super) fn create(layout: Layout, path: &Path, lane: usize) -> io::Result<Site> {
        let file = || File::create(path.with_extension("volume"));
        let volume = match layout {
            Layout::Log => Volume::None,
            Layout::InPlace => Volume::Now(file()?),
            Layout::Journal => {
                let (file, (sender, handfuls)) = (file()?, mpsc::sync_channel(HANDFULS_MAX));
                // If it fails, so does the next batch that is handed to it.
                thread::spawn(move || place_all(&file, &handfuls));
                Volume::Later(sender, Handful::default())
            }
        };
        Ok(Site {
            log: Log::create(&path.with_extension(format!("log{lane}")))?,
            places: Vec::new(),
            volume,
        })
    }

    /// The length of the batch.
    pub(super) fn bytes(&self) -> usize {
        self.places.iter().map(|(_, length)| length).sum()
    }

    /// Makes the batch durable.
    pub(super) fn commit(&mut self) -> io::Result<()> {
        let bytes = self.bytes();
        match &mut self.volume {
            Volume::None => self.log.append(bytes)?,
            Volume::Now(file) => {
                place(file, &self.places, self.log.batch())?;
                file.sync_data()?;
            }
            Volume::Later(sender, handful) => {
                self.log.append(bytes)?;
                handful.places.extend(&self.places);
                handful.bytes.extend_from_slice(&self.log.batch()[..bytes]);
                if handful.bytes.len() >= HANDFUL_BYTES {
                    sender.send(mem::take(handful)).map_err(io::Error::other)?;
                }
            }
        }
        Ok(())
    }
}

fn place(file: &File, places: &[Place], mut bytes: &[u8]) -> io::Result<()> {
    /// ext4 is slow to change a block in a longer piece of the page cache.
    const PIECE_BYTES: usize = 64 << 10;
    for &(offset, length) in places {
        let (write, rest) = bytes.split_at(length);
        for (number, piece) in write.chunks(PIECE_BYTES).enumerate() {
            file.write_all_at(piece, offset + (number * PIECE_BYTES) as u64)?;
        }
        bytes = rest;
    }
    Ok(())
}

fn place_all(file: &File, handfuls: &Receiver<Handful>) -> io::Result<()> {
    let mut unsynced = 0;
    for handful in handfuls {
        place(file, &handful.places, &handful.bytes)?;
        // SAFETY: it gets an open descriptor, and no memory. If it fails, the sync does all the work.
        unsafe { libc::sync_file_range(file.as_raw_fd(), 0, 0, libc::SYNC_FILE_RANGE_WRITE) };
        unsynced += handful.bytes.len();
        if unsynced >= SYNC_BYTES {
            file.sync_data()?;
            unsynced = 0;
        }
    }
    Ok(())
}

/// A file that is written round and round, and the batch that goes there next.
pub(crate) struct Log {
    file: File,
    at: usize,
    memory: Vec<u8>,
}

impl Log {
    pub(crate) fn create(path: &Path) -> io::Result<Log> {
        let mut options = File::options();
        options.write(true).create(true);
        let mut log = Log {
            file: options
                .custom_flags(libc::O_DIRECT | libc::O_DSYNC)
                .open(path)?,
            at: 0,
            memory: vec![0; BATCH_BYTES + PAGE_BYTES],
        };
        (0..LOG_BYTES / BATCH_BYTES).try_for_each(|_| log.append(BATCH_BYTES))?;
        Ok(log)
    }

    pub(crate) fn batch(&mut self) -> &mut [u8] {
        let start = self.memory.as_ptr().align_offset(PAGE_BYTES);
        &mut self.memory[start..start + BATCH_BYTES]
    }

    pub(crate) fn append(&mut self, bytes: usize) -> io::Result<()> {
        let bytes = bytes.next_multiple_of(PAGE_BYTES);
        if self.at + bytes > LOG_BYTES {
            self.at = 0;
        }
        let start = self.memory.as_ptr().align_offset(PAGE_BYTES);
        (self.file).write_all_at(&self.memory[start..start + bytes], self.at as u64)?;
        self.at += bytes;
        Ok(())
    }
}
