//! Chooses the worker of a drill (decision 54).

use super::repository::{Obstacle, able_nodes, choose_among, data_nodes};
use super::survey::{Survey, transfer};
use crate::report::Reports;
use isthmus_catalog::{Catalog, DrillJob, DrillTarget, JobId, JobRecord, JobStage};
use isthmus_engine::NodeId;
use std::cmp::Reverse;

/// The obstacle of a running drill, if one is known.
pub fn obstacle(
    catalog: &Catalog,
    reports: &Reports,
    (id, record): (JobId, &JobRecord),
    drill: &DrillJob,
) -> Option<Obstacle> {
    let retrying = || {
        let why = transfer(reports, id, record)?.obstacle.clone()?;
        Some(Obstacle::Retrying(record.worker?, why))
    };
    (worker(catalog, reports, record, drill).err()).or_else(retrying)
}

pub(super) fn survey(
    catalog: &Catalog,
    reports: &Reports,
    (id, record): (JobId, &JobRecord),
    drill: &DrillJob,
) -> Survey {
    let worker = worker(catalog, reports, record, drill).unwrap_or_else(|it| it.awaited_worker());
    let report = transfer(reports, id, record);
    Survey {
        worker,
        stage: worker.map_or(JobStage::Queued, |_| JobStage::Reading),
        is_obstructed: obstacle(catalog, reports, (id, record), drill).is_some(),
        progress: report.and_then(|it| it.progress),
        activity: report.map_or(0, |it| it.activity),
        ..Survey::unchanged(record)
    }
}

/// None while the snapshot is being taken. A node outside the site will do: it finds that the site can't be read, and says so.
fn worker(
    catalog: &Catalog,
    reports: &Reports,
    record: &JobRecord,
    drill: &DrillJob,
) -> Result<Option<NodeId>, Obstacle> {
    let snapshot = drill.own_snapshot.and_then(|it| catalog.snapshots.get(&it));
    if snapshot.is_some_and(|it| it.is_cutting()) {
        return Ok(None);
    }
    let nodes = match drill.target.repository() {
        Some(name) => able_nodes(catalog, reports, name),
        None => Ok(data_nodes(catalog, reports)),
    };
    let cost = |node: NodeId| {
        let is_outside =
            matches!(drill.target, DrillTarget::Site(id) if catalog.domain_of(node) != Some(id));
        let volumes = (drill.volumes.keys()).filter_map(|id| catalog.volumes.get(id));
        let held = volumes.filter(|it| it.replicas.contains(&node)).count();
        (is_outside, Reverse(held))
    };
    choose_among(catalog, reports, record, nodes, cost).map(Some)
}
