//! A group of volumes that is copied to a peer, and what the two ends tell each other about it (decision 74).
//!
//! [`Announcement`] and all that it holds are sent to peers as JSON. That is a released format: fields are only added, with defaults.

use super::cluster::Lineage;
use super::protection_details::{Flaw, ProtectionDetails};
use super::schedule::{Pace, Subjects};
use super::standing::{Relation, Role, Standing};
use crate::job_id::JobId;
use isthmus_engine::{SnapshotId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One end of a protection. Times are in ms since 1970.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtectionRecord {
    /// A random number, the same at both ends.
    pub id: u64,
    /// The other end's cluster id. That peer may have been removed.
    pub peer: u64,
    /// What the source has chosen.
    pub plan: ProtectionPlan,
    /// The volumes that an operator of this cluster chose last. The plan's may be the peer's choice.
    pub chosen: Option<Subjects>,
    /// Volumes from this id on were created after this end last became the source.
    pub first_new_volume: VolumeId,
    /// This end's role.
    pub standing: Standing,
    /// Since when it has that role.
    pub role_since_ms: u64,
    /// Set by a forced generation, which may have missed a change of the role. No client is served meanwhile.
    pub is_doubted: bool,
    /// Set while a relocating source keeps its role until the peer asks for it.
    pub is_demoted: bool,
    /// Whether the volumes may hold writes that are in no point, though this end is no source.
    pub has_own_writes: bool,
    /// Its volumes here.
    pub members: BTreeMap<VolumeId, Membership>,
    /// In the order of their snapshots. Their snapshots may have been deleted by hand.
    pub points: Vec<PointRecord>,
    /// The point that was received last, even if it has been deleted.
    pub received: Option<PointId>,
    /// The original names of copies that were renamed, because the source has another volume under that name.
    pub renamed: BTreeMap<VolumeId, String>,
    /// The point that is being cut, and its snapshot's name.
    pub cutting: Option<(PointId, String)>,
    /// The number of the last point that either end is known to have begun.
    pub last_number: u64,
    /// A point with at least this number is due at once. A relocation waits until the peer has it.
    pub wanted_number: u64,
    /// The point that the peer has asked for last, and its base. Those of a late request for an earlier point follow them.
    pub read: Vec<PointId>,
    /// The point that is being verified, and until when it is kept for that.
    pub verified: Option<(PointId, u64)>,
    /// The point that is being received.
    pub transfer: Option<TransferRecord>,
    /// The labels that its seeds get if it succeeds.
    pub seed_labels: BTreeMap<VolumeId, BTreeMap<String, String>>,
    /// The last one that was.
    pub last_transfer: Option<TransferFigures>,
    /// How many transfers in a row have failed, and when the last one did.
    pub failures: (u8, u64),
    /// The restore of a failover or a reverse: its job, and the name of the snapshot that it takes first.
    pub restore: Option<(JobId, String)>,
    /// The snapshot that keeps writes which only this end had.
    pub kept_snapshot: Option<String>,
    /// This end's wish that the source relocates.
    pub request: Option<RelocationRequest>,
    /// The turn of the peer's last such wish, and why it was declined, if it was.
    pub answer: Option<(u64, Option<String>)>,
    /// What the peer said last; none if it does not have the protection.
    pub heard: Option<ProtectionState>,
    /// Why the last step at this end has failed, for people.
    pub problem: Option<String>,
    /// Why the peer refuses the protection, or has declined to relocate.
    pub refusal: Option<String>,
    /// Empty below level 4, and stored apart from this released form.
    #[serde(skip)]
    pub details: ProtectionDetails,
}

/// A protection's settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtectionPlan {
    /// When points are cut.
    pub pace: Pace,
    /// The zone of a cron expression.
    pub time_zone: String,
    /// Of which volumes.
    pub subjects: Subjects,
    /// The points that the source keeps.
    pub keep: u16,
    /// The points that the receiver keeps.
    pub keep_remote: u16,
    /// The highest RPO without a warning; none for one that follows from the pace.
    pub rpo_ms_max: Option<u64>,
}

/// A volume's place in a protection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Membership {
    /// It is in the group.
    Current,
    /// It is the copy of a volume that has left the group. It takes no clients in any role.
    Former,
}

/// Names a point at both ends. A cluster that went back in time may use a number again, but not with the same time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PointId {
    /// Rises with each point, also across changes of the source.
    pub number: u64,
    /// When it was cut, by the source's clock.
    pub at_ms: u64,
}

/// A point at this end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PointRecord {
    /// Which.
    pub id: PointId,
    /// The group snapshot that holds it.
    pub snapshot: SnapshotId,
    /// When it arrived, by this cluster's clock; none if it was cut here.
    pub received_ms: Option<u64>,
}

/// A transfer under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferRecord {
    /// Its job.
    pub job: JobId,
    /// The point that it brings.
    pub point: PointId,
    /// The bytes that its workers have counted on the link.
    pub bytes: u64,
}

/// What a finished transfer took.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferFigures {
    /// Its bytes on the link.
    pub bytes: u64,
    /// Its duration.
    pub took_ms: u64,
    /// The time between its point and the one before; none for a first copy.
    pub covers_ms: Option<u64>,
    /// The bytes of all transfers to this end.
    pub total_bytes: u64,
}

/// A receiver asks the source to relocate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RelocationRequest {
    /// A random number, which becomes the turn of that relocation.
    pub turn: u64,
    /// Whether attachments and publications are ended.
    pub force: bool,
}

/// What a cluster tells one peer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Announcement {
    /// Its generation.
    pub generation: Lineage,
    /// The peer's generation, as it knows it.
    pub heard_generation: Option<Lineage>,
    /// Its rate limit for the peer now.
    pub bytes_per_second_max: Option<u64>,
    /// The shared protections by name.
    pub protections: BTreeMap<String, ProtectionState>,
    /// Why it does not accept the peer's protections with these ids.
    pub refused: BTreeMap<u64, String>,
}

/// What an end says about one protection. See [`ProtectionRecord`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "most are the record's fields")]
pub struct ProtectionState {
    pub id: u64,
    pub plan: ProtectionPlan,
    pub standing: Standing,
    pub is_doubted: bool,
    #[serde(default)]
    pub is_demoted: bool,
    /// Its newest point.
    pub newest: Option<PointId>,
    /// Its newest point that has come from the peer.
    pub newest_received: Option<PointId>,
    /// The point that it is receiving.
    pub receiving: Option<PointId>,
    /// That transfer's remaining bytes, and its bytes per second.
    pub progress: Option<[u64; 2]>,
    pub last_transfer: Option<TransferFigures>,
    pub request: Option<RelocationRequest>,
    pub answer: Option<(u64, Option<String>)>,
    pub problem: Option<String>,
}

impl ProtectionRecord {
    /// The tag of the holds on the points that are still needed.
    pub const HOLD_TAG: &str = "protection";
    /// The highest keep rule. A minimum retention keeps about as many again.
    pub const KEPT_MAX: u16 = 256;
    /// In a failover, this number stands for the volumes' present content. No point has it.
    pub const PRESENT_CONTENT: u64 = 0;

    /// Why the point is not usable.
    #[must_use]
    pub fn flaw(&self, point: PointRecord) -> Option<Flaw> {
        self.details.flaws.get(&point.snapshot).copied()
    }

    /// Whether either end has suspended it.
    #[must_use]
    pub fn is_suspended(&self) -> bool {
        self.details.options.is_suspended
            || self.details.peer_options.is_some_and(|it| it.is_suspended)
    }

    /// Whether its volumes take clients here.
    #[must_use]
    pub fn serves(&self) -> bool {
        self.standing.role == Role::Source && !self.is_doubted
    }

    /// The volumes with this membership.
    pub fn volumes(&self, membership: Membership) -> impl Iterator<Item = VolumeId> {
        (self.members.iter()).filter_map(move |(id, it)| (*it == membership).then_some(*id))
    }

    /// What the peer said last, with the relation of this end's direction to the peer's.
    #[must_use]
    pub fn peer_state(&self) -> Option<(&ProtectionState, Relation)> {
        let heard = self.heard.as_ref()?;
        Some((
            heard,
            self.standing.direction.relation(&heard.standing.direction),
        ))
    }
}
