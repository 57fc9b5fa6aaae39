//! A far copy without a chosen replica. An operator chooses one, or deletes the copy if none is left.

use crate::facts::Facts;
use crate::rejection::Rejection;
use crate::telemetry::replica;
use crate::volume_recovery;
use isthmus_api::ApiError;
use isthmus_catalog::Role;
use isthmus_engine::VolumeId;

/// What to do about the unproven `copy` of a protection.
pub(super) fn next_step(protection: &str, role: Role, copy: &str, may_delete: bool) -> String {
    let first = if may_delete {
        ""
    } else {
        "domain-ctl upgrade finish and then "
    };
    let (at_stake, then) = match role {
        Role::Superseded => (
            "writes that the peer lacks",
            format!(", and then domain-ctl reverse protection {protection}"),
        ),
        _ => ("its points", String::new()),
    };
    format!(
        "choose one with domain-ctl recover volume {copy}; an absent node or an inactive site may have {at_stake}. If no replica is left and the peer has the volume, run {first}domain-ctl delete volume {copy} here{then}; the next transfer copies it again"
    )
}

/// Checks the deletion of a volume. The catalog admits that of any unproven copy, because it does not know what the replicas hold.
///
/// # Errors
/// It is an unproven copy, and a node at an active site has a replica that can be chosen, or may have one. Or the cluster is
/// below level 4.
pub fn check_deletion(facts: &Facts, id: VolumeId) -> Result<(), Rejection> {
    let catalog = &*facts.whole_catalog;
    if !catalog.is_unproven_copy(id) {
        return Ok(());
    }
    let (volume, copy) = (&catalog.volumes[&id], &catalog.volumes[&id].name);
    let refuse = |why: String, next: String| {
        let error = ApiError::new(format!("volume {copy} is a far copy, and can't be deleted"));
        Err(Rejection::conflict(error.because(why).next(next)))
    };
    for &node in &volume.replicas {
        if !catalog.in_active_domain(node) || catalog.is_declared_off(node) {
            continue;
        }
        let name = facts.node_name(node);
        let (why, next) = if !facts.is_registered(node) {
            (
                format!("{name} may have a replica, and does not answer"),
                format!("start it; if it is gone for good, run domain-ctl fence node {name}"),
            )
        } else if volume_recovery::can_be_chosen(facts, node, id) {
            (
                format!("{name} still has a replica"),
                format!("choose one with domain-ctl recover volume {copy}"),
            )
        } else if let Some(closed) = facts.runtime(node, id).filter(|it| replica::is_closed(it)) {
            (
                format!("{name} has a replica that it can't open: {}", closed.reason),
                format!(
                    "see domain-ctl explain volume {copy}; to give that replica up, stop {name}, and move volumes/{} out of its data directory",
                    id.0
                ),
            )
        } else {
            continue;
        };
        return refuse(why, next);
    }
    if !catalog.may_delete_copy(id) {
        return refuse(
            "the cluster is below level 4".to_owned(),
            "install this version on all nodes, then run domain-ctl upgrade finish".to_owned(),
        );
    }
    Ok(())
}
