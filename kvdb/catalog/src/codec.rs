//! The bytes of the catalog, of requests, and of kvdb's control messages: bincode in an envelope.
//!
//! ```text
//! magic u32 | schema u16 | kind u16 | length u32 | crc32 of (schema, kind, payload) u32 | payload
//! ```
//!
//! All integers are little-endian. Decoders are total: any bytes give a value or an error, in time and memory bounded by the
//! input's length. bincode is unmaintained, and used nowhere else: replacing it changes this file only.
//!
//! Records and commands have stored forms of their own: `released` and its `additions` for the catalog, `earlier` schemas, `commands`.

mod additions;
mod commands;
mod earlier;
mod released;

use crate::answer::Answer;
use crate::command::Request;
use crate::record::Catalog;
use additions::Additions;
use bincode::de::read::{Reader, SliceReader};
use bincode::de::{Decode, Decoder, DecoderImpl};
use bincode::serde::Compat;
use released::Released;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::borrow::Cow;

/// First bytes of every envelope.
const MAGIC: u32 = 0x6b76_6462;
/// The schema of requests and answers. What was added to them came at the end of their lists: which level knows it, the command says.
const SCHEMA: u16 = 2;
/// Bytes before the payload.
pub const ENVELOPE_BYTES: usize = 16;
/// Bytes of a payload at most.
pub const PAYLOAD_BYTES_MAX: usize = 64 << 20;
/// Bytes of an encoded request at most: what one client may ask the cluster to keep.
pub const REQUEST_BYTES_MAX: usize = 256 << 10;

/// What an envelope holds, so that one thing is never read as another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kind(pub u16);

impl Kind {
    /// A [`Catalog`].
    pub const CATALOG: Kind = Kind(1);
    /// A [`Request`].
    pub const REQUEST: Kind = Kind(2);
    /// An [`Answer`].
    pub const ANSWER: Kind = Kind(3);
}

/// Why bytes are not what they should be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CodecError {
    /// Shorter or longer than the envelope says, or than is allowed.
    #[error("an envelope of {0} bytes has the wrong length")]
    Length(usize),
    /// Not an envelope.
    #[error("not an envelope of kvdb: it begins with {0:08x}")]
    Magic(u32),
    /// Written by another version of the software.
    #[error(
        "it has schema {theirs}, this version of isthmusd reads {ours}: start the one that wrote it, or a newer one"
    )]
    Schema {
        /// What this build reads.
        ours: u16,
        /// What the bytes say.
        theirs: u16,
    },
    /// Another thing than the one asked for.
    #[error("kind {theirs}, expected {ours}")]
    Kind {
        /// What was asked for.
        ours: u16,
        /// What the bytes say.
        theirs: u16,
    },
    /// The checksum differs.
    #[error("the checksum of an envelope differs")]
    Checksum,
    /// The payload is no value of its type, or too large a one.
    #[error("the payload of an envelope can't be read or written: {0}")]
    Payload(String),
}

/// Puts a value into an envelope.
///
/// # Errors
/// `Length` when it is larger than [`PAYLOAD_BYTES_MAX`].
pub fn seal<T: Serialize>(kind: Kind, value: &T) -> Result<Vec<u8>, CodecError> {
    seal_without(&[], SCHEMA, kind, value)
}

/// The same in another schema, which lacks `left_out` at the end of the value.
fn seal_without<T: Serialize>(
    left_out: &[u8],
    schema: u16,
    kind: Kind,
    value: &T,
) -> Result<Vec<u8>, CodecError> {
    let mut bytes = vec![0; ENVELOPE_BYTES];
    bincode::serde::encode_into_std_write(value, &mut bytes, bincode::config::standard())
        .map_err(|error| CodecError::Payload(error.to_string()))?;
    if !bytes[ENVELOPE_BYTES..].ends_with(left_out) {
        let why = format!("it holds what schema {schema} does not know");
        return Err(CodecError::Payload(why));
    }
    bytes.truncate(bytes.len() - left_out.len());
    let length = bytes.len() - ENVELOPE_BYTES;
    let written = u32::try_from(length)
        .ok()
        .filter(|_| length <= PAYLOAD_BYTES_MAX)
        .ok_or(CodecError::Length(bytes.len()))?;
    let crc = checksum(schema, kind, &bytes[ENVELOPE_BYTES..]);
    bytes[0..4].copy_from_slice(&MAGIC.to_le_bytes());
    bytes[4..6].copy_from_slice(&schema.to_le_bytes());
    bytes[6..8].copy_from_slice(&kind.0.to_le_bytes());
    bytes[8..12].copy_from_slice(&written.to_le_bytes());
    bytes[12..16].copy_from_slice(&crc.to_le_bytes());
    Ok(bytes)
}

/// Takes a value out of an envelope that holds nothing else.
///
/// # Errors
/// Any [`CodecError`], when the bytes are not such an envelope.
pub fn unseal<T: DeserializeOwned>(kind: Kind, bytes: &[u8]) -> Result<T, CodecError> {
    let (header, payload) = bytes
        .split_first_chunk::<ENVELOPE_BYTES>()
        .ok_or(CodecError::Length(bytes.len()))?;
    let u16_at = |at: usize| u16::from_le_bytes([header[at], header[at + 1]]);
    let u32_at = |at: usize| {
        u32::from_le_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]])
    };
    if u32_at(0) != MAGIC {
        return Err(CodecError::Magic(u32_at(0)));
    }
    if u16_at(6) != kind.0 {
        return Err(CodecError::Kind {
            ours: kind.0,
            theirs: u16_at(6),
        });
    }
    let theirs = u16_at(4);
    let (ours, added) = match kind {
        Kind::CATALOG => (earlier::NEWEST, earlier::missing(theirs)),
        _ => (SCHEMA, (theirs == SCHEMA).then_some(&[][..])),
    };
    let added = added.ok_or(CodecError::Schema { ours, theirs })?;
    if payload.len() > PAYLOAD_BYTES_MAX || payload.len() != u32_at(8) as usize {
        return Err(CodecError::Length(bytes.len()));
    }
    if checksum(theirs, kind, payload) != u32_at(12) {
        return Err(CodecError::Checksum);
    }
    let payload = match added {
        [] => Cow::Borrowed(payload),
        added => Cow::Owned([payload, added].concat()),
    };
    let (value, is_all) =
        decode_payload(&payload).map_err(|error| CodecError::Payload(error.to_string()))?;
    if !is_all {
        return Err(CodecError::Length(bytes.len()));
    }
    Ok(value)
}

/// The value, and whether it took all of the payload.
///
/// bincode believes the length of a text and allocates it before it reads, up to a limit that is a constant. So what this payload can't
/// need of the limit is used up first. A byte counts as eight, since a number is counted by its width and may have been written in one.
fn decode_payload<T: DeserializeOwned>(
    payload: &[u8],
) -> Result<(T, bool), bincode::error::DecodeError> {
    const LIMIT: usize = PAYLOAD_BYTES_MAX * 8;
    let config = bincode::config::standard().with_limit::<LIMIT>();
    let mut decoder = DecoderImpl::new(SliceReader::new(payload), config, ());
    decoder.claim_bytes_read(LIMIT.saturating_sub((payload.len() + 4096) * 8))?;
    let Compat(value) = Compat::decode(&mut decoder)?;
    Ok((value, decoder.reader().peek_read(1).is_none()))
}

/// The XOR of the checksum that an envelope has and the one that it should have; none if it is too short.
#[must_use]
pub fn syndrome(bytes: &[u8]) -> Option<u32> {
    let (header, payload) = bytes.split_first_chunk::<ENVELOPE_BYTES>()?;
    let u16_at = |at: usize| u16::from_le_bytes([header[at], header[at + 1]]);
    let stored = u32::from_le_bytes(*header.last_chunk()?);
    Some(stored ^ checksum(u16_at(4), Kind(u16_at(6)), payload))
}

fn checksum(schema: u16, kind: Kind, payload: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&schema.to_le_bytes());
    hasher.update(&kind.0.to_le_bytes());
    hasher.update(payload);
    hasher.finalize()
}

impl Catalog {
    /// The catalog's bytes, for a snapshot: as all nodes read them that its level allows.
    ///
    /// # Errors
    /// `Length` when it is larger than [`PAYLOAD_BYTES_MAX`], which its own bounds rule out.
    pub fn encode(&self) -> Result<Vec<u8>, CodecError> {
        let schema = earlier::schema_for(self);
        let left_out = earlier::missing(schema).unwrap_or_default();
        let stored = (Released::of(self), Additions::of(self));
        seal_without(left_out, schema, Kind::CATALOG, &stored)
    }

    /// The catalog of these bytes.
    ///
    /// # Errors
    /// Any [`CodecError`].
    pub fn decode(bytes: &[u8]) -> Result<Catalog, CodecError> {
        let (released, additions): (Released, Additions) = unseal(Kind::CATALOG, bytes)?;
        let mut catalog = released.catalog();
        additions.add_to(&mut catalog);
        if !catalog.fits_its_level() {
            let why = "it holds what its level does not know";
            return Err(CodecError::Payload(why.to_owned()));
        }
        Ok(catalog)
    }
}

impl Request {
    /// The request's bytes.
    ///
    /// # Errors
    /// `Length` when it is larger than [`REQUEST_BYTES_MAX`].
    pub fn encode(&self) -> Result<Vec<u8>, CodecError> {
        let bytes = seal(Kind::REQUEST, self)?;
        if bytes.len() > REQUEST_BYTES_MAX {
            Err(CodecError::Length(bytes.len()))
        } else {
            Ok(bytes)
        }
    }

    /// The request of these bytes.
    ///
    /// # Errors
    /// Any [`CodecError`].
    pub fn decode(bytes: &[u8]) -> Result<Request, CodecError> {
        if bytes.len() > REQUEST_BYTES_MAX {
            return Err(CodecError::Length(bytes.len()));
        }
        unseal(Kind::REQUEST, bytes)
    }
}

impl Answer {
    /// The answer's bytes.
    ///
    /// # Errors
    /// `Length` when it is larger than [`PAYLOAD_BYTES_MAX`], which its own bounds rule out.
    pub fn encode(&self) -> Result<Vec<u8>, CodecError> {
        seal(Kind::ANSWER, self)
    }

    /// The answer of these bytes.
    ///
    /// # Errors
    /// Any [`CodecError`].
    pub fn decode(bytes: &[u8]) -> Result<Answer, CodecError> {
        unseal(Kind::ANSWER, bytes)
    }
}
