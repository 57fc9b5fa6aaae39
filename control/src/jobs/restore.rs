//! A restore as a job. The volume's primary does the work, and the catalog ends the job with the restore; here it is only observed.

use super::survey::Survey;
use crate::report::{Progress, Reports, can_serve, replica};
use isthmus_catalog::{Catalog, JobRecord, JobStage};
use isthmus_engine::{NodeId, VolumeId};

/// Why a restore can't continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// Going back has failed: see [`JobRecord::fault`].
    Fault,
    /// No replica can be primary now, or the primary does not answer.
    Unserved,
    /// This member refuses writes for lack of space.
    NoSpace(NodeId),
}

/// The obstacle of a running restore, if one is known.
pub fn obstacle(
    catalog: &Catalog,
    reports: &Reports,
    job: &JobRecord,
    id: VolumeId,
) -> Option<Obstacle> {
    let volume = catalog.volumes.get(&id)?;
    let members = || volume.in_sync.iter().map(|it| it.node);
    let is_served = match volume.primary {
        Some(primary) => can_serve(reports, primary.node, id),
        None => members().any(|it| can_serve(reports, it, id) && catalog.in_active_domain(it)),
    };
    let is_full =
        |node: &NodeId| replica(reports, *node, id).is_some_and(|it| it.is_short_of_space);
    if job.fault.is_some() {
        Some(Obstacle::Fault)
    } else if let Some(node) = members().find(is_full) {
        Some(Obstacle::NoSpace(node))
    } else {
        (!is_served || catalog.is_unproven(id)).then_some(Obstacle::Unserved)
    }
}

pub(super) fn survey(
    catalog: &Catalog,
    reports: &Reports,
    job: &JobRecord,
    id: VolumeId,
) -> Survey {
    let mut survey = Survey::unchanged(job);
    let Some(volume) = catalog.volumes.get(&id) else {
        return survey;
    };
    let before = volume
        .restore
        .and_then(|it| catalog.snapshots.get(&it.before));
    if job.stage == JobStage::Snapshotting && before.is_some_and(|it| it.is_ready()) {
        survey.stage = JobStage::Writing;
    }
    survey.worker = volume.primary.map(|it| it.node);
    let said = survey.worker.and_then(|node| replica(reports, node, id));
    survey.progress = said
        .and_then(|it| it.restored_bytes)
        .map(|done_bytes| Progress {
            done_bytes,
            total_bytes: volume.bytes,
        });
    survey.is_obstructed = obstacle(catalog, reports, job, id).is_some();
    survey
}
