//! A volume: what was chosen for it, who serves it, and where it is used.

use super::attachment::{Attachment, AttachmentId};
use super::replica::{Holdings, Loss, Mark};
use super::restore::{HalfRestore, Restore, RestoreCourse, RestoreEnd};
use super::snapshot::Origin;
use isthmus_engine::{DomainId, Epoch, NodeId, ReplicaId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A volume and its replicated configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeRecord {
    /// For people, flags and NBD export names; unique among those that are not deleted.
    pub name: String,
    /// Its size in bytes: a multiple of 4096.
    pub bytes: u64,
    /// Its logical block size in bytes: 512 or 4096.
    pub block_bytes: u32,
    /// When it was made, in ms of wall-clock time since 1970.
    pub created_ms: u64,
    /// What its operator chose.
    pub policy: VolumePolicy,
    /// The limits on its clients' I/O. None below level 3.
    pub io_limits: IoLimits,
    /// The configuration number; rises with every change of `primary` or `in_sync`.
    pub epoch: Epoch,
    /// Who orders and serves I/O now; none while nobody is attached.
    pub primary: Option<ReplicaId>,
    /// Whether `in_sync` is the set that counts, because its primary has reconciled it and committed that (I3). Only then
    /// may the primary serve. Cleared by a promotion; shrink, growth, release and loss of the primary keep it. While it
    /// is set, `opened_set` equals `in_sync`.
    pub opened: bool,
    /// The replicas known to hold every acknowledged write. Never empty; holds `primary`; a part of `opened_set`.
    pub in_sync: BTreeSet<ReplicaId>,
    /// The set of the last opened epoch: where a promotion that never opened may go back to (I3).
    pub opened_set: BTreeSet<ReplicaId>,
    /// The set of the last primary that opened the volume, i.e. whose grants the next one has to see out: a replica in it that has taken a
    /// higher epoch has promised nothing to that primary any more, and without that promise it serves nothing.
    pub granted_set: BTreeSet<ReplicaId>,
    /// The replicas that hold the volume whole, as it is or as it once was: those in the set, and those that have left an opened one and
    /// have not begun to copy since. Only these can serve where the operator accepts a loss: a replica half way through a copy holds a
    /// mixture that never was.
    pub complete: BTreeSet<ReplicaId>,
    /// How the last primary's rights ended.
    pub handover: Handover,
    /// Whether a primary has ever opened the volume. While none has, every replica is empty, and so whole.
    pub served: bool,
    /// The nodes that hold a replica.
    pub replicas: BTreeSet<NodeId>,
    /// Since when a domain that holds replicas has none in the in-sync set, in ms of wall-clock time; none while each has one.
    pub unprotected_since_ms: Option<u64>,
    /// With [`Durability::Flush`]: the members of `opened_set` that may have lost their cache since they last held everything
    /// acknowledged. They are not promoted.
    pub rebooted: BTreeSet<ReplicaId>,
    /// While every member is in `rebooted`: where their logs end, as far as they have reported it. From level 3 on, as is `loss`.
    pub log_ends: Holdings,
    /// The last time that acknowledged writes may have been lost.
    pub loss: Option<Loss>,
    /// The set does not count: a generation was forced, whose survivor may have missed its last changes, or the volume is stranded. Nobody
    /// is promoted until a replica is named.
    pub is_set_void: bool,
    /// The node on which an orchestrator uses it.
    pub published: Option<Publication>,
    /// A planned move of its primary that is under way.
    pub relocation: Option<Relocation>,
    /// The domain to which an operator last relocated it. The cluster does not move its primary away from there. Empty below level 3.
    pub chosen_domain: Option<DomainId>,
    /// What every member of `opened_set` holds at least. This and the following are empty at the first level.
    pub mark: Option<Mark>,
    /// The epoch of a promotion that has not opened yet.
    pub promotion: Option<Epoch>,
    /// Set when its last member went back in time.
    pub stranded: Option<Holdings>,
    /// The replica that an operator last named as right where replicas differ, and the revision before that word.
    pub ruling: Option<(ReplicaId, u64)>,
    /// The nodes whose machines have it as a block device. Several only if all are shared, or two in a hand-over; none while it is published.
    pub attachments: BTreeMap<NodeId, Attachment>,
    /// The nodes whose replicas are being replaced, each with the node that takes over. Both hold a replica; one pair in a domain at most,
    /// or a chain if a target was lost.
    pub successors: BTreeMap<NodeId, NodeId>,
    /// What people choose it by; at most [`crate::Catalog::LABELS_MAX`].
    pub labels: BTreeMap<String, String>,
    /// New replicas go only to nodes whose labels match this. Empty below level 3.
    pub disk_selector: Option<String>,
    /// Set while it is deleted and can be brought back. Then nobody uses it, and its name is free.
    pub deletion: Option<Deletion>,
    /// Set if it is a clone.
    pub origin: Option<Origin>,
    /// Set while it is being put back to a snapshot.
    pub restore: Option<Restore>,
    /// Where that restore is.
    pub restore_course: RestoreCourse,
    /// How the last of these ended.
    pub last_restore: Option<RestoreEnd>,
    /// The nodes whose replicas may hold half of a restore. Empty below level 3.
    pub half_restores: BTreeMap<NodeId, HalfRestore>,
    /// The epoch at which an operator last gave up records that its only member had lost. Empty below level 3.
    pub loss_accepted: Option<Epoch>,
    /// Whether its protection keeps clients out (decision 74). False below level 3.
    pub is_standby: bool,
    /// The lost node that left the set of a `suspend` volume, to be rebuilt. Empty below level 4, as are the following.
    pub suspended_for: Option<NodeId>,
    /// Whether an operator has acknowledged `loss`.
    pub is_loss_acknowledged: bool,
    /// The first revision that holds the newest publication.
    pub published_revision: Option<u64>,
    /// The number of its ended intervals at one site, and their total length in ms.
    pub unprotected_total: (u64, u64),
    /// Its owner, and the evicted owners.
    pub ownership: super::Ownership,
    /// Set when it joins a protection, or receives a point. A member without one may be a copy that an earlier level has made.
    pub identity: Option<super::VolumeIdentity>,
    /// The other volume whose backup it was last restored from. `created_ms` is zero if version 0.3 wrote that backup.
    pub restored_from: Option<super::VolumeIdentity>,
    /// The results of the drills of its copies.
    pub proofs: BTreeMap<super::DrillTarget, super::Proof>,
}

impl VolumeRecord {
    /// Whether its I/O waits until a rebuild has brought it to both sites again.
    #[must_use]
    pub fn awaits_rebuild(&self) -> bool {
        self.suspended_for.is_some() && self.policy.on_peer_loss == OnPeerLoss::Suspend
    }

    /// The id with which the device of its publication opens it, at any node of that site.
    #[must_use]
    pub fn published_device(&self) -> Option<AttachmentId> {
        Some(AttachmentId {
            revision: self.published_revision?,
            since_ms: self.published?.since_ms,
        })
    }
}

/// A time during which a site had no in-sync replica of a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnprotectedInterval {
    /// The volume's name.
    pub volume: String,
    /// When it began, in ms of wall-clock time since 1970.
    pub since_ms: u64,
    /// When it ended.
    pub until_ms: u64,
}

/// When a volume was deleted, and until when it is kept, in ms of wall-clock time since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Deletion {
    /// When.
    pub at_ms: u64,
    /// Until when, if there is room.
    pub until_ms: u64,
}

impl Deletion {
    /// Whether the volume would have been erased but for its clones. It goes with the last of them.
    #[must_use]
    pub fn is_overdue(&self) -> bool {
        self.until_ms <= self.at_ms
    }
}

/// What an operator chose for a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumePolicy {
    /// What happens when a replica is lost.
    pub on_peer_loss: OnPeerLoss,
    /// What an acknowledgement means.
    pub durability: Durability,
    /// The domain that should go on when only the link between the sites is cut.
    pub preferred_domain: Option<DomainId>,
}

/// The limits on the I/O of all of a volume's clients together. A rate of 0 is unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct IoLimits {
    /// Requests a second.
    pub iops: u64,
    /// Bytes a second, read and written.
    pub bytes_per_second: u64,
    /// Unused allowance is saved for up to this long.
    pub burst_seconds: u64,
}

/// What a volume does when a replica of its set is lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OnPeerLoss {
    /// Go on with the others after a committed shrink.
    #[default]
    Degrade,
    /// Hold I/O until the peer is back or its domain is deactivated.
    Suspend,
}

/// What an acknowledgement means.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Durability {
    /// On stable storage at every member.
    #[default]
    Acknowledged,
    /// Held by every member's kernel; FLUSH and FUA make it durable.
    Flush,
}

/// How the last primary's rights ended, which says how long the next one has to wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Handover {
    /// It gave them back itself, or its process is known to be gone: no wait.
    #[default]
    Released,
    /// It was taken away: every grant of lower epochs must run out first.
    Taken,
}

/// A node has a volume in use: clients come there only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publication {
    /// The node.
    pub node: NodeId,
    /// Whether it only reads.
    pub read_only: bool,
    /// Since when, in ms of wall-clock time since 1970.
    pub since_ms: u64,
}

/// A volume's primary is being moved to a node: the old one sends its clients away and releases the volume, the new one is promoted and
/// waits for clients. Ends when a client has come there, or by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relocation {
    /// Where to.
    pub to: NodeId,
    /// When it was asked for, in ms of wall-clock time since 1970.
    pub since_ms: u64,
}
