//! What a node without a store and a volume's primary say to each other through a tunnel before a client's bytes follow: the client's node
//! asks for the volume under the epoch that it knows; the primary answers; and once the client has agreed on how replies look, its node says
//! so, and everything behind that is NBD's transmission phase as it is.
//!
//! ```text
//!   client's node ── Client (not where one of them is of the first version) ──► primary
//!   client's node ── Holds (only for an attachment, which needs level 2) ──► primary
//!   client's node ── Intent (optional, needs level 4) ──► primary
//!   client's node ── Attach, or Image (which needs level 2, and goes to any replica) ──► primary
//!   client's node ◄── Attached, or Refused (and the end) ── primary
//!   client's node ── Begin ──► primary
//!   client's node ◄── NBD requests and replies ──► primary
//! ```
//!
//! ```text
//! magic "ISTF" | version u8 | kind u8 | length u16 | content
//! ```
//!
//! All integers are little-endian. Every decoder takes any bytes and gives a value or the reason for a refusal.

use crate::wire::Violation;
use isthmus_engine::{Epoch, SnapshotId, VolumeId};
use std::io;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// The version of everything in this file.
pub const VERSION: u8 = 1;
/// Bytes before a message's content.
pub const HEADER_BYTES: usize = 8;
/// Bytes of a content at most.
pub const CONTENT_BYTES_MAX: usize = 4 + REASON_BYTES_MAX;
/// Bytes of a refusal's text at most; what is longer is cut.
pub const REASON_BYTES_MAX: usize = 4096;

const MAGIC: [u8; 4] = *b"ISTF";
const CLIENT_BYTES_MAX: usize = 9 + MACHINE_BYTES_MAX;

/// Bytes of the name of a client's machine at most; what is longer is cut.
pub const MACHINE_BYTES_MAX: usize = 64;

/// One message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// Who the client is. Said only where both ends know it ([`crate::Tunnel::tells_of_clients`]).
    Client {
        /// Its node knows it by this number, which no other client of any node ever has.
        number: u64,
        /// Its user knows that others use the volume, too.
        shares: bool,
        /// Where it runs, as its node sees it: equal for clients on the same machine.
        machine: String,
    },
    /// The client is the attachment with this id.
    Holds {
        /// The catalog's revision that began it.
        revision: u64,
        /// When, in ms since 1970.
        since_ms: u64,
    },
    /// A special way to open the volume.
    Intent(Intent),
    /// A client wants to open a volume.
    Attach {
        /// Which.
        volume: VolumeId,
        /// The volume's epoch, as the client's node knows it.
        epoch: Epoch,
    },
    /// A client wants to read a snapshot.
    Image {
        /// Of which volume.
        volume: VolumeId,
        /// Which.
        snapshot: SnapshotId,
    },
    /// It has opened it, at a primary.
    Attached {
        /// The epoch under which the primary serves.
        epoch: Epoch,
        /// The volume's size in bytes, as it is served.
        bytes: u64,
        /// Its logical block size in bytes.
        block_bytes: u32,
    },
    /// It can't open it there.
    Refused {
        /// What the client's node does about it.
        kind: RefusedKind,
        /// What the client's user reads.
        reason: String,
    },
    /// The client and its node have agreed; its requests follow.
    Begin {
        /// Replies are structured.
        structured: bool,
        /// The client may ask BLOCK_STATUS for base:allocation.
        allocation: bool,
    },
}

/// A special way to open a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intent {
    /// The client had the volume open until its server disconnected it. It goes before new clients.
    Resume,
    /// Only if the volume has other clients: otherwise the replica on the client's node should serve it.
    Join,
    /// The client only reads, and has no effect on the volume's holders.
    Inspect,
    /// As [`Intent::Resume`], but the client has not reconnected yet: its node keeps its place.
    StandIn,
}

impl Intent {
    /// In the order of their numbers on the wire.
    const ALL: [Intent; 4] = [
        Intent::Resume,
        Intent::Join,
        Intent::Inspect,
        Intent::StandIn,
    ];

    /// Whether the client had the volume open before.
    #[must_use]
    pub fn resumes(self) -> bool {
        matches!(self, Intent::Resume | Intent::StandIn)
    }
}

/// What kind of refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RefusedKind {
    /// The client is told.
    Told,
    /// The two nodes do not know of the same epoch: whoever is behind has to hear of it first, then it may be tried again.
    OtherEpoch,
    /// The node is stopping.
    Stopping,
    /// The answer to [`Intent::Join`] if the volume has no clients.
    Idle,
    /// The answer to [`Intent::StandIn`] if another client has the volume.
    InUse,
}

impl RefusedKind {
    const ALL: [RefusedKind; 5] = [
        RefusedKind::Told,
        RefusedKind::OtherEpoch,
        RefusedKind::Stopping,
        RefusedKind::Idle,
        RefusedKind::InUse,
    ];
}

impl Message {
    fn kind(&self) -> u8 {
        match self {
            Message::Attach { .. } => 1,
            Message::Attached { .. } => 2,
            Message::Refused { .. } => 3,
            Message::Begin { .. } => 4,
            Message::Client { .. } => 5,
            Message::Holds { .. } => 6,
            Message::Image { .. } => 7,
            Message::Intent(_) => 8,
        }
    }

    /// Its bytes.
    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = [&MAGIC[..], &[VERSION, self.kind(), 0, 0]].concat();
        match self {
            Message::Attach { volume, epoch } => {
                bytes.extend(volume.0.to_le_bytes());
                put_epoch(&mut bytes, *epoch);
            }
            Message::Image { volume, snapshot } => {
                bytes.extend(volume.0.to_le_bytes());
                bytes.extend(snapshot.0.to_le_bytes());
            }
            Message::Intent(intent) => bytes.push(*intent as u8),
            Message::Holds { revision, since_ms } => {
                bytes.extend(revision.to_le_bytes());
                bytes.extend(since_ms.to_le_bytes());
            }
            Message::Attached {
                epoch,
                bytes: size,
                block_bytes,
            } => {
                put_epoch(&mut bytes, *epoch);
                bytes.extend(size.to_le_bytes());
                bytes.extend(block_bytes.to_le_bytes());
            }
            Message::Refused { kind, reason } => {
                bytes.extend([*kind as u8, 0, 0, 0]);
                bytes.extend(cut(reason, REASON_BYTES_MAX).as_bytes());
            }
            Message::Begin {
                structured,
                allocation,
            } => bytes.extend([u8::from(*structured), u8::from(*allocation)]),
            Message::Client {
                number,
                shares,
                machine,
            } => {
                bytes.extend(number.to_le_bytes());
                bytes.push(u8::from(*shares));
                bytes.extend(cut(machine, MACHINE_BYTES_MAX).as_bytes());
            }
        }
        let length = bytes.len() - HEADER_BYTES;
        assert!(
            length <= CONTENT_BYTES_MAX,
            "a message of {length} bytes: {self:?}"
        );
        bytes[6..8].copy_from_slice(&(length as u16).to_le_bytes());
        bytes
    }

    /// The kind and the length of the content that follows a header.
    ///
    /// # Errors
    /// `Header` or `TooLong`.
    pub fn decode_header(header: &[u8; HEADER_BYTES]) -> Result<(u8, usize), Violation> {
        if header[..4] != MAGIC || header[4] != VERSION {
            return Err(Violation::Header);
        }
        let length = usize::from(u16::from_le_bytes([header[6], header[7]]));
        if length > CONTENT_BYTES_MAX {
            return Err(Violation::TooLong);
        }
        Ok((header[5], length))
    }

    /// The message of this kind and content.
    ///
    /// # Errors
    /// `Header`, when there is no such message.
    pub fn decode(kind: u8, content: &[u8]) -> Result<Message, Violation> {
        match (kind, content.len()) {
            (1, 16) => Ok(Message::Attach {
                volume: VolumeId(u64_at(content, 0)),
                epoch: epoch_at(content, 8),
            }),
            (2, 20) => Ok(Message::Attached {
                epoch: epoch_at(content, 0),
                bytes: u64_at(content, 8),
                block_bytes: u32_at(content, 16),
            }),
            (3, 4..=CONTENT_BYTES_MAX) if content[1..4] == [0; 3] => {
                let mut kinds = RefusedKind::ALL.into_iter();
                let kind = kinds.find(|known| *known as u8 == content[0]);
                let reason = std::str::from_utf8(&content[4..]).map_err(|_| Violation::Header)?;
                Ok(Message::Refused {
                    kind: kind.ok_or(Violation::Header)?,
                    reason: reason.to_owned(),
                })
            }
            (4, 2) if content.iter().all(|flag| *flag < 2) => Ok(Message::Begin {
                structured: content[0] == 1,
                allocation: content[1] == 1,
            }),
            (5, 9..=CLIENT_BYTES_MAX) if content[8] < 2 => {
                let machine = std::str::from_utf8(&content[9..]).map_err(|_| Violation::Header)?;
                Ok(Message::Client {
                    number: u64_at(content, 0),
                    shares: content[8] == 1,
                    machine: machine.to_owned(),
                })
            }
            (6, 16) => Ok(Message::Holds {
                revision: u64_at(content, 0),
                since_ms: u64_at(content, 8),
            }),
            (7, 16) => Ok(Message::Image {
                volume: VolumeId(u64_at(content, 0)),
                snapshot: SnapshotId(u64_at(content, 8)),
            }),
            (8, 1) => (Intent::ALL.get(usize::from(content[0])).copied())
                .map(Message::Intent)
                .ok_or(Violation::Header),
            _ => Err(Violation::Header),
        }
    }

    /// Reads the next message, and not a byte behind it.
    ///
    /// # Errors
    /// `InvalidData` for what is no message; what the stream says.
    pub async fn read<R: AsyncRead + Unpin>(stream: &mut R) -> io::Result<Message> {
        let invalid = |violation| io::Error::new(io::ErrorKind::InvalidData, violation);
        let mut header = [0; HEADER_BYTES];
        stream.read_exact(&mut header).await?;
        let (kind, length) = Message::decode_header(&header).map_err(invalid)?;
        let mut content = vec![0; length];
        stream.read_exact(&mut content).await?;
        Message::decode(kind, &content).map_err(invalid)
    }

    /// Writes the message, and sends it off.
    ///
    /// # Errors
    /// What the stream says.
    pub async fn write<W: AsyncWrite + Unpin>(&self, stream: &mut W) -> io::Result<()> {
        stream.write_all(&self.encode()).await?;
        stream.flush().await
    }
}

fn put_epoch(bytes: &mut Vec<u8>, epoch: Epoch) {
    bytes.extend(epoch.generation.to_le_bytes());
    bytes.extend(epoch.number.to_le_bytes());
}

fn epoch_at(bytes: &[u8], at: usize) -> Epoch {
    Epoch {
        generation: u32_at(bytes, at),
        number: u32_at(bytes, at + 4),
    }
}

fn u32_at(bytes: &[u8], at: usize) -> u32 {
    let mut number = [0; 4];
    number.copy_from_slice(&bytes[at..at + 4]);
    u32::from_le_bytes(number)
}

fn u64_at(bytes: &[u8], at: usize) -> u64 {
    let mut number = [0; 8];
    number.copy_from_slice(&bytes[at..at + 8]);
    u64::from_le_bytes(number)
}

/// The text, cut to its bound at a character's edge.
fn cut(text: &str, bytes_max: usize) -> &str {
    let mut end = text.len().min(bytes_max);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn samples() -> Vec<Message> {
        let epoch = Epoch {
            generation: 1,
            number: 0xfeed,
        };
        let mut samples = vec![
            Message::Attach {
                volume: VolumeId(7),
                epoch,
            },
            Message::Attached {
                epoch,
                bytes: 1 << 40,
                block_bytes: 512,
            },
        ];
        samples.extend(RefusedKind::ALL.map(|kind| Message::Refused {
            kind,
            reason: "é".repeat(9),
        }));
        samples.extend(Intent::ALL.map(Message::Intent));
        samples.push(Message::Image {
            volume: VolumeId(3),
            snapshot: SnapshotId(9),
        });
        samples.push(Message::Holds {
            revision: 7,
            since_ms: u64::MAX,
        });
        samples.extend([false, true].map(|shares| Message::Client {
            number: u64::MAX - 1,
            shares,
            machine: "10.1.0.7".to_owned(),
        }));
        samples.extend([false, true].map(|structured| Message::Begin {
            structured,
            allocation: !structured,
        }));
        samples
    }

    fn decode(bytes: &[u8]) -> Result<Message, Violation> {
        let (header, content) = bytes
            .split_first_chunk::<HEADER_BYTES>()
            .ok_or(Violation::Truncated)?;
        let (kind, length) = Message::decode_header(header)?;
        match content.len() == length {
            true => Message::decode(kind, content),
            false => Err(Violation::Truncated),
        }
    }

    #[test]
    fn what_is_encoded_is_decoded_and_nothing_shorter_is() {
        for message in samples() {
            let bytes = message.encode();
            assert_eq!(decode(&bytes), Ok(message.clone()));
            for length in 0..bytes.len() {
                assert!(decode(&bytes[..length]).is_err(), "{message:?}");
            }
        }
    }

    #[test]
    fn a_long_reason_is_cut_at_a_character() {
        let long = Message::Refused {
            kind: RefusedKind::Told,
            reason: format!("x{}", "é".repeat(REASON_BYTES_MAX)),
        };
        let Ok(Message::Refused { reason, .. }) = decode(&long.encode()) else {
            panic!("a refusal stays one");
        };
        assert_eq!(reason.len(), REASON_BYTES_MAX - 1);
    }

    #[test]
    fn what_is_not_ours_is_refused() {
        let sound = samples()[0].encode();
        for (at, value) in [(0, 0), (4, VERSION + 1), (5, 0), (5, 9), (6, 0xff)] {
            let mut broken = sound.clone();
            broken[at] = value;
            assert!(decode(&broken).is_err(), "byte {at}");
        }
        let mut header = [0; HEADER_BYTES];
        header.copy_from_slice(&sound[..HEADER_BYTES]);
        header[6..].copy_from_slice(&(CONTENT_BYTES_MAX as u16 + 1).to_le_bytes());
        assert_eq!(Message::decode_header(&header), Err(Violation::TooLong));
        assert_eq!(Message::decode(3, &[9, 0, 0, 0]), Err(Violation::Header));
        assert_eq!(
            Message::decode(3, &[0, 0, 0, 0, 0xff]),
            Err(Violation::Header)
        );
        assert_eq!(Message::decode(4, &[2, 0]), Err(Violation::Header));
    }
}
