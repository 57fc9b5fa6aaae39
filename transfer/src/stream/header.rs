//! What a stream says about itself.
//!
//! ```text
//! "ISTHDIFF" | version u32 | length u32 | JSON | CRC-32 of all that
//! ```

use crate::description::{SnapshotIdentity, VolumeDescription};
use bytes::{BufMut, Bytes};
use serde::{Deserialize, Serialize};

pub(super) const MAGIC: [u8; 8] = *b"ISTHDIFF";
pub(super) const VERSION: u32 = 1;
pub(super) const PREFIX_BYTES: usize = 16;
pub(super) const JSON_BYTES_MAX: usize = 32 << 10;
pub(super) const BLOCK_BYTES: u64 = 4096;

/// A stream's header. Fields are only added, with defaults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// The volume, with the snapshot's size.
    pub volume: VolumeDescription,
    /// The snapshot that the stream leads to.
    pub snapshot: Point,
    /// The snapshot that it starts from. Without one, whatever the stream leaves out is zeroes.
    #[serde(default)]
    pub base: Option<Point>,
    /// Where its first frame begins in the volume. Only the continuation of a broken stream has more than 0.
    #[serde(default)]
    pub offset: u64,
    /// The data in its frames, if the sender has counted it. Only for showing progress.
    #[serde(default)]
    pub data_bytes: Option<u64>,
}

/// One volume's part of a snapshot. A copy keeps the identity and the volume id of its original.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Point {
    /// The snapshot's name at the sender, for people.
    pub name: String,
    /// Its identity.
    pub identity: SnapshotIdentity,
    /// The volume's id in the cluster that took the snapshot.
    pub volume_id: u64,
    /// When it was taken, in ms since 1970, if that is known. A cluster that was rolled back uses its snapshots' ids again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_ms: Option<u64>,
}

impl Header {
    /// Its bytes.
    ///
    /// # Panics
    /// If they are more than a decoder takes.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let json = serde_json::to_vec(self).expect("its keys are strings");
        assert!(
            json.len() <= JSON_BYTES_MAX,
            "a header of {} bytes",
            json.len()
        );
        let mut bytes = MAGIC.to_vec();
        bytes.put_u32_le(VERSION);
        bytes.put_u32_le(json.len() as u32);
        bytes.put_slice(&json);
        bytes.put_u32_le(crc32fast::hash(&bytes));
        bytes.into()
    }

    /// Whether both streams carry the same difference, so that one can continue the other.
    #[must_use]
    pub fn is_same_difference(&self, other: &Header) -> bool {
        (self.seed(), self.volume.bytes) == (other.seed(), other.volume.bytes)
            && self.snapshot.ids() == other.snapshot.ids()
    }

    /// The bytes that are done and in all, at this offset in the volume and after so much data.
    #[must_use]
    pub fn progress(&self, offset: u64, data_bytes: u64) -> (u64, u64) {
        match self.data_bytes {
            Some(total @ 1..) => (data_bytes.min(total), total),
            _ => (offset, self.volume.bytes),
        }
    }

    /// The initial value of the frames' checksums. With it, a frame of another stream counts as damage.
    pub(super) fn seed(&self) -> u32 {
        let points = [Some(&self.snapshot), self.base.as_ref()];
        let ids = points.into_iter().flatten().flat_map(Point::ids);
        crc32fast::hash(&Vec::from_iter(ids.flat_map(u64::to_le_bytes)))
    }
}

impl Point {
    fn ids(&self) -> [u64; 3] {
        [
            self.identity.cluster_id,
            self.identity.snapshot_id,
            self.volume_id,
        ]
    }
}
