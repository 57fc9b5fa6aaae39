//! Commands about rebuilds, rebalancing, maintenance and capacity.

use crate::record::RebalancePlan;
use isthmus_engine::{DomainId, Epoch, NodeId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// About the cluster's [`crate::Upkeep`]. Stored as it is, so new variants go last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UpkeepCommand {
    /// Changes the settings that are given. Zero turns one off.
    Configure {
        /// See [`crate::Upkeep::rebuild_after_seconds`].
        rebuild_after_seconds: Option<u32>,
        /// See [`crate::Upkeep::overcommit_percent_max`].
        overcommit_percent_max: Option<u32>,
        /// The sizes of the disks that answer.
        disk_bytes: BTreeMap<NodeId, u64>,
    },
    /// Begins the rebuild of a node that is gone, if it [may be rebuilt](crate::Catalog::may_rebuild).
    Rebuild(NodeId),
    /// A lost node is back: cancels its rebuild, and lets it take new replicas.
    Returned(NodeId),
    /// Begins a job that makes these moves.
    Rebalance(RebalancePlan),
    /// Begins or extends a maintenance.
    BeginMaintenance {
        /// Its nodes.
        nodes: BTreeSet<NodeId>,
        /// When it expires, in ms since 1970.
        until_ms: u64,
        /// The new primaries of the volumes that these nodes serve.
        primaries: BTreeMap<VolumeId, NodeId>,
    },
    /// Ends the maintenance of these nodes.
    EndMaintenance(BTreeSet<NodeId>),
    /// Ends each maintenance that expires by this time, in ms since 1970.
    ExpireMaintenance(u64),
    /// Records the sizes of disks.
    NoteDisks(BTreeMap<NodeId, u64>),
    /// Records the bytes of data at each site.
    NoteUsage {
        /// When they were measured, in ms since 1970.
        at_ms: u64,
        /// The bytes.
        sites: BTreeMap<DomainId, u64>,
    },
    /// Ends the role of a lost primary, so that a replica at the other site can be promoted.
    Evict {
        /// The lost node.
        node: NodeId,
        /// The volumes, each with the epoch under which that node was found to be its primary.
        volumes: BTreeMap<VolumeId, Epoch>,
    },
    /// Begins a job that replaces some replicas of a running node, or changes which ones it replaces.
    Repair {
        /// The node.
        node: NodeId,
        /// The volumes. Clones are not listed: they follow their origin.
        volumes: BTreeSet<VolumeId>,
    },
    /// An operator has dealt with the losses of these volumes, each named by its time.
    AcknowledgeLosses(BTreeMap<VolumeId, u64>),
    /// Begins a maintenance, unless another has begun or ended since it was planned, or the node has a last in-sync replica.
    PermitStop {
        /// The node.
        node: NodeId,
        /// The [other nodes in maintenance](crate::Catalog::stores_in_maintenance_beside) that the plan has counted as stopped.
        beside: BTreeSet<NodeId>,
        /// When it expires, in ms since 1970.
        until_ms: u64,
        /// The new primaries of the volumes that the node serves.
        primaries: BTreeMap<VolumeId, NodeId>,
    },
    /// Lets a stop permit last until this time, in ms since 1970; 0 ends it. Any other maintenance stays as it is.
    ExtendStopPermit(NodeId, u64),
    /// [`UpkeepCommand::Configure`], which also replaces [`crate::Upkeep::failover`].
    ConfigureWithFailover {
        /// As there.
        rebuild_after_seconds: Option<u32>,
        /// As there.
        overcommit_percent_max: Option<u32>,
        /// As there.
        disk_bytes: BTreeMap<NodeId, u64>,
        /// None leaves it to the nodes' configuration.
        failover: Option<crate::FailoverPolicy>,
    },
}
