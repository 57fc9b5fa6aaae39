//! How a transfer reads a snapshot and writes a volume. Offsets and lengths are multiples of 4 KiB.

use bytes::Bytes;

/// Why a volume can't be read or written. The text is for people.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VolumeError {
    /// No replica can serve the request now. It may succeed later.
    #[error("{0}")]
    Unavailable(String),
    /// The base snapshot is gone, so all data has to be compared instead.
    #[error("{0}")]
    NoBase(String),
    /// Trying again does not help.
    #[error("{0}")]
    Failed(String),
}

/// A range that may differ from the base.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Change {
    /// The first byte.
    pub offset: u64,
    /// The length in bytes.
    pub length: u64,
    /// Whether it reads as zeroes now.
    pub is_zero: bool,
}

/// One page of changes, in ascending order. It may be empty without being the last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// The ranges.
    pub ranges: Vec<Change>,
    /// Where the next page begins; none after the last.
    pub next: Option<u64>,
}

/// One volume's part of a snapshot. It never changes.
pub trait Image: Send + Sync {
    /// The most that one [`Image::read`] may ask for.
    const READ_BYTES_MAX: u64 = 4 << 20;

    /// Its size.
    fn bytes(&self) -> u64;

    /// The changes from `offset` on, since the older snapshot of this volume with the id `base`. Without a base: all data, and
    /// everything else is zeroes. No data is read for this.
    fn changes(
        &self,
        base: Option<u64>,
        offset: u64,
    ) -> impl Future<Output = Result<Changes, VolumeError>> + Send;

    /// Reads a range. Several reads may run at once.
    fn read(
        &self,
        offset: u64,
        length: u64,
    ) -> impl Future<Output = Result<Bytes, VolumeError>> + Send;
}

/// A volume that a transfer writes. Changes may still be under way when a call returns, and must not overlap.
pub trait Target: Send {
    /// Writes at most [`Image::READ_BYTES_MAX`] bytes.
    fn write(
        &mut self,
        offset: u64,
        data: Bytes,
    ) -> impl Future<Output = Result<(), VolumeError>> + Send;

    /// Makes a range of any length read as zeroes, and frees its space.
    fn zero(
        &mut self,
        offset: u64,
        length: u64,
    ) -> impl Future<Output = Result<(), VolumeError>> + Send;

    /// Says that nothing below `offset` will be changed any more. The target may record that, once it is durable, as the place to resume at.
    fn reached(&mut self, offset: u64) -> impl Future<Output = Result<(), VolumeError>> + Send;

    /// Returns once all changes so far are durable.
    fn flush(&mut self) -> impl Future<Output = Result<(), VolumeError>> + Send;
}
