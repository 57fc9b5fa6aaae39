//! The cluster at one glance: what would happen if a site failed now.

use crate::domains::ClusterDomain;
use crate::links::Link;
use crate::observed::Observed;
use crate::problems::NodeProblem;
use crate::verdict::Verdict;
use crate::volumes::ServiceState;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What would happen if one site failed now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SiteLoss {
    /// The site's domain.
    pub domain: String,
    /// Whether every acknowledged write of every volume would survive.
    pub zero_data_loss: bool,
    /// Whether kvdb would keep its majority, so that the other site can take over.
    pub kvdb_goes_on: bool,
    /// Volumes that would lose acknowledged writes, or are not known to keep them.
    #[serde(default)]
    pub volumes_at_risk: u32,
    /// Since when the first of them has lacked a site, in ms since 1970.
    #[serde(default)]
    pub at_risk_since_ms: Option<u64>,
    /// Bytes that would be lost of them, as far as their primaries say.
    #[serde(default)]
    pub at_risk_bytes: Option<u64>,
    /// Why not; empty when both are true.
    pub reasons: Vec<String>,
}

/// kvdb in figures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KvdbStatus {
    /// The leader's name, as the answering node knows.
    pub leader: Option<String>,
    /// The voters' names.
    pub voters: Vec<String>,
    /// The voters that answer now.
    pub voters_answering: Vec<String>,
    /// How many more voters may be lost before nothing can be committed; none when that is so already.
    pub quorum_margin: Option<u32>,
    /// The domains of which any one may be lost now, with all that is there, and a majority is left. Empty when the next loss ends it. A
    /// domain without a voter that answers is none of them: it has nothing to lose.
    #[serde(default)]
    pub tolerates_loss_of: Vec<String>,
    /// The generation of the cluster: 0, or the number of forced ones with the random id of the last.
    #[serde(default)]
    pub generation: String,
    /// Nodes that were reached and belong to a generation that was forced apart from this one, or to another cluster with the same id: it says which.
    #[serde(default)]
    pub strangers: Vec<String>,
    /// What gives it its majority back; empty while it has one.
    #[serde(default)]
    pub next: String,
}

/// What is wrong with one volume, or with several for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeProblem {
    /// With how many.
    pub volumes: u32,
    /// The names of the first of them, five at most.
    pub names: Vec<String>,
    /// Whether their clients are answered.
    pub service: ServiceState,
    /// Why they are not simply serving (or idle) and in sync.
    pub reason: String,
    /// What to do about it; `NAME` stands for a volume's name where there are several.
    pub next: String,
}

/// Blocks of a replica whose checksums were wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BadBlocks {
    /// The volume's name.
    pub volume: String,
    /// The replica's node.
    pub node: String,
    /// Found since the node was started.
    pub found: u64,
    /// Of these, repaired from a peer.
    pub repaired: u64,
    /// Neither repaired nor overwritten yet.
    pub still_bad: u64,
    /// The first few ranges of these; left out if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ranges: Vec<crate::ByteRange>,
}

/// A replica that is being brought back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resync {
    /// The volume's name.
    pub volume: String,
    /// The replica's node.
    pub node: String,
    /// Bytes that need no more work.
    pub done_bytes: u64,
    /// Bytes to bring over in all.
    pub total_bytes: u64,
    /// How fast, in bytes per second; 0 when not known yet.
    pub bytes_per_second: u64,
    /// At that speed; none when not known yet.
    pub seconds_left: Option<u64>,
}

/// Something to know about whether a node's disk is current.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskNotice {
    /// The node's name.
    pub node: String,
    /// What it is about.
    pub kind: DiskNoticeKind,
    /// When the copy was taken that it went back to, in ms since 1970, where that is known.
    pub copied_ms: Option<u64>,
    /// What happened, and what to do.
    pub text: String,
}

/// What such a notice is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskNoticeKind {
    /// The disk went back in time, and the node returned as a new replica.
    WentBack,
    /// kvdb rests on what the disk holds, and a voter that could confirm that is silent.
    Unconfirmed,
    /// The node knows decisions that most voters lack.
    Outvoted,
    /// A second process of the node was refused.
    Clone,
}

/// A volume went on although acknowledged writes may be missing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataLoss {
    /// The volume's name.
    pub volume: String,
    /// When, in ms since 1970.
    pub at_ms: u64,
    /// Which writes, and why.
    pub text: String,
}

/// The cluster at one glance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// Whether anybody has to act; left out by the first release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Verdict>,
    /// The cluster's name.
    pub cluster: String,
    /// For each active data domain: what its loss would mean now.
    pub site_loss: Vec<SiteLoss>,
    /// All domains.
    pub domains: Vec<ClusterDomain>,
    /// kvdb.
    pub kvdb: KvdbStatus,
    /// The links between the data domains.
    #[serde(default)]
    pub links: Vec<Link>,
    /// How many volumes there are.
    pub volumes: u32,
    /// How many of them are in each state (`Serving`, `Idle`, `Frozen` …).
    #[serde(default)]
    pub volumes_by_state: BTreeMap<String, u32>,
    /// How many of them are in sync everywhere.
    pub volumes_in_sync: u32,
    /// What is wrong with volumes: `name: reason; next step`. At most 100 lines.
    pub volume_problems: Vec<String>,
    /// The same of all volumes, together where it is the same; what most of them share comes first. At most 100.
    #[serde(default)]
    pub volume_problems_shared: Vec<VolumeProblem>,
    /// Replicas on which bad blocks were found. At most 100.
    #[serde(default)]
    pub bad_blocks: Vec<BadBlocks>,
    /// Replicas that are being brought back. At most 100.
    pub resyncs: Vec<Resync>,
    /// Disks that went back in time, or are not proven current.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disks: Vec<DiskNotice>,
    /// Volumes that may have lost acknowledged writes within the last day. At most 100.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<DataLoss>,
    /// What is known to be wrong with nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub node_problems: Vec<NodeProblem>,
    /// Nodes that do not answer.
    pub nodes_silent: Vec<String>,
    /// The cluster's level: what all its nodes know. 0 where the answering node does not speak of levels.
    #[serde(default)]
    pub level: u16,
    /// The newest level that the answering node knows.
    #[serde(default)]
    pub level_newest: u16,
    /// Which nodes run which version, of those that answer.
    #[serde(default)]
    pub versions: BTreeMap<String, Vec<String>>,
    /// How far this can be trusted.
    pub observed: Observed,
}
