//! A restore whose content comes from outside. Its worker moves the bytes and commits the steps; here it is chosen and observed.

use super::survey::{Survey, transfer};
use super::{repository, restore, streams};
use crate::report::{Progress, Reports};
use isthmus_catalog::{Catalog, Intake, IntakeSource, JobId, JobRecord};

/// The survey of an intake that is not being undone.
pub(super) fn survey(
    catalog: &Catalog,
    reports: &Reports,
    (id, job): (JobId, &JobRecord),
    intake: &Intake,
) -> Survey {
    let mut survey = Survey::unchanged(job);
    let said = transfer(reports, id, job);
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
    if let Some(name) = stranded_volume(catalog, intake) {
        let failure = Some(format!(
            "only an inactive site has the new volume {name}; restore it again"
        ));
        survey.steps.push(isthmus_catalog::JobCommand::End {
            job: id,
            fence: job.fence,
            failure,
        });
        return survey;
    }
    if intake.is_finished {
        return survey;
    }
    let records = intake
        .volumes
        .keys()
        .filter_map(|id| catalog.volumes.get(id));
    let is_full = |node: &&isthmus_engine::NodeId| {
        catalog.in_active_domain(**node)
            && (reports.get(node).and_then(|it| it.space))
                .is_some_and(super::flatten::is_nearly_used_up)
    };
    if let Some(node) = records.flat_map(|it| &it.replicas).find(is_full) {
        let failure = Some(format!(
            "the disk of {} is nearly full",
            catalog.node_name(*node)
        ));
        survey.steps.push(isthmus_catalog::JobCommand::End {
            job: id,
            fence: job.fence,
            failure,
        });
        return survey;
    }
    survey.is_obstructed |= said.is_some_and(|it| it.obstacle.is_some());
    let key = match &intake.source {
        IntakeSource::Backup { repository, .. } => repository::key_of(catalog, repository),
        IntakeSource::Peer { protection, .. } => peer_key(catalog, protection),
        IntakeSource::Stream { .. } => {
            streams::fail_if_orphaned(catalog, reports, (id, job), &mut survey);
            return survey;
        }
    };
    // At a primary, the writes cross the link once.
    let elsewhere = |node| {
        let primaries = (intake.volumes.keys()).map(|id| catalog.volumes.get(id)?.primary);
        primaries
            .filter(|it| it.is_none_or(|it| it.node != node))
            .count()
    };
    let chosen = repository::choose_worker(catalog, reports, (job, key), elsewhere);
    survey.is_obstructed |= chosen.is_err();
    survey.worker = chosen.map_or_else(|it| it.awaited_worker(), Some);
    survey
}

/// A volume that a restore from a backup has created, and that an accepted loss has left without a replica. Its site may never return.
fn stranded_volume<'a>(catalog: &'a Catalog, intake: &Intake) -> Option<&'a str> {
    let is_restore = matches!(intake.source, IntakeSource::Backup { .. });
    let mut parts = intake.volumes.iter();
    parts.find_map(|(id, part)| {
        let volume = catalog
            .volumes
            .get(id)
            .filter(|_| is_restore && part.is_new)?;
        let is_stranded = !volume.in_sync.is_empty()
            && !volume
                .in_sync
                .iter()
                .any(|it| catalog.in_active_domain(it.node));
        is_stranded.then_some(volume.name.as_str())
    })
}

/// The id of the key to the token for the protection's peer.
fn peer_key(catalog: &Catalog, protection: &str) -> Option<u64> {
    let (_, peer) = catalog
        .far
        .peer_with_id(catalog.far.protections.get(protection)?.peer)?;
    Some(peer.pairing.token.key)
}
