//! Which replicas have to be held against a catalog: those of which it says something new, and those that have done something since the last one.
//! For all others the last look still holds.

use super::Host;
use isthmus_catalog::{Catalog, Concerned};
use isthmus_engine::VolumeId;
use isthmus_journal::Disk;
use std::collections::BTreeSet;

impl<D: Disk, R> Host<D, R> {
    /// The volumes to look at if `catalog` takes the place of the present one.
    pub(super) fn concerned_by(&mut self, catalog: &Catalog) -> BTreeSet<VolumeId> {
        let mut volumes = match catalog.difference(&self.catalog) {
            Concerned::Volumes(volumes) => volumes,
            Concerned::All => (catalog.volumes.keys().chain(self.replicas.keys()))
                .copied()
                .collect(),
        };
        volumes.extend(&self.schedule.unseen().by_catalog);
        volumes.extend(self.closed.keys());
        // A replica may be of a volume that neither catalog has: made and deleted between them.
        let unheard = self.replicas.range(VolumeId(self.catalog.next_volume)..);
        volumes.extend(unheard.map(|(volume, _)| volume));
        self.schedule.looks += volumes.len() as u64;
        volumes
    }

    /// How often a volume was looked at for a round, a catalog, a mark or the scrub: the host's work, counted.
    #[must_use]
    pub fn looks(&self) -> u64 {
        self.schedule.looks
    }

    /// How many replicas wait for a time, as every primary does.
    #[must_use]
    pub fn ticking(&self) -> usize {
        self.schedule.ticks.volumes().len()
    }
}
