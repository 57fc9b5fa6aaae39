//! Commands about a node.

use crate::level::NodeTerms;
use crate::record::{BootId, LockId, NodeEntry, Renewal};
use isthmus_engine::{Incarnation, NodeId, ReplicaId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What may be done with a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeCommand {
    /// A node becomes a member, or has other addresses from now on. Refused for the id or the name of another node.
    Add {
        /// Its number.
        node: NodeId,
        /// Its name, domain and addresses.
        record: Box<NodeEntry>,
        /// It has no store: it forwards its clients to the primaries, holds no replica and never votes. In a data domain only.
        is_diskless: bool,
    },
    /// Records the machine that a node runs on. Refused for a machine of another domain. Needs level 3.
    SetMachine {
        /// The node.
        node: NodeId,
        /// The machine's name; none for the node's own.
        machine: Option<String>,
    },
    /// Sets and removes a node's labels. Its replicas stay. Needs level 3.
    Label {
        /// The node.
        node: NodeId,
        /// By key: the new value, or none to remove it.
        changes: BTreeMap<String, Option<String>>,
    },
    /// Marks all nodes of a machine as evacuated, so that no replica moves between them. Needs level 3.
    Vacate {
        /// Any node of the machine.
        node: NodeId,
    },
    /// A node's process has started on a store (I12). Refused when the start count of a known incarnation went back.
    /// A new incarnation leaves its old replicas behind: they leave every in-sync set (epochs rise), but a set is never
    /// emptied: a volume whose only in-sync replica is lost keeps it, and can't be promoted. Ends the primary rights of the node's earlier
    /// process, which is known to be gone (`Handover::Released`), without a new epoch: the next promotion makes it.
    Started {
        /// Which node.
        node: NodeId,
        /// Of its store.
        incarnation: Incarnation,
        /// Of its store, this start included; with this start's random number in the upper half.
        starts: u64,
        /// Its cache's. If that differs from the last start's, the node's replicas of `flush` volumes may lack what they held: those volumes get
        /// a new epoch, and members count as rebooted.
        boot: Option<BootId>,
    },
    /// As `Started`, which is refused from level 2 on. Needs level 2.
    StartedWith {
        /// Which node.
        node: NodeId,
        /// Of its store.
        incarnation: Incarnation,
        /// As in `Started`.
        starts: u64,
        /// Its kernel's.
        boot: BootId,
        /// What it knows, and for how long its grants last.
        terms: NodeTerms,
    },
    /// As `StartedWith`, by a store that shows its lives (I13). The rights of the process before end as taken, unless it is proven gone. Needs level 2.
    Start(Box<Start>),
    /// A voter takes part by what its disk holds, though other voters were silent. Needs level 2.
    WentOnWithout {
        /// The voter.
        node: NodeId,
        /// The silent ones.
        silent: BTreeSet<NodeId>,
    },
    /// Such a silent one follows the log again, and knew nothing that it lacks. Needs level 2.
    Agrees {
        /// Which.
        node: NodeId,
    },
    /// A node is off, by the operator's word, and serves nothing before its process is started anew: all promises and rights that it has count as
    /// over. Its replicas leave every set (epochs rise); where nobody else was in one, the set counts no more before a replica is named.
    Fence {
        /// Which.
        node: NodeId,
    },
    /// A node is no member any more. Refused while it holds a replica, a volume is published there, or it is the last one with a store in
    /// its domain.
    Remove {
        /// Which.
        node: NodeId,
    },
}

/// What a process shows when it starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    /// Its node, and the incarnation of its store.
    pub replica: ReplicaId,
    /// This life: the count of starts in the lower half, a random number in the upper one.
    pub starts: u64,
    /// The store's lives before it, at most [`Start::EARLIER_MAX`].
    pub earlier: Vec<u64>,
    /// Its cache's, as in [`NodeCommand::Started`].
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
