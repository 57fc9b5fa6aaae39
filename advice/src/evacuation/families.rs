//! A volume and its clones move together, the deleted ones among them too.

use crate::facts::Facts;
use isthmus_catalog::Catalog;
use isthmus_engine::{NodeId, VolumeId};
use std::sync::Arc;

/// Where a replica goes, as its clones need to know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lead {
    /// It can't go anywhere now.
    Nowhere,
    /// To this node, which does not have it yet.
    Towards(NodeId),
    /// This node has it in sync.
    At(NodeId),
    /// Away from a target that has failed.
    Back,
}

/// The facts with the deleted volumes that are of one family with a live one. The others are erased when their node is removed.
pub fn facts(facts: Facts) -> Facts {
    let whole = &facts.whole_catalog;
    if whole.volumes.deleted().len() == 0 {
        return facts;
    }
    let moved = (whole.volumes.iter())
        .filter(|(id, it)| it.deletion.is_none() || !whole.is_dispensable(root(whole, **id)));
    let mut catalog = Catalog::clone(whole);
    catalog.volumes = moved.map(|(id, it)| (*id, it.clone())).collect();
    Facts {
        catalog: Arc::new(catalog),
        ..facts
    }
}

/// The volume that a clone descends from; any other volume is its own.
pub fn root(catalog: &Catalog, volume: VolumeId) -> VolumeId {
    let last = catalog.origins_of(volume).last();
    last.map_or(volume, |origin| origin.volume)
}

/// The volume's clones, theirs, and so on, that have a replica on the node.
pub fn clones_on(catalog: &Catalog, volume: VolumeId, node: NodeId) -> Vec<VolumeId> {
    let mut clones = catalog.with_clones(volume).split_off(1);
    clones.retain(|id| (catalog.volumes.get(id)).is_some_and(|it| it.replicas.contains(&node)));
    clones
}
