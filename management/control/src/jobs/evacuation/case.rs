//! One volume's replica on the node that is being evacuated.

use super::moves::{Move, State};
use super::targets::{bytes_of, is_urgent};
use crate::report::{ReplicaReport, Reports, can_serve, is_gone, is_unusable, replica};
use isthmus_catalog::{Catalog, MoveStep, Purpose, VolumeRecord};
use isthmus_engine::{NodeId, VolumeId};
use std::collections::BTreeSet;

/// The replica of a volume on `old`, with the facts about it.
pub struct Case<'a> {
    pub catalog: &'a Catalog,
    pub reports: &'a Reports,
    pub id: VolumeId,
    pub record: &'a VolumeRecord,
    pub old: NodeId,
    pub bytes: u64,
    /// Whether the old replica is being rebuilt, and is still gone or unusable.
    pub is_lost: bool,
    /// Whether redundancy depends on the move, so that a publication does not hold it up.
    pub is_urgent: bool,
}

impl<'a> Case<'a> {
    /// All replicas on `old`, deleted volumes' too.
    pub fn all(
        catalog: &'a Catalog,
        reports: &'a Reports,
        old: NodeId,
    ) -> impl Iterator<Item = Case<'a>> {
        let is_lost = catalog.upkeep.lost.contains(&old) && is_gone(reports, old);
        let is_repair = catalog
            .jobs
            .moving_off(old)
            .is_some_and(|(_, it)| matches!(it.purpose, Purpose::Repair(_)));
        let is_urgent = is_urgent(catalog, reports, old);
        let held = catalog.volumes.iter();
        let held = held.filter(move |(_, record)| record.replicas.contains(&old));
        held.map(move |(id, record)| Case {
            catalog,
            reports,
            id: *id,
            record,
            old,
            is_lost: is_lost || (is_repair && is_unusable(reports, old, *id)),
            is_urgent,
            bytes: bytes_of(reports, *id, record),
        })
    }

    pub fn successor(&self) -> Option<NodeId> {
        self.record.successors.get(&self.old).copied()
    }

    pub fn said(&self, node: NodeId) -> Option<&ReplicaReport> {
        replica(self.reports, node, self.id)
    }

    pub fn can_serve(&self, node: NodeId) -> bool {
        can_serve(self.reports, node, self.id)
    }

    /// Whether the node's replica is in sync, and has no bad blocks.
    pub fn is_sound(&self, node: NodeId) -> bool {
        self.is_in_sync(node) && self.said(node).is_some_and(|it| !it.has_bad_blocks)
    }

    /// Whether the node's replica is in sync, and can read every block that the old one can. A lost node can read none.
    pub fn replaces_old(&self, node: NodeId) -> bool {
        let bad = |node| self.said(node)?.bad_blocks_hash;
        self.is_sound(node)
            || (self.is_in_sync(node) && self.is_lost)
            || (self.is_in_sync(node) && bad(node).is_some() && bad(node) == bad(self.old))
    }

    /// Whether the node's replica is in the set, whole, and able to serve now.
    pub fn is_in_sync(&self, node: NodeId) -> bool {
        let Case { catalog, id, .. } = *self;
        let mut members = self.record.in_sync.iter().copied();
        members.any(|it| {
            it.node == node && catalog.is_of_known_store(it) && !catalog.is_rebooted(id, it)
        }) && !catalog.is_unproven(id)
            && (self.reports.get(&node)).is_some_and(|it| it.process.takes_part(catalog, node))
            && (self.said(node)).is_some_and(|it| it.can_serve() && it.is_whole)
    }

    /// A sound replica on another node of the same site.
    pub fn mate(&self, node: NodeId) -> Option<NodeId> {
        let domain = |node| self.catalog.domain_of(node);
        let mut holders = self.record.replicas.iter().copied();
        holders.find(|it| *it != node && domain(*it) == domain(node) && self.is_sound(*it))
    }

    /// The sites, and the replicas, that protect the volume without the old node.
    pub fn protection(&self) -> (usize, usize) {
        let sound = self
            .record
            .replicas
            .iter()
            .filter(|it| **it != self.old && self.is_sound(**it));
        let sites = BTreeSet::from_iter(sound.clone().map(|it| self.catalog.domain_of(*it)));
        (sites.len(), sound.count())
    }

    /// Whether some replica says that it differs from another.
    pub fn do_replicas_differ(&self) -> bool {
        (self.record.replicas.iter()).any(|node| self.said(*node).is_some_and(|it| it.differs))
    }

    pub fn is_published_to(&self, node: NodeId) -> bool {
        self.record.published.is_some_and(|it| it.node == node)
    }

    /// The volume's clones, theirs, and so on, that have a replica on the node.
    pub fn clones_on(&self, node: NodeId) -> impl Iterator<Item = &'a VolumeRecord> {
        let catalog = self.catalog;
        let clones = catalog.with_clones(self.id).into_iter().skip(1);
        let clones = clones.filter_map(|id| catalog.volumes.get(&id));
        clones.filter(move |it| it.replicas.contains(&node))
    }

    pub fn has_clones_on(&self, node: NodeId) -> bool {
        self.clones_on(node).next().is_some()
    }

    pub fn at(&self, state: State, to: Option<NodeId>, step: Option<MoveStep>) -> Move {
        Move {
            volume: self.id,
            from: self.old,
            to,
            state,
            bytes: self.bytes,
            copied_bytes: 0,
            steps: Vec::from_iter(step),
        }
    }
}

/// Whether the node is the volume's primary, and has opened it.
pub fn is_served_by(record: &VolumeRecord, node: NodeId) -> bool {
    record.opened && record.primary.is_some_and(|primary| primary.node == node)
}
