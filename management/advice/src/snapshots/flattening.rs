//! Whether a clone can be flattened, and what its job waits for.

use super::held::Holdings;
use super::names::{after_undeletion, volume_name};
use crate::facts::Facts;
use crate::observation::reports;
use crate::rejection::Rejection;
use isthmus_api::{ApiError, size};
use isthmus_catalog::{Catalog, Level};
use isthmus_control::Reports;
use isthmus_control::jobs::flatten::{self, Obstacle};
use isthmus_engine::VolumeId;

/// Whether a job has to begin. None does if one is running, or has flattened the volume already.
///
/// # Errors
/// 409 below level 3, and for a volume that is not a clone.
pub fn needs_job(catalog: &Catalog, id: VolumeId) -> Result<bool, Rejection> {
    let error = not_flattened(catalog, id);
    if catalog.level < Level::THIRD {
        let reason = format!(
            "that needs level 3, and the cluster is at level {}",
            catalog.level
        );
        let next = "upgrade all nodes, then run domain-ctl upgrade finish";
        return Err(Rejection::conflict(error.because(reason).next(next)));
    }
    match catalog.origins_of(id).next() {
        Some(_) => Ok(!catalog.is_flattening(id)),
        None if catalog.jobs.flatten_of(id).is_some() => Ok(false),
        None => Err(Rejection::conflict(
            error.because("it is not a clone, so it depends on no other volume"),
        )),
    }
}

/// Refuses a job whose copy may not fit.
///
/// # Errors
/// 409, with the node and the sizes.
pub fn check_space(facts: &Facts, holdings: &Holdings, id: VolumeId) -> Result<(), Rejection> {
    let catalog = &facts.whole_catalog;
    let reports = reports(catalog, &facts.observations);
    let shortage = flatten::shortage(catalog, &reports, id, |node, origin| {
        let (used, _) = holdings
            .whole(node, origin.volume, origin.snapshot)?
            .sizes?;
        Some(used)
    });
    let Some(shortage) = shortage else {
        return Ok(());
    };
    let node = facts.node_name(shortage.node);
    let [copy, reserve, free] = [
        shortage.copy_bytes,
        shortage.reserve_bytes,
        shortage.free_bytes,
    ]
    .map(size::format);
    let reason = format!(
        "the disk of {node} lacks the space: the copy takes up to {copy}, {reserve} must stay free, and {free} are free now"
    );
    let next = format!(
        "make room on {node}; or add --force if the clone has overwritten most of its origin"
    );
    Err(Rejection::conflict(
        not_flattened(catalog, id).because(reason).next(next),
    ))
}

/// A running job's obstacle, and the next step.
pub fn obstacle(facts: &Facts, reports: &Reports, id: VolumeId) -> Option<(String, String)> {
    let name = volume_name(&facts.whole_catalog, id);
    let explain = format!("domain-ctl explain volume {name}");
    let explain = after_undeletion(&facts.whole_catalog, id, explain);
    let reason = match flatten::obstacle(&facts.whole_catalog, reports, id)? {
        Obstacle::Unproven => format!("no replica of volume {name} is known to be current"),
        Obstacle::Silent(node) => {
            let node = facts.node_name(node);
            format!("{node} does not answer, and volume {name} can't continue without it")
        }
        Obstacle::NoOrigin(node) => {
            let node = facts.node_name(node);
            format!("{node} can't read the snapshot that volume {name} was cloned from")
        }
        Obstacle::Unable(node) => {
            format!(
                "{} can't use its replica of volume {name}",
                facts.node_name(node)
            )
        }
        Obstacle::BadBlock(node, offset) => {
            let node = facts.node_name(node);
            return Some((
                format!("the origin of volume {name} has a bad block at byte {offset} on {node}, and no other replica has repaired it"),
                "start the origin's other nodes; if the block is bad on all of them, overwrite it in the clone and delete the clone's older snapshots, or cancel the job".to_owned(),
            ));
        }
    };
    Some((reason, explain))
}

fn not_flattened(catalog: &Catalog, id: VolumeId) -> ApiError {
    ApiError::new(format!(
        "volume {} was not flattened",
        volume_name(catalog, id)
    ))
}
