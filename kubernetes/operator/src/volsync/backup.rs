//! A ReplicationSource with `isthmus.dev/restic`: a held snapshot, its backup, the keep rules, and now and then a prune.

use super::object::{self, time_of_ms};
use super::repository::{self, Reference};
use super::retention::Retention;
use super::step::{Halt, Run, Step, Synced};
use super::{jobs, names, snapshots, tenancy};
use crate::jobs::described;
use isthmus_api::{
    Backup, BackupQuery, CreateBackup, JobState, PruneRepository, WorkOwner, endpoints,
};
use isthmus_resources::Error;
use jiff::tz::TimeZone;

const HOLD_TAG: &str = "volsync";
const PRUNE_INTERVAL_DAYS: u16 = 7;
const LAST_PRUNED: &str = "lastPruned";

/// Takes the sync a step further.
pub async fn sync(step: &mut Step<'_>, run: &Run) -> Result<Synced, Halt> {
    let mut parameters = step.parameters();
    let reference = Reference::read(&mut parameters)?;
    let retention = Retention::read(&mut parameters)?;
    let prune_days = parameters.number("pruneIntervalDays", 0..=u16::MAX)?;
    parameters.finish()?;

    let repository = repository::open(step, &reference).await?;
    let snapshot = own_snapshots(step) + &names::stamp(run.start);
    let owner = step
        .work_owner()
        .with_task(&format!("{snapshot} to {repository}"));
    // In this order, a backup that completes meanwhile is not begun again.
    let job = jobs::ended(step, &owner).await?;
    let mut backups = repository::backups(step, &repository).await?;
    let series = names::series(&step.namespace, &step.owner.name);
    backups.retain(|it| it.snapshot.starts_with(&series));
    let Some(backup) = backups.iter().find(|it| it.snapshot == snapshot) else {
        if let Err(failure) = jobs::report_failure(step, job.as_ref()) {
            // The snapshot may have a bad block, so the next attempt takes a new one.
            clean_up(step).await?;
            return Err(failure);
        }
        let volume = tenancy::volume(step).await?;
        snapshots::take(step, &snapshot, &volume).await?;
        snapshots::hold(&step.site.storage, &snapshot, HOLD_TAG, &step.work_owner()).await?;
        let wanted = CreateBackup {
            repository,
            snapshot: Some(snapshot),
            reason: owner.reason(),
            ..CreateBackup::default()
        };
        let begun = step
            .site
            .storage
            .call(endpoints::create_backup(&wanted).owned_by(&owner))
            .await?;
        return Err(Halt::Waiting(described(&begun.job)));
    };

    // A store that refuses deletions must not stop further backups, so these only warn.
    let mut warning = forget(step, &owner, &retention, &backups, backup).await?;
    if warning.is_none() {
        let days = prune_days.unwrap_or(PRUNE_INTERVAL_DAYS);
        warning = prune(step, &owner, &repository, days).await?;
    }
    match warning {
        Some(text) => step.note("warning", step.redacted(&text)),
        None => step.forget("warning"),
    }
    step.note("backup", &backup.id);
    Ok(Synced {
        point_time: Some(time_of_ms(backup.time_ms)),
        summary: format!(
            "backup {:.8}: read {} bytes, stored {}",
            backup.id, backup.read_bytes, backup.stored_bytes
        ),
    })
}

/// Releases the source's snapshots. The storage keeps the newest one as the base of the next backup.
pub async fn clean_up(step: &Step<'_>) -> Result<(), Error> {
    let (storage, prefix) = (&step.site.storage, own_snapshots(step));
    for snapshot in snapshots::all(storage).await? {
        if snapshot.name.starts_with(&prefix) {
            snapshots::release(storage, &snapshot, HOLD_TAG).await?;
            snapshots::delete_unheld(storage, &snapshot.name, &step.reason()).await?;
        }
    }
    Ok(())
}

fn own_snapshots(step: &Step<'_>) -> String {
    names::snapshots_of(&step.namespace, &step.owner.name, &step.owner.uid)
}

/// Deletes the series' backups that no rule keeps, one at a time. Returns what went wrong, if anything did.
async fn forget(
    step: &Step<'_>,
    sync: &WorkOwner,
    retention: &Retention,
    series: &[Backup],
    written: &Backup,
) -> Result<Option<String>, Halt> {
    let owner = sync.with_task("keep rules");
    let job = jobs::ended(step, &owner).await?;
    if let Some(failed) = job.as_ref().filter(|it| it.state != JobState::Succeeded) {
        return Ok(Some(described(failed)));
    }
    // Another cluster with a wrong clock may have written a newer one, from which the rules must not count.
    let older = series.iter().take_while(|it| it.time_ms <= written.time_ms);
    let times = Vec::from_iter(older.map(|it| time_of_ms(it.time_ms)));
    let surplus = retention.surplus(&times, &TimeZone::system());
    let Some(place) = surplus.into_iter().find(|it| series[*it].id != written.id) else {
        return Ok(None);
    };
    let query = BackupQuery {
        repository: Some(written.repository.clone()),
        writer: None,
        reason: owner.reason(),
    };
    let id = &series[place].id;
    match step
        .site
        .storage
        .call(endpoints::delete_backup(id, &query).owned_by(&owner))
        .await
    {
        Ok(begun) => Err(Halt::Waiting(described(&begun.job))),
        Err(Error::Refused(why)) => {
            let listed = repository::backups(step, &written.repository).await?;
            match listed.iter().any(|it| it.id == *id) {
                true => Ok(Some(why)),
                // The last job has deleted it after `series` was listed.
                false => Err(Halt::Waiting("the keep rules are being applied".to_owned())),
            }
        }
        Err(error) => Err(error.into()),
    }
}

/// Prunes the repository if that is due. Returns what went wrong, if anything did.
async fn prune(
    step: &mut Step<'_>,
    sync: &WorkOwner,
    repository: &str,
    interval_days: u16,
) -> Result<Option<String>, Halt> {
    let last = object::time(step.noted(LAST_PRUNED).as_deref()).unwrap_or(step.created);
    if step.now.duration_since(last).as_hours() < i64::from(interval_days) * 24 {
        return Ok(None);
    }
    let owner = sync.with_task("prune");
    match jobs::ended(step, &owner).await? {
        Some(job) if job.state == JobState::Succeeded => {
            step.note(LAST_PRUNED, step.now);
            Ok(None)
        }
        Some(failed) => Ok(Some(described(&failed))),
        None => {
            let reason = owner.reason();
            let request = endpoints::prune_repository(repository, &PruneRepository { reason });
            match step.site.storage.call(request.owned_by(&owner)).await {
                Ok(begun) => Err(Halt::Waiting(described(&begun.job))),
                Err(Error::Refused(why)) => Ok(Some(why)),
                Err(error) => Err(error.into()),
            }
        }
    }
}
