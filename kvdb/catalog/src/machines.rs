//! The machine as a failure domain, and the nodes that may hold a replica (decision 78).

use crate::record::{Catalog, VolumeRecord};
use isthmus_engine::{NodeId, VolumeId};
use isthmus_notation::Selector;

/// Why a node may not get a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Misfit {
    /// Another node of its machine has one.
    #[error("its machine has a replica already")]
    Machine,
    /// It lacks the labels.
    #[error("its labels do not match the volume's disk selector")]
    Selector,
    /// The replica would move between two evacuated nodes of one machine.
    #[error("it is an evacuated node of the same machine")]
    Vacated,
}

impl Catalog {
    /// The name of a node's machine, by default the node's own. Empty for an unknown node.
    #[must_use]
    pub fn machine_of(&self, node: NodeId) -> &str {
        self.nodes
            .get(&node)
            .map_or("", |it| it.machine.as_ref().unwrap_or(&it.name))
    }

    /// Whether both nodes run on one machine.
    #[must_use]
    pub fn share_machine(&self, one: NodeId, other: NodeId) -> bool {
        let place = |node| Some((self.domain_of(node)?, self.machine_of(node)));
        one == other || place(one).is_some_and(|it| Some(it) == place(other))
    }

    /// The nodes with a store on this node's machine, itself included.
    pub fn stores_beside(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        self.nodes
            .keys()
            .copied()
            .filter(move |it| self.share_machine(node, *it) && !self.is_diskless(*it))
    }

    /// Whether the machine rule and the disk selector allow a replica on `node`. The replica on `replacing` does not count, so it can
    /// move to another disk of its machine.
    #[must_use]
    pub fn may_hold(&self, volume: VolumeId, node: NodeId, replacing: Option<NodeId>) -> bool {
        self.misfit(volume, node, replacing).is_none()
    }

    /// The reason if [`Catalog::may_hold`] says no.
    #[must_use]
    pub fn misfit(
        &self,
        volume: VolumeId,
        node: NodeId,
        replacing: Option<NodeId>,
    ) -> Option<Misfit> {
        let (volume, record) = (self.volumes.get(&volume)?, self.nodes.get(&node)?);
        let is_beside = |other: NodeId| other != node && self.share_machine(node, other);
        let is_evacuated = |node| self.nodes.get(&node).is_some_and(|it| it.is_evacuated);
        let selects = |text: &String| {
            text.parse()
                .is_ok_and(|it: Selector| it.selects(&record.labels))
        };
        if volume.replicas.iter().any(|it| {
            is_beside(*it) && replacing.is_none_or(|old| *it != old && !volume.moves_to(*it, old))
        }) {
            Some(Misfit::Machine)
        } else if record.is_evacuated
            && replacing.is_some_and(|it| is_beside(it) && is_evacuated(it))
        {
            Some(Misfit::Vacated)
        } else {
            (!volume.disk_selector.as_ref().is_none_or(selects)).then_some(Misfit::Selector)
        }
    }

    /// A node whose replica shares its machine with another one, apart from moves.
    #[must_use]
    pub fn doubled_replica(&self, volume: &VolumeRecord) -> Option<NodeId> {
        let staying = || {
            volume
                .replicas
                .iter()
                .copied()
                .filter(|it| !volume.successors.contains_key(it))
        };
        staying().find(|one| staying().any(|other| other < *one && self.share_machine(*one, other)))
    }
}
