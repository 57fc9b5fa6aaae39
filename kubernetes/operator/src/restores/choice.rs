//! Finds the backup that a restore names. The repository is the only list, so an empty cluster needs no ApplicationBackup.

use super::record::{Halt, Record};
use crate::backups::stored::{self, Stored};
use crate::events::some_of;
use crate::site::namespace_of;
use isthmus_api::{Job, JobState};
use isthmus_resources::backup::Outcome;
use isthmus_resources::migration::MigrationStage;
use isthmus_resources::restore::LATEST;
use isthmus_resources::{ApplicationBackup, ApplicationRestore, Error};
use std::collections::BTreeSet;

/// A shorter prefix of an ID could be a mistyped name.
const ID_CHARACTERS_MIN: usize = 8;

/// The backup to restore now.
pub async fn choose(record: &Record<'_>, repository: &str, jobs: &[Job]) -> Result<Stored, Halt> {
    let ApplicationRestore { spec, status, .. } = &record.restore;
    // A standby finishes one backup before it turns to the next, however fast they come.
    let has_filled = status.volumes_from.is_empty()
        && jobs.last().is_some_and(|it| {
            it.state == JobState::Succeeded
                && it.is_for(&record.owner().with_task(&status.backup_path))
        });
    let is_fixed = status.committed
        || !record.is_standby()
        || (record.is_passive() && status.stage == MigrationStage::Volumes && has_filled);
    // In this order, the list has a backup that has just ended.
    let id = id_of_object(record, spec.backup_name.trim()).await?;
    let mut backups = stored::list(record.site, repository).await?;
    // The keep rules may have deleted it meanwhile.
    let is_fixed = is_fixed
        && (!record.is_passive() || backups.iter().any(|it| it.backup.id == status.backup_path));
    let name = match spec.backup_name.trim() {
        _ if is_fixed && !status.backup_path.is_empty() => status.backup_path.clone(),
        "" if !spec.sync_restore_with_new_backups => {
            return Err(Halt::Ended(
                "backupName is empty; name a backup, or use latest".to_owned(),
            ));
        }
        "" | LATEST => return Ok(latest(&record.restore, backups)?),
        name => id.unwrap_or_else(|| name.to_owned()),
    };
    let newest = Vec::from_iter(backups.iter().rev().map(|it| it.name.clone()));
    backups.retain(|it| {
        it.name == name || (name.len() >= ID_CHARACTERS_MIN && it.backup.id.starts_with(&name))
    });
    prefer_own_namespace(&record.restore, &mut backups);
    let why = match backups.len() {
        1 => return Ok(backups.remove(0)),
        0 if newest.is_empty() => "no application backup; check its path".to_owned(),
        0 => format!("no backup {name:.260}; its newest are {}", some_of(&newest)),
        _ => {
            let ids = Vec::from_iter(
                backups
                    .iter()
                    .rev()
                    .map(|it| format!("{:.8} of {}", it.backup.id, it.time())),
            );
            format!(
                "several backups {name}; set backupName to one of these IDs: {}",
                some_of(&ids)
            )
        }
    };
    Err(Error::Refused(format!("BackupLocation {} has {why}", spec.backup_location)).into())
}

/// The ID of the ApplicationBackup of this name, if there is one.
async fn id_of_object(record: &Record<'_>, name: &str) -> Result<Option<String>, Halt> {
    if name == LATEST || crate::names::check_name("backupName", name).is_err() {
        return Ok(None);
    }
    let objects = record
        .site
        .cluster
        .within::<ApplicationBackup>(&namespace_of(&record.restore));
    match objects
        .get_opt(name)
        .await
        .map_err(Error::from)?
        .map(|it| it.status)
    {
        None => Ok(None),
        Some(it) if it.stage != MigrationStage::Final => Err(Halt::Waiting(format!(
            "ApplicationBackup {name} has not ended"
        ))),
        Some(it) if it.status == Outcome::Failed => Err(Error::Refused(format!(
            "ApplicationBackup {name} has failed: {}",
            it.reason
        ))
        .into()),
        Some(it) => Ok(Some(it.backup_path)),
    }
}

fn latest(restore: &ApplicationRestore, mut backups: Vec<Stored>) -> Result<Stored, Error> {
    let ApplicationRestore { spec, status, .. } = restore;
    let refused =
        |why: String| Error::Refused(format!("BackupLocation {} has {why}", spec.backup_location));
    let schedule = [&spec.backup_schedule, &status.backup_schedule]
        .into_iter()
        .find(|it| !it.is_empty());
    backups.retain(|it| {
        schedule.is_none_or(|name| it.schedule == *name || it.backup.set.as_ref() == Some(name))
    });
    prefer_own_namespace(restore, &mut backups);
    let sets = Vec::from_iter(BTreeSet::from_iter(
        backups.iter().filter_map(|it| it.backup.set.clone()),
    ));
    if sets.len() > 1 {
        return Err(refused(format!(
            "backups of several schedules; set backupSchedule to one of {}",
            some_of(&sets)
        )));
    }
    let has_last = backups.iter().any(|it| it.backup.id == status.backup_path);
    // The sequence orders a set whatever its writers' clocks say. It is 0 for a backup by hand, which may be of another application.
    let newest = backups
        .into_iter()
        .max_by_key(|it| (it.backup.sequence, it.backup.time_ms));
    let of = schedule
        .map(|it| format!(" of schedule {it:.260}"))
        .unwrap_or_default();
    let newest = newest.ok_or_else(|| refused(format!("no application backup{of}")))?;
    if !has_last && Some(newest.time()) < status.backup_timestamp {
        return Err(refused(format!(
            "lost backup {}; to go back to an older one, set backupName to {}",
            status.backup_name, newest.name
        )));
    }
    Ok(newest)
}

fn prefer_own_namespace(restore: &ApplicationRestore, backups: &mut Vec<Stored>) {
    let own = namespace_of(restore);
    if backups.iter().any(|it| it.namespace == own) {
        backups.retain(|it| it.namespace == own);
    }
}
