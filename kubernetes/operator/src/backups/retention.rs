//! Applies a policy's `retain` to the backups in a schedule's set, whichever cluster wrote them.
//!
//! It counts stored backups, so a failed run pushes out none. The last complete backup of each policy type always stays.

use super::stored::{self, Stored};
use super::{deletion, sets};
use crate::schedules::runs::surplus;
use crate::site::{Site, namespace_of};
use isthmus_resources::backup::{Disposal, SCHEDULE_NAME};
use isthmus_resources::cluster::{edit_status, list};
use isthmus_resources::migration::MigrationState;
use isthmus_resources::policy::Pace;
use isthmus_resources::schedule::Run;
use isthmus_resources::{ApplicationBackup, ApplicationBackupSchedule, Error, marks};
use kube::ResourceExt;
use std::collections::BTreeSet;

/// Stored backups that one check deletes itself, so that a long backlog delays no run.
const DELETIONS_MAX: usize = 8;

/// Deletes expired backups and old runs. Returns false if some are left for the next check.
pub async fn apply(
    site: &Site,
    schedule: &ApplicationBackupSchedule,
    repository: &str,
    paces: &[Pace],
) -> Result<bool, Error> {
    let (namespace, name) = (namespace_of(schedule), schedule.name_any());
    // In this order, a backup that a finalizer deletes meanwhile is not deleted twice.
    let objects = list(&site.cluster.within::<ApplicationBackup>(&namespace)).await?;
    let mut kept = stored::list(site, repository).await?;
    kept.retain(|it| it.backup.set == Some(sets::name(&namespace, &name)));
    let (mut expired, mut old) = (Vec::new(), BTreeSet::new());
    for pace in paces {
        let key = pace.rhythm.key();
        let written = Vec::from_iter(kept.iter().filter(|it| it.policy_type == key).map(as_run));
        let ids = BTreeSet::from_iter(surplus(&written, pace.retain));
        expired.extend(kept.extract_if(.., |it| ids.contains(it.backup.id.as_str())));
        if let Some(runs) = schedule.status.items.get(key) {
            old.extend(surplus(runs, pace.retain));
        }
    }
    old.retain(|name| kept.iter().all(|it| it.name != *name));

    let template = &schedule.spec.template.spec;
    let keeps_data = template.reclaim_policy == Disposal::Retain;
    for object in &objects {
        let is_old = old.contains(object.name_any().as_str())
            && marks::get(object, SCHEDULE_NAME) == Some(&name);
        // A user has changed this one backup's policy.
        let is_pinned = !keeps_data && object.spec.reclaim_policy == Disposal::Retain;
        if !is_pinned && (is_old || expired.iter().any(|it| it.is_from(object))) {
            deletion::request(site, object).await?;
        }
    }
    let api = site.cluster.within::<ApplicationBackupSchedule>(&namespace);
    edit_status(&api, &name, |it| {
        for runs in it.status.items.values_mut() {
            runs.retain(|run| !old.contains(run.name.as_str()));
        }
    })
    .await?;
    expired.retain(|it| !keeps_data && !objects.iter().any(|object| it.is_from(object)));
    for orphan in expired.iter().take(DELETIONS_MAX) {
        stored::delete(site, schedule, &template.backup_location, orphan).await?;
    }
    Ok(expired.len() <= DELETIONS_MAX)
}

fn as_run(stored: &Stored) -> Run {
    Run {
        name: stored.backup.id.clone(),
        status: match stored.is_partial {
            true => MigrationState::PartialSuccess,
            false => MigrationState::Successful,
        },
        ..Run::default()
    }
}
