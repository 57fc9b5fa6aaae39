//! A point in time of one volume or of a group, and what stands on it: clones and restores.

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

/// A volume is being put back to a snapshot. It has no clients meanwhile.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// What it will hold.
    pub to: SnapshotId,
    /// What it held. Nothing is written before this one is ready.
    pub before: SnapshotId,
    /// When `to` was chosen, in ms of wall-clock time since 1970. It rises with each choice.
    pub since_ms: u64,
}

/// A restore that is over.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreEnd {
    /// What it was. Its snapshots may be gone.
    pub restore: Restore,
    /// Why it failed, and what the volume holds now; none if it succeeded.
    pub failure: Option<String>,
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

impl Restore {
    /// Whether the snapshot must stay until this restore ends.
    #[must_use]
    pub fn uses(&self, snapshot: SnapshotId) -> bool {
        self.to == snapshot || self.before == snapshot
    }
}
