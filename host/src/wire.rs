//! How records and messages look in bytes: in the journal and between replicas. All integers are little-endian; every decoder is
//! total and bounded.
//!
//! A record's head is the same in the journal and on the wire, so it is made once for both:
//!
//! ```text
//! 0   u8   1 (record)         1   u8   kind: 0 write, 1 clear, 2 cut   2  u16  flags: 1, that it is held is enough; 2, it has bad blocks
//! 4   u32  generation, 8 u32 number: the sender's epoch           12 u32  generation, 16 u32 number: the record's epoch
//! 20  u64  seq                28  u64  committed                  36 u64  first block      44 u64  blocks
//! 52  u32  checksum of each block (write only), then the blocks; of a cut, u64: its snapshot
//! ```
//!
//! Everything else is a tag byte and a bincode value: 2 a message between replicas, 3 a change (journal), 4 a question or answer of copying.
//! Behind a message that acknowledges records (`Acked`, `Held`) stands a u32: how many microseconds the newest of them took in the
//! sender's journal. It is for figures only: who does not know it passes over it, and who sends none is not measured. Behind a request for
//! a grant stands, the same way, the digest of what the sender has committed ([`Digest`]); and last behind a request and a grant a u32: the sender's
//! lease in ms. The first release sends none. From level 3 on, two u32 stand before the lease of a grant: the sender's [`Credit`] in KiB, pool and share.
//! Behind a `Join` stand the primary's images, if it has any ([`Offered`]).

use crate::digest::Digest;
use bincode::config::{Configuration as Coding, Fixint, Limit, LittleEndian};
use bytes::{BufMut, Bytes};
use isthmus_engine::{
    BLOCK_BYTES, BlockRange, Entry, Epoch, Message, Position, RecordKind, Seq, SnapshotId,
    VolumeId, block_checksum,
};
use isthmus_volume::{BLOCKS_MAX, Place};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use std::sync::Arc;
use std::time::Duration;

/// Blocks in a record that carries bytes, at most: 1 MiB.
pub const RECORD_BLOCKS_MAX: u64 = 256;
/// Bytes that a tagged value may take.
const VALUE_BYTES_MAX: usize = 4 << 20;
pub(crate) const HEAD_BYTES: usize = 52;
/// Bytes behind a message that has both a digest and a lease.
const LEASE_BEHIND_DIGEST: usize = Digest::BYTES + 4;

/// Bytes behind a grant that has both credit and a lease.
const LEASE_BEHIND_CREDIT: usize = 12;

const TAG_RECORD: u8 = 1;
/// A flag of a record: its holder need not make it durable before it says that it has it. Unknown flags are passed over.
const HELD_IS_ENOUGH: u16 = 1;
/// A flag of a record: some blocks went bad on a disk. They keep their checksums, so they stay bad wherever the record is applied.
const HAS_BAD_BLOCKS: u8 = 2;
/// A message between replicas.
pub const TAG_MESSAGE: u8 = 2;
/// A change, in the journal.
pub const TAG_CHANGE: u8 = 3;
/// A question or answer of copying.
pub const TAG_COPY: u8 = 4;
/// What stands behind another value and is about images. Since level 2.
pub const TAG_IMAGES: u8 = 5;
/// In the journal: the slots of a record's first and last block, u32 each, and its head. Since level 2.
const TAG_PLACED: u8 = 6;

/// The bytes of a record: whole blocks and a checksum for each.
#[derive(Clone, Debug, Default)]
pub struct Payload {
    /// The blocks, one behind the other; empty for a clear.
    pub data: Bytes,
    /// A checksum for each block.
    pub checksums: Arc<[u32]>,
}

impl Payload {
    /// Takes whole blocks and computes their checksums.
    #[must_use]
    pub fn new(volume: VolumeId, range: BlockRange, data: Bytes) -> Payload {
        assert_eq!(
            data.len() as u64,
            range.bytes(),
            "a payload is exactly its blocks"
        );
        let checksums = data
            .chunks_exact(BLOCK_BYTES as usize)
            .zip(range.start..)
            .map(|(block, number)| block_checksum(volume, number, block))
            .collect();
        Payload { data, checksums }
    }

    /// The blocks that do not match their checksums.
    #[must_use]
    pub fn bad_blocks(&self, volume: VolumeId, range: BlockRange) -> Vec<u64> {
        let blocks = (range.start..).zip(self.data.chunks_exact(BLOCK_BYTES as usize));
        let bad = (blocks.zip(self.checksums.iter()))
            .filter(|((number, block), it)| block_checksum(volume, *number, block) != **it);
        bad.map(|((number, _), _)| number).collect()
    }

    /// Whether every block still is what its checksum says.
    #[must_use]
    pub fn is_sound(&self, volume: VolumeId, range: BlockRange) -> bool {
        self.data
            .chunks_exact(BLOCK_BYTES as usize)
            .zip(range.start..)
            .zip(self.checksums.iter())
            .all(|((block, number), checksum)| block_checksum(volume, number, block) == *checksum)
    }
}

/// A record as it came from the journal or a peer.
#[derive(Clone, Debug)]
pub struct Record {
    /// The epoch under which it was sent.
    pub epoch: Epoch,
    /// Without its bytes.
    pub entry: Entry,
    /// The sender's committed position.
    pub committed: Seq,
    /// Whether it is enough that its holder's kernel has it.
    pub held_is_enough: bool,
    /// Its bytes.
    pub payload: Payload,
}

/// The bytes of records in doubt that one node's primaries may have in a journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Credit {
    /// For all of its volumes together.
    pub pool_bytes: u64,
    /// For each volume, even if others have used the pool up.
    pub share_bytes: u64,
}

/// What is wrong with some bytes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub String);

/// The head of a record that has to be durable; its blocks follow.
#[must_use]
pub fn record_head(epoch: Epoch, entry: &Entry, committed: Seq, checksums: &[u32]) -> Bytes {
    head_with(0, epoch, entry, committed, checksums)
}

/// The head of a record of which it is enough that its holder's kernel has it; its blocks follow.
#[must_use]
pub fn record_head_to_be_held(
    epoch: Epoch,
    entry: &Entry,
    committed: Seq,
    checksums: &[u32],
) -> Bytes {
    head_with(HELD_IS_ENOUGH, epoch, entry, committed, checksums)
}

fn head_with(flags: u16, epoch: Epoch, entry: &Entry, committed: Seq, checksums: &[u32]) -> Bytes {
    let mut head = SmallVec::<[u8; 64]>::with_capacity(HEAD_BYTES + checksums.len() * 4);
    head.push(TAG_RECORD);
    head.push(match entry.kind {
        RecordKind::Write => 0,
        RecordKind::Clear => 1,
        RecordKind::Cut { .. } => 2,
    });
    head.extend_from_slice(&flags.to_le_bytes());
    for epoch in [epoch, entry.position.epoch] {
        head.extend_from_slice(&epoch.generation.to_le_bytes());
        head.extend_from_slice(&epoch.number.to_le_bytes());
    }
    for value in [
        entry.position.seq.0,
        committed.0,
        entry.range.start,
        entry.range.count,
    ] {
        head.extend_from_slice(&value.to_le_bytes());
    }
    for checksum in checksums {
        head.extend_from_slice(&checksum.to_le_bytes());
    }
    if let RecordKind::Cut { snapshot } = entry.kind {
        head.extend_from_slice(&snapshot.0.to_le_bytes());
    }
    // One allocation holds a short head and its reference count.
    Bytes::from_owner(head)
}

/// A record from its bytes. The payload shares them.
///
/// # Errors
/// When they are no record of this volume, of whatever size, or a block is not what its checksum says.
pub fn decode_record(bytes: &Bytes, volume: VolumeId) -> Result<Record, Malformed> {
    let malformed = |what: &str| Malformed(format!("not a record of {volume}: {what}"));
    if bytes.len() < HEAD_BYTES || bytes[0] != TAG_RECORD {
        return Err(malformed("too short, or another kind"));
    }
    let number =
        |at: usize| u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]);
    let long = |at: usize| u64::from(number(at)) | u64::from(number(at + 4)) << 32;
    let epoch = |at: usize| Epoch {
        generation: number(at),
        number: number(at + 4),
    };
    let range = BlockRange::new(long(36), long(44));
    if (range.count == 0) != (bytes[1] == 2) || !range.fits(BLOCKS_MAX) || range.end() == 0 {
        return Err(malformed("its blocks are outside any volume"));
    }
    let kind = match bytes[1] {
        0 => RecordKind::Write,
        1 => RecordKind::Clear,
        2 if bytes.len() == HEAD_BYTES + 8 => RecordKind::Cut {
            snapshot: SnapshotId(long(HEAD_BYTES)),
        },
        2 => return Err(malformed("a cut carries its snapshot, and nothing else")),
        other => return Err(malformed(&format!("unknown kind {other}"))),
    };
    let payload = match kind {
        RecordKind::Cut { .. } => Payload::default(),
        RecordKind::Clear if bytes.len() == HEAD_BYTES => Payload::default(),
        RecordKind::Clear => return Err(malformed("a clear carries no bytes")),
        RecordKind::Write => {
            if range.count > RECORD_BLOCKS_MAX
                || bytes.len() as u64 != HEAD_BYTES as u64 + range.count * (4 + BLOCK_BYTES)
            {
                return Err(malformed("its length does not fit its blocks"));
            }
            let data_at = HEAD_BYTES + range.count as usize * 4;
            let checksums = (HEAD_BYTES..data_at).step_by(4).map(number).collect();
            Payload {
                data: bytes.slice(data_at..),
                checksums,
            }
        }
    };
    if !has_bad_blocks(bytes) && !payload.is_sound(volume, range) {
        return Err(malformed("a block is not what its checksum says"));
    }
    let entry = Entry {
        position: Position {
            epoch: epoch(12),
            seq: Seq(long(20)),
        },
        kind,
        range,
    };
    Ok(Record {
        epoch: epoch(4),
        entry,
        committed: Seq(long(28)),
        held_is_enough: u16::from_le_bytes([bytes[2], bytes[3]]) & HELD_IS_ENOUGH != 0,
        payload,
    })
}

/// Whether a record, or its head, is flagged as having bad blocks.
#[inline]
#[must_use]
pub fn has_bad_blocks(record: &[u8]) -> bool {
    record.get(2).is_some_and(|it| it & HAS_BAD_BLOCKS != 0)
}

/// A copy of a record, or of its head, with that flag.
pub(crate) fn with_bad_blocks(record: &[u8]) -> Bytes {
    let mut record = record.to_vec();
    if let Some(flags) = record.get_mut(2) {
        *flags |= HAS_BAD_BLOCKS;
    }
    record.into()
}

/// What the journal holds of a record whose blocks are in the store.
#[must_use]
pub fn placed_record([first, last]: Place, head: &Bytes) -> [Bytes; 2] {
    let front = [&[TAG_PLACED][..], &first.to_le_bytes(), &last.to_le_bytes()].concat();
    [front.into(), head.clone()]
}

/// The place, blocks and head of such a record; none if the bytes are something else.
#[must_use]
pub fn decode_placed(bytes: &[u8]) -> Option<(Place, BlockRange, &[u8])> {
    let (first, rest) = bytes.strip_prefix(&[TAG_PLACED])?.split_first_chunk()?;
    let (last, head) = rest.split_first_chunk()?;
    let long = |at: usize| Some(u64::from_le_bytes(*head.get(at..)?.first_chunk()?));
    let range = BlockRange::new(long(36)?, long(44)?);
    let place = [first, last].map(|slot| u32::from_le_bytes(*slot));
    range.fits(BLOCKS_MAX).then_some((place, range, head))
}

/// Whether the bytes begin as a record.
#[must_use]
pub fn is_record(bytes: &[u8]) -> bool {
    bytes.first() == Some(&TAG_RECORD)
}

fn coding() -> Coding<LittleEndian, Fixint, Limit<VALUE_BYTES_MAX>> {
    bincode::config::standard()
        .with_little_endian()
        .with_fixed_int_encoding()
        .with_limit::<VALUE_BYTES_MAX>()
}

/// A tagged value.
#[must_use]
pub fn encode_value<T: Serialize>(tag: u8, value: &T) -> Bytes {
    Bytes::from(tagged(tag, value))
}

fn tagged<T: Serialize>(tag: u8, value: &T) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(64);
    bytes.push(tag);
    bincode::serde::encode_into_std_write(value, &mut bytes, coding())
        .expect("values of ours are in bounds, and memory takes all bytes");
    bytes
}

/// A message between replicas; `took` goes with it where it acknowledges records, credit with a grant, and the digest, if there is one.
#[must_use]
pub fn encode_message(
    message: &Message,
    took: Duration,
    digest: Option<Digest>,
    credit: Option<Credit>,
    lease: Duration,
) -> Bytes {
    let mut bytes = tagged(TAG_MESSAGE, message);
    if matches!(message, Message::Acked { .. } | Message::Held { .. }) {
        bytes.put_u32_le(u32::try_from(took.as_micros()).unwrap_or(u32::MAX));
    }
    if let Some(digest) = digest {
        digest.put(&mut bytes);
    }
    if let Some(credit) = credit.filter(|_| matches!(message, Message::Grant { .. })) {
        for part in [credit.pool_bytes, credit.share_bytes] {
            bytes.put_u32_le(u32::try_from(part >> 10).unwrap_or(u32::MAX));
        }
    }
    if matches!(
        message,
        Message::GrantRequest { .. } | Message::Grant { .. }
    ) {
        bytes.put_u32_le(u32::try_from(lease.as_millis()).unwrap_or(u32::MAX));
    }
    Bytes::from(bytes)
}

/// How long the newest record of an acknowledgement took in its sender's journal, from what stands behind the message.
#[must_use]
pub fn took(rest: &[u8]) -> Option<Duration> {
    let microseconds = rest.first_chunk()?;
    Some(Duration::from_micros(
        u32::from_le_bytes(*microseconds).into(),
    ))
}

/// The sender's lease, from what stands behind a message about grants: with or without a digest before it.
#[must_use]
pub fn told_lease(rest: &[u8]) -> Option<Duration> {
    let (_, lease) = rest.split_last_chunk()?;
    let is_there = matches!(rest.len(), 4 | LEASE_BEHIND_CREDIT | LEASE_BEHIND_DIGEST);
    is_there.then(|| Duration::from_millis(u32::from_le_bytes(*lease).into()))
}

/// The sender's credit, from what stands behind a grant.
#[must_use]
pub fn told_credit(rest: &[u8]) -> Option<Credit> {
    let ([pool, share, _lease], []) = rest.as_chunks() else {
        return None;
    };
    let bytes = |kib: &[u8; 4]| u64::from(u32::from_le_bytes(*kib)) << 10;
    Some(Credit {
        pool_bytes: bytes(pool),
        share_bytes: bytes(share),
    })
}

/// A message as the first release sends it, and as it understands it: without the sender's lease. For clusters in which a test runs that one, too.
#[must_use]
pub fn without_lease(frame: &Bytes) -> Bytes {
    let is_told = match decode_value::<Message>(TAG_MESSAGE, frame) {
        Ok((Message::GrantRequest { .. } | Message::Grant { .. }, used)) => {
            told_lease(&frame[used..]).is_some()
        }
        _ => false,
    };
    frame.slice(..frame.len() - if is_told { 4 } else { 0 })
}

/// A tagged value from its bytes, and how many bytes it took; what follows is its body.
///
/// # Errors
/// When they are none of this type, or another tag.
pub fn decode_value<T: DeserializeOwned>(tag: u8, bytes: &[u8]) -> Result<(T, usize), Malformed> {
    let rest = bytes
        .strip_prefix(&[tag])
        .ok_or_else(|| Malformed(format!("tag {tag} expected, found {:?}", bytes.first())))?;
    let (value, used) = bincode::serde::decode_from_slice(rest, coding())
        .map_err(|error| Malformed(format!("value with tag {tag}: {error}")))?;
    Ok((value, used + 1))
}

/// A checkpoint's state. Without a limit: it is ours, and checked by the superblock's checksum.
pub(crate) fn encode_state<T: Serialize>(state: &T) -> Vec<u8> {
    bincode::serde::encode_to_vec(state, bincode::config::standard())
        .expect("memory takes all bytes")
}

/// A part of a checkpoint's state from its bytes, and what follows it.
pub(crate) fn decode_state<T: DeserializeOwned>(bytes: &[u8]) -> Result<(T, &[u8]), Malformed> {
    bincode::serde::decode_from_slice(bytes, bincode::config::standard())
        .map(|(state, used)| (state, &bytes[used..]))
        .map_err(|error| Malformed(format!("a checkpoint's state: {error}")))
}

/// The hash by which two replicas see that a block is the same on both: 128 bits of BLAKE3.
pub type BlockHash = [u8; 16];

/// What copying says, from joiner to primary and back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Copying {
    /// Joiner to primary: "what is in these blocks, where it is not what I have?" Behind it stands [`TAKES_LOST`]; older versions pass over it, and
    /// send none.
    Want {
        /// Names the question.
        id: u64,
        /// The blocks: at most [`COPY_BLOCKS_MAX`].
        range: BlockRange,
        /// The hash of each block as the joiner has it; all ones where it can't read its own, or has not looked: what was sent lately all differed.
        hashes: Vec<BlockHash>,
        /// How much may differ still, and how much did when copying began, in bytes: for people.
        left_bytes: u64,
        /// See `left_bytes`.
        total_bytes: u64,
    },
    /// The answer. The bytes of blocks that are in neither mask follow, in order. Then, where nobody has them better and the joiner takes that, a u32
    /// for each bad block: the checksum that it must have.
    Have {
        /// Which question.
        id: u64,
        /// The position that the blocks reflect: all records up to it, none after it.
        as_of: Seq,
        /// Blocks (bit i: the i-th) that are what the joiner has.
        same: u64,
        /// Blocks that are holes.
        holes: u64,
        /// Blocks that the primary can't read itself.
        bad: u64,
        /// The checksums of the blocks that follow.
        checksums: Vec<u32>,
    },
    /// Between members of the set: "what is in these blocks? Mine are bad."
    Mend {
        /// Names the question.
        id: u64,
        /// The epoch of both.
        epoch: Epoch,
        /// The asker's committed position: older blocks are of no use.
        committed: Seq,
        /// At most [`BLOCKS_MENDED_MAX`].
        range: BlockRange,
        /// Which blocks of the range (bit i: the i-th).
        blocks: u64,
    },
    /// The answer. The bytes of blocks that were asked for and are in neither mask follow, in order.
    Mended {
        /// Which question.
        id: u64,
        /// The position that the blocks reflect: all records up to it, none after it.
        as_of: Seq,
        /// Blocks that are holes, or all zeroes.
        holes: u64,
        /// Blocks that are bad here, too.
        bad: u64,
        /// The checksums of the blocks that follow.
        checksums: Vec<u32>,
    },
    /// Primary to member: "is there room for more data of this volume where you are?"
    AskSpace {
        /// Slots that what I have under way may need, some of it on its way to you.
        slots: u32,
    },
    /// The answer.
    Space {
        /// Whether there is none.
        short: bool,
    },
    /// Member to primary: "a client waits for the volume here: give it back, if nobody has it open where you are".
    Wanted,
    /// Between members of the set: "what do you hold in this piece?" Since level 2.
    Compare(Inquiry),
    /// The answer. The bytes of wanted blocks follow, in order, but for those with the hash [`HOLE`]. Since level 2.
    Compared {
        /// Which question.
        id: u64,
        /// None if the member can't compare now.
        content: Option<Content>,
    },
    /// Between members of the set: "compare this piece: it differs, or does no more". Since level 2.
    Hint {
        /// Its first block.
        start: u64,
    },
    /// Joiner to primary: "which extents have you in use here?" Since level 2.
    Survey {
        /// Names the question.
        id: u64,
        /// Of any length.
        range: BlockRange,
        /// Whether the answer takes blocks off the to-do map: then it waits until the joiner holds the records that it reflects.
        settles: bool,
    },
    /// The answer. Since level 2.
    Surveyed {
        /// Which question.
        id: u64,
        /// It tells of the range up to this block.
        end: u64,
        /// By their numbers, at most [`SURVEY_EXTENTS_MAX`]. All others are empty.
        extents: Vec<u32>,
    },
    /// A full replica to a member of the set: "how much does the volume hold now?" Since level 2.
    AskUsed,
    /// The answer. Since level 2.
    Used {
        /// Slots that hold extents.
        slots: u32,
    },
    /// The answer to a `Want` that has an [`About`]. Since level 2.
    HaveOfImage {
        /// As in `Have`, like the next five.
        id: u64,
        /// The primary's committed position.
        as_of: Seq,
        /// With those that are unchanged.
        same: u64,
        /// Holes.
        holes: u64,
        /// Unreadable blocks.
        bad: u64,
        /// Of the blocks that follow.
        checksums: Vec<u32>,
        /// What else the joiner has to know.
        sequel: Sequel,
    },
    /// To any replica: "what is in these blocks of the image with this cut? Mine are bad." Since level 2.
    MendImage {
        /// Names the question.
        id: u64,
        /// Which image.
        cut: Position,
        /// At most [`BLOCKS_MENDED_MAX`].
        range: BlockRange,
        /// Which blocks of the range (bit i: the i-th).
        blocks: u64,
    },
    /// The answer. The bytes of the blocks follow, in order. Since level 2.
    MendedImage {
        /// Which question.
        id: u64,
        /// Those that are good here.
        blocks: u64,
        /// Their checksums.
        checksums: Vec<u32>,
    },
}

/// An image that a primary has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offered {
    /// Whose it is.
    pub snapshot: SnapshotId,
    /// Its record.
    pub cut: Position,
    /// The volume's size then.
    pub blocks: u64,
}

/// Images in one offer at most: more than a volume may have, with those on their way out.
const OFFERED_MAX: usize = 4096;

/// The images behind a `Join` from which records follow after `start`.
///
/// # Errors
/// When they are none that a log up to there can have.
pub fn decode_offered(rest: &[u8], start: Seq) -> Result<Vec<Offered>, Malformed> {
    if rest.first() != Some(&TAG_IMAGES) {
        return Ok(Vec::new());
    }
    let (offered, _) = decode_value::<Vec<Offered>>(TAG_IMAGES, rest)?;
    let is_sound = offered.len() <= OFFERED_MAX
        && offered.is_sorted_by(|one, next| one.cut.seq < next.cut.seq)
        && offered
            .iter()
            .all(|it| it.cut.seq <= start && (1..=BLOCKS_MAX).contains(&it.blocks));
    match is_sound {
        true => Ok(offered),
        false => Err(Malformed(
            "images that are out of order, or outside any volume".into(),
        )),
    }
}

/// Which image a `Want` is about. It stands behind [`TAKES_LOST`]. Without one the question is about all layers up to the first cut since the join.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    /// The image with this cut, or if that is dropped the next; none for the first cut since the join. After the last image comes the volume as it is.
    pub cut: Option<Seq>,
    /// The cut of an image that the joiner has right in these blocks: only what has changed since is asked for.
    pub since: Option<Seq>,
}

/// What follows from an answer about an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sequel {
    /// Blocks (bit i: the i-th) that have not changed since the image that was named. `None` if the primary has dropped that: then the answer says nothing.
    pub unchanged: Option<u64>,
    /// Images before this record are the same as this one in these blocks; `None` if all are, and the volume, too.
    pub next: Option<Seq>,
    /// The catalog's revision at which the primary last dropped an image; 0 if it has not since its start. Later images answer for a dropped
    /// one, so a joiner that has not heard of that revision must not take the answer: it would show the deleted snapshot with wrong bytes.
    pub dropped_at: u64,
}

/// The question of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inquiry {
    /// Names the question.
    pub id: u64,
    /// The epoch of both.
    pub epoch: Epoch,
    /// The last record in the asker's extents.
    pub as_of: Position,
    /// At most [`PIECE_BLOCKS`].
    pub range: BlockRange,
    /// Blocks (bit i: the i-th) whose bytes are wanted, too.
    pub wanted: u64,
}

/// What a member holds in a piece.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// The last record in its extents.
    pub as_of: Position,
    /// Of each block.
    pub hashes: Vec<BlockHash>,
    /// Blocks (bit i: the i-th) that it can't read.
    pub bad: u64,
    /// Blocks that later records of its log touch.
    pub in_doubt: u64,
    /// False from a resync to it until it was found equal to the others.
    pub is_proven: bool,
    /// The first block of its first extent in use that ends behind the piece.
    pub next: Option<u64>,
}

/// Blocks that are compared at once: 256 KiB.
pub const PIECE_BLOCKS: u64 = 64;
/// Stands for the hash of a block that is absent or all zeroes: a resync may turn one into the other.
pub const HOLE: BlockHash = [0; 16];

/// Extents in use that either side looks at for one answer of a survey: 4 GiB of data in a frame of 16 KiB.
pub const SURVEY_EXTENTS_MAX: usize = 4096;
/// Says that a joiner takes blocks that are lost.
pub const TAKES_LOST: u8 = 1;
/// Blocks asked for in one question about bad ones, at most: 256 KiB.
pub const BLOCKS_MENDED_MAX: u64 = 64;
/// Blocks asked for in one question, at most: 256 KiB.
pub const COPY_BLOCKS_MAX: u64 = 64;

/// The hash of a block's bytes.
#[must_use]
pub fn block_hash(block: &[u8]) -> BlockHash {
    let mut hash = BlockHash::default();
    hash.copy_from_slice(&blake3::hash(block).as_bytes()[..16]);
    hash
}
