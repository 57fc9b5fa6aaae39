//! A node: where it is, and what its store showed at its last start (I12, I13).

use isthmus_engine::{DomainId, Incarnation, NodeId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeRecord {
    /// For people and flags, unique.
    pub name: String,
    /// Its domain.
    pub domain: DomainId,
    /// `host:port` where other nodes reach it.
    pub peer_address: String,
    /// `host:port` of its admin API.
    pub api_address: String,
    /// `host:port` of its NBD server; none on a witness.
    pub nbd_address: Option<String>,
    /// The incarnation of its store, once it has registered (I12).
    pub incarnation: Option<Incarnation>,
    /// How often that store was started, in the lower half; in the upper one a random number of that start. A smaller count
    /// means a disk that was rolled back, and so does the same count with another random number.
    pub starts: u64,
    /// It has no store: it holds no replica, has no vote, and forwards its clients to the primaries.
    pub is_diskless: bool,
    /// An operator has declared it off. Until its next start it serves nothing, has promised nothing, and its replicas join no set.
    pub is_declared_off: bool,
    /// The cache with which it was started last, if it has said so.
    pub boot: Option<BootId>,
    /// For how long its grants last, in ms. This and the following are empty at the first level.
    pub lease_ms: Option<u32>,
    /// The lock that its last process held.
    pub lock: Option<LockId>,
    /// The last time that its store went back.
    pub rollback: Option<Rollback>,
    /// Voters that were silent when it went on by what its disk holds. They may know more.
    pub went_on_without: BTreeSet<NodeId>,
    /// Its replicas were moved away, or are being: new volumes avoid it, until it is given a replica by name.
    pub is_evacuated: bool,
    /// The machine that its configuration names; see [`crate::Catalog::machine_of`]. Empty below level 3, as is `labels`.
    pub machine: Option<String>,
    /// The labels that disk selectors match.
    pub labels: BTreeMap<String, String>,
}

/// What a node's configuration says of it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeEntry {
    /// For people and flags, unique.
    pub name: String,
    /// Its domain.
    pub domain: DomainId,
    /// `host:port` where other nodes reach it.
    pub peer_address: String,
    /// `host:port` of its admin API.
    pub api_address: String,
    /// `host:port` of its NBD server; none on a witness.
    pub nbd_address: Option<String>,
}

impl From<NodeEntry> for NodeRecord {
    /// A node with a store that has not registered yet.
    fn from(new: NodeEntry) -> NodeRecord {
        NodeRecord {
            name: new.name,
            domain: new.domain,
            peer_address: new.peer_address,
            api_address: new.api_address,
            nbd_address: new.nbd_address,
            incarnation: None,
            starts: 0,
            is_diskless: false,
            is_declared_off: false,
            boot: None,
            lease_ms: None,
            lock: None,
            rollback: None,
            went_on_without: BTreeSet::new(),
            is_evacuated: false,
            machine: None,
            labels: BTreeMap::new(),
        }
    }
}

impl From<NodeRecord> for NodeEntry {
    fn from(node: NodeRecord) -> NodeEntry {
        NodeEntry {
            name: node.name,
            domain: node.domain,
            peer_address: node.peer_address,
            api_address: node.api_address,
            nbd_address: node.nbd_address,
        }
    }
}

/// How often a store was started, without what tells two starts of the same count apart.
#[must_use]
pub const fn starts_counted(starts: u64) -> u64 {
    starts & u32::MAX as u64
}

/// Names a node's cache: it changes whenever writes that were held and not synced may have been lost (decision 16). Up to version 0.2, and
/// on nodes without replicas, it is the kernel's boot id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct BootId(pub u128);

/// Names the lock file of a data directory under one boot of a kernel: whoever holds it knows that its last holder is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockId(pub u128);

/// A store went back, and has returned.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rollback {
    /// The incarnation under which it returned.
    pub incarnation: Incarnation,
    /// What it said.
    pub renewal: Renewal,
    /// When it returned, in ms since 1970.
    pub at_ms: u64,
    /// Incarnations that the store has given up, the last [`Rollback::RETIRED_MAX`]: a copy that shows one has gone back.
    pub retired: Vec<Incarnation>,
}

impl Rollback {
    /// An older one is taken for a new store, which is in no set either.
    pub const RETIRED_MAX: usize = 32;
}

/// Why a store that kept its data has a new incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    /// The incarnation before.
    pub former: Incarnation,
    /// The incarnation by which kvdb's Raft group knows the store.
    pub seat: Incarnation,
    /// What showed it.
    pub finding: Finding,
    /// When the store was last in use before it was copied, in ms since 1970; 0 when not known.
    pub copied_ms: u64,
    /// Whether no other node outlived its last process.
    pub with_all: bool,
}

/// What shows that a store and the cluster have different pasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Finding {
    /// kvdb accepted a start that the store does not know.
    Life,
    /// It lacks entries of kvdb's log that it had confirmed.
    Log,
    /// Its replica of this volume lacks what a mark or another member proves.
    Replica(VolumeId),
    /// It had committed entries of kvdb's log that the majority lacks.
    Outvoted,
}
