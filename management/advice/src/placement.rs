//! The measurements by which the catalog places a new volume (decision 78).

use crate::observation::Observations;
use crate::rejection::Rejection;
use crate::reports::LIMITS;
use isthmus_api::ApiError;
use isthmus_catalog::{Catalog, DiskLoad, Level};
use isthmus_engine::NodeId;
use std::collections::BTreeMap;

/// Refuses node labels and disk selectors in a cluster that can't have them.
///
/// # Errors
/// Below level 3.
pub fn check_level(catalog: &Catalog) -> Result<(), Rejection> {
    if catalog.level >= Level::THIRD {
        return Ok(());
    }
    let error = ApiError::new("this cluster has no node labels or disk selectors yet").because(
        format!("they need level 3, and it is at level {}", catalog.level),
    );
    Err(Rejection::conflict(error.next("domain-ctl upgrade status")))
}

/// Whether measurements can make a difference.
pub fn has_choice(catalog: &Catalog) -> bool {
    catalog.level >= Level::THIRD
        && catalog
            .domains
            .keys()
            .any(|it| catalog.nodes_with_store(*it).count() > 1)
}

/// The nodes that answer, and are not at a limit, nearly full or in maintenance.
pub fn disks(catalog: &Catalog, observations: &Observations) -> BTreeMap<NodeId, DiskLoad> {
    let healthy = observations.iter().filter_map(|(id, seen)| {
        let said = seen.registered(catalog, *id)?;
        let is_at_limit = said.problems.iter().any(|it| LIMITS.contains(&it.kind));
        let load = DiskLoad {
            free_bytes: said.store_bytes_free?,
            clients: said.clients.unwrap_or(0),
        };
        let is_avoided =
            is_at_limit || said.is_disk_nearly_full() || catalog.is_in_maintenance(*id);
        (!is_avoided).then_some((*id, load))
    });
    healthy.collect()
}
