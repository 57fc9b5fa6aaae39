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
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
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
    /// The bytes that they would lose, as reported by their primaries.
    #[serde(default)]
    pub at_risk_bytes: Option<u64>,
    /// Why data or the majority would be lost; empty if neither would.
    pub reasons: Vec<String>,
}

/// kvdb's leader, voters and quorum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct KvdbStatus {
    /// The leader's name, as far as the answering node knows.
    pub leader: Option<String>,
    /// The voters' names.
    pub voters: Vec<String>,
    /// The voters that answer now.
    pub voters_answering: Vec<String>,
    /// How many more voters may be lost; null if there is no quorum.
    pub quorum_margin: Option<u32>,
    /// The domains whose complete loss, one at a time, would still leave a majority. Domains without an answering voter are not listed.
    #[serde(default)]
    pub tolerates_loss_of: Vec<String>,
    /// The cluster's generation: 0, or the number of forced generations with the random ID of the last.
    #[serde(default)]
    pub generation: String,
    /// Reachable nodes that diverged from this generation, or belong to another cluster with the same ID.
    #[serde(default)]
    pub strangers: Vec<String>,
    /// How to restore the majority; empty while there is one.
    #[serde(default)]
    pub next: String,
}

/// A problem of one volume, or of several with the same cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct VolumeProblem {
    /// The number of affected volumes.
    pub volumes: u32,
    /// The names of the first five.
    #[cfg_attr(feature = "schema", schemars(length(max = 5)))]
    pub names: Vec<String>,
    /// Whether their clients are answered.
    pub service: ServiceState,
    /// Why they are not serving (or idle) and in sync.
    pub reason: String,
    /// What to do about it; `NAME` stands for a volume's name where there are several.
    pub next: String,
}

/// Blocks of a replica whose checksums were wrong.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BadBlocks {
    /// The volume's name.
    pub volume: String,
    /// The replica's node.
    pub node: String,
    /// Bad blocks found since the node started.
    pub found: u64,
    /// Bad blocks that were repaired from a peer.
    pub repaired: u64,
    /// Bad blocks that are neither repaired nor overwritten yet.
    pub still_bad: u64,
    /// The first 16 ranges that are still bad; omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ranges: Vec<crate::ByteRange>,
}

/// A replica that is resyncing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Resync {
    /// The volume's name.
    pub volume: String,
    /// The replica's node.
    pub node: String,
    /// Bytes that are resynced.
    pub done_bytes: u64,
    /// Total bytes to resync.
    pub total_bytes: u64,
    /// The resync rate; 0 if not known yet.
    pub bytes_per_second: u64,
    /// The time left at that rate; null if not known yet.
    pub seconds_left: Option<u64>,
}

/// A warning that a node's disk may not be current.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DiskNotice {
    /// The node's name.
    pub node: String,
    /// The kind of warning.
    pub kind: DiskNoticeKind,
    /// When the copy that the disk was rolled back to was taken, in ms since 1970; null if unknown.
    pub copied_ms: Option<u64>,
    /// What happened, and what to do.
    pub text: String,
}

/// The kind of a disk warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum DiskNoticeKind {
    /// The disk was rolled back, and the node returned as a new replica.
    WentBack,
    /// kvdb depends on the disk's content, and a voter that could confirm it does not answer.
    Unconfirmed,
    /// The node knows decisions that most voters lack.
    Outvoted,
    /// A second process of the node was refused.
    Clone,
}

/// A volume continued although acknowledged writes may be missing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DataLoss {
    /// The volume's name.
    pub volume: String,
    /// When it happened, in ms since 1970.
    pub at_ms: u64,
    /// Which writes may be missing, and why.
    pub text: String,
}

/// The cluster at a glance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Status {
    /// Whether an operator needs to act; omitted by version 0.1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub verdict: Option<Verdict>,
    /// The cluster's name.
    pub cluster: String,
    /// The consequences of losing each active data domain now.
    pub site_loss: Vec<SiteLoss>,
    /// All domains.
    pub domains: Vec<ClusterDomain>,
    /// kvdb's leader, voters and quorum.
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
    /// The problems of all volumes, with identical ones grouped, the most common first. At most 100.
    #[serde(default)]
    pub volume_problems_shared: Vec<VolumeProblem>,
    /// Replicas on which bad blocks were found. At most 100.
    #[serde(default)]
    pub bad_blocks: Vec<BadBlocks>,
    /// Replicas that are resyncing. At most 100.
    pub resyncs: Vec<Resync>,
    /// Disks that were rolled back, or are not proven current.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub disks: Vec<DiskNotice>,
    /// Volumes that may have lost acknowledged writes within the last day. At most 100.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub losses: Vec<DataLoss>,
    /// The known problems of nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub node_problems: Vec<NodeProblem>,
    /// Nodes that do not answer.
    pub nodes_silent: Vec<String>,
    /// The machines that run several nodes, with the names of these.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub machines: BTreeMap<String, Vec<String>>,
    /// The cluster's level, which all its nodes support; 0 if the answering node does not report levels.
    #[serde(default)]
    pub level: u16,
    /// The highest level that the answering node supports.
    #[serde(default)]
    pub level_newest: u16,
    /// The names of the reachable nodes, by the version that they run.
    #[serde(default)]
    pub versions: BTreeMap<String, Vec<String>>,
    /// The newest backup of each volume that has one, the oldest first; at most 100.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backups: Vec<crate::NewestBackup>,
    /// The number of volumes that have a backup.
    #[serde(default, skip_serializing_if = "crate::volumes::is_zero")]
    pub volumes_backed_up: u32,
    /// The groups of volumes that are copied to or from peers, with their RPOs, in the order of their names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub protections: Vec<crate::Protection>,
    /// The space of each data site.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub capacity: Vec<crate::SiteCapacity>,
    /// The nodes in maintenance.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub maintenance: Vec<crate::Maintenance>,
    /// The failover policy; omitted while the node that decides it runs an older version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failover: Option<crate::FailoverSettings>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}
