//! What a node tells kvdb at its start.

use isthmus_catalog::{Level, Lineage};
use isthmus_engine::{Incarnation, NodeId};
use std::collections::BTreeSet;
use std::time::Duration;

use crate::group::MemberId;

/// What a node tells kvdb at its start.
#[derive(Clone, Debug)]
pub struct KvdbConfig {
    /// This node.
    pub node: NodeId,
    /// The incarnation by which the Raft group knows its store (I12): see [`isthmus_catalog::Catalog::seat_of`].
    pub incarnation: Incarnation,
    /// The cluster's generation, as the store has it.
    pub lineage: Lineage,
    /// A random number of this process, for the ids of its requests.
    pub client: u64,
    /// All nodes of the cluster: who is asked for the leader while this node knows none.
    pub nodes: BTreeSet<NodeId>,
    /// The folder in the data directory.
    pub folder: String,
    /// How often the leader shows that it lives.
    pub heartbeat: Duration,
    /// For how long after that a voter holds to the leader, and the leader counts on it. After half as much to as much silence more
    /// it stands for election. At least three heartbeats.
    pub election_timeout: Duration,
    /// How long [`crate::Kvdb::propose`] and [`crate::Kvdb::confirm`] try.
    pub within: Duration,
    /// A member that has not answered the leader for so long counts as unreachable.
    pub reachable_within: Duration,
    /// Log entries from one snapshot to the next.
    pub snapshot_entries: u64,
    /// The level at which [`crate::Kvdb::form`] begins a cluster.
    pub forms_at: Level,
}

impl KvdbConfig {
    /// The defaults: heartbeat 100 ms, election time-out 500 ms.
    #[must_use]
    pub fn new(
        node: NodeId,
        incarnation: Incarnation,
        client: u64,
        nodes: BTreeSet<NodeId>,
    ) -> KvdbConfig {
        KvdbConfig {
            node,
            incarnation,
            lineage: Lineage::default(),
            client,
            nodes,
            folder: "raft".to_owned(),
            heartbeat: Duration::from_millis(100),
            election_timeout: Duration::from_millis(500),
            within: Duration::from_secs(5),
            reachable_within: Duration::from_secs(3),
            snapshot_entries: 1000,
            forms_at: Level::FIRST,
        }
    }

    /// No voter stands for election by itself sooner after it has heard its leader.
    pub(crate) fn election_wait_min(&self) -> Duration {
        self.election_timeout / 2
    }

    pub(crate) fn member(&self) -> MemberId {
        MemberId::of(self.node, self.incarnation, &self.lineage)
    }
}
