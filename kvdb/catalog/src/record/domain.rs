//! Domains, their updates, and what each failover meant for the volumes.

use isthmus_engine::{DomainId, Epoch, NodeId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A cluster domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DomainRecord {
    /// For people and flags, unique.
    pub name: String,
    /// What it is for.
    pub role: DomainRole,
    /// Where it is in its life.
    pub state: DomainState,
    /// When it came into that state, in ms of wall-clock time since 1970 (for people only).
    pub since_ms: u64,
    /// When it was made, the same way.
    pub created_ms: u64,
}

/// What a domain is for: written down, never guessed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DomainRole {
    /// Holds replicas.
    Data,
    /// Only votes.
    Witness,
}

/// A domain's life. Only in `Active` its nodes may serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DomainState {
    /// Its nodes may hold in-sync replicas and serve.
    Active,
    /// Its replicas are out of every set; votes and fences still move.
    Deactivating,
    /// It serves nothing, joins no set, has no vote.
    Inactive,
    /// Its nodes catch up with kvdb; it still serves nothing and joins no set.
    Activating,
}

/// One activation or deactivation of a domain: a recorded plan, resumed by whichever node leads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DomainUpdate {
    /// Unique, for people: `<domain>-<action>-<number>`.
    pub name: String,
    /// Which domain.
    pub domain: DomainId,
    /// Which way.
    pub action: UpdateAction,
    /// How far.
    pub status: UpdateStatus,
    /// When it was asked for, in ms of wall-clock time since 1970.
    pub created_ms: u64,
    /// What it proved or what it waits for, for people.
    pub detail: String,
}

/// Which way a domain goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UpdateAction {
    /// To serve again.
    Activate,
    /// To serve nothing.
    Deactivate,
}

/// How far a domain update is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UpdateStatus {
    /// Asked for, not begun.
    Pending,
    /// Under way.
    InProgress,
    /// Done; a deactivation also has its proof that the domain's nodes can serve no more.
    Successful,
    /// Given up, with the reason.
    Failed(String),
}

/// What the deactivation of a data domain meant for the volumes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailoverReport {
    /// The domain update's name.
    pub name: String,
    /// Which domain was deactivated.
    pub domain: DomainId,
    /// Whether the failover policy did it, not an operator.
    pub automatic: bool,
    /// When, in ms of wall-clock time since 1970.
    pub at_ms: u64,
    /// Volumes that did not fit in `volumes`.
    pub others: u32,
    /// The volumes, at most [`crate::Catalog::FAILOVER_VOLUMES_MAX`]: first those for which a loss was accepted, then those that lacked a replica, then those that
    /// had their primary in the domain.
    pub volumes: Vec<FailoverVolume>,
    /// The nodes whose disks it rests on without proof; mostly none. Not known at the first level.
    pub doubted: Option<BTreeSet<NodeId>>,
}

/// What a deactivation meant for one volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailoverVolume {
    /// Which.
    pub volume: VolumeId,
    /// Its name then.
    pub name: String,
    /// Whether its primary was in the domain.
    pub moved: bool,
    /// Whether its set counted only by the operator's word (`accept_data_loss`): writes may be missing.
    pub lost: bool,
    /// Its epoch before.
    pub epoch: Epoch,
    /// The nodes of its in-sync set before: each of them held every acknowledged write.
    pub in_sync_before: BTreeSet<NodeId>,
    /// The nodes of its in-sync set after.
    pub in_sync_after: BTreeSet<NodeId>,
    /// Since when a replica had been missing before, in ms of wall-clock time since 1970.
    pub unprotected_since_ms: Option<u64>,
    /// The last committed position (its seq) that a member of the set after it knew, as far as it was said.
    pub committed_seq: Option<u64>,
}
