//! Blobs, and the packs that hold them: encrypted blobs, an encrypted header, and the header's length.

use crate::id::Id;
use isthmus_repository_key::{Key, OVERHEAD_BYTES};
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::io::{self, BufRead};
use std::ops::Range;

/// The largest data blob that is read. restic's have at most 8 MiB.
pub(crate) const BLOB_BYTES_MAX: u32 = 16 << 20;
/// This level gives up on incompressible data almost at the speed of copying.
pub(crate) const COMPRESSION_LEVEL: i32 = 1;

/// Smaller than restic's 16 MiB, so that a prune can delete more packs whole.
const PACK_BYTES: usize = 8 << 20;
const PACK_BLOBS_MAX: usize = 8192;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Data = 0,
    Tree = 1,
}

/// A blob's place in its pack, in the form of an index file.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Blob {
    pub id: Id,
    #[serde(rename = "type")]
    pub kind: Kind,
    pub offset: u32,
    pub length: u32,
    /// Zero if it is not compressed.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub uncompressed_length: u32,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Pack {
    pub id: Id,
    pub blobs: Vec<Blob>,
}

/// Names the attempt that wrote a pack. It is random, and begins the IV of the pack's header.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Tag(pub [u8; 4]);

/// An encrypted data blob that is in no pack yet.
pub(crate) struct Sealed {
    pub blob: Blob,
    pub data: Vec<u8>,
}

/// A pack that is being filled.
#[derive(Default)]
pub(crate) struct OpenPack {
    data: Vec<u8>,
    blobs: Vec<Blob>,
}

impl OpenPack {
    pub fn is_empty(&self) -> bool {
        self.blobs.is_empty()
    }

    pub fn has_room_for(&self, sealed: &Sealed) -> bool {
        self.data.len() + sealed.data.len() <= PACK_BYTES && self.blobs.len() < PACK_BLOBS_MAX
    }

    pub fn add(&mut self, sealed: &Sealed) {
        if self.is_empty() {
            self.data.reserve(PACK_BYTES + (64 << 10));
        }
        self.blobs.push(Blob {
            offset: self.data.len() as u32,
            ..sealed.blob
        });
        self.data.extend_from_slice(&sealed.data);
    }

    /// Returns the pack and its file. Blocks.
    pub fn close(self, key: &Key, tag: Tag) -> (Pack, Vec<u8>) {
        let Self { mut data, blobs } = self;
        data.extend(trailer(key, tag, &blobs));
        (
            Pack {
                id: Id::of(&data),
                blobs,
            },
            data,
        )
    }
}

pub(crate) fn path(pack: Id) -> String {
    format!("data/{pack:.2}/{pack}")
}

impl Sealed {
    pub fn new(key: &Key, id: Id, plain: &[u8]) -> Self {
        let (data, uncompressed_length) = match compress(plain) {
            Some(packed) => (key.seal(&packed), plain.len() as u32),
            None => (key.seal(plain), 0),
        };
        let blob = Blob {
            id,
            kind: Kind::Data,
            offset: 0,
            length: data.len() as u32,
            uncompressed_length,
        };
        Self { blob, data }
    }
}

impl Blob {
    /// The size of [`Blob::to_bytes`].
    pub const BYTES: usize = 45;

    pub fn range(&self) -> Range<u64> {
        u64::from(self.offset)..u64::from(self.offset) + u64::from(self.length)
    }

    /// The content, if its MAC and its hash are right.
    pub fn open(&self, key: &Key, sealed: &[u8]) -> Option<Vec<u8>> {
        let mut plain = key.open(sealed)?;
        if self.uncompressed_length != 0 {
            let capacity = self.uncompressed_length.min(BLOB_BYTES_MAX) as usize;
            plain = zstd::bulk::decompress(&plain, capacity).ok()?;
        }
        (Id::of(&plain) == self.id).then_some(plain)
    }

    /// The form in the cache. It sorts by id and kind.
    pub fn to_bytes(self) -> [u8; Self::BYTES] {
        let mut bytes = [0; Self::BYTES];
        bytes[..32].copy_from_slice(&self.id.0);
        bytes[32] = self.kind as u8;
        bytes[33..37].copy_from_slice(&self.offset.to_le_bytes());
        bytes[37..41].copy_from_slice(&self.length.to_le_bytes());
        bytes[41..].copy_from_slice(&self.uncompressed_length.to_le_bytes());
        bytes
    }

    pub fn from_bytes(bytes: &[u8]) -> Self {
        let number = |at: usize| {
            u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
        };
        let mut id = [0; 32];
        id.copy_from_slice(&bytes[..32]);
        Self {
            id: Id(id),
            kind: if bytes[32] == 0 {
                Kind::Data
            } else {
                Kind::Tree
            },
            offset: number(33),
            length: number(37),
            uncompressed_length: number(41),
        }
    }
}

impl Pack {
    /// The size of a file with these blobs.
    pub fn bytes(&self) -> u64 {
        let entry = |blob: &Blob| {
            u64::from(blob.length)
                + if blob.uncompressed_length == 0 {
                    37
                } else {
                    41
                }
        };
        self.blobs.iter().map(entry).sum::<u64>() + OVERHEAD_BYTES as u64 + 4
    }
}

/// What follows the blobs in a pack.
pub(crate) fn trailer(key: &Key, tag: Tag, blobs: &[Blob]) -> Vec<u8> {
    let mut header = Vec::new();
    for blob in blobs {
        let is_compressed = blob.uncompressed_length != 0;
        header.push(blob.kind as u8 + 2 * u8::from(is_compressed));
        header.extend(blob.length.to_le_bytes());
        if is_compressed {
            header.extend(blob.uncompressed_length.to_le_bytes());
        }
        header.extend(blob.id.0);
    }
    let mut trailer = key.seal_tagged(tag.0, &header);
    trailer.extend((trailer.len() as u32).to_le_bytes());
    trailer
}

/// The blobs that a pack's header lists. None if it is damaged.
pub(crate) fn parse_header(key: &Key, sealed: &[u8]) -> Option<Vec<Blob>> {
    fn take<const N: usize>(rest: &mut &[u8]) -> Option<[u8; N]> {
        rest.split_off(..N)?.try_into().ok()
    }
    let header = key.open(sealed)?;
    let (mut rest, mut blobs, mut offset) = (&header[..], Vec::new(), 0);
    while let Some([form]) = take(&mut rest) {
        let length = u32::from_le_bytes(take(&mut rest)?);
        let uncompressed_length = match form {
            0 | 1 => 0,
            2 | 3 => u32::from_le_bytes(take(&mut rest)?),
            _ => return None,
        };
        let kind = if form & 1 == 0 {
            Kind::Data
        } else {
            Kind::Tree
        };
        blobs.push(Blob {
            id: Id(take(&mut rest)?),
            kind,
            offset,
            length,
            uncompressed_length,
        });
        offset = offset.checked_add(length)?;
    }
    Some(blobs)
}

/// None unless it saves 3 %.
pub(crate) fn compress(plain: &[u8]) -> Option<Vec<u8>> {
    thread_local! {
        static COMPRESSOR: RefCell<Option<zstd::bulk::Compressor<'static>>> =
            RefCell::new(zstd::bulk::Compressor::new(COMPRESSION_LEVEL).ok());
    }
    let packed = COMPRESSOR.with_borrow_mut(|it| it.as_mut()?.compress(plain).ok())?;
    (packed.len() < plain.len() - plain.len() / 32).then_some(packed)
}

/// A streaming decoder that takes at most 32 MiB.
pub(crate) fn decompressor<R: BufRead>(packed: R) -> io::Result<zstd::Decoder<'static, R>> {
    let mut decoder = zstd::Decoder::with_buffer(packed)?;
    decoder.window_log_max(25)?;
    Ok(decoder)
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}
