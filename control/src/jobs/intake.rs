//! A restore whose content comes from outside. Its worker moves the bytes and commits the steps; here it is chosen and observed.

use super::restore;
use super::survey::Survey;
use crate::report::{Progress, Reports, TransferReport};
use isthmus_catalog::{Catalog, Intake, IntakeSource, JobCommand, JobId, JobRecord};
use isthmus_engine::NodeId;

/// What the job's present worker says about it.
pub fn report<'a>(reports: &'a Reports, id: JobId, job: &JobRecord) -> Option<&'a TransferReport> {
    let said = reports.get(&job.worker?)?.transfers.get(&id)?;
    (said.fence == job.fence).then_some(said)
}

/// The survey of an intake that is not being undone.
pub(super) fn survey(
    catalog: &Catalog,
    reports: &Reports,
    (id, job): (JobId, &JobRecord),
    intake: &Intake,
) -> Survey {
    let mut survey = Survey::unchanged(job);
    let said = report(reports, id, job);
    let mut noted = Progress::default();
    for part in intake.volumes.values() {
        noted.total_bytes += part.bytes;
        noted.done_bytes += if part.is_done {
            part.bytes
        } else {
            part.offset.min(part.bytes)
        };
    }
    survey.progress = Some(said.and_then(|it| it.progress).unwrap_or(noted));
    survey.activity = said.map_or(0, |it| it.activity);
    survey.is_obstructed = restore::obstacle(catalog, reports, job).is_some();
    if intake.is_finished {
        return survey;
    }
    survey.is_obstructed |= said.is_some_and(|it| it.obstacle.is_some());
    match intake.source {
        IntakeSource::Backup { .. } => {
            survey.worker = backup_worker(catalog, reports, job, intake);
            survey.is_obstructed |= survey.worker.is_none();
        }
        // The stream is gone with its request. A job is recorded as blocked only after some seconds.
        IntakeSource::Stream { node } if said.is_none() => {
            survey.is_obstructed = true;
            let failure = Some(format!(
                "node {}, which received the stream, has stopped or does not answer",
                catalog.node_name(node)
            ));
            let (fence, is_overdue) = (job.fence, job.blocked_since_ms.is_some());
            (survey.steps).extend(is_overdue.then_some(JobCommand::End {
                job: id,
                fence,
                failure,
            }));
        }
        IntakeSource::Stream { .. } => {}
    }
    survey
}

/// The present worker while it can go on, else the primary of a volume that is not done.
fn backup_worker(
    catalog: &Catalog,
    reports: &Reports,
    job: &JobRecord,
    intake: &Intake,
) -> Option<NodeId> {
    let mut parts = Vec::from_iter(&intake.volumes);
    parts.sort_by_key(|(_, it)| it.is_done);
    let primaries =
        (parts.into_iter()).filter_map(|(id, _)| Some(catalog.volumes.get(id)?.primary?.node));
    (job.worker.into_iter().chain(primaries))
        .find(|it| reports.contains_key(it) && catalog.in_active_domain(*it))
}
