//! Applies the records of a stream to a volume.

use super::frame::{DATA_BYTES_MAX, Record};
use super::send;
use crate::volume::{Image, Target, VolumeError};
use futures_util::TryStreamExt;
use std::collections::VecDeque;
use std::ops::Range;

/// Writes records to a volume, in the stream's order.
pub struct Receiver<T> {
    target: T,
    /// Set if the volume holds other data than the stream's base: its size.
    stale_bytes: Option<u64>,
    position: u64,
}

impl<T: Target> Receiver<T> {
    /// For a volume that holds the stream's base, or is empty if there is none.
    pub fn onto_base(target: T) -> Receiver<T> {
        Receiver {
            target,
            stale_bytes: None,
            position: 0,
        }
    }

    /// For a stream without a base, and a volume of this size with any content. All that the stream leaves out is zeroed.
    pub fn over_content(target: T, volume_bytes: u64) -> Receiver<T> {
        Receiver {
            stale_bytes: Some(volume_bytes),
            ..Receiver::onto_base(target)
        }
    }

    /// Applies the next record.
    ///
    /// # Errors
    /// The target's.
    pub async fn apply(&mut self, record: Record) -> Result<(), VolumeError> {
        let (offset, length) = record.range();
        if self.stale_bytes.is_some() && offset > self.position {
            (self.target.zero(self.position, offset - self.position)).await?;
        }
        self.position = offset + length;
        match record {
            Record::Data { offset, data } => self.target.write(offset, data).await,
            Record::Zero { offset, length } => self.target.zero(offset, length).await,
            Record::Mark(_) => Ok(()),
        }
    }

    /// The trailer has come. Returns the target, which is not flushed yet.
    ///
    /// # Errors
    /// The target's.
    pub async fn finish(mut self) -> Result<T, VolumeError> {
        if let Some(end) = self.stale_bytes {
            self.apply(Record::Mark(end)).await?;
        }
        Ok(self.target)
    }
}

/// Whether an image has the same content as the older one with the id `base`. A range that was written counts only if its data differs,
/// so a volume that was restored to its base is equal to it. Empty space is not read. `progress` is called for each range that is compared.
///
/// # Errors
/// One of them can't be read.
pub async fn is_unchanged<I: Image>(
    image: &I,
    (base, older): (u64, &I),
    mut progress: impl FnMut(),
) -> Result<bool, VolumeError> {
    let mut records = send::records(image, Some(base), 0);
    let mut allocated = Allocated {
        image: older,
        ranges: VecDeque::new(),
        next: Some(0),
    };
    let is_zero = |data: &[u8]| data.iter().all(|it| *it == 0);
    while let Some(record) = records.try_next().await? {
        let (mut offset, length) = record.range();
        // The volume may have grown since.
        let end = (offset + length).min(older.bytes()).max(offset);
        if let Record::Data { data, .. } = record {
            let (within, beyond) = data.split_at((end - offset) as usize);
            if !is_zero(beyond)
                || (end > offset && older.read(offset, end - offset).await? != within)
            {
                return Ok(false);
            }
        } else {
            while let Some(data) = allocated.first_in(offset..end).await? {
                offset = data.end.min(data.start + DATA_BYTES_MAX);
                if !is_zero(&older.read(data.start, offset - data.start).await?) {
                    return Ok(false);
                }
                progress();
            }
        }
        progress();
    }
    Ok(true)
}

/// Finds an image's data, for ranges that are asked in ascending order.
struct Allocated<'a, I> {
    image: &'a I,
    /// The rest of the last page.
    ranges: VecDeque<Range<u64>>,
    /// Where the next page begins.
    next: Option<u64>,
}

impl<I: Image> Allocated<'_, I> {
    async fn first_in(&mut self, wanted: Range<u64>) -> Result<Option<Range<u64>>, VolumeError> {
        while !wanted.is_empty() {
            match (self.ranges.front(), self.next) {
                (Some(it), _) if it.end <= wanted.start => _ = self.ranges.pop_front(),
                (Some(it), _) if it.start < wanted.end => {
                    return Ok(Some(it.start.max(wanted.start)..it.end.min(wanted.end)));
                }
                (None, Some(next)) if next < wanted.end => {
                    let page = send::page(self.image, None, next.max(wanted.start)).await?;
                    let data = page.ranges.iter().filter(|it| !it.is_zero);
                    (self.ranges, self.next) = (
                        data.map(|it| it.offset..it.offset + it.length).collect(),
                        page.next,
                    );
                }
                _ => break,
            }
        }
        Ok(None)
    }
}
