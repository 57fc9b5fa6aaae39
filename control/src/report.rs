//! What a node says of itself, and whose word counts.

use isthmus_catalog::{Catalog, NodeTerms, starts_counted};
use isthmus_engine::{Epoch, Incarnation, NodeId, Seq, VolumeId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Of the nodes that answered just now.
pub type Reports = BTreeMap<NodeId, Report>;

/// What a node says.
#[derive(Clone, Debug)]
pub struct Report {
    /// Who speaks.
    pub process: Process,
    /// When it was heard, in ms since 1970, for people.
    pub heard_at_ms: u64,
    /// For how long it has run.
    pub uptime: Duration,
    /// What its wall clock says, in ms since 1970.
    pub clock_ms: Option<u64>,
    /// Whether its disk is nearly full, or out of inodes.
    pub is_short_of_room: bool,
    /// Its part in a rotation of the authority.
    pub rotation: Option<RotationReport>,
    /// What its version can do. The first release does not say.
    pub terms: Option<NodeTerms>,
    /// The nodes to which it has a session, if its version says so.
    pub sessions: Option<BTreeSet<NodeId>>,
    /// Its replicas, if they were asked for.
    pub replicas: BTreeMap<VolumeId, ReplicaReport>,
}

/// The process that answers for a node.
#[derive(Clone, Copy, Debug)]
pub struct Process {
    /// Of its store; may be `None` if it is not the one in the catalog.
    pub incarnation: Option<Incarnation>,
    /// How often its store was started ([`starts_counted`]).
    pub starts: u64,
    /// The revision of the catalog that its replicas have acted on.
    pub acted_on_revision: u64,
    /// Whether its member of kvdb runs.
    pub has_kvdb: bool,
}

impl Process {
    /// Whether it is the one that the catalog counts on. One whose disk was replaced is not; nor is one that was started anew and whose start
    /// the catalog has not noted: it may have lost with its kernel's memory what the catalog takes it to hold, and it serves nothing before.
    /// Nor is one that has not compared its replicas with the catalog's marks yet (I13).
    pub fn is_registered(&self, catalog: &Catalog, node: NodeId) -> bool {
        let is_known = catalog.nodes.get(&node).is_some_and(|record| {
            record.incarnation.is_some()
                && record.incarnation == self.incarnation
                && starts_counted(record.starts) == self.starts
        });
        let is_compared =
            self.acted_on_revision > 0 || catalog.volumes.values().all(|it| it.mark.is_none());
        is_known && is_compared
    }

    /// Whether it can vote, and take volumes over.
    pub fn takes_part(&self, catalog: &Catalog, node: NodeId) -> bool {
        self.has_kvdb && self.is_registered(catalog, node)
    }
}

/// What a node has done of a rotation of the authority.
#[derive(Clone, Copy, Debug, Default)]
pub struct RotationReport {
    /// Which rotation.
    pub number: u32,
    /// Whether it trusts the new authority.
    pub trusts: bool,
    /// Whether it has the new key.
    pub has_key: bool,
    /// Whether it has the old key, and so must get the new one.
    pub needs_key: bool,
    /// Whether its certificate is from the new authority.
    pub is_reissued: bool,
    /// Whether it has given up the old authority and its key.
    pub has_retired: bool,
}

/// What a node says of one replica.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReplicaReport {
    /// Its epoch if that is durable, else the lowest.
    pub epoch: Epoch,
    /// The last record that it knows as committed.
    pub committed: Seq,
    /// Whether it is a primary, or about to be one.
    pub may_serve: bool,
    /// Whether a client has come since the volume was moved here.
    pub welcomed: bool,
    /// Whether it holds the whole volume.
    pub is_whole: bool,
    /// Whether it is unable or stopped.
    pub is_broken: bool,
    /// Whether its disk is full or fails.
    pub has_fault: bool,
}

impl ReplicaReport {
    /// Whether its disk lets it serve.
    pub fn can_serve(&self) -> bool {
        !self.is_broken && !self.has_fault
    }
}

/// The nodes that answer and [take part](Process::takes_part).
pub fn answering(catalog: &Catalog, reports: &Reports) -> BTreeSet<NodeId> {
    let counted = reports
        .iter()
        .filter(|(node, report)| report.process.takes_part(catalog, **node));
    counted.map(|(node, _)| *node).collect()
}
