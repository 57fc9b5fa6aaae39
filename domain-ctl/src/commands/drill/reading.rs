//! Reading a clone as any NBD client would. Its node checks each block against its checksum.

use super::interruption;
use crate::output;
use isthmus_api::{ChangedRange, Progress};
use isthmus_attach::link::Link;
use isthmus_attach::nbd::{self, Export};
use std::time::{Duration, Instant};

const BLOCK_BYTES: u64 = 4096;
/// One such request at a time leaves the disk to production.
const REQUEST_BYTES_MAX: u64 = 1 << 20;
const ANSWER_WITHIN: Duration = Duration::from_secs(30);
const SHOWN_EVERY: Duration = Duration::from_millis(250);

/// An open clone. While it is open, its primary stays where it is and nobody can delete it.
pub struct Reader {
    link: Link,
    /// The clone's size.
    pub bytes: u64,
    /// How much of its data was read.
    pub read_bytes: u64,
    begun: Instant,
    shown: Instant,
}

impl Reader {
    /// Reads its first and its last block.
    pub fn new((link, export): (Link, Export)) -> Result<Reader, String> {
        let limited = link.socket().set_read_timeout(Some(ANSWER_WITHIN));
        limited.map_err(|error| error.to_string())?;
        let mut reader = Reader {
            link,
            bytes: export.bytes,
            read_bytes: 0,
            begun: Instant::now(),
            shown: Instant::now(),
        };
        reader.read(0, BLOCK_BYTES)?;
        reader.read(export.bytes.saturating_sub(BLOCK_BYTES), BLOCK_BYTES)?;
        Ok(reader)
    }

    /// Reads a range of the volume of this name, which has about `total_bytes` of data.
    pub fn read_range(
        &mut self,
        range: &ChangedRange,
        (name, total_bytes): (&str, u64),
    ) -> Result<(), String> {
        let end = range.offset.saturating_add(range.length).min(self.bytes);
        for offset in (range.offset..end).step_by(REQUEST_BYTES_MAX as usize) {
            interruption::heed()?;
            let bytes = REQUEST_BYTES_MAX.min(end - offset);
            self.read(offset, bytes)?;
            self.read_bytes += bytes;
            if self.shown.elapsed() >= SHOWN_EVERY {
                self.shown = Instant::now();
                output::show_progress(&format!("Reading {name}: {}", self.progress(total_bytes)));
            }
        }
        Ok(())
    }

    fn progress(&self, total_bytes: u64) -> Progress {
        let total_bytes = total_bytes.max(self.read_bytes);
        let bytes_per_second = (self.read_bytes as f64 / self.begun.elapsed().as_secs_f64()) as u64;
        Progress {
            done_bytes: self.read_bytes,
            total_bytes,
            bytes_per_second,
            seconds_left: (total_bytes - self.read_bytes).checked_div(bytes_per_second),
        }
    }

    fn read(&mut self, offset: u64, bytes: u64) -> Result<(), String> {
        let read = nbd::read(&mut self.link, offset, &mut vec![0; bytes as usize]);
        read.map_err(|error| format!("it can't be read at byte {offset}: {error}"))
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        nbd::leave(&mut self.link);
    }
}
