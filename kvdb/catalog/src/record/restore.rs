//! A volume's way back to one of its snapshots, and the replicas that may have stopped halfway.

use isthmus_engine::SnapshotId;
use serde::{Deserialize, Serialize};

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

impl Restore {
    /// Whether the snapshot must stay until this restore ends.
    #[must_use]
    pub fn uses(&self, snapshot: SnapshotId) -> bool {
        self.to == snapshot || self.before == snapshot
    }
}

/// Where a running restore is. Below level 3 it is always `Forward`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreCourse {
    /// On its way to the snapshot that was asked for.
    #[default]
    Forward,
    /// This volume holds that snapshot, and waits for the rest of its group.
    Written,
    /// It was cancelled or has failed, and goes back to the content before.
    Back {
        /// For people.
        why: String,
        /// Whether the volume leaves the snapshot `before` at the end. Until then, the restored blocks are stored twice.
        frees_before: bool,
    },
    /// A job's worker writes content from outside. [`Restore::to`] is the snapshot `before`, which is where a failure leads.
    Receiving,
}

/// A replica has taken part in a restore, and is not known to have seen its end. No client has seen what it may hold (I17).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HalfRestore {
    /// Which restore.
    pub restore: Restore,
    /// Whether the replica may hold later writes of clients instead, or earlier content. Then only an operator may have it overwritten.
    pub may_be_newer: bool,
}
