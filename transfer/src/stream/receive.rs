//! Applies the records of a stream to a volume.

use super::frame::{DATA_BYTES_MAX, Record};
use super::send;
use crate::volume::{Image, Target, VolumeError};
use bytes::Bytes;
use futures_util::TryStreamExt;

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
/// so a volume that was restored to its base is equal to it. `progress` is called for each range that is compared.
///
/// # Errors
/// One of them can't be read.
pub async fn is_unchanged<I: Image>(
    image: &I,
    (base, older): (u64, &I),
    mut progress: impl FnMut(),
) -> Result<bool, VolumeError> {
    let mut records = send::records(image, Some(base), 0);
    while let Some(record) = records.try_next().await? {
        let (offset, length) = record.range();
        // The volume may have grown since.
        let end = (offset + length).min(older.bytes()).max(offset);
        let data = match record {
            Record::Data { data, .. } => data,
            Record::Zero { .. } | Record::Mark(_) => Bytes::new(),
        };
        let (within, beyond) = data.split_at(data.len().min((end - offset) as usize));
        let is_zero = |data: &[u8]| data.iter().all(|it| *it == 0);
        for at in (offset..end).step_by(DATA_BYTES_MAX as usize) {
            let old = older.read(at, DATA_BYTES_MAX.min(end - at)).await?;
            if !(old == within || (within.is_empty() && is_zero(&old))) {
                return Ok(false);
            }
            progress();
        }
        if !is_zero(beyond) {
            return Ok(false);
        }
    }
    Ok(true)
}
