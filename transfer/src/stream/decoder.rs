//! Decodes a stream from pieces of any size. Any input gives items or an error, and at most one frame is kept.

use super::error::StreamError;
use super::frame::{
    self, ABORT, COMPRESSED, DATA, DATA_BYTES_MAX, HEAD_BYTES, MARK, REASON_BYTES_MAX, Record,
    TRAILER, ZERO,
};
use super::header::{BLOCK_BYTES, Header, JSON_BYTES_MAX, MAGIC, PREFIX_BYTES, VERSION};
use bytes::{Buf, Bytes, BytesMut};
use std::io::{self, Read};

/// The decoder of one stream. After an error it must not be used any more.
#[derive(Debug, Default)]
pub struct Decoder {
    buffer: BytesMut,
    /// The bytes of the items so far.
    taken: u64,
    state: State,
}

#[derive(Clone, Copy, Debug, Default)]
enum State {
    #[default]
    Header,
    Frames {
        seed: u32,
        volume_bytes: u64,
        position: u64,
    },
    Ended,
}

/// A verified part of a stream.
#[derive(Clone, Debug)]
pub enum Item {
    /// The first, with its bytes.
    Header(Box<Header>, Bytes),
    /// One of any number.
    Frame(Frame),
    /// The last, with its bytes.
    Trailer(Bytes),
}

/// A frame whose checksums are right.
#[derive(Clone, Debug)]
pub struct Frame {
    /// Its bytes in the stream.
    pub bytes: Bytes,
    kind: u32,
    at: u64,
    offset: u64,
    length: u64,
}

impl Decoder {
    /// Adds input. Call [`Decoder::next_item`] until it gives none before adding more.
    pub fn push(&mut self, bytes: &[u8]) {
        self.buffer.extend_from_slice(bytes);
    }

    /// The next item; none if more input is needed.
    ///
    /// # Errors
    /// The stream is invalid, or its sender gave up.
    pub fn next_item(&mut self) -> Result<Option<Item>, StreamError> {
        match self.state {
            State::Header => self.header(),
            State::Frames {
                seed,
                volume_bytes,
                position,
            } => self.frame(seed, volume_bytes, position),
            State::Ended if self.buffer.is_empty() => Ok(None),
            State::Ended => Err(self.damaged("more data follows its end")),
        }
    }

    /// The input has ended.
    ///
    /// # Errors
    /// It had no trailer.
    pub fn finish(&self) -> Result<(), StreamError> {
        match self.state {
            State::Ended => Ok(()),
            State::Header | State::Frames { .. } => Err(StreamError::Truncated(
                self.taken + self.buffer.len() as u64,
            )),
        }
    }

    fn header(&mut self) -> Result<Option<Item>, StreamError> {
        if self
            .buffer
            .iter()
            .zip(MAGIC)
            .any(|(ours, magic)| *ours != magic)
        {
            return Err(StreamError::Foreign);
        }
        let Some(mut prefix) = self.buffer.get(MAGIC.len()..PREFIX_BYTES) else {
            return Ok(None);
        };
        let (version, length) = (prefix.get_u32_le(), prefix.get_u32_le() as usize);
        if length > JSON_BYTES_MAX {
            return Err(self.damaged("its header is too long"));
        }
        let end = PREFIX_BYTES + length;
        let Some(mut checksum) = self.buffer.get(end..end + 4) else {
            return Ok(None);
        };
        if checksum.get_u32_le() != crc32fast::hash(&self.buffer[..end]) {
            return Err(self.damaged("its header does not match its checksum"));
        }
        if version != VERSION {
            return Err(StreamError::Newer(version));
        }
        let is_aligned = |it: &Header| (it.volume.bytes | it.offset).is_multiple_of(BLOCK_BYTES);
        let header = serde_json::from_slice(&self.buffer[PREFIX_BYTES..end]).ok();
        let header = header.filter(|it| is_aligned(it) && it.offset <= it.volume.bytes);
        let header = header.ok_or_else(|| self.damaged("its header is invalid"))?;
        self.state = State::Frames {
            seed: header.seed(),
            volume_bytes: header.volume.bytes,
            position: header.offset,
        };
        Ok(Some(Item::Header(Box::new(header), self.take(end + 4))))
    }

    fn frame(
        &mut self,
        seed: u32,
        volume_bytes: u64,
        position: u64,
    ) -> Result<Option<Item>, StreamError> {
        let Some(mut head) = self.buffer.get(..HEAD_BYTES) else {
            return Ok(None);
        };
        let expected = frame::head_checksum(seed, &head[..HEAD_BYTES - 4]);
        let (kind, stored) = (head.get_u32_le(), u64::from(head.get_u32_le()));
        let (start, offset, length) = (head.get_u64_le(), head.get_u64_le(), head.get_u64_le());
        let checksum = head.get_u32_le();
        if head.get_u32_le() != expected {
            return Err(self.damaged("a frame's head does not match its checksum"));
        }
        if start != position {
            return Err(self.damaged("a frame is missing, repeated or out of order"));
        }
        let is_data = (1..=DATA_BYTES_MAX).contains(&length);
        let fits_kind = match kind {
            DATA => is_data && stored == length,
            COMPRESSED => is_data && stored < length,
            ZERO => length > 0 && stored == 0,
            MARK => length == 0 && stored == 0,
            TRAILER => length == 0 && stored == 0 && offset == volume_bytes,
            ABORT => length == 0 && stored <= REASON_BYTES_MAX as u64,
            _ => false,
        };
        let is_inside = (start..=volume_bytes).contains(&offset) && length <= volume_bytes - offset;
        if !fits_kind || !is_inside || !(offset | length).is_multiple_of(BLOCK_BYTES) {
            return Err(self.damaged("a frame is invalid"));
        }
        let end = HEAD_BYTES + stored as usize;
        let Some(payload) = self.buffer.get(HEAD_BYTES..end) else {
            return Ok(None);
        };
        if crc32fast::hash(payload) != checksum {
            return Err(self.damaged("a frame's data does not match its checksum"));
        }
        match kind {
            ABORT => Err(StreamError::Aborted(
                String::from_utf8_lossy(payload).into_owned(),
            )),
            TRAILER => {
                self.state = State::Ended;
                Ok(Some(Item::Trailer(self.take(end))))
            }
            _ => {
                self.state = State::Frames {
                    seed,
                    volume_bytes,
                    position: offset + length,
                };
                let (at, bytes) = (self.taken, self.take(end));
                Ok(Some(Item::Frame(Frame {
                    bytes,
                    kind,
                    at,
                    offset,
                    length,
                })))
            }
        }
    }

    fn take(&mut self, bytes: usize) -> Bytes {
        self.taken += bytes as u64;
        self.buffer.split_to(bytes).freeze()
    }

    fn damaged(&self, why: &'static str) -> StreamError {
        StreamError::Damaged {
            at: self.taken,
            why,
        }
    }
}

impl Header {
    /// Reads the header at the start of a stream. Also returns all bytes that were read; none for an empty input.
    ///
    /// # Errors
    /// The input's own, or `InvalidData` if it does not begin with a whole header.
    pub fn read(input: &mut impl Read) -> io::Result<Option<(Header, Vec<u8>)>> {
        let invalid = |error| io::Error::new(io::ErrorKind::InvalidData, error);
        let (mut decoder, mut start, mut piece) = (Decoder::default(), Vec::new(), [0; 4096]);
        loop {
            let length = input.read(&mut piece)?;
            if length == 0 {
                let error = decoder.finish().err().filter(|_| !start.is_empty());
                return error.map_or(Ok(None), |it| Err(invalid(it)));
            }
            start.extend_from_slice(&piece[..length]);
            decoder.push(&piece[..length]);
            if let Some(Item::Header(header, _)) = decoder.next_item().map_err(invalid)? {
                return Ok(Some((*header, start)));
            }
        }
    }
}

impl Frame {
    /// Where it ends in the volume. A continuation of the stream begins there.
    #[must_use]
    pub fn end(&self) -> u64 {
        self.offset + self.length
    }

    /// The length of its data, uncompressed.
    #[must_use]
    pub fn data_bytes(&self) -> u64 {
        if self.kind == ZERO { 0 } else { self.length }
    }

    /// Its meaning. This decompresses its data.
    ///
    /// # Errors
    /// The data can't be decompressed to the frame's length.
    pub fn record(&self) -> Result<Record, StreamError> {
        let (offset, length, payload) = (self.offset, self.length, self.bytes.slice(HEAD_BYTES..));
        let data = match self.kind {
            ZERO => return Ok(Record::Zero { offset, length }),
            MARK => return Ok(Record::Mark(offset)),
            COMPRESSED => {
                let data = zstd::bulk::decompress(&payload, length as usize).ok();
                let why = "a frame's data can't be decompressed";
                (data.filter(|it| it.len() as u64 == length))
                    .ok_or(StreamError::Damaged { at: self.at, why })?
                    .into()
            }
            _ => payload,
        };
        Ok(Record::Data { offset, data })
    }
}
