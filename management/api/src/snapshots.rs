//! Snapshots of one volume or of several, and clones of them.

use crate::holds::Hold;
use crate::observed::Observed;
use crate::progress::Progress;
use crate::volumes::{Durability, OnPeerLoss};
use serde::{Deserialize, Serialize};

/// A snapshot's state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum SnapshotState {
    /// Its point in time is not agreed on yet.
    Taking,
    /// It can be read, cloned and restored.
    Ready,
    /// It could not be taken, and holds nothing. Its name can be reused.
    Failed,
}

/// One point in time of one volume or of several.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Snapshot {
    /// Its name, unique in the cluster.
    pub name: String,
    /// Its ID, which is never reused. A later snapshot of a volume has a higher one.
    pub id: u64,
    /// Its state.
    pub state: SnapshotState,
    /// When it was requested, in ms since 1970.
    pub created_ms: u64,
    /// The schedule that took it, if one did.
    pub schedule: Option<String>,
    /// Its holds. It can't be deleted while it has any.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holds: Vec<Hold>,
    /// The nodes at which clients read it. Its schedule does not delete it meanwhile.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read_at: Vec<String>,
    /// The total size of its volumes.
    pub bytes: u64,
    /// The data that it refers to on one replica of each volume; null until all are measured.
    pub used_bytes: Option<u64>,
    /// The part of `used_bytes` that nothing else refers to; null until all volumes are measured.
    pub exclusive_bytes: Option<u64>,
    /// Its volumes, in the order of their ids.
    pub volumes: Vec<SnapshotVolume>,
    /// Why it is not ready, or not on every replica; empty when it is.
    pub reason: String,
    /// What to do about it; empty if no action is needed.
    pub next: String,
}

/// One volume in a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SnapshotVolume {
    /// The volume's name.
    pub name: String,
    /// Its name when the snapshot was taken; omitted unless it has been renamed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub original_name: Option<String>,
    /// The volume's ID.
    pub id: u64,
    /// Whether the volume was deleted. Its part of the snapshot is removed when the volume is erased.
    pub deleted: bool,
    /// The volume's size at that time.
    pub bytes: u64,
    /// The data that it refers to on one replica; null until that is measured.
    pub used_bytes: Option<u64>,
    /// The part of `used_bytes` that nothing else refers to, so 0 while it has clones. Deleting the snapshot frees it.
    pub exclusive_bytes: Option<u64>,
    /// The volumes that were cloned from it.
    pub clones: Vec<String>,
    /// The snapshot's state on each replica of the volume; empty unless the snapshot is ready.
    pub replicas: Vec<SnapshotReplica>,
    /// `nbd://` addresses where it can be read now.
    pub nbd: Vec<String>,
}

/// A snapshot's state on one replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SnapshotReplica {
    /// Its node's name.
    pub node: String,
    /// Its node's domain.
    pub domain: String,
    /// Whether the replica has the snapshot's content.
    pub state: ImageState,
}

/// Whether a replica has a snapshot's content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum ImageState {
    /// The replica has all of it.
    Held,
    /// A resync is copying it.
    Copying,
    /// The replica lacks it, and no resync is copying it.
    Missing,
    /// The replica's node does not answer.
    Unknown,
}

/// One snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ObservedSnapshot {
    /// The snapshot.
    #[serde(flatten)]
    pub snapshot: Snapshot,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// All snapshots, or those of one volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SnapshotList {
    /// The oldest first.
    pub items: Vec<Snapshot>,
    /// The replicas that are still freeing the space of deleted snapshots.
    pub reclaiming: Vec<Reclaiming>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// A replica that is freeing the space of deleted snapshots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Reclaiming {
    /// The volume's name.
    pub volume: String,
    /// The node's name.
    pub node: String,
    /// Its progress; all zero before it starts.
    pub progress: Progress,
}

/// Takes a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CreateSnapshot {
    /// 1 to 63 of `a-z 0-9 . _ -`, beginning with a letter or digit.
    #[cfg_attr(feature = "schema", schemars(pattern("^[a-z0-9][a-z0-9._-]{0,62}$")))]
    pub name: String,
    /// The volumes' names; at least one.
    #[cfg_attr(feature = "schema", schemars(length(min = 1, max = 256)))]
    pub volumes: Vec<String>,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// A snapshot was taken, or is being taken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SnapshotCreated {
    /// Its name.
    pub name: String,
    /// Its ID, which may still change while the snapshot is being taken.
    pub id: u64,
    /// `Ready` or `Taking`.
    pub state: SnapshotState,
    /// Its volumes' names.
    pub volumes: Vec<String>,
    /// When it was requested, in ms since 1970.
    pub created_ms: u64,
}

/// A snapshot was deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SnapshotDeleted {
    /// Its name.
    pub name: String,
    /// The volumes whose replicas free its space now.
    pub volumes: Vec<String>,
    /// The clones that keep its data until they are erased.
    pub clones: Vec<String>,
    /// The holds that `force` has overridden.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub holds: Vec<Hold>,
}

/// Creates a volume from a snapshot. Omitted settings are copied from the original.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CloneVolume {
    /// The new volume's name.
    #[cfg_attr(feature = "schema", schemars(pattern("^[a-z0-9][a-z0-9._-]{0,62}$")))]
    pub name: String,
    /// The snapshot's name.
    pub from_snapshot: String,
    /// The volume to clone, if the snapshot has several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_volume: Option<String>,
    /// The size: a multiple of 4096, at least the size in the snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(extend("multipleOf" = 4096)))]
    pub bytes: Option<u64>,
    /// What happens when a replica is lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_peer_loss: Option<OnPeerLoss>,
    /// What an acknowledgement means.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub durability: Option<Durability>,
    /// The domain that keeps serving when only the link between the sites is cut.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preferred_domain: Option<String>,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}
