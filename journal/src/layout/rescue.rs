//! A record that fails its checksum is offered to its owner, who may still be able to use it (decision 60).

use super::StreamId;
use crate::bit_flip::{self, CORRECTED_BYTES_MAX};
use bytes::Bytes;

/// The longest record that is corrected although a crash may have torn it. Torn records are common, so the limit is tighter.
const TORN_BYTES_MAX: usize = 8 << 10;

/// Returns the payload to replay instead of a damaged one. With `None` the record's group is invalid.
pub type Rescue<'a> = &'a dyn Fn(&DamagedRecord) -> Option<Bytes>;

/// A record whose entry in its group's table is sound, and whose payload is not.
#[derive(Clone, Debug)]
pub struct DamagedRecord {
    /// Its owner.
    pub stream: StreamId,
    /// The payload as it was read.
    pub payload: Bytes,
    /// The CRC-32 that the payload should have.
    pub checksum: u32,
    /// Whether a later group proves that it was written completely. If not, a crash may have torn it.
    pub was_durable: bool,
}

impl DamagedRecord {
    /// The payload with one bit flipped, if that makes the checksum match. For a long payload, that may be chance.
    #[must_use]
    pub fn with_bit_flipped(&self) -> Option<Bytes> {
        let mut bytes = self.payload.to_vec();
        let syndrome = crc32fast::hash(&bytes) ^ self.checksum;
        bit_flip::correct(&mut bytes, syndrome).then(|| bytes.into())
    }

    /// The same, only for a payload that is short enough to trust the result.
    #[must_use]
    pub fn corrected(&self) -> Option<Bytes> {
        let bytes_max = match self.was_durable {
            true => CORRECTED_BYTES_MAX,
            false => TORN_BYTES_MAX,
        };
        (self.payload.len() <= bytes_max).then(|| self.with_bit_flipped())?
    }
}
