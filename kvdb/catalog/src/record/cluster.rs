//! The cluster as a whole, and its bounds.

use super::{
    Access, AuditRecord, DomainRecord, DomainUpdate, FailoverReport, NodeRecord, ScheduleRecord,
    Snapshots, Volumes,
};
use crate::answer::{Answer, RequestId};
use crate::level::Level;
use imbl::{OrdMap, Vector};
use isthmus_engine::{DomainId, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::fmt;

/// All that the cluster has agreed on. Each commit makes a clone, so clones share whatever grows with the number of volumes (decision 38).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Catalog {
    /// The cluster's name and random id, set once by `Form`.
    pub cluster_name: String,
    /// Random id of the cluster, set once by `Form`; 0 before. A node whose store belongs to another id refuses to start.
    pub cluster_id: u64,
    /// What all nodes know.
    pub level: Level,
    /// The cluster's incarnation: rises when a survivor is forced to go on without quorum. The length of `lineage`.
    pub generation: u32,
    /// Where the present generation comes from.
    pub lineage: Lineage,
    /// The number of applied commands that changed something: the position of the watch stream.
    pub revision: u64,
    /// Cluster domains by id.
    pub domains: BTreeMap<DomainId, DomainRecord>,
    /// Activations and deactivations, newest last; at most [`Catalog::UPDATES_MAX`].
    pub updates: VecDeque<DomainUpdate>,
    /// What the last deactivations of data domains meant for each volume, newest last; at most [`Catalog::FAILOVERS_MAX`].
    pub failovers: Vector<FailoverReport>,
    /// Nodes by id.
    pub nodes: BTreeMap<NodeId, NodeRecord>,
    /// Volumes by id. Deleted ones stay until they are purged; ids are never used again.
    pub volumes: Volumes,
    /// The id that the next volume gets.
    pub next_volume: u64,
    /// Ids that volumes may have got which a forced generation has not heard of: from the first to before the second of each pair. A
    /// replica of such a volume was not deleted: it is kept where it is.
    pub unheard: Vec<(u64, u64)>,
    /// Snapshots by id.
    pub snapshots: Snapshots,
    /// No snapshot gets a lower id from now on. Ids begin at 1, and are never used again.
    pub next_snapshot: u64,
    /// Images that a forced generation may not have heard of.
    pub unheard_images: super::UnheardImages,
    /// Schedules by name.
    pub schedules: OrdMap<String, ScheduleRecord>,
    /// Repositories of backups by name.
    pub repositories: OrdMap<String, super::RepositoryRecord>,
    /// Peers and protections.
    pub far: super::Far,
    /// Running jobs, and the last ones that ended.
    pub jobs: super::Jobs,
    /// Rebuilds, maintenance and capacity.
    pub upkeep: super::Upkeep,
    /// The last intervals that volumes have spent at one site; at most [`Catalog::UNPROTECTED_MAX`]. Empty below level 4.
    pub unprotected: Vector<super::UnprotectedInterval>,
    /// The nodes with a stop permit, and until when an operator's own maintenance lasts beneath it, or 0. Empty below level 4.
    pub stop_permits: BTreeMap<NodeId, u64>,
    /// The join tokens.
    pub joining: super::Joining,
    /// Who may reach the cluster.
    pub access: Access,
    /// Who did what when and why, newest last; at most [`Catalog::AUDIT_MAX`].
    pub audit: Vector<AuditRecord>,
    /// Answers of the last requests by id, so that a repeated request is applied once; at most [`Catalog::ANSWERS_MAX`].
    pub answers: Vector<(RequestId, Answer)>,
}

impl Catalog {
    /// Domain updates kept.
    pub const UPDATES_MAX: usize = 256;
    /// Intervals at one site kept.
    pub const UNPROTECTED_MAX: usize = 256;
    /// Audit records kept.
    pub const AUDIT_MAX: usize = 4096;
    /// Reports of failovers kept.
    pub const FAILOVERS_MAX: usize = 8;
    /// Volumes that such a report names at most.
    pub const FAILOVER_VOLUMES_MAX: usize = 1000;
    /// Request answers kept for repeats.
    pub const ANSWERS_MAX: usize = 4096;
    /// Domains a cluster may have.
    pub const DOMAINS_MAX: usize = 16;
    /// Nodes a cluster may have.
    pub const NODES_MAX: usize = 256;
    /// Replicas of a volume in one domain at most.
    pub const REPLICAS_PER_DOMAIN_MAX: u8 = 3;
    /// Bytes of a name (of a cluster, domain, node or volume) at most.
    pub const NAME_BYTES_MAX: usize = 63;
    /// Bytes of an address at most.
    pub const ADDRESS_BYTES_MAX: usize = 300;
    /// Bytes of a text for people at most; what is longer is cut.
    pub const TEXT_BYTES_MAX: usize = 512;
    /// Volumes a cluster may have.
    pub const VOLUMES_MAX: usize = 10_000;
    /// Of these, deleted ones that are kept though no clone needs them. Beyond either limit, the oldest of them goes.
    pub const DELETED_MAX: usize = 1000;
    /// Labels of one volume at most.
    pub const LABELS_MAX: usize = 16;
    /// Snapshots of one volume at most, without failed ones.
    pub const VOLUME_SNAPSHOTS_MAX: usize = 1024;
    /// Volumes of one snapshot at most.
    pub const GROUP_VOLUMES_MAX: usize = 256;
    /// Snapshots a cluster may have. With [`Catalog::IMAGES_MAX`], they take at most 7 MiB of the encoded catalog.
    pub const SNAPSHOTS_MAX: usize = 20_000;
    /// Members of all snapshots together at most.
    pub const IMAGES_MAX: usize = 100_000;
    /// Failed snapshots kept, so that whoever waits for one learns why.
    pub const FAILED_SNAPSHOTS_MAX: usize = 32;
    /// Holds on all snapshots together at most.
    pub const HOLDS_MAX: usize = 4096;
    /// How often a snapshot is cut before it fails.
    pub const ATTEMPTS_MAX: u8 = 6;
    /// Origins that a read may have to go through.
    pub const CLONE_DEPTH_MAX: usize = 32;
    /// Schedules a cluster may have.
    pub const SCHEDULES_MAX: usize = 128;
    /// Bytes of a schedule's name at most: its snapshots' names add `-20270131-235900z`.
    pub const SCHEDULE_NAME_BYTES_MAX: usize = Catalog::NAME_BYTES_MAX - 17;
    /// Runs kept of each schedule.
    pub const RUNS_MAX: usize = 10;
    /// Snapshots that a schedule may keep: a volume needs room for the next one, and for a restore.
    pub const KEPT_MAX: usize = 1000;
    /// Ids of volumes and of snapshots that are passed over when a generation is forced: more than can have been made that it has not heard of.
    pub const IDS_PASSED_OVER: u64 = 1 << 20;
    /// Bytes of a volume at most (256 TiB).
    pub const VOLUME_BYTES_MAX: u64 = 256 << 40;
}

/// The random ids of all forced generations up to the present one; none of the first. A generation descends from another one if its
/// lineage begins with the other's.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Lineage(pub Vec<u64>);

impl Lineage {
    /// Generations that may be forced.
    pub const MAX: usize = 64;

    /// The generation's number.
    #[must_use]
    pub fn number(&self) -> u32 {
        u32::try_from(self.0.len()).unwrap_or(u32::MAX)
    }

    /// What tells this generation from all others with the same number; 0 of the first.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.0.last().copied().unwrap_or_default()
    }

    /// Whether this generation was forced from that one, directly or over others.
    #[must_use]
    pub fn descends_from(&self, other: &Lineage) -> bool {
        self.0.len() > other.0.len() && self.0.starts_with(&other.0)
    }

    /// The one that is forced from this one.
    #[must_use]
    pub fn forced(&self, id: u64) -> Lineage {
        let mut ids = self.0.clone();
        ids.push(id);
        Lineage(ids)
    }
}

impl fmt::Display for Lineage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.last() {
            None => write!(out, "0"),
            Some(id) => write!(out, "{}-{id:016x}", self.number()),
        }
    }
}
