//! Nodes: as the cluster knows them, and what each says about itself.

use crate::comparison::Comparison;
use crate::domains::DomainState;
use crate::events::SeenEvent;
use crate::expiry::CertificateRuntime;
use crate::images::ImagesRuntime;
use crate::links::LinkRuntime;
use crate::observed::Observed;
use crate::problems::NodeProblem;
use crate::upgrade::Terms;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A node's role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum NodeRole {
    /// Holds replicas.
    Data,
    /// Only votes.
    Witness,
    /// Holds no replica and never votes; forwards its clients to the volumes' primaries.
    Diskless,
}

impl NodeRole {
    /// The word that people and tools see.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            NodeRole::Data => "data",
            NodeRole::Witness => "witness",
            NodeRole::Diskless => "diskless",
        }
    }
}

/// A node as the cluster knows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Node {
    /// Its name.
    pub name: String,
    /// Its ID.
    pub id: u32,
    /// Its domain's name.
    pub domain: String,
    /// Its role.
    pub role: NodeRole,
    /// Its domain's state.
    pub domain_state: DomainState,
    /// The machine that it runs on; omitted if that has the node's name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub machine: Option<String>,
    /// The labels that disk selectors match.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Whether its data directory is on dm-crypt; omitted if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encrypted: Option<bool>,
    /// Where other nodes reach it.
    pub peer_address: String,
    /// The address of its admin API.
    pub api_address: String,
    /// The address of its NBD server; null on a witness.
    pub nbd_address: Option<String>,
    /// `HOST:PORT` of its NBD server over TLS; null if it has none, or was not heard from since the answering node started.
    #[serde(default)]
    pub nbds_address: Option<String>,
    /// Its program's version, as last reported.
    #[serde(default)]
    pub version: Option<String>,
    /// The NBD connections that it serves or forwards; null if it does not answer, or its version does not report them.
    #[serde(default)]
    pub clients: Option<u32>,
    /// The incarnation of its store, in hex; null before its first start.
    pub incarnation: Option<String>,
    /// How often that store was started.
    pub starts: u64,
    /// Whether it has a vote in kvdb.
    pub voter: bool,
    /// Whether it leads kvdb.
    pub leader: bool,
    /// Whether it answered just now.
    pub answers: bool,
    /// When it was last heard from, in ms since 1970; null if not since the answering node started.
    pub observed_at_ms: Option<u64>,
    /// Round trip from the answering node, in microseconds; null if unknown.
    pub round_trip_us: Option<u64>,
    /// The size of the file system that holds its data directory; omitted if the node does not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_bytes_total: Option<u64>,
    /// The bytes still available on that file system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_bytes_free: Option<u64>,
    /// What is wrong; empty when nothing is.
    pub reason: String,
    /// What to do about it; empty if no action is needed.
    pub next: String,
}

impl Node {
    /// Its plain NBD address, if the machine of `own` can reach that. Another machine's loopback address would lead to this one.
    #[must_use]
    pub fn plain_nbd_from(&self, own: &Node) -> Option<String> {
        let ip = |text: &str| text.parse().ok().map(|it: std::net::SocketAddr| it.ip());
        let (nbd, peer) = (ip(self.nbd_address.as_ref()?)?, ip(&self.peer_address)?);
        let is_here = peer.is_loopback() || Some(peer) == ip(&own.peer_address);
        self.nbd_address
            .clone()
            .filter(|_| is_here || !(nbd.is_loopback() || nbd.is_unspecified()))
    }

    /// The name of its machine.
    #[must_use]
    pub fn machine(&self) -> &str {
        self.machine.as_ref().unwrap_or(&self.name)
    }
}

/// Whether the answering node belongs to its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum NodeMembership {
    /// The cluster has not registered this start yet.
    Starting,
    /// The cluster has registered this start.
    Member,
    /// The node was removed, and must join again.
    Removed,
}

/// Sets and removes labels of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LabelNode {
    /// By key: the new value, or null to remove it. Other labels stay.
    pub labels: BTreeMap<String, Option<String>>,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// All nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeList {
    /// The nodes in the order of their ids.
    pub items: Vec<Node>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// A node was removed from the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeRemoved {
    /// Its name.
    pub name: String,
}

/// kvdb as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KvdbView {
    /// The ID of the leader, as far as this node knows.
    pub leader: Option<u32>,
    /// The Raft term.
    pub term: u64,
    /// The IDs of the voters, as far as this node knows.
    pub voters: Vec<u32>,
    /// The catalog's revision that this node has applied.
    pub revision: u64,
    /// This node's cluster generation: 0, or the number of forced generations with the random ID of the last.
    #[serde(default)]
    pub generation: String,
    /// Reachable nodes that diverged from this generation: pairs of a node ID and that node's generation.
    #[serde(default)]
    pub strangers: Vec<(u32, String)>,
    /// The IDs of reachable nodes that belong to another cluster with the same ID.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub of_other_cluster: Vec<u32>,
    /// What this node waits for while it belongs to no cluster; empty once it does.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub waits_for: String,
    /// Whether this node has committed entries that kvdb's leader lacks, and so takes no part.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub outvoted: bool,
    /// Whether it does not stand for election yet, because another node holds a newer log.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub behind: bool,
    /// Duplicate processes of other nodes that it has refused recently: pairs of a node ID and an address.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clones: Vec<(u32, String)>,
}

/// A node's report on itself and on its replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeRuntime {
    /// Its id.
    pub node: u32,
    /// Its name.
    pub name: String,
    /// The program's version.
    pub version: String,
    /// The incarnation of its store, in hex.
    pub incarnation: String,
    /// How often its store was started.
    pub starts: u64,
    /// Its uptime in seconds.
    pub uptime_seconds: u64,
    /// When it made this report, in ms since 1970 by its own clock.
    pub observed_at_ms: u64,
    /// kvdb as it sees it.
    pub kvdb: KvdbView,
    /// The catalog revision that the node has acted on. It serves no volume under an older one, and renews no grant to a primary replaced by then.
    pub acted_on_revision: u64,
    /// Where it serves the admin API over HTTPS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub https_url: Option<String>,
    /// The same URL with the other names in its certificate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub https_aliases: Vec<String>,
    /// Where it serves NBD over TLS, as `HOST:PORT`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nbds_address: Option<String>,
    /// The NBD connections that it serves or forwards; omitted by version 0.1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<u32>,
    /// Its replicas, in the order of their volumes' ids.
    pub volumes: Vec<VolumeRuntime>,
    /// The IDs of the nodes with which it has a session now; null if its version does not report them.
    #[serde(default)]
    pub sessions: Option<Vec<u32>>,
    /// Only on the node that leads kvdb: what each domain update in progress waits for, by the update's name.
    #[serde(default)]
    pub updates_waiting: Vec<(String, String)>,
    /// Its links to the other nodes, in the order of their ids.
    #[serde(default)]
    pub links: Vec<LinkRuntime>,
    /// The last times that I/O of its volumes froze and thawed, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub freezes: Vec<SeenEvent>,
    /// The level that its version supports, and its lease duration; omitted by version 0.1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terms: Option<Terms>,
    /// Its certificates; omitted by version 0.1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificates: Option<Box<CertificateRuntime>>,
    /// The problems that it has detected on itself.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<NodeProblem>,
    /// The size of the file system that holds its data directory; omitted if unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_bytes_total: Option<u64>,
    /// The bytes still available on that file system.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_bytes_free: Option<u64>,
    /// The bytes in use on that file system. Reserved space counts as neither used nor free.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_bytes_used: Option<u64>,
    /// Where devices on its machine find its certificate; omitted before version 0.4.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate_files: Option<CertificateFiles>,
}

/// The paths of a node's PEM files, on its machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct CertificateFiles {
    /// The cluster's id in hex, as certificates name it.
    pub cluster: String,
    /// The authorities that it trusts.
    pub authority: String,
    /// Its certificate.
    pub certificate: String,
    /// Its key.
    pub key: String,
}

/// A replica's current role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum VolumeRole {
    /// The volume has no primary, or the replica is outside the in-sync set.
    Idle,
    /// It mirrors the primary's writes.
    Secondary,
    /// It was chosen as primary and is reconciling; it does not serve yet.
    Opening,
    /// It orders and serves I/O.
    Primary,
    /// It is primary and its I/O waits; `reason` says for what.
    Frozen,
    /// A disk problem keeps it out; see `fault`.
    Unable,
    /// A fault stopped it; `reason` says which.
    Stopped,
}

/// What kind of fault keeps a replica from taking part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum FaultKind {
    /// Its disk is full. It returns automatically when there is space.
    Full,
    /// Its disk fails, or is read-only. It returns when its node is restarted on a working disk.
    Failing,
    /// It lost records. Once it has left the in-sync set, it is compared in full and returns automatically.
    Lost,
    /// It belongs to a clone, and its node lacks the origin snapshot. It returns automatically once the snapshot arrives.
    Origin,
}

/// Why a replica can't take part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReplicaFault {
    /// The kind of fault.
    pub kind: FaultKind,
    /// The fault and its fix, as text for people.
    pub reason: String,
    /// When this began, in ms since 1970.
    pub since_ms: u64,
}

/// The state of a replica's disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DiskState {
    /// Blocks found bad and not yet repaired or overwritten.
    #[serde(default)]
    pub bad_blocks: u64,
    /// The first 16 ranges that are still bad; omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bad_ranges: Vec<crate::ByteRange>,
    /// Blocks found bad since its node was started.
    #[serde(default)]
    pub checksum_errors: u64,
    /// Bad blocks that were repaired from a peer.
    #[serde(default)]
    pub repaired_blocks: u64,
    /// The disk problem that keeps the replica out; null if there is none.
    #[serde(default)]
    pub fault: Option<ReplicaFault>,
    /// Since when writes that need space are refused, in ms since 1970; null while they are not.
    #[serde(default)]
    pub short_of_space_since_ms: Option<u64>,
    /// Writes that no other replica had when this one returned; omitted if there were none since its node started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overwritten: Option<Overwritten>,
    /// The result of comparing it with the other replicas; omitted while there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comparison: Option<Comparison>,
    /// Its scrub; omitted if no pass has begun since its node started, and by nodes before 0.3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scrub: Option<crate::ScrubState>,
    /// The content that it held before its resync; omitted while it is consistent, or if it held nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub older_copy: Option<OlderCopy>,
}

/// The content that a replica held before its resync began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(tag = "state")]
pub enum OlderCopy {
    /// The volume can continue from this copy, if the loss is accepted.
    Kept {
        /// The epoch of its last record: generation and number.
        last_epoch: (u32, u32),
        /// The sequence number of that record.
        last_seq: u64,
        /// An upper bound on the bytes that differ from the volume, as far as the replica knows.
        lacks_bytes: u64,
    },
    /// The disk could not hold both the old and the new content.
    GivenUp,
}

/// Writes of a returning replica that were overwritten from the in-sync side.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Overwritten {
    /// The number of writes.
    pub writes: u64,
    /// The writes that it is known to have acknowledged alone. An operator accepted their loss.
    pub acknowledged_writes: u64,
    /// Their bytes, in whole blocks; null if no longer known.
    pub bytes: Option<u64>,
    /// When it happened, in ms since 1970.
    pub at_ms: u64,
}

/// One replica, as its own node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VolumeRuntime {
    /// The volume's id.
    pub volume: u64,
    /// The highest epoch that the replica has stored durably: generation and number; (0, 0) while the newest is being written.
    pub epoch: (u32, u32),
    /// Its current role.
    pub role: VolumeRole,
    /// Whether it may still answer a client under any epoch. False is a guarantee, and part of the proof of a fence.
    pub may_serve: bool,
    /// The last sequence number that it knows as committed.
    pub committed_seq: u64,
    /// The epoch of its last record: generation and number. Sequence numbers of different epochs can't be compared.
    #[serde(default)]
    pub last_epoch: (u32, u32),
    /// The sequence number of that record.
    #[serde(default)]
    pub last_seq: u64,
    /// Whether its blocks form a consistent point-in-time image; false during and after a partial resync.
    #[serde(default)]
    pub whole: bool,
    /// The number of connected clients.
    pub clients: u32,
    /// Whether a client has connected since the move to this node began.
    #[serde(default)]
    pub welcomed: bool,
    /// Only from a primary: the replicas outside the in-sync set.
    #[serde(default)]
    pub absent: Vec<ReplicaProgress>,
    /// Bytes that resyncs sent to or from this replica since its node started.
    #[serde(default)]
    pub moved_bytes: u64,
    /// The space that its data takes; omitted by version 0.1, or if the replica can't be opened.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used_bytes: Option<u64>,
    /// Its snapshots; omitted if it has none and is not a clone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub images: Option<ImagesRuntime>,
    /// For each schedule, the space that its snapshots take on this replica, without those that are held or cloned.
    #[serde(default, skip_serializing_if = "std::collections::BTreeMap::is_empty")]
    pub schedule_bytes: std::collections::BTreeMap<String, u64>,
    /// What it waits for, or what stopped it; otherwise empty.
    #[serde(default)]
    pub reason: String,
    /// When its clients' I/O froze, in ms since 1970; null if it is not frozen.
    #[serde(default)]
    pub frozen_since_ms: Option<u64>,
    /// Its oldest request; omitted unless that has waited for 3 seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overdue: Option<Overdue>,
    /// The grants being waited for: those that a frozen primary holds, or the one given by a replica that has lost contact with its primary.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub grants: Vec<Grant>,
    /// Its disk.
    #[serde(flatten)]
    pub disk: DiskState,
}

/// A client's request that has waited for some seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Overdue {
    /// When it arrived, in ms since 1970.
    pub since_ms: u64,
    /// The cause of the wait, as text for people.
    pub waits_for: String,
    /// Whether no other request was completed in these seconds either.
    pub stalled: bool,
}

/// A promise not to let another primary serve until it expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Grant {
    /// The ID of the node that gave the grant; null if kvdb did.
    pub from: Option<u32>,
    /// The ID of the primary's node.
    pub to: u32,
    /// The time until it expires, in ms; 0 once it has expired.
    pub ends_in_ms: u64,
}

/// A replica outside the in-sync set, as the volume's primary sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ReplicaProgress {
    /// The replica's node id.
    pub node: u32,
    /// Whether it is resyncing now.
    pub resyncing: bool,
    /// Bytes that it may lack (all of its dirty map).
    pub dirty_bytes: u64,
    /// Bytes that are resynced; 0 if it is not resyncing.
    pub done_bytes: u64,
    /// Total bytes to resync; 0 if it is not resyncing.
    pub total_bytes: u64,
    /// The resync rate; 0 if unknown.
    pub bytes_per_second: u64,
    /// When it left the in-sync set, in ms since 1970.
    pub since_ms: Option<u64>,
    /// Set if writes no longer wait for it because it is too slow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slow: Option<SlowReplica>,
}

/// A replica that can't keep up, because of its disk, its process or its link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct SlowReplica {
    /// When this began, in ms since 1970.
    pub since_ms: u64,
    /// How long it must keep up before it rejoins the in-sync set, in ms.
    pub back_in_ms: u64,
}

/// Marks a node as off.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct FenceNode {
    /// Confirms that the node serves nothing, and won't until it is restarted.
    pub i_know_it_is_off: bool,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// A node that is marked as off.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct NodeFenced {
    /// Its name.
    pub name: String,
    /// Volumes with no other in-sync replica. An operator must choose which replica to keep.
    pub unproven: Vec<String>,
}
