//! Which image each replica on this node inherits from. The catalog forgets an origin when a flatten job ends, but a replica that was away
//! reads it until it has made its own copy (decision 64).

use isthmus_catalog::{Catalog, Origin};
use isthmus_engine::{NodeId, SnapshotId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

/// The clones on this node, by themselves and by their origins.
#[derive(Debug, Default)]
pub(crate) struct LocalClones {
    origins: BTreeMap<VolumeId, Origin>,
    /// Origin, then clone.
    readers: BTreeSet<(VolumeId, VolumeId)>,
}

impl LocalClones {
    /// Each clone comes after its origin.
    pub fn all(&self) -> impl Iterator<Item = VolumeId> {
        self.origins.keys().copied()
    }

    /// Notes what a replica inherits from. Returns the volume that it no longer reads.
    pub fn set(&mut self, clone: VolumeId, origin: Option<Origin>) -> Option<VolumeId> {
        if let Some(origin) = origin {
            self.origins.insert(clone, origin);
            self.readers.insert((origin.volume, clone));
            return None;
        }
        let former = self.origins.remove(&clone)?.volume;
        self.readers.remove(&(former, clone));
        Some(former)
    }

    /// The volume's images that a replica on `node` reads, directly or through other clones, as far as the catalog lists that replica.
    pub fn images_read(
        &self,
        catalog: &Catalog,
        node: NodeId,
        volume: VolumeId,
    ) -> BTreeSet<SnapshotId> {
        let is_needed = |clone: &VolumeId| {
            (catalog.volumes.get(clone)).is_some_and(|it| it.replicas.contains(&node))
                || !self.images_read(catalog, node, *clone).is_empty()
        };
        // Clones are younger than their origins, which ends the recursion.
        let clones = self.readers.range((volume, volume)..);
        let clones = clones.map_while(|(of, clone)| (*of == volume).then_some(*clone));
        let needed = clones.filter(|clone| *clone > volume).filter(is_needed);
        needed.map(|clone| self.origins[&clone].snapshot).collect()
    }
}
