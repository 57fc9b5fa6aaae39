//! The measurements by which the catalog places a new volume (decision 78).

use crate::observation::Observations;
use crate::reports::LIMITS;
use isthmus_catalog::{Catalog, DiskLoad, Level};
use isthmus_engine::NodeId;
use std::collections::BTreeMap;

/// Whether measurements can make a difference.
pub fn has_choice(catalog: &Catalog) -> bool {
    catalog.level >= Level::THIRD
        && catalog
            .domains
            .keys()
            .any(|it| catalog.nodes_with_store(*it).count() > 1)
}

/// The nodes that answer, and are neither at a limit nor nearly full.
pub fn disks(catalog: &Catalog, observations: &Observations) -> BTreeMap<NodeId, DiskLoad> {
    let healthy = observations.iter().filter_map(|(id, seen)| {
        let said = seen.registered(catalog, *id)?;
        let is_at_limit = said.problems.iter().any(|it| LIMITS.contains(&it.kind));
        let load = DiskLoad {
            free_bytes: said.store_bytes_free?,
            clients: said.clients.unwrap_or(0),
        };
        (!is_at_limit && !said.is_disk_nearly_full()).then_some((*id, load))
    });
    healthy.collect()
}
