//! A stream's frames, and their encoder.
//!
//! ```text
//! kind u32 | payload length u32 | start u64 | offset u64 | length u64 | payload CRC-32 | CRC-32 of the 36 bytes before | payload
//! ```
//! `start` is the end of the frame before. Nothing differs from the base between `start` and `offset`.

use super::header::Header;
use bytes::{BufMut, Bytes};

/// The most data in one frame.
pub const DATA_BYTES_MAX: u64 = 1 << 20;
pub(super) const HEAD_BYTES: usize = 40;
pub(super) const REASON_BYTES_MAX: usize = 4096;

pub(super) const DATA: u32 = 1;
pub(super) const COMPRESSED: u32 = 2;
pub(super) const ZERO: u32 = 3;
pub(super) const MARK: u32 = 4;
pub(super) const TRAILER: u32 = 5;
pub(super) const ABORT: u32 = 6;

/// The fastest level that is not negative: a stream should keep up with a disk.
const ZSTD_LEVEL: i32 = 1;

/// A frame's meaning. Offsets and lengths are multiples of 4 KiB.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// The range holds this data, at most [`DATA_BYTES_MAX`] bytes.
    Data {
        /// Where.
        offset: u64,
        /// What.
        data: Bytes,
    },
    /// The range reads as zeroes.
    Zero {
        /// Where.
        offset: u64,
        /// How many bytes.
        length: u64,
    },
    /// Nothing more differs below this offset. It also shows that a slow sender is alive.
    Mark(u64),
}

impl Record {
    /// Its offset and length in the volume.
    #[must_use]
    pub fn range(&self) -> (u64, u64) {
        match *self {
            Record::Data { offset, ref data } => (offset, data.len() as u64),
            Record::Zero { offset, length } => (offset, length),
            Record::Mark(offset) => (offset, 0),
        }
    }
}

/// Encodes the frames that follow a header.
pub struct Encoder {
    seed: u32,
    volume_bytes: u64,
    position: u64,
    compressor: Option<zstd::bulk::Compressor<'static>>,
}

impl Encoder {
    /// With `compresses`, data is compressed where that makes it shorter.
    #[must_use]
    pub fn new(header: &Header, compresses: bool) -> Encoder {
        Encoder {
            seed: header.seed(),
            volume_bytes: header.volume.bytes,
            position: header.offset,
            compressor: (compresses.then(|| zstd::bulk::Compressor::new(ZSTD_LEVEL).ok()))
                .flatten(),
        }
    }

    /// The end of the last frame in the volume.
    #[must_use]
    pub fn position(&self) -> u64 {
        self.position
    }

    /// Appends a record's frame.
    ///
    /// # Panics
    /// If the record begins before [`Encoder::position`], or ends behind the volume.
    pub fn record(&mut self, record: &Record, out: &mut Vec<u8>) {
        match record {
            Record::Data { data, .. } => {
                assert!(
                    data.len() as u64 <= DATA_BYTES_MAX,
                    "a frame of {} bytes",
                    data.len()
                );
                let compressed = (self.compressor.as_mut()).and_then(|it| it.compress(data).ok());
                match compressed.filter(|it| it.len() < data.len()) {
                    Some(compressed) => self.frame(COMPRESSED, record.range(), &compressed, out),
                    None => self.frame(DATA, record.range(), data, out),
                }
            }
            Record::Zero { .. } => self.frame(ZERO, record.range(), &[], out),
            Record::Mark(_) => self.frame(MARK, record.range(), &[], out),
        }
    }

    /// Appends the trailer, which says that the stream is complete.
    pub fn trailer(&mut self, out: &mut Vec<u8>) {
        self.frame(TRAILER, (self.volume_bytes, 0), &[], out);
    }

    /// Appends a frame that ends the stream with an error.
    pub fn abort(&mut self, why: &str, out: &mut Vec<u8>) {
        let why = &why.as_bytes()[..why.len().min(REASON_BYTES_MAX)];
        self.frame(ABORT, (self.position, 0), why, out);
    }

    fn frame(
        &mut self,
        kind: u32,
        (offset, length): (u64, u64),
        payload: &[u8],
        out: &mut Vec<u8>,
    ) {
        assert!(
            offset >= self.position,
            "a frame at {offset}, behind one that ends at {}",
            self.position
        );
        assert!(
            offset + length <= self.volume_bytes,
            "a frame of {length} bytes at {offset}"
        );
        let head = out.len();
        out.reserve(HEAD_BYTES + payload.len());
        out.put_u32_le(kind);
        out.put_u32_le(payload.len() as u32);
        out.put_u64_le(self.position);
        out.put_u64_le(offset);
        out.put_u64_le(length);
        out.put_u32_le(crc32fast::hash(payload));
        out.put_u32_le(head_checksum(self.seed, &out[head..]));
        out.put_slice(payload);
        self.position = offset + length;
    }
}

pub(super) fn head_checksum(seed: u32, head: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new_with_initial(seed);
    hasher.update(head);
    hasher.finalize()
}
