//! Snapshots of one volume or of several, and clones of them.

use crate::observed::Observed;
use crate::progress::Progress;
use crate::volumes::{Durability, OnPeerLoss};
use serde::{Deserialize, Serialize};

/// How far a snapshot is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SnapshotState {
    /// Its point in time is not agreed on yet.
    Taking,
    /// It can be read, cloned and restored.
    Ready,
    /// It could not be taken, and holds nothing. Its name can be used again.
    Failed,
}

/// One point in time of one volume or of several.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    /// Its name, unique in the cluster.
    pub name: String,
    /// Its number, never used again. A later snapshot of a volume has a higher one.
    pub id: u64,
    /// How far it is.
    pub state: SnapshotState,
    /// When it was asked for, in ms since 1970.
    pub created_ms: u64,
    /// The schedule that took it, if one did.
    pub schedule: Option<String>,
    /// The sum over its volumes.
    pub bytes: u64,
    /// The sum over its volumes; none unless each is known.
    pub used_bytes: Option<u64>,
    /// The sum over its volumes; none unless each is known.
    pub exclusive_bytes: Option<u64>,
    /// Its volumes, in the order of their ids.
    pub volumes: Vec<SnapshotVolume>,
    /// Why it is not ready, or not on every replica; empty when it is.
    pub reason: String,
    /// What to do about it; empty when there is nothing.
    pub next: String,
}

/// One volume in a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotVolume {
    /// The volume's name.
    pub name: String,
    /// The volume's number.
    pub id: u64,
    /// Whether the volume was deleted. Its part of the snapshot goes when it is erased.
    pub deleted: bool,
    /// The volume's size at that time.
    pub bytes: u64,
    /// The data that it refers to on one replica; none until that is measured.
    pub used_bytes: Option<u64>,
    /// Of that, what nothing else refers to: deleting the snapshot frees it.
    pub exclusive_bytes: Option<u64>,
    /// The volumes that were cloned from it.
    pub clones: Vec<String>,
    /// What each replica of the volume has of it; empty unless the snapshot is ready.
    pub replicas: Vec<SnapshotReplica>,
    /// `nbd://` addresses where it can be read now.
    pub nbd: Vec<String>,
}

/// What one replica has of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotReplica {
    /// Its node's name.
    pub node: String,
    /// Its node's domain.
    pub domain: String,
    /// What it has.
    pub state: ImageState,
}

/// Whether a replica has a snapshot's content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ImageState {
    /// All of it.
    Held,
    /// A resync brings it.
    Copying,
    /// It lacks it, and nobody brings it now.
    Missing,
    /// Its node does not answer.
    Unknown,
}

/// A snapshot, and how far what is said about it can be trusted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedSnapshot {
    /// The snapshot.
    #[serde(flatten)]
    pub snapshot: Snapshot,
    /// How far this can be trusted.
    pub observed: Observed,
}

/// All snapshots, or those of one volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotList {
    /// The oldest first.
    pub items: Vec<Snapshot>,
    /// The replicas that are still freeing the space of deleted snapshots.
    pub reclaiming: Vec<Reclaiming>,
    /// How far this can be trusted.
    pub observed: Observed,
}

/// A replica frees the space of deleted snapshots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reclaiming {
    /// The volume's name.
    pub volume: String,
    /// The node's name.
    pub node: String,
    /// How far it is; all zero before it has begun.
    pub progress: Progress,
}

/// Asks for a snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CreateSnapshot {
    /// 1 to 63 of `a-z 0-9 . _ -`, beginning with a letter or digit.
    pub name: String,
    /// The volumes' names; at least one.
    pub volumes: Vec<String>,
    /// Why, for the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// A snapshot was taken, or is being taken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotCreated {
    /// Its name.
    pub name: String,
    /// Its number. It may still change while the snapshot is being taken.
    pub id: u64,
    /// `Ready` or `Taking`.
    pub state: SnapshotState,
    /// Its volumes' names.
    pub volumes: Vec<String>,
    /// When it was asked for, in ms since 1970.
    pub created_ms: u64,
}

/// A snapshot was deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SnapshotDeleted {
    /// Its name.
    pub name: String,
    /// The volumes whose replicas free its space now.
    pub volumes: Vec<String>,
    /// The clones that keep its data until they are erased.
    pub clones: Vec<String>,
}

/// Asks for a volume that begins as a snapshot. What is left out is as in the original.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CloneVolume {
    /// The new volume's name.
    pub name: String,
    /// The snapshot's name.
    pub from_snapshot: String,
    /// Which of the snapshot's volumes, if it has several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_volume: Option<String>,
    /// A multiple of 4096, at least the size in the snapshot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// What happens when a replica is lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_peer_loss: Option<OnPeerLoss>,
    /// What an acknowledgement means.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub durability: Option<Durability>,
    /// The domain that goes on when only the link between the sites is cut.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preferred_domain: Option<String>,
    /// Why, for the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}
