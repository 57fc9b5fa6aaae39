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

/// What a node is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeRole {
    /// Holds replicas.
    Data,
    /// Only votes.
    Witness,
    /// Holds nothing and never votes: forwards its clients to the volumes' primaries.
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
pub struct Node {
    /// Its name.
    pub name: String,
    /// Its number.
    pub id: u32,
    /// Its domain's name.
    pub domain: String,
    /// What it is.
    pub role: NodeRole,
    /// Its domain's state.
    pub domain_state: DomainState,
    /// Where other nodes reach it.
    pub peer_address: String,
    /// Where its admin API is.
    pub api_address: String,
    /// Where its NBD server is; none on a witness.
    pub nbd_address: Option<String>,
    /// Where others reach its NBD server over TLS, as `HOST:PORT`; none if it has none, or was not heard since the answering node started.
    #[serde(default)]
    pub nbds_address: Option<String>,
    /// Its program's version, as it last said.
    #[serde(default)]
    pub version: Option<String>,
    /// The NBD connections that it serves or forwards; none if it does not answer, or its version does not tell.
    #[serde(default)]
    pub clients: Option<u32>,
    /// The incarnation of its store, in hex; none before its first start.
    pub incarnation: Option<String>,
    /// How often that store was started.
    pub starts: u64,
    /// Whether it has a vote in kvdb.
    pub voter: bool,
    /// Whether it leads kvdb.
    pub leader: bool,
    /// Whether it answered just now.
    pub answers: bool,
    /// When it was last heard, in ms since 1970; none when never since the answering node started.
    pub observed_at_ms: Option<u64>,
    /// Round trip from the answering node, in microseconds; none when not known.
    pub round_trip_us: Option<u64>,
    /// Bytes of the file system that holds its data directory; left out where they are not known, as when it does not answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_bytes_total: Option<u64>,
    /// Of these, how many it may still fill.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_bytes_free: Option<u64>,
    /// What is wrong; empty when nothing is.
    pub reason: String,
    /// What to do about it; empty when there is nothing.
    pub next: String,
}

/// All nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeList {
    /// The nodes in the order of their ids.
    pub items: Vec<Node>,
    /// How far this can be trusted.
    pub observed: Observed,
}

/// A node is no member any more.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRemoved {
    /// Its name.
    pub name: String,
}

/// kvdb as one node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KvdbView {
    /// The id of the node that leads, as this node knows.
    pub leader: Option<u32>,
    /// The Raft term.
    pub term: u64,
    /// The ids of the voters, as this node knows.
    pub voters: Vec<u32>,
    /// The catalog's revision that this node has applied.
    pub revision: u64,
    /// The generation of the cluster that this node belongs to: 0, or the number of forced ones with the random id of the last.
    #[serde(default)]
    pub generation: String,
    /// Nodes that this one has reached, and which belong to a generation that was forced apart from its own: their ids, with theirs.
    #[serde(default)]
    pub strangers: Vec<(u32, String)>,
    /// Nodes that this one has reached, and which belong to another cluster with the same id.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub of_other_cluster: Vec<u32>,
    /// What this node waits for while it belongs to no cluster; empty once it does.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub waits_for: String,
    /// Whether this node has committed what kvdb's leader lacks, and so takes no part.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub outvoted: bool,
    /// Whether it does not stand for election yet, because another node holds a newer log.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub behind: bool,
    /// Second processes of other nodes that it has refused lately: the nodes' ids, with the addresses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clones: Vec<(u32, String)>,
}

/// What a node says about itself, and about the volumes of which it holds a replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
    /// How long it runs, in seconds.
    pub uptime_seconds: u64,
    /// When it said this, in ms since 1970 by its own clock.
    pub observed_at_ms: u64,
    /// kvdb as it sees it.
    pub kvdb: KvdbView,
    /// Its host has acted on the catalog up to this revision: no volume of it serves by an older one, and it renews no grant
    /// to a primary that was replaced by then.
    pub acted_on_revision: u64,
    /// Where it serves the admin API over HTTPS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub https_url: Option<String>,
    /// The same by the other names in its certificate.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub https_aliases: Vec<String>,
    /// Where it serves NBD over TLS, as `HOST:PORT`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nbds_address: Option<String>,
    /// The NBD connections that it serves or forwards; left out by the first release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub clients: Option<u32>,
    /// Its replicas, in the order of their volumes' ids.
    pub volumes: Vec<VolumeRuntime>,
    /// The ids of the nodes with which it has a session now; none where its version does not say.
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
    /// What its version can do, and for how long its grants last; left out by the first release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub terms: Option<Terms>,
    /// Its certificates; left out by the first release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificates: Option<Box<CertificateRuntime>>,
    /// What it knows to be wrong with itself.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<NodeProblem>,
    /// Bytes of the file system that holds its data directory; left out where its disk does not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_bytes_total: Option<u64>,
    /// Of these, how many it may still fill.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_bytes_free: Option<u64>,
    /// Bytes in use there. With the free ones, they are less than the total where some are reserved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store_bytes_used: Option<u64>,
}

/// What a node's replica does now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VolumeRole {
    /// Nothing: nobody is primary, or it is outside the set.
    Idle,
    /// It mirrors.
    Secondary,
    /// It was chosen and reconciles; it does not serve yet.
    Opening,
    /// It orders and serves I/O.
    Primary,
    /// It is primary and its I/O waits; `reason` says for what.
    Frozen,
    /// Its disk does not let it take part; `fault` says why.
    Unable,
    /// A fault stopped it; `reason` says which.
    Stopped,
}

/// What kind of fault keeps a replica from taking part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FaultKind {
    /// Its disk is full. It comes back by itself when there is space.
    Full,
    /// Its disk fails, or is read-only. It comes back when its node is started again on a disk that works.
    Failing,
    /// Records of it were lost. It comes back by itself, compared whole, once the in-sync set is without it.
    Lost,
    /// It is a clone's, and its node lacks the snapshot that it was made from. It comes back by itself once that is there.
    Origin,
}

/// Why a replica can't take part.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaFault {
    /// What kind.
    pub kind: FaultKind,
    /// In words, with what to do.
    pub reason: String,
    /// Since when, in ms since 1970.
    pub since_ms: u64,
}

/// What a replica's disk has come to.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskState {
    /// Blocks found bad and not yet repaired or overwritten.
    #[serde(default)]
    pub bad_blocks: u64,
    /// The first few ranges of these; left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bad_ranges: Vec<crate::ByteRange>,
    /// Blocks found bad since its node was started.
    #[serde(default)]
    pub checksum_errors: u64,
    /// Of these, repaired from a peer.
    #[serde(default)]
    pub repaired_blocks: u64,
    /// Why it can't take part; none when it can.
    #[serde(default)]
    pub fault: Option<ReplicaFault>,
    /// Since when writes that need space are refused, in ms since 1970; none while they are not.
    #[serde(default)]
    pub short_of_space_since_ms: Option<u64>,
    /// Writes that no other replica had when this one came back; left out when there were none since its node was started.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overwritten: Option<Overwritten>,
    /// What comparing it with the others has come to; left out while there is nothing to say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub comparison: Option<Comparison>,
    /// What it held before its resync; left out while it is whole, and where it held nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub older_copy: Option<OlderCopy>,
}

/// What a replica held before its resync began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "state")]
pub enum OlderCopy {
    /// It can go on from that, if the loss is accepted.
    Kept {
        /// The epoch under which its last record was ordered: (generation, number).
        last_epoch: (u32, u32),
        /// The seq of that record.
        last_seq: u64,
        /// At most so much differs from the volume, as far as the replica has heard.
        lacks_bytes: u64,
    },
    /// The disk could not hold both.
    GivenUp,
}

/// Writes of a returning replica that were overwritten from the in-sync side.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overwritten {
    /// How many.
    pub writes: u64,
    /// Of these, how many it is known to have acknowledged alone: their loss was accepted by an operator's word.
    pub acknowledged_writes: u64,
    /// Their bytes, in whole blocks; none when that is not known any more.
    pub bytes: Option<u64>,
    /// When, in ms since 1970.
    pub at_ms: u64,
}

/// One replica, as its own node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeRuntime {
    /// The volume's id.
    pub volume: u64,
    /// The highest epoch that the replica has taken, durably: (generation, number); (0, 0) while the newest is on its way to the disk.
    pub epoch: (u32, u32),
    /// What it does.
    pub role: VolumeRole,
    /// Whether it may still answer a client under any epoch: false is a promise, and part of the proof of a fence.
    pub may_serve: bool,
    /// The committed position's seq that it knows.
    pub committed_seq: u64,
    /// The epoch under which the last record that it holds was ordered: (generation, number). Seqs of different epochs can't be compared.
    #[serde(default)]
    pub last_epoch: (u32, u32),
    /// The seq of that record.
    #[serde(default)]
    pub last_seq: u64,
    /// Whether its blocks are those of one moment: false while, and after, it was copied over in part.
    #[serde(default)]
    pub whole: bool,
    /// Clients attached.
    pub clients: u32,
    /// Whether a client has come since the volume is being moved here.
    #[serde(default)]
    pub welcomed: bool,
    /// Only from a primary: the replicas outside the set.
    #[serde(default)]
    pub absent: Vec<ReplicaProgress>,
    /// Bytes of blocks that travelled for resync, to or from this replica, since its node was started.
    #[serde(default)]
    pub moved_bytes: u64,
    /// The space that its data takes; left out by the first release, and where the replica can't be opened.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub used_bytes: Option<u64>,
    /// Its snapshots; left out where it has none, and is no clone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub images: Option<ImagesRuntime>,
    /// What it waits for, or what stopped it; empty when nothing.
    #[serde(default)]
    pub reason: String,
    /// Since when its clients' requests can't be answered, in ms since 1970; none when they can.
    #[serde(default)]
    pub frozen_since_ms: Option<u64>,
    /// Its oldest request, if that has waited for some seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overdue: Option<Overdue>,
    /// The grants that something waits for: of a frozen primary those that it has, over or not; of a replica that hears its primary no more the
    /// one that it gave.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub grants: Vec<Grant>,
    /// Its disk.
    #[serde(flatten)]
    pub disk: DiskState,
}

/// A client's request that has waited for some seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Overdue {
    /// When it arrived, in ms since 1970.
    pub since_ms: u64,
    /// The cause of the wait, as text for people.
    pub waits_for: String,
    /// Whether no other request was completed in these seconds either.
    pub stalled: bool,
}

/// A promise not to let another primary serve before it is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Grant {
    /// The node whose promise it is; none for kvdb's.
    pub from: Option<u32>,
    /// The primary's node.
    pub to: u32,
    /// How long it still holds, in ms; 0 when it is over.
    pub ends_in_ms: u64,
}

/// A replica outside the set, as the volume's primary sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaProgress {
    /// The replica's node id.
    pub node: u32,
    /// Whether it is being brought back now.
    pub resyncing: bool,
    /// Bytes that it may lack (all of its dirty map).
    pub dirty_bytes: u64,
    /// Bytes that need no more work, of `total_bytes`; 0 when not resyncing.
    pub done_bytes: u64,
    /// Bytes to bring over in all; 0 when not resyncing.
    pub total_bytes: u64,
    /// How fast, in bytes per second; 0 when not known.
    pub bytes_per_second: u64,
    /// Since when it is outside, in ms since 1970.
    pub since_ms: Option<u64>,
    /// Set where nobody waits for it because it is too slow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slow: Option<SlowReplica>,
}

/// A replica that takes too long for what it is given: its disk, its process or the link to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlowReplica {
    /// Since when, in ms since 1970.
    pub since_ms: u64,
    /// How long it has to keep pace, at least, before it is in the set again, in ms.
    pub back_in_ms: u64,
}

/// Says that a node is off.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct FenceNode {
    /// The operator's word: it serves nothing, and will not before it was started anew.
    pub i_know_it_is_off: bool,
    /// Why, for the audit trail.
    pub reason: String,
}

/// A node that counts as off.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeFenced {
    /// Its name.
    pub name: String,
    /// Volumes with which nobody else was in sync: an operator names the replica that counts.
    pub unproven: Vec<String>,
}
