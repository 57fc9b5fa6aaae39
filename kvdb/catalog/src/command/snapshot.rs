//! Commands about snapshots, holds, clones and restores. All need level 2 at least.

use crate::record::{Cut, VolumePolicy};
use isthmus_engine::{Epoch, ReplicaId, SnapshotId, VolumeId};
use std::collections::BTreeSet;

/// What may be done with a snapshot. What a primary says counts only at the volume's present epoch, and may be said again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotCommand {
    /// Begins a snapshot. Its id may change until it is ready: wait for it by name.
    Take {
        /// Spelled as a volume's. Only a failed snapshot may have it.
        name: String,
        /// None of them deleted, unproven or being restored.
        volumes: BTreeSet<VolumeId>,
    },
    /// Deletes a snapshot in any state, unless it is held or a restore uses it. What clones need of it stays, without a name.
    Delete {
        /// Which.
        name: String,
    },
    /// The same, and its holds end with it. Level 3.
    DeleteHeld {
        /// Which.
        name: String,
    },
    /// Places a hold on a ready snapshot, unless it has one with this tag. Level 3.
    Hold {
        /// Which snapshot.
        snapshot: SnapshotId,
        /// Spelled as a volume's name.
        tag: String,
    },
    /// Ends a hold, if it exists. Level 3.
    Release {
        /// Of which snapshot.
        snapshot: SnapshotId,
        /// Which hold.
        tag: String,
    },
    /// Makes a volume that begins as an image, on the nodes of that image's volume.
    Clone {
        /// The new volume's.
        name: String,
        /// A ready one.
        snapshot: SnapshotId,
        /// Which of its members.
        volume: VolumeId,
        /// Its size, if it is to be larger than the image.
        bytes: Option<u64>,
        /// If not that member's.
        policy: Option<VolumePolicy>,
    },
    /// Puts a volume back to one of its snapshots. During a restore, it changes only where that goes.
    Restore {
        /// Which volume.
        volume: VolumeId,
        /// A ready one.
        snapshot: SnapshotId,
        /// The name of the snapshot that is taken first. If that fails, the restore ends with nothing changed.
        before: String,
        /// Ends its attachments and its publication, which would else refuse it.
        force: bool,
    },
    /// The same for several members of one snapshot: all are restored, or none. Level 3.
    RestoreGroup {
        /// Which volumes.
        volumes: BTreeSet<VolumeId>,
        /// A ready one.
        snapshot: SnapshotId,
        /// The name of the snapshot over all of them that is taken first.
        before: String,
        /// Ends their attachments and publications.
        force: bool,
    },
    /// An operator lets clients use a volume that may be half restored. Level 3.
    AcceptHalfRestore {
        /// Which volume.
        volume: VolumeId,
    },
    /// A member's cut is committed.
    NoteCut {
        /// Of which snapshot.
        snapshot: SnapshotId,
        /// Which member.
        volume: VolumeId,
        /// Who says so.
        primary: ReplicaId,
        /// Under which epoch.
        epoch: Epoch,
        /// Where it is.
        cut: Cut,
    },
    /// A member of a group admitted no write from its cut until it saw all cuts.
    NoteHeld {
        /// Of which snapshot.
        snapshot: SnapshotId,
        /// Which member.
        volume: VolumeId,
        /// Who says so.
        primary: ReplicaId,
        /// Under which epoch.
        epoch: Epoch,
    },
    /// A member can't say that it has held: the snapshot is cut again under a new id, or fails after [`crate::Catalog::ATTEMPTS_MAX`].
    Void {
        /// Which snapshot.
        snapshot: SnapshotId,
        /// Which member.
        volume: VolumeId,
        /// Who says so.
        primary: ReplicaId,
        /// Under which epoch.
        epoch: Epoch,
    },
    /// A restore is over, if it is still the one that is meant.
    EndRestore {
        /// Of which volume.
        volume: VolumeId,
        /// Who says so.
        primary: ReplicaId,
        /// Under which epoch.
        epoch: Epoch,
        /// As in the volume's record.
        to: SnapshotId,
        /// As in the volume's record.
        since_ms: u64,
        /// Why it could not be done.
        failure: Option<String>,
    },
    /// Gives a snapshot up, if it is still being cut.
    Fail {
        /// Which.
        snapshot: SnapshotId,
        /// For people.
        why: String,
    },
}
