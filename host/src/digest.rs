//! The running digest of committed records (I10): replicas that have committed the same records in the same order have the same one.
//!
//! A record's blocks are in it by their checksums, which it has already; so it costs a few multiplications a record. It is kept with the
//! state that checkpoints write, goes on through recovery, and travels behind requests for grants, which tell the committed position:
//!
//! ```text
//! 0   u32  generation, 4 u32 number, 8 u64 seq: where it begins    16  u64  seq: up to where    24  u64  value
//! ```

use bytes::BufMut;
use isthmus_engine::{Entry, Epoch, Position, RecordKind, Seq};
use serde::{Deserialize, Serialize};

/// What a replica has committed, in 64 bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest {
    /// Where it begins: at the beginning, or at what was committed when a primary that had none made one, under its epoch. Only digests
    /// that begin alike can be compared.
    pub since: Position,
    /// The last record in it.
    pub through: Seq,
    /// All of them.
    pub value: u64,
}

/// Odd, so that multiplying by it loses nothing. (2^64 by the golden ratio: its bits are spread well.)
const FACTOR: u64 = 0x9E37_79B9_7F4A_7C15;

impl Digest {
    /// What [`Digest::put`] writes.
    pub const BYTES: usize = 32;

    /// One that begins behind what is committed now.
    #[must_use]
    pub fn since(epoch: Epoch, committed: Seq) -> Digest {
        Digest {
            since: Position {
                epoch,
                seq: committed,
            },
            through: committed,
            value: 0,
        }
    }

    /// The next record is committed.
    pub fn note(&mut self, entry: &Entry, checksums: &[u32]) {
        let Entry {
            position,
            kind,
            range,
        } = entry;
        self.take(pair(position.epoch.generation, position.epoch.number));
        self.take(position.seq.0);
        self.take(range.start);
        self.take(range.count << 1 | u64::from(*kind == RecordKind::Clear));
        if let RecordKind::Cut { snapshot } = kind {
            self.take(snapshot.0);
        }
        for two in checksums.chunks(2) {
            self.take(pair(two[0], two.get(1).copied().unwrap_or_default()));
        }
        self.through = self.through.next();
    }

    /// Both steps can be undone: of two values that differ, the same word makes two that differ.
    fn take(&mut self, word: u64) {
        let mixed = (self.value ^ word).wrapping_mul(FACTOR);
        self.value = mixed ^ mixed >> 32;
    }

    /// Whether the other one shows that other records were committed here than there.
    #[must_use]
    pub fn contradicts(&self, other: &Digest) -> bool {
        self.since == other.since && self.through == other.through && self.value != other.value
    }

    /// Puts it behind a message.
    pub fn put(&self, bytes: &mut impl BufMut) {
        bytes.put_u32_le(self.since.epoch.generation);
        bytes.put_u32_le(self.since.epoch.number);
        bytes.put_u64_le(self.since.seq.0);
        bytes.put_u64_le(self.through.0);
        bytes.put_u64_le(self.value);
    }

    /// What stands behind a message; none where an older version sent it.
    #[must_use]
    pub fn behind(rest: &[u8]) -> Option<Digest> {
        let number = |at: usize| Some(u32::from_le_bytes(*rest.get(at..)?.first_chunk()?));
        let long = |at: usize| Some(u64::from_le_bytes(*rest.get(at..)?.first_chunk()?));
        Some(Digest {
            since: Position {
                epoch: Epoch {
                    generation: number(0)?,
                    number: number(4)?,
                },
                seq: Seq(long(8)?),
            },
            through: Seq(long(16)?),
            value: long(24)?,
        })
    }
}

fn pair(high: u32, low: u32) -> u64 {
    u64::from(high) << 32 | u64::from(low)
}

#[cfg(test)]
mod tests {
    use super::*;
    use isthmus_engine::BlockRange;

    fn entry(seq: u64, start: u64) -> Entry {
        let epoch = Epoch {
            generation: 0,
            number: 3,
        };
        Entry {
            position: Position {
                epoch,
                seq: Seq(seq),
            },
            kind: RecordKind::Write,
            range: BlockRange::new(start, 3),
        }
    }

    fn of(records: &[(Entry, [u32; 3])]) -> Digest {
        let mut digest = Digest::default();
        for (entry, checksums) in records {
            digest.note(entry, checksums);
        }
        digest
    }

    #[test]
    fn whatever_differs_in_a_record_or_in_their_order_shows() {
        let (first, second) = ((entry(1, 0), [1, 2, 3]), (entry(2, 9), [4, 5, 6]));
        let ours = of(&[first, second]);
        assert!(!ours.contradicts(&of(&[first, second])));
        let mut clear = first;
        clear.0.kind = RecordKind::Clear;
        let mut later = first;
        later.0.position.epoch.number += 1;
        let mut elsewhere = first;
        elsewhere.0.range.start += 1;
        let others = [
            [(first.0, [1, 2, 4]), second],
            [(first.0, [1, 3, 2]), second],
            [clear, second],
            [later, second],
            [elsewhere, second],
            [second, first],
        ];
        for other in others {
            assert!(ours.contradicts(&of(&other)), "{other:?}");
        }
    }

    #[test]
    fn only_what_begins_and_ends_alike_is_compared() {
        let ours = of(&[(entry(1, 0), [1, 2, 3])]);
        assert!(!ours.contradicts(&Digest::default()));
        let other = Digest {
            value: 7,
            ..Digest::since(Epoch::ZERO, Seq(1))
        };
        assert!(!ours.contradicts(&other));
    }

    #[test]
    fn it_is_read_as_it_was_put_and_is_none_where_it_is_missing() {
        let digest = of(&[(entry(1, 0), [1, 2, 3])]);
        let mut bytes = Vec::new();
        digest.put(&mut bytes);
        assert_eq!(Digest::behind(&bytes), Some(digest));
        for length in 0..bytes.len() {
            assert_eq!(Digest::behind(&bytes[..length]), None);
        }
    }
}
