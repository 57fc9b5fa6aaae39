//! A point in time of one volume or of a group, and what stands on it: clones and holds.

use super::intake::Provenance;
use super::work_owner::WorkOwner;
use isthmus_engine::{Position, SnapshotId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One point in time over its members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotRecord {
    /// Unique in the cluster; empty once it is deleted.
    pub name: String,
    /// When it was asked for, in ms of wall-clock time since 1970.
    pub created_ms: u64,
    /// How far it is.
    pub state: SnapshotState,
    /// Its volumes. Never empty.
    pub members: BTreeMap<VolumeId, SnapshotMember>,
    /// The schedule that took it, and whose keep rules may delete it.
    pub schedule: Option<String>,
    /// It is kept only for clones: it has no name, is not listed, and has only the members that they need.
    pub is_deleted: bool,
    /// Its holds by their tags. Only a ready snapshot with a name has any. Empty below level 3, and stored apart from the released form.
    #[serde(skip)]
    pub holds: BTreeMap<String, Hold>,
    /// For members that were imported: the snapshots that they are copies of. Stored like `holds`.
    #[serde(skip)]
    pub provenances: BTreeMap<VolumeId, Provenance>,
    /// For an import: when its original was taken. If `created_ms` is the time of older data: when it was taken itself.
    /// A cluster that was rolled back uses its snapshots' ids again. Stored like `holds`.
    #[serde(skip)]
    pub original_ms: Option<u64>,
    /// The times of the members whose data is newer than `created_ms`, which a far copy has set back. Stored like `holds`.
    #[serde(skip)]
    pub later_times: BTreeMap<VolumeId, u64>,
    /// The names that renamed members had when it was taken. CSI snapshot handles contain them. Stored like `holds`, from level 4.
    #[serde(skip)]
    pub original_names: BTreeMap<VolumeId, String>,
}

/// Keeps a snapshot from being deleted, and its deleted volumes from being erased.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Hold {
    /// The user who placed the hold.
    pub who: String,
    /// Their reason; may be empty.
    pub why: String,
    /// The owner that its client has named. From level 4; stored apart from this released form.
    #[serde(skip)]
    pub owner: Option<WorkOwner>,
    /// When, in ms of wall-clock time since 1970.
    pub since_ms: u64,
}

/// How far a snapshot is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotState {
    /// The members' primaries are at work.
    Cutting {
        /// How often it was void before.
        attempt: u8,
    },
    /// Each member's in-sync replicas hold its image.
    Ready,
    /// It holds no images, and its name may be taken again.
    Failed {
        /// For people.
        why: String,
    },
}

/// One volume's part in a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotMember {
    /// Set once the cut is committed.
    pub cut: Option<Cut>,
    /// Whether its primary admitted no write from its cut until all members had theirs.
    pub has_held: bool,
}

/// Where a snapshot stands in a volume's order of writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cut {
    /// Of its record.
    pub position: Position,
    /// The volume's size then.
    pub bytes: u64,
}

/// The image that a clone reads wherever it has not written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// Whose image.
    pub volume: VolumeId,
    /// Which one.
    pub snapshot: SnapshotId,
}

impl SnapshotRecord {
    /// Whether it is neither ready nor failed yet.
    #[must_use]
    pub fn is_cutting(&self) -> bool {
        matches!(self.state, SnapshotState::Cutting { .. })
    }

    /// Whether it can be read.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.state == SnapshotState::Ready
    }

    /// Whether it was given up.
    #[must_use]
    pub fn has_failed(&self) -> bool {
        matches!(self.state, SnapshotState::Failed { .. })
    }
}
