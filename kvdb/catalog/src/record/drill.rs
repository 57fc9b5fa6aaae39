//! Drills, and what they have proven about each volume's copies (decision 54). All need level 4.

use isthmus_engine::{DomainId, SnapshotId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The copy that a drill reads.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DrillTarget {
    /// The replicas in this data domain.
    Site(DomainId),
    /// The newest point that this protection has received.
    Protection(String),
    /// The newest backups in this repository.
    Repository(String),
}

/// The results of the drills of one copy of one volume. Times are in ms since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proof {
    /// When a drill last passed; for a drill of an older snapshot, the time of that.
    pub passed_ms: Option<u64>,
    /// The last failure, until a drill passes again.
    pub failure: Option<DrillFailure>,
}

/// A failed drill of one volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrillFailure {
    /// When, in ms since 1970.
    pub at_ms: u64,
    /// The cause, for people.
    pub why: String,
    /// Whether a user's check was running. A scheduled drill only reads, so it does not clear such a failure.
    pub had_check: bool,
}

/// A [`Proof`] of a far copy, as its receiver tells the source.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PeerProof {
    /// See [`Proof::passed_ms`].
    pub passed_ms: Option<u64>,
    /// The time of [`Proof::failure`].
    pub failed_ms: Option<u64>,
}

/// The proofs of a protection's copies. Each volume is named by the number and the creation time in its [`super::VolumeIdentity`].
pub type PeerProofs = Vec<(PeerProof, Vec<(u64, u64)>)>;

/// For each volume: why its drill failed, or none if it passed.
pub type DrillResults = BTreeMap<VolumeId, Option<String>>;

/// The built-in drill, which a worker runs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrillJob {
    /// The copy to read.
    pub target: DrillTarget,
    /// Each volume's snapshot. None for a backup, and for a far copy without a usable point.
    pub volumes: BTreeMap<VolumeId, Option<SnapshotId>>,
    /// The snapshot that the job has taken, and deletes at its end.
    pub own_snapshot: Option<SnapshotId>,
    /// The schedule that began it, and the name of that run.
    pub run: Option<(String, String)>,
}

impl DrillTarget {
    /// The repository's name, for backups.
    #[must_use]
    pub fn repository(&self) -> Option<&str> {
        match self {
            DrillTarget::Repository(name) => Some(name),
            DrillTarget::Site(_) | DrillTarget::Protection(_) => None,
        }
    }
}
