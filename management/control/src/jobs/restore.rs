//! A restore as a job. The volume's primary does the work, and the catalog ends the job with the restore; here it is only observed.

use super::survey::Survey;
use crate::report::{Progress, Reports, can_serve, replica};
use isthmus_catalog::{Catalog, JobRecord, JobStage, OnPeerLoss, VolumeRecord};
use isthmus_engine::{NodeId, VolumeId};

/// Why a restore can't continue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// No replica can be primary now, or the primary does not answer.
    Unserved,
    /// This member refuses writes for lack of space.
    NoSpace(NodeId),
    /// This member does not answer, and the volume's policy makes writes wait for it.
    Silent(NodeId),
}

/// The first volume of a running restore that can't continue, and why.
pub fn obstacle(
    catalog: &Catalog,
    reports: &Reports,
    job: &JobRecord,
) -> Option<(VolumeId, Obstacle)> {
    let mut volumes = catalog
        .restored_by(job)
        .filter(|(_, it)| it.restore_to_write().is_some() || it.is_receiving());
    volumes.find_map(|(id, volume)| Some((id, obstacle_of(catalog, reports, id, volume)?)))
}

fn obstacle_of(
    catalog: &Catalog,
    reports: &Reports,
    id: VolumeId,
    volume: &VolumeRecord,
) -> Option<Obstacle> {
    let members = || volume.in_sync.iter().map(|it| it.node);
    let is_served = match volume.primary {
        Some(primary) => can_serve(reports, primary.node, id),
        None => members().any(|it| can_serve(reports, it, id) && catalog.in_active_domain(it)),
    };
    let is_full =
        |node: &NodeId| replica(reports, *node, id).is_some_and(|it| it.is_short_of_space);
    if let Some(node) = members().find(is_full) {
        Some(Obstacle::NoSpace(node))
    } else if !is_served || catalog.is_unproven(id) {
        Some(Obstacle::Unserved)
    } else {
        let silent = members().find(|it| !reports.contains_key(it));
        silent
            .filter(|_| volume.policy.on_peer_loss == OnPeerLoss::Suspend)
            .map(Obstacle::Silent)
    }
}

pub(super) fn survey(
    catalog: &Catalog,
    reports: &Reports,
    job: &JobRecord,
    volumes: &[VolumeId],
) -> Survey {
    let mut survey = Survey::unchanged(job);
    let records = || (volumes.iter()).filter_map(|id| Some((*id, catalog.volumes.get(id)?)));
    let before = records().find_map(|(_, it)| catalog.snapshots.get(&it.restore?.before));
    if job.stage == JobStage::Snapshotting && before.is_some_and(|it| it.is_ready()) {
        survey.stage = JobStage::Writing;
    }
    let (mut sum, mut is_known) = (Progress::default(), false);
    for (id, volume) in records() {
        let primary = volume.primary.map(|it| it.node);
        let done_bytes = match volume.restore_to_write() {
            None => Some(volume.bytes),
            Some(_) => primary.and_then(|node| replica(reports, node, id)?.restored_bytes),
        };
        is_known |= done_bytes.is_some();
        sum.done_bytes += done_bytes.unwrap_or(0).min(volume.bytes);
        sum.total_bytes += volume.bytes;
        survey.worker = primary.filter(|_| volumes.len() == 1);
    }
    survey.progress = is_known.then_some(sum);
    survey.is_obstructed = obstacle(catalog, reports, job).is_some();
    survey
}
