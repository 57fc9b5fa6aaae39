//! What a node says of itself, and whose word counts.

use isthmus_catalog::{Catalog, JobId, NodeTerms, starts_counted};
use isthmus_engine::{Epoch, Incarnation, NodeId, Seq, SnapshotId, VolumeId};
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
    /// Whether it has reached a limit of its machine, and so should get no further replica.
    pub is_at_limit: bool,
    /// The size of its disk, if that answers.
    pub space: Option<Space>,
    /// Its part in a rotation of the authority.
    pub rotation: Option<RotationReport>,
    /// What its version can do. The first release does not say.
    pub terms: Option<NodeTerms>,
    /// The nodes to which it has a session, if its version says so.
    pub sessions: Option<BTreeSet<NodeId>>,
    /// The snapshots that clients have open on its replicas.
    pub snapshots_read: BTreeSet<SnapshotId>,
    /// For each replica that was asked for: the space that deleting each schedule's snapshots would free, as far as it is measured.
    pub schedule_bytes: BTreeMap<VolumeId, BTreeMap<String, u64>>,
    /// The jobs whose data it moves.
    pub transfers: BTreeMap<JobId, TransferReport>,
    /// The ids of the keys with which it can decrypt stored secrets.
    pub secret_keys: BTreeSet<u64>,
    /// Its replicas, if they were asked for.
    pub replicas: BTreeMap<VolumeId, ReplicaReport>,
}

/// What a worker says about its job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TransferReport {
    /// The fencing number that it works under.
    pub fence: u64,
    /// How far it is, once it knows the total.
    pub progress: Option<Progress>,
    /// Rises with all useful work.
    pub activity: u64,
    /// The error that it is retrying after, for people.
    pub obstacle: Option<String>,
}

/// The file system that holds a node's data.
#[derive(Clone, Copy, Debug)]
pub struct Space {
    /// Its size.
    pub total_bytes: u64,
    /// The part that the node may still fill.
    pub free_bytes: u64,
}

/// How much of a job's data is done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Bytes that need no more work.
    pub done_bytes: u64,
    /// Bytes in all.
    pub total_bytes: u64,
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
    /// Whether that fault is only that a clone's origin has not arrived on the node.
    pub lacks_origin: bool,
    /// Whether it refuses writes that need space.
    pub is_short_of_space: bool,
    /// Whether it has bad blocks that are not repaired yet.
    pub has_bad_blocks: bool,
    /// A hash of their positions, unless there are too many to report.
    pub bad_blocks_hash: Option<u64>,
    /// Whether it was found to differ from another member.
    pub differs: bool,
    /// Whether it serves a client.
    pub has_clients: bool,
    /// How many.
    pub clients: u32,
    /// Whether it is primary, and knows of replicas outside the set.
    pub has_absent: bool,
    /// The space that its data takes, if known.
    pub used_bytes: Option<u64>,
    /// On a primary: the bytes that its running resyncs have covered.
    pub resynced_bytes: u64,
    /// On a primary: how far a restore has come through the volume.
    pub restored_bytes: Option<u64>,
    /// How far it is with copying a clone's origin. It is done once the copy is durable.
    pub flattening: Option<Progress>,
    /// The offset of a bad block of the origin that holds that up.
    pub bad_origin_offset: Option<u64>,
    /// Whether it can't read its origin right now. The fault of `lacks_origin` outlasts this by a pause.
    pub is_origin_missing: bool,
}

impl ReplicaReport {
    /// Whether its disk lets it serve.
    pub fn can_serve(&self) -> bool {
        !self.is_broken && !self.has_fault
    }
}

/// What a node says of its replica of a volume.
pub fn replica(reports: &Reports, node: NodeId, volume: VolumeId) -> Option<&ReplicaReport> {
    reports.get(&node)?.replicas.get(&volume)
}

/// Whether a node answers, and its replica of a volume is not known to be unable to serve.
pub fn can_serve(reports: &Reports, node: NodeId, volume: VolumeId) -> bool {
    reports.contains_key(&node)
        && replica(reports, node, volume).is_none_or(ReplicaReport::can_serve)
}

/// Whether a node reports that it can't use its replica. A clone that waits for its origin does not count.
pub fn is_unusable(reports: &Reports, node: NodeId, volume: VolumeId) -> bool {
    replica(reports, node, volume).is_some_and(|it| !it.can_serve() && !it.lacks_origin)
}

/// The nodes that answer and [take part](Process::takes_part).
pub fn answering(catalog: &Catalog, reports: &Reports) -> BTreeSet<NodeId> {
    let counted = reports
        .iter()
        .filter(|(node, report)| report.process.takes_part(catalog, **node));
    counted.map(|(node, _)| *node).collect()
}

/// Whether the node's disk has failed, or it is silent and no node has a session with it.
pub fn is_gone(reports: &Reports, node: NodeId) -> bool {
    match reports.get(&node) {
        Some(report) => !report.process.has_kvdb,
        None => reports.values().all(|it| {
            it.sessions
                .as_ref()
                .is_some_and(|peers| !peers.contains(&node))
        }),
    }
}
