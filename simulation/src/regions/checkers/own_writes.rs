//! Writes that only one end has may be the ones that matter, and only an operator can tell. So when a point replaces a volume's content,
//! that content has reached the peer, or stays in a snapshot that no keep rule deletes.

use super::expectations::{Expectation, Key};
use super::{Rule, Sight, images};
use crate::regions::world::{ENDS, World};
use crate::scenario::Wish;
use isthmus_catalog::Catalog;

impl World {
    pub(super) fn check_own_writes(
        &mut self,
        catalog: &Catalog,
        (end, volume): Key,
        replaced: Expectation,
    ) {
        let (checkers, scenario) = (&self.checkers, self.ends[end].cluster.scenario());
        // An image that could not be read may be the one.
        let has_arrived = (checkers.points.arrived.iter()).any(|it| {
            checkers
                .images
                .get(it)
                .is_none_or(|it| replaced.difference(it).is_none())
        });
        if has_arrived || scenario.has_wish(|it| matches!(it, Wish::DeleteSnapshot { .. })) {
            return;
        }
        let points = || catalog.far.protections.values().flat_map(|it| &it.points);
        let kept = (catalog.snapshots.of(volume))
            .filter(|(id, it)| {
                it.is_ready() && !it.is_deleted && points().all(|it| it.snapshot != *id)
            })
            .flat_map(|(id, _)| self.images_of(end, catalog, id));
        let kept = Vec::from_iter(kept.filter(|it| it.volume == volume));
        self.saw(Sight::OwnWrites);
        self.spawn(|world| async move {
            for image in kept.into_iter().rev() {
                if images::read(&world, image).await.is_none_or(|it| replaced.difference(&it).is_none()) {
                    return;
                }
            }
            let what = format!("{}: a point has replaced writes to {volume} that neither the peer nor a snapshot has", ENDS[end]);
            world.violate(Rule::OwnWrites, what).await;
        });
    }
}
