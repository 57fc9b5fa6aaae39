//! Volumes and their replicas.

use crate::attachments::Attachment;
use crate::domains::SyncStatus;
use crate::nodes::DiskState;
use crate::observed::Observed;
use crate::progress::Progress;
use crate::restores::{RestoreEnded, Restoring};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What a volume does when a replica of its in-sync set is lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum OnPeerLoss {
    /// Continue with the other replicas, once the smaller in-sync set is committed.
    #[default]
    Degrade,
    /// Hold I/O until the peer is back or its domain is deactivated.
    Suspend,
}

/// What an acknowledgement means.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Durability {
    /// The write is on stable storage at every in-sync replica.
    #[default]
    Acknowledged,
    /// The write has reached every in-sync replica's kernel; FLUSH and FUA make it durable.
    Flush,
}

/// Whether a volume answers its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum ServiceState {
    /// No client is connected, and the volume has no primary.
    Idle,
    /// A primary was chosen and reconciles; I/O waits.
    Opening,
    /// I/O is answered.
    Serving,
    /// A client is attached and I/O waits; `reason` says for what.
    Frozen,
    /// A fault on its replicas keeps it from serving; `reason` says which.
    Stopped,
    /// The primary's node does not answer.
    Unknown,
}

/// A replica's state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "state")]
pub enum ReplicaState {
    /// It holds every acknowledged write.
    InSync,
    /// It is resyncing.
    Resyncing {
        /// Bytes that are resynced.
        done_bytes: u64,
        /// Total bytes to resync.
        total_bytes: u64,
        /// The resync rate; 0 if not known yet.
        bytes_per_second: u64,
        /// The time left at that rate; null if not known yet.
        seconds_left: Option<u64>,
    },
    /// It lacks acknowledged writes, and is not resyncing.
    NotInSync {
        /// When it left the in-sync set, in ms since 1970; null if unknown.
        since_ms: Option<u64>,
        /// An upper bound on the bytes that it lacks; null if the primary does not report it.
        dirty_bytes: Option<u64>,
    },
    /// The nodes that know its state do not answer.
    Unknown,
}

/// One full copy of a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Replica {
    /// Its node's name.
    pub node: String,
    /// Its node's domain.
    pub domain: String,
    /// Whether its node orders and serves the volume's I/O.
    pub primary: bool,
    /// Its state.
    #[serde(flatten)]
    pub state: ReplicaState,
    /// When its node was last heard from, in ms since 1970; null if not since the answering node started.
    pub observed_at_ms: Option<u64>,
    /// What is wrong with it; empty when nothing is.
    pub reason: String,
    /// Its disk, as its own node reports it; shows no problem if that node does not answer.
    #[serde(flatten)]
    pub disk: DiskState,
}

/// A volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Volume {
    /// Its name, which is also the name of its NBD export.
    pub name: String,
    /// Its ID, which is never reused.
    pub id: u64,
    /// Its size in bytes.
    pub bytes: u64,
    /// Its logical block size in bytes.
    pub block_bytes: u32,
    /// When it was created, in ms since 1970.
    pub created_ms: u64,
    /// What happens when a replica is lost.
    pub on_peer_loss: OnPeerLoss,
    /// What an acknowledgement means.
    pub durability: Durability,
    /// The domain that keeps serving when only the link between the sites is cut.
    pub preferred_domain: Option<String>,
    /// The limits on its clients' I/O; omitted if it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<crate::IoLimits>,
    /// Its labels.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Its replicas go only to nodes whose labels match this selector, such as `tier=nvme`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_selector: Option<String>,
    /// The machines of the nodes that hold or use it, by node; omitted for a machine that has its node's name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub machines: BTreeMap<String, String>,
    /// The data that it refers to on one replica, without its origin's; omitted while that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used_bytes: Option<u64>,
    /// The part of `used_bytes` that no snapshot refers to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exclusive_bytes: Option<u64>,
    /// The data of one replica with all its snapshots.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored_bytes: Option<u64>,
    /// How many snapshots it is in.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub snapshots: u32,
    /// Only for a clone: its origin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// The restore that is under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<Restoring>,
    /// Whether it may hold half of a restore that is not running. It takes no clients until it is restored again, or that is accepted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub half_restored: bool,
    /// How its last restore ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_restore: Option<RestoreEnded>,
    /// Only while the space of deleted snapshots is being freed: the progress of the slowest replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reclaiming: Option<Progress>,
    /// When its newest ready snapshot was requested, in ms since 1970. Far points and the snapshots that backups take do not count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest_snapshot_ms: Option<u64>,
    /// The receiver's newest point, if that is known to include this volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub far_point: Option<crate::FarPoint>,
    /// The results of the drills of its copies.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub proofs: Vec<crate::Proof>,
    /// Its newest backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub newest_backup: Option<crate::NewestBackup>,
    /// The protection that it belongs to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub protection: Option<String>,
    /// Why that protection keeps clients out, as it does for a far copy; omitted if it does not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub standby: Option<String>,
    /// Its configuration number.
    pub epoch: String,
    /// Whether its clients are answered.
    pub service: ServiceState,
    /// Whether all its replicas hold every acknowledged write.
    pub sync_status: SyncStatus,
    /// The primary's node, if any.
    pub primary: Option<String>,
    /// The nodes whose replicas hold every acknowledged write.
    pub in_sync: Vec<String>,
    /// All replicas.
    pub replicas: Vec<Replica>,
    /// Since when its in-sync set lacks a replica, in ms since 1970; null while all are in it.
    pub unprotected_since_ms: Option<u64>,
    /// The nodes to which an orchestrator has published it. If there is one, clients can connect only there.
    #[serde(default)]
    pub published: Vec<Published>,
    /// The machines that have it as a block device.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attachments: Vec<Attachment>,
    /// Its owner; omitted while it has no holder, or one from below level 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ownership: Option<crate::Ownership>,
    /// Where its primary is being moved; null while it is not.
    #[serde(default)]
    pub relocating: Option<Relocating>,
    /// `nbd://` addresses where it may be opened now.
    pub nbd: Vec<String>,
    /// The `nbds://` addresses of those nodes that serve TLS.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nbds: Vec<String>,
    /// Why it is not serving (or idle) and in sync; empty if it is.
    pub reason: String,
    /// What to do about it; empty if no action is needed.
    pub next: String,
}

/// One volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ObservedVolume {
    /// The volume.
    #[serde(flatten)]
    pub volume: Volume,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

impl std::ops::Deref for ObservedVolume {
    type Target = Volume;

    fn deref(&self) -> &Volume {
        &self.volume
    }
}

/// The volume and snapshot that a clone was made from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Origin {
    /// The original's name.
    pub volume: String,
    /// Whether the original was deleted, and is kept for its clones.
    pub volume_deleted: bool,
    /// The snapshot's name; null once it was deleted, and is kept for its clones.
    pub snapshot: Option<String>,
}

/// A volume's publication to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Published {
    /// The node's name.
    pub node: String,
    /// When this began, in ms since 1970.
    pub since_ms: u64,
    /// Whether the publication is read-only.
    pub read_only: bool,
    /// The attachment ID with which its device can connect at any node of that site; omitted if it began below level 4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub device: Option<String>,
}

/// A volume's primary is being moved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Relocating {
    /// The target node.
    pub to: String,
    /// When this began, in ms since 1970.
    pub since_ms: u64,
}

/// Grows a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ExpandVolume {
    /// The new size: a multiple of 4096, at least the current size.
    pub bytes: u64,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// Sets and removes labels.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LabelVolume {
    /// By key: the new value, or null to remove it. Other labels stay.
    pub labels: BTreeMap<String, Option<String>>,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// The volumes that have a label.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LabelList {
    /// The label's value, by the volume's name.
    pub values: BTreeMap<String, String>,
}

/// Changes the given settings of a volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ChangePolicy {
    /// What happens when a replica is lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub on_peer_loss: Option<OnPeerLoss>,
    /// What an acknowledgement means. A change to `flush` can't be undone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub durability: Option<Durability>,
    /// The domain that keeps serving when only the link between the sites is cut; null for none.
    #[serde(deserialize_with = "given", skip_serializing_if = "Option::is_none")]
    pub preferred_domain: Option<Option<String>>,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// Something is given, even if that is null.
fn given<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Option<String>>, D::Error> {
    Option::<String>::deserialize(deserializer).map(Some)
}

/// Publishes a volume to a node for an orchestrator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PublishVolume {
    /// The node's name.
    pub node: String,
    /// Make the publication read-only.
    #[serde(default)]
    pub read_only: bool,
    /// Let several nodes use it at once. Each gets a shared attachment, which `detach` ends. Needs level 3.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub shared: bool,
    /// The orchestrator: `kubernetes/ID`, or `site/NAME` if it has no id. By default, the node's machine owns the volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
}

/// Ends a volume's publication to a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct UnpublishVolume {
    /// The node's name.
    pub node: String,
}

/// Moves a volume's primary.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct Relocate {
    /// The name of a data domain, or of a node.
    pub to: String,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// All volumes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VolumeList {
    /// The volumes in the order of their names.
    pub items: Vec<Volume>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// Creates an empty volume, or a clone if `from_snapshot` is given.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum NewVolume {
    /// An empty volume.
    Empty(CreateVolume),
    /// A clone of a snapshot.
    Clone(crate::CloneVolume),
}

/// Creates an empty volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CreateVolume {
    /// 1 to 63 of `a-z 0-9 . _ -`, beginning with a letter or digit.
    #[cfg_attr(feature = "schema", schemars(pattern("^[a-z0-9][a-z0-9._-]{0,62}$")))]
    pub name: String,
    /// The size: more than 0, and a multiple of 4096.
    #[cfg_attr(feature = "schema", schemars(extend("multipleOf" = 4096, "exclusiveMinimum" = 0)))]
    pub bytes: u64,
    /// The logical block size: 512 or 4096.
    #[serde(default = "default_block_bytes")]
    #[cfg_attr(feature = "schema", schemars(extend("enum" = [512, 4096])))]
    pub block_bytes: u32,
    /// What happens when a replica is lost.
    #[serde(default)]
    pub on_peer_loss: OnPeerLoss,
    /// What an acknowledgement means.
    #[serde(default)]
    pub durability: Durability,
    /// The domain that keeps serving when only the link between the sites is cut.
    #[serde(default)]
    pub preferred_domain: Option<String>,
    /// Replicas in each data domain, each on a machine of its own: 1 to 3.
    #[serde(default = "default_replicas_per_domain")]
    #[cfg_attr(feature = "schema", schemars(range(min = 1, max = 3)))]
    pub replicas_per_domain: u8,
    /// Its replicas go only to nodes whose labels match this selector, such as `tier=nvme`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_selector: Option<String>,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

const fn default_replicas_per_domain() -> u8 {
    1
}

/// Adds a replica of a volume on a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct AddReplica {
    /// The node's name.
    pub node: String,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

const fn default_block_bytes() -> u32 {
    4096
}

/// A volume was created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VolumeCreated {
    /// Its name.
    pub name: String,
    /// Its ID.
    pub id: u64,
}

/// A volume was deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VolumeDeleted {
    /// Its name.
    pub name: String,
    /// For how long it can be undeleted, if there is room; omitted if it was erased.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kept_seconds: Option<u64>,
    /// How many snapshots it was in. Its part of them is kept and erased with it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub snapshots: u32,
    /// Its clones. It is not erased before the last of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clones: Vec<String>,
    /// Its snapshots that are held. It is not erased before they are released.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held_snapshots: Vec<String>,
}

pub(crate) const fn is_zero(count: &u32) -> bool {
    *count == 0
}
