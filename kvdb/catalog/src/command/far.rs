//! Commands about peers and protections (decision 74).

use crate::level::Level;
use crate::record::{
    Announcement, Contact, Fingerprint, IntakePlan, Invitation, JobId, Pairing, PeerChange,
    ProtectionPlan, RelocationRequest,
};
use crate::record::{Arrival, Flaw, Keep, PeerDetails, PointId};
use isthmus_engine::{SnapshotId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A command about far copies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FarCommand {
    /// Records a peer token.
    Invite(Fingerprint, Invitation),
    /// About the peer with this name.
    Peer(String, PeerCommand),
    /// About the protection with this name.
    Protection(String, ProtectionCommand),
    /// Sets the hourly to monthly keep rules of the protection with this name, after the command if there is one.
    Keep(String, Option<ProtectionCommand>, Keep),
}

impl FarCommand {
    pub(crate) fn level(&self) -> Level {
        use ProtectionCommand as C;
        match self {
            FarCommand::Keep(..)
            | FarCommand::Peer(_, PeerCommand::HeardInDetail(..))
            | FarCommand::Protection(
                _,
                C::ReceiveInDetail(..)
                | C::Inspected { .. }
                | C::Prune(_)
                | C::Suspend(_)
                | C::FailOverWithDamage { .. }
                | C::DeleteWithCopies,
            ) => Level::FOURTH,
            FarCommand::Invite(..) | FarCommand::Peer(..) | FarCommand::Protection(..) => {
                Level::THIRD
            }
        }
    }
}

/// A command about one peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerCommand {
    /// Adds it, or renews its credentials, by an administrator's word.
    Pair(Pairing, PeerChange),
    /// The same for the holder of this peer token, which is used up. The token may give it another name.
    Accept(Fingerprint, Pairing),
    /// Changes its settings.
    Change(PeerChange),
    /// Removes it.
    Delete,
    /// The cluster with this id has sent its addresses and its authority.
    Introduced(u64, Contact),
    /// The cluster with this id has answered.
    Heard(u64, Announcement),
    /// It has not, since this time and for this reason.
    Unreachable(u64, String),
    /// As `Heard`, if both clusters are at level 4.
    HeardInDetail(u64, Announcement, PeerDetails),
}

/// A command about one protection. A `turn` is a random number.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the variants describe their fields")]
pub enum ProtectionCommand {
    /// Creates it with this end as the source, and with the volumes that the plan means now.
    Create {
        id: u64,
        peer: String,
        plan: ProtectionPlan,
        volumes: BTreeSet<VolumeId>,
    },
    /// Changes its settings. `chooses_volumes` is set if the operator has named the volumes or the selector.
    Change {
        plan: ProtectionPlan,
        chooses_volumes: bool,
    },
    /// Ends it here. Without `force`, only if its volumes can't then be served at both ends.
    Delete { force: bool },
    /// Makes a point due now.
    Sync,
    /// Begins the point after the number `after`, over these volumes. `note` says which ones are left out.
    Cut {
        after: u64,
        snapshot: String,
        volumes: BTreeSet<VolumeId>,
        note: Option<String>,
    },
    /// The source gives up its points, for lack of space.
    Yield(String),
    /// The peer begins to read a point, with another one as its base.
    Read {
        point: PointId,
        base: Option<PointId>,
    },
    /// Keeps a point for a while, because it is being verified.
    Verify(PointId),
    /// Begins to receive the point in the plan's source. Existing volumes get these labels.
    Receive {
        plan: Box<IntakePlan>,
        labels: BTreeMap<VolumeId, BTreeMap<String, String>>,
    },
    /// Records why no transfer can begin.
    Problem(String),
    /// The transfer's worker has found content that is in no point. The snapshot from before the transfer is kept.
    KeepBefore { job: JobId, fence: u64 },
    /// The transfer's worker has received so many bytes.
    Counted { job: JobId, fence: u64, bytes: u64 },
    /// Makes this end the source, at the point with this number or else as [`crate::Catalog::failover_point`] says.
    FailOver { point: Option<u64>, turn: u64 },
    /// Begins a relocation at the source, or asks for one at the receiver.
    Relocate(RelocationRequest),
    /// Begins a relocation at the source, which hands its role over only when the receiver asks to relocate.
    Demote(RelocationRequest),
    /// Calls either off.
    CancelRelocation,
    /// Makes this end follow the peer.
    Reverse,
    /// Ends the doubt after a forced generation.
    Confirm,
    /// Takes the place of `Receive` from level 4 on.
    ReceiveInDetail(Box<IntakePlan>, Arrival),
    /// The replicas' reports have changed the flaws of these points. See [`crate::ProtectionDetails::rewinds`].
    Inspected {
        rewinds: u64,
        flaws: BTreeMap<SnapshotId, Option<Flaw>>,
    },
    /// Deletes those of these points that are [surplus](crate::Catalog::surplus_points).
    Prune(BTreeSet<SnapshotId>),
    /// Suspends it at this end, or resumes it.
    Suspend(bool),
    /// [`ProtectionCommand::FailOver`], with zeroes for the bad blocks that it has to restore.
    FailOverWithDamage { point: Option<u64>, turn: u64 },
    /// Ends it at the source, and asks the receiver to delete it with its copies.
    DeleteWithCopies,
}
