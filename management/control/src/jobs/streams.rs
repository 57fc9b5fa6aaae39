//! Exports and imports. Their worker is the node that has the client's request, so they end when that node no longer reports them.

use super::survey::{Survey, transfer};
use crate::report::Reports;
use isthmus_catalog::{Catalog, JobCommand, JobId, JobRecord};

pub(super) fn survey_export(
    catalog: &Catalog,
    reports: &Reports,
    (id, job): (JobId, &JobRecord),
) -> Survey {
    let mut survey = Survey::unchanged(job);
    if let Some(said) = transfer(reports, id, job) {
        (survey.progress, survey.activity) = (said.progress, said.activity);
        survey.is_obstructed = said.obstacle.is_some();
    }
    fail_if_orphaned(catalog, reports, (id, job), &mut survey);
    survey
}

/// A job is recorded as blocked only after some seconds, so one missed report does not end it.
pub(super) fn fail_if_orphaned(
    catalog: &Catalog,
    reports: &Reports,
    (id, job): (JobId, &JobRecord),
    survey: &mut Survey,
) {
    if transfer(reports, id, job).is_some() {
        return;
    }
    survey.is_obstructed = true;
    if let Some(node) = job.worker.filter(|_| job.blocked_since_ms.is_some()) {
        let name = catalog.node_name(node);
        let failure = Some(match reports.contains_key(&node) {
            true => format!(
                "node {name} does not have the stream: it has restarted, or the client is gone"
            ),
            false => format!("node {name}, which has the stream, does not answer"),
        });
        let fence = job.fence;
        survey.steps.push(JobCommand::End {
            job: id,
            fence,
            failure,
        });
    }
}
