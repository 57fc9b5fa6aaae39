//! The parts of a protection that need level 4 (decision 88). They are stored and sent beside the released forms.
//!
//! [`PeerDetails`] is sent to peers as JSON: fields are only added, with defaults.

use super::identity::VolumeIdentity;
use super::schedule::Keep;
use super::volume::{IoLimits, VolumePolicy};
use isthmus_engine::{SnapshotId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// See [`super::ProtectionRecord::details`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtectionDetails {
    /// This end's options.
    pub options: ProtectionOptions,
    /// The peer's options; none if it is below level 4.
    pub peer_options: Option<ProtectionOptions>,
    /// The installation of the peer that last had this protection. See [`PeerDetails::installation`].
    pub peer_installation: Option<u64>,
    /// The points that are not usable, by their snapshots.
    pub flaws: BTreeMap<SnapshotId, Flaw>,
    /// How often a volume may have gone back in time. An inspection counts only if it began after the last time.
    pub rewinds: u64,
    /// Why the last point could not be cut. Unlike the record's problem, it stays during the next attempt.
    pub cut_failure: Option<String>,
    /// The details of the running transfer.
    pub arrival: Option<Arrival>,
    /// The settings that the source sent last. Only its changes are applied, so changes made here stay.
    pub source_settings: BTreeMap<VolumeId, CopySettings>,
    /// The turn of the last failover that may write zeroes for bad blocks.
    pub damage_accepted_in: Option<u64>,
    /// When the earliest point that arrived was cut, by this cluster's clock. It stays when that point is deleted.
    pub earliest_cut_ms: Option<u64>,
    /// After a failover to an older point: the last number before it. Points up to this one are no copies of the present content.
    pub abandoned_number: u64,
    /// The former members that may have writes which the peer never got.
    pub unsent: BTreeSet<VolumeId>,
    /// The results of the receiver's drills, by its clock.
    pub peer_proofs: BTreeMap<VolumeId, super::PeerProof>,
}

/// The options that either end can set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProtectionOptions {
    /// Whether an operator has suspended the protection at this end.
    pub is_suspended: bool,
    /// The hourly to monthly keep rules for received points. The plan's `keep_remote` takes the place of `last`.
    pub keep: Keep,
}

/// Goes with an [`super::Announcement`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerDetails {
    /// When the cluster was formed. One that is installed again from the same files has the same id, but a later time.
    pub installation: u64,
    /// The options of the shared protections, by name.
    pub options: BTreeMap<String, ProtectionOptions>,
    /// The ids of deleted protections whose copies are no longer wanted.
    #[serde(default)]
    pub discarded: BTreeSet<u64>,
    /// The ids of protections that were deleted after a failover of which the peer had not heard.
    #[serde(default)]
    pub taken_over: BTreeSet<u64>,
    /// The results of the drills of its far copies, by protection.
    #[serde(default)]
    pub proofs: BTreeMap<String, super::PeerProofs>,
}

/// Why a point is not usable, least serious first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Flaw {
    /// It may be lost or damaged, and the replicas have not been asked yet.
    Unchecked,
    /// No in-sync replica of this volume has confirmed it for a while.
    Unconfirmed(VolumeId),
    /// No in-sync replica of this volume can read the block at this offset.
    Damaged(VolumeId, u64),
    /// Every in-sync replica of this volume reports that it lacks the point.
    Missing(VolumeId),
}

/// The metadata of a transfer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Arrival {
    /// When its point was cut, by this cluster's clock.
    pub cut_ms: u64,
    /// The [`crate::SnapshotRecord::original_ms`] of its snapshot, if the source has sent it.
    pub original_ms: Option<u64>,
    /// Each volume's identity, if the source has sent it, and its settings. By the names at the source.
    pub volumes: BTreeMap<String, (Option<VolumeIdentity>, CopySettings)>,
}

/// The settings that follow a volume to its copy.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopySettings {
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Its policy, with this cluster's domain of the preferred name.
    pub policy: VolumePolicy,
    /// Its limits; none from a source of version 0.3.
    pub io_limits: Option<IoLimits>,
}
