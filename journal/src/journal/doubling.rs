//! Doubling the number of segments of an open journal.
//!
//! A use of a segment belongs in the file `sequence % segments`. The occupied segments are copied into the new files under higher
//! sequences, which makes everything in the old files an earlier use. The description is written last: a crash before that leaves the old
//! journal as it was. The format does not change.

use super::Journal;
use crate::disk::{Disk, FileId};
use crate::error::JournalError;
use crate::layout::{GroupHeader, HEADER_BYTES, Place};
use crate::shape::{Description, Shape, segment_path};
use std::io;

impl Journal {
    /// Its size.
    #[must_use]
    pub fn shape(&self) -> Shape {
        self.shape
    }

    /// Doubles the capacity of the journal in `folder`, keeping all records and their positions. Takes memory for one segment.
    ///
    /// # Errors
    /// If the shape would be out of bounds, or the disk fails. The journal then keeps its size, unless [`Journal::has_failed`].
    ///
    /// # Panics
    /// If the journal is not idle.
    pub fn double<D: Disk>(&mut self, disk: &mut D, folder: &str) -> Result<(), JournalError> {
        assert!(self.is_idle(), "the journal is doubled while it is idle");
        let old = self.shape.segments;
        let shape = Shape {
            segments: old * 2,
            ..self.shape
        };
        shape.check()?;
        let (head, _) = self.segments.head();
        let new_head = self
            .planned
            .sequence
            .next_multiple_of(shape.segments.into());
        let shift = new_head + u64::from(old) - head;
        let mut files = self.files.clone();
        for (segment, sequence) in (old..shape.segments).zip(head..) {
            let path = segment_path(folder, segment);
            match self.make_segment(disk, &path, sequence, shift) {
                Ok(file) => files.push(file),
                Err(source) => {
                    for segment in old..=segment {
                        // A leftover is unused, and the next attempt removes it.
                        let _ = disk.remove(&segment_path(folder, segment));
                    }
                    return Err(JournalError::Io {
                        action: "create",
                        path,
                        source,
                    });
                }
            }
        }
        let identity = self.identity;
        let described = Description { identity, shape }.replace(disk, folder);
        // It is not known which shape the next start will find.
        described.inspect_err(|_| self.failed = true)?;
        (self.shape, self.files) = (shape, files);
        self.segments.shift(shift);
        self.planned.sequence += shift;
        self.submitted = self.planned;
        self.head_durable = head + shift;
        Ok(())
    }

    /// Makes a new segment file that holds the groups of this use of an old one, if there are any.
    fn make_segment<D: Disk>(
        &self,
        disk: &mut D,
        path: &str,
        sequence: u64,
        shift: u64,
    ) -> io::Result<FileId> {
        disk.remove(path)?;
        let file = disk.create(path, self.shape.segment_bytes, true)?;
        let Place {
            sequence: last,
            offset: end,
        } = self.planned;
        if sequence > last {
            return Ok(file);
        }
        let length = match sequence == last {
            true => end,
            false => self.shape.segment_bytes,
        };
        let mut bytes = vec![0; length as usize];
        let source = self.files[self.shape.file_of(sequence) as usize];
        disk.read_now(source, 0, &mut bytes)?;
        let (head, head_first) = self.segments.head();
        let mut offset = 0;
        while let Some(header) = bytes.get(offset..).and_then(GroupHeader::decode_corrected)
            && (header.identity, header.sequence) == (self.identity, sequence)
        {
            let moved = GroupHeader {
                sequence: sequence + shift,
                head_sequence: head + shift,
                head_first,
                ..header
            };
            bytes[offset..offset + HEADER_BYTES].copy_from_slice(&moved.encode());
            offset += header.bytes as usize;
        }
        bytes.truncate(offset);
        disk.write_now(file, 0, &bytes)?;
        Ok(file)
    }
}
