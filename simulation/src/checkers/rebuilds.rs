//! A rebuild never removes a last copy, and never begins for a lost site or a node in maintenance.
//!
//! Why it must hold: nobody watches a rebuild. A node that returns erases the replicas that it has lost in the catalog, so each must
//! have been copied first. A lost site has no node to copy to, and needs only the changed blocks when it returns.

use isthmus_catalog::{Catalog, MovedReplica};
use isthmus_control::View;
use isthmus_engine::NodeId;

/// Checks the decision to rebuild a node.
///
/// # Errors
/// When no node of its site answers, the site is not active, or the node is in maintenance.
pub fn check_begin(view: &View<'_>, node: NodeId) -> Result<(), String> {
    let catalog = view.catalog;
    let is_site_up = view
        .reports
        .keys()
        .any(|it| catalog.domain_of(*it) == catalog.domain_of(node));
    if !is_site_up || !catalog.in_active_domain(node) {
        return Err(format!("{node} is rebuilt although its whole site is lost"));
    }
    match catalog.is_in_maintenance(node) {
        true => Err(format!("{node} is rebuilt during its maintenance")),
        false => Ok(()),
    }
}

/// Checks the catalog just after a rebuild has removed a replica.
///
/// # Errors
/// When the site has no in-sync copy left.
pub fn check_removal(catalog: &Catalog, moved: &MovedReplica) -> Result<(), String> {
    let MovedReplica {
        volume, from, to, ..
    } = *moved;
    match catalog.volumes.get(&volume).map(|it| &it.in_sync) {
        Some(set) if set.iter().all(|it| it.node != to) => Err(format!(
            "{volume} loses its copy on {from} before {to} has one, which leaves {set:?} in sync"
        )),
        Some(_) | None => Ok(()),
    }
}
