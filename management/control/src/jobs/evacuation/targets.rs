//! The nodes that can take over a node's replicas, and the room that each has left.

use super::moves::Unfit;
use crate::report::{Reports, is_gone, replica};
use isthmus_catalog::{Catalog, Level, Purpose, VolumeRecord};
use isthmus_engine::{NodeId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

/// A target keeps a twentieth of its disk free, within these bounds: its own volumes go on growing.
const RESERVE_BYTES: (u64, u64) = (32 << 20, 1 << 30);
/// Nobody watches a rebuild, so it leaves more: this share of the disk.
const REBUILD_RESERVE_PERCENT: u64 = 10;
/// What a replica weighs beyond its data when targets are compared, so that empty volumes are spread, too.
const REPLICA_WEIGHT_BYTES: i128 = 256 << 20;

/// The other nodes with a store in the same site.
pub struct Targets<'a> {
    catalog: &'a Catalog,
    old: NodeId,
    /// A rebalancing has chosen its targets beforehand.
    pub planned: BTreeMap<VolumeId, NodeId>,
    able: BTreeMap<NodeId, Room>,
    /// The bytes that even an empty replica needs.
    room_min: u64,
    is_urgent: bool,
    /// Why the others are not.
    unable: Vec<(NodeId, Unfit)>,
    /// Those that have failed for a volume in the running job.
    failed: BTreeSet<(VolumeId, NodeId)>,
}

struct Room {
    bytes: u64,
    replicas: usize,
    /// It was evacuated itself: it is the last choice.
    is_avoided: bool,
}

/// The space that a volume's replica takes: the most that any says, or the volume's size if none does.
pub fn bytes_of(reports: &Reports, id: VolumeId, record: &VolumeRecord) -> u64 {
    let members = record.in_sync.iter();
    let used = members.filter_map(|member| replica(reports, member.node, id)?.used_bytes);
    used.max().unwrap_or(record.bytes)
}

/// Whether the replicas that leave `old` may move off or onto the nodes to which their volumes are published.
pub fn is_urgent(catalog: &Catalog, reports: &Reports, old: NodeId) -> bool {
    let is_rebuilt = catalog
        .jobs
        .moving_off(old)
        .is_some_and(|(_, it)| it.purpose.is_rebuild());
    catalog.level >= Level::FOURTH && (is_rebuilt || is_gone(reports, old))
}

impl<'a> Targets<'a> {
    /// Those for the replicas of `old`, less the room that copies under way will still take.
    pub fn of(
        catalog: &'a Catalog,
        reports: &Reports,
        old: NodeId,
        purpose: &Purpose,
    ) -> Targets<'a> {
        let mut owed: BTreeMap<NodeId, u64> = BTreeMap::new();
        let jobs = catalog.jobs.running().map(|(_, job)| job);
        let jobs = jobs.filter(|job| job.cancelled_by.is_none());
        // Two nodes that each can't use one replica must be able to take each other's.
        let jobs = jobs
            .filter_map(|it| it.evacuation())
            .filter(|it| !matches!(it.purpose, Purpose::Repair(_)));
        let mut leaving = BTreeSet::from_iter(jobs.map(|it| it.node));
        for (id, record) in (catalog.volumes.iter()).filter(|it| catalog.is_worth_moving(*it.0)) {
            leaving.extend(record.successors.keys().filter(|_| !purpose.is_rebuild()));
            let is_member = |node: &NodeId| record.in_sync.iter().any(|it| it.node == *node);
            for node in record.replicas.iter().filter(|node| !is_member(node)) {
                let has = replica(reports, *node, *id).and_then(|said| said.used_bytes);
                let lacks = bytes_of(reports, *id, record).saturating_sub(has.unwrap_or(0));
                let sum = owed.entry(*node).or_default();
                *sum = sum.saturating_add(lacks);
            }
        }
        let (mut able, mut unable) = (BTreeMap::new(), Vec::new());
        let site = catalog.domain_of(old).into_iter();
        let mates = site.flat_map(|domain| catalog.nodes_with_store(domain));
        for (node, record) in mates.filter(|(node, _)| *node != old) {
            let free = match leaving.contains(&node) {
                true => Err(Unfit::Evacuating),
                false => free_bytes(catalog, reports, node),
            };
            match free {
                Err(why) => unable.push((node, why)),
                Ok(mut free) => {
                    if purpose.is_rebuild()
                        && let Some(space) = reports.get(&node).and_then(|it| it.space)
                    {
                        let reserve = space.total_bytes / 100 * REBUILD_RESERVE_PERCENT;
                        free = free.min(space.free_bytes.saturating_sub(reserve));
                    }
                    let room = Room {
                        bytes: free.saturating_sub(owed.get(&node).copied().unwrap_or(0)),
                        replicas: catalog.volumes.replicas_on(node),
                        is_avoided: record.is_evacuated,
                    };
                    able.insert(node, room);
                }
            }
        }
        let job = catalog.jobs.moving_off(old).map(|(_, job)| job);
        let job = job.filter(|it| it.purpose == *purpose);
        let planned = match purpose {
            Purpose::Rebalance(plan) => plan.get(&old).cloned().unwrap_or_default(),
            Purpose::Evacuate | Purpose::Rebuild | Purpose::Repair(_) => BTreeMap::new(),
        };
        let failed = job.map(|it| it.failed.clone()).unwrap_or_default();
        Targets {
            catalog,
            old,
            planned,
            able,
            room_min: u64::from(purpose.is_rebuild()),
            is_urgent: is_urgent(catalog, reports, old),
            unable,
            failed,
        }
    }

    /// Takes room for a replica where there is most.
    ///
    /// # Errors
    /// Why each node can't have it.
    pub fn take(
        &mut self,
        (id, volume): (VolumeId, &VolumeRecord),
        bytes: u64,
    ) -> Result<NodeId, Vec<(NodeId, Unfit)>> {
        let (mut fitting, mut unfit) = (Vec::new(), Vec::new());
        let is_wanted = |node: &NodeId| self.planned.get(&id).is_none_or(|it| it == node);
        for (node, room) in self.able.iter_mut().filter(|(node, _)| is_wanted(node)) {
            let why = unfitness(self.catalog, (id, volume), self.old, *node)
                .filter(|why| !(self.is_urgent && *why == Unfit::Published))
                .or(self.failed.contains(&(id, *node)).then_some(Unfit::Failed))
                .or((room.bytes < bytes.max(self.room_min)).then_some(Unfit::Room(room.bytes)));
            match why {
                Some(why) => unfit.push((*node, why)),
                None => fitting.push((node, room)),
            }
        }
        let best = fitting.into_iter().max_by_key(|(node, room)| {
            let weight = REPLICA_WEIGHT_BYTES * room.replicas as i128;
            (
                !room.is_avoided,
                i128::from(room.bytes) - weight,
                std::cmp::Reverse(**node),
            )
        });
        if let Some((node, room)) = best {
            room.bytes -= bytes;
            room.replicas += 1;
            return Ok(*node);
        }
        unfit.extend(self.unable.iter().filter(|(node, _)| is_wanted(node)));
        Err(unfit)
    }
}

/// Why `node` can't take over the replica on `old`, however much room it has.
pub fn unfitness(
    catalog: &Catalog,
    (id, volume): (VolumeId, &VolumeRecord),
    old: NodeId,
    node: NodeId,
) -> Option<Unfit> {
    if volume.replicas.contains(&node) {
        Some(Unfit::HasReplica)
    } else if let Some(misfit) = catalog.misfit(id, node, Some(old)) {
        Some(Unfit::Misfit(misfit))
    } else {
        volume
            .published
            .filter(|it| it.node == node)
            .map(|_| Unfit::Published)
    }
}

/// What a node may fill, or why it takes no replica.
pub fn free_bytes(catalog: &Catalog, reports: &Reports, node: NodeId) -> Result<u64, Unfit> {
    let said = reports.get(&node);
    let said = said.filter(|it| it.process.is_registered(catalog, node));
    let said = said.filter(|_| !catalog.is_declared_off(node));
    let said = said.ok_or(Unfit::Silent)?;
    if catalog.is_in_maintenance(node) {
        return Err(Unfit::Maintenance);
    }
    if said.is_at_limit {
        return Err(Unfit::AtLimit);
    }
    let space = said.space.ok_or(Unfit::SilentDisk)?;
    let reserve = (space.total_bytes / 20).clamp(RESERVE_BYTES.0, RESERVE_BYTES.1);
    Ok(space.free_bytes.saturating_sub(reserve))
}
