//! What kvdb keeps to tell a store that is current from one that went back in time (I13, decision 34). All of it is empty at the first level.

use crate::codec::shared;
use crate::level::NodeTerms;
use crate::record::{BootId, Catalog};
use imbl::OrdMap;
use isthmus_engine::{Epoch, Incarnation, NodeId, Position, ReplicaId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The catalog's part about being current.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// What every member of a volume's last opened set holds at least.
    #[serde(deserialize_with = "shared::map")]
    pub marks: OrdMap<VolumeId, Mark>,
    /// The epochs of promotions that have not opened yet.
    #[serde(deserialize_with = "shared::map")]
    pub promotions: OrdMap<VolumeId, Epoch>,
    /// The lock that each node's last process held.
    pub locks: BTreeMap<NodeId, LockId>,
    /// The last time that each node's store went back.
    pub rollbacks: BTreeMap<NodeId, Rollback>,
    /// Volumes whose last member went back, with what their replicas hold. They are unproven, too.
    #[serde(deserialize_with = "shared::map")]
    pub stranded: OrdMap<VolumeId, BTreeMap<ReplicaId, Holding>>,
    /// Voters that went on by what their disks hold, each with the silent voters that may know more. Never an empty set.
    pub unconfirmed: BTreeMap<NodeId, BTreeSet<NodeId>>,
    /// By the name of a failover's report: the nodes whose disks it rests on without proof; mostly none.
    pub doubted_failovers: BTreeMap<String, BTreeSet<NodeId>>,
}

/// What every member of a volume's last opened set holds at least.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// From this epoch on no loss was accepted, and no store of another past came: each holds whatever any replica has committed since.
    pub unbroken_since: Epoch,
    /// An epoch that each has taken durably.
    pub epoch: Epoch,
    /// Records that each holds durably.
    pub committed: Committed,
    /// Whether the primary released the volume there: nothing later was acknowledged.
    pub is_final: bool,
    /// Members that have left since the volume was opened, because they were restored together with all nodes.
    pub restored_with_all: u8,
}

/// How far a volume's records are committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Committed {
    /// The last of them.
    pub last: Position,
    /// Their running digest, where it is known: where it begins, and its value.
    pub digest: Option<(Position, u64)>,
}

/// What a replica of a stranded volume holds. The more, the greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Holding {
    /// Nothing that could be served.
    Nothing,
    /// The volume as it was at this record, before the mark.
    Older(Position),
    /// All that the mark names, and records up to this one.
    Marked(Position),
}

/// What a node says of one of its replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sighting {
    /// So much is committed.
    Committed(Committed),
    /// The volume is stranded, and the replica holds this.
    Holds(Holding),
}

/// Names the lock file of a data directory under one boot of a kernel: whoever holds it knows that its last holder is gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockId(pub u128);

/// What a process shows when it starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    /// Its node, and the incarnation of its store.
    pub replica: ReplicaId,
    /// This life: the count of starts in the lower half, a random number in the upper one.
    pub starts: u64,
    /// The store's lives before it, at most [`Start::EARLIER_MAX`].
    pub earlier: Vec<u64>,
    /// Its kernel's.
    pub boot: BootId,
    /// Its data directory's.
    pub lock: LockId,
    /// What it knows, and for how long its grants last.
    pub terms: NodeTerms,
    /// Set where the store took this incarnation because it had gone back.
    pub renewal: Option<Renewal>,
}

impl Start {
    /// Lives that a store keeps.
    pub const EARLIER_MAX: usize = 256;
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

impl Catalog {
    /// The incarnation by which kvdb's Raft group knows a node's store; none before it has registered.
    #[must_use]
    pub fn seat_of(&self, node: NodeId) -> Option<Incarnation> {
        let renewed = self.rollback_of(node).map(|rollback| rollback.renewal.seat);
        renewed.or(self.nodes.get(&node)?.incarnation)
    }

    /// The rollback from which a node's present store has returned.
    #[must_use]
    pub fn rollback_of(&self, node: NodeId) -> Option<&Rollback> {
        let incarnation = self.nodes.get(&node)?.incarnation?;
        let rollback = self.evidence.rollbacks.get(&node);
        rollback.filter(|rollback| rollback.incarnation == incarnation)
    }

    /// What happened to a node's store, for people.
    #[must_use]
    pub fn describe_finding(&self, node: NodeId, finding: Finding) -> String {
        let name = self.node_name(node);
        let shown = match finding {
            Finding::Life => "it does not know the node's last start".to_owned(),
            Finding::Log => "it lacks entries of kvdb that it had confirmed".to_owned(),
            Finding::Replica(id) => {
                let volume = self.volumes.get(&id);
                let volume = volume.map_or_else(|| id.to_string(), |volume| volume.name.clone());
                format!("it lacks what it had confirmed of volume {volume}")
            }
            Finding::Outvoted => {
                return format!(
                    "most of kvdb's voters went back in time: {name} knew decisions that they lack"
                );
            }
        };
        format!("the disk of {name} went back in time (rolled back, restored or cloned): {shown}")
    }
}
