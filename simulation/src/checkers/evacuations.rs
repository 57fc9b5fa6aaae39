//! An evacuation never takes a site's last in-sync replica away, and leaves no volume with fewer replicas than it had.
//!
//! Why it must hold: operators evacuate nodes under load and unattended. The old replica goes only in a commit that finds its successor in
//! the in-sync set, and a withdrawn successor leaves the old one in place.

use isthmus_catalog::{Catalog, Level, VolumeRecord};
use isthmus_engine::NodeId;

/// Checks a commit that has changed a volume while its replica on `old` was moving to `new`.
///
/// # Errors
/// When the commit has removed one of the two, and the other does not make up for it.
pub fn check_move(
    catalog: &Catalog,
    (old, new): (NodeId, NodeId),
    before: &VolumeRecord,
    after: &VolumeRecord,
) -> Result<(), String> {
    let is_here = |node: NodeId| catalog.domain_of(node) == catalog.domain_of(old);
    let is_synced_here = |it: &VolumeRecord| it.in_sync.iter().any(|member| is_here(member.node));
    // Below level 4, the catalog does not check the successor of a replica that holds no usable copy.
    let mut usable = before
        .in_sync
        .iter()
        .chain(&before.opened_set)
        .chain(&before.complete);
    let is_unchecked = catalog.level < Level::FOURTH && usable.all(|it| it.node != old);
    let is_kept = match [old, new].map(|node| after.replicas.contains(&node)) {
        [true, true] => true,
        [true, false] => is_synced_here(after) || !is_synced_here(before),
        [false, true] => is_unchecked || after.in_sync.iter().any(|member| member.node == new),
        [false, false] => false,
    };
    match is_kept {
        true => Ok(()),
        false => Err(format!(
            "the move from {old} to {new} leaves replicas on {:?}, and {:?} in sync instead of {:?}",
            after.replicas, after.in_sync, before.in_sync
        )),
    }
}
