//! Writes a backup, and applies its schedule's keep rules.

use super::attempt::{Attempt, confirmed};
use super::upkeep;
use super::yielding::{Load, YieldingImage};
use crate::repositories::{peers, writers};
use crate::transfers::reading::ImageReader;
use isthmus_advice::backups::view::saved_schedules;
use isthmus_advice::{descriptions, kvdb_recovery};
use isthmus_api::size;
use isthmus_catalog::{BackupTask, TaskResult};
use isthmus_control::schedules::{Calendar, retention};
use isthmus_repository::{Backup, BackupRequest, BackupVolume, Error, Parent, Set};
use isthmus_transfer::SnapshotIdentity;
use std::sync::Arc;

/// kvdb's snapshot in each backup, as `domain-ctl kvdb snapshot save` writes it.
const KVDB_FILE: &str = "kvdb.json";
/// The operator names the repositories of VolSync's users so. They own those, and must learn nothing of the rest of the cluster.
const TENANTS_PREFIX: &str = "volsync-";

pub async fn run(attempt: &Attempt, task: &BackupTask) -> Result<TaskResult, Error> {
    let (repository, settings) = (&attempt.repository, &attempt.known.settings);
    attempt.limit(task.bytes_per_second_max.or(settings.bytes_per_second_max));
    (peers::check_folder(&attempt.own, (repository, &settings.url), false).await)
        .map_err(Error::Invalid)?;
    let load = Load::default();
    let request = request(attempt, task, &load);
    let request = request.ok_or_else(|| Error::Invalid("the job's snapshot is gone".to_owned()))?;
    // `--limit none` asks for full speed.
    let is_yielding = task.bytes_per_second_max != Some(0);
    let backup = tokio::select! {
        biased;
        backup = repository.backup(request, &attempt.meter) => backup?,
        never = load.follow(&attempt.own), if is_yielding => match never {},
    };
    let summary = format!(
        "read {}, stored {}",
        size::format(backup.read_bytes),
        size::format(backup.stored_bytes)
    );
    let backups = repository.list().await?.backups;
    let mut result = upkeep::result_with(attempt, summary, &backups);
    match apply_keep_rules(attempt, &backup, backups).await {
        Ok(0) => {}
        Ok(count) => {
            result
                .summary
                .push_str(&format!("; its keep rules deleted {count}"));
            result.has_forgotten = true;
        }
        Err(error) => {
            result.failure = Some(format!(
                "backup {:.8} is written, but the keep rules were not applied: {error}",
                backup.id
            ));
        }
    }
    result.backup = Some(backup.id);
    Ok(result)
}

fn request(
    attempt: &Attempt,
    task: &BackupTask,
    load: &Load,
) -> Option<BackupRequest<YieldingImage<ImageReader>>> {
    let (catalog, writer) = (&attempt.catalog, attempt.writer(None));
    let (snapshot_id, time_ms) = match task.snapshot {
        Some(id) => (id.0, catalog.snapshots.get(&id)?.created_ms),
        None => (0, attempt.record.begun_ms),
    };
    let volumes = task.volumes.iter().map(|&volume| {
        let id = task.snapshot?;
        let bytes = catalog.snapshots.get(&id)?.members.get(&volume)?.cut?.bytes;
        let base = catalog.backup_base(&attempt.name, volume);
        Some(BackupVolume {
            description: descriptions::describe(catalog, volume, bytes)?,
            image: YieldingImage {
                image: ImageReader::new(Arc::clone(&attempt.own), volume, id, bytes),
                load: load.clone(),
                origin: attempt.own.since,
            },
            parent: base
                .filter(|(_, base)| *base < id)
                .map(|(backup, base)| Parent {
                    backup_id: backup.id.clone(),
                    base_snapshot_id: base.0,
                    time_ms: backup.at_ms,
                }),
        })
    });
    let is_own = task.files.is_none() && !attempt.name.starts_with(TENANTS_PREFIX);
    let schedules = is_own.then(|| saved_schedules(catalog, &attempt.name));
    // A catalog that is too large to be saved must not stop the volumes' backup.
    let saved = is_own
        .then(|| kvdb_recovery::save(catalog, true, time_ms).ok())
        .flatten();
    let saved = saved.and_then(|it| serde_json::to_vec(&it).ok());
    let client_set = task.client_set().map(|(name, client)| Set {
        name: name.clone(),
        writer: attempt.writer(Some(client)),
    });
    Some(BackupRequest {
        token: match &task.files {
            // A client that repeats its request gets the same backup, although the staged files are gone.
            Some(files) => serde_json::json!([files.id, files.set, snapshot_id]).to_string(),
            // A cluster whose machines were all rolled back uses its job numbers again.
            None => format!("{}-{}-{time_ms}", writer.token, attempt.job.0),
        },
        time_ms,
        begun_ms: attempt.record.begun_ms,
        cluster_name: catalog.cluster_name.clone(),
        snapshot: SnapshotIdentity {
            cluster_id: catalog.cluster_id,
            lineage: catalog.lineage.0.clone(),
            snapshot_id,
        },
        snapshot_name: task.snapshot_name.clone(),
        set: task
            .schedule
            .clone()
            .map(|name| Set { name, writer })
            .or(client_set),
        staged: task.files.as_ref().map(|it| it.id.clone()),
        volumes: volumes.collect::<Option<_>>()?,
        schedules: serde_json::to_value(schedules.unwrap_or_default()).ok()?,
        files: Vec::from_iter(saved.map(|it| (KVDB_FILE.to_owned(), it.into()))),
    })
}

/// Returns how many backups were deleted. `newest` never is, even if a clock has gone back.
async fn apply_keep_rules(
    attempt: &Attempt,
    newest: &Backup,
    mut backups: Vec<Backup>,
) -> Result<usize, Error> {
    let Some(set) = newest.set.as_ref().filter(|it| !writers::is_client_set(it)) else {
        return Ok(0);
    };
    // The rules may have changed while the backup ran, and restores may have begun.
    let catalog = confirmed(&attempt.own).await?;
    let schedule = catalog.schedules.get(set).filter(|it| {
        !it.is_suspended
            && it.plan.repository() == Some(&attempt.name)
            && catalog.fenced_job(attempt.job.0, attempt.job.1).is_ok()
    });
    let Some(schedule) = schedule else {
        return Ok(0);
    };
    let calendar =
        Calendar::new(&schedule.plan.pace, &schedule.plan.time_zone).map_err(Error::Invalid)?;
    backups.retain(|it| {
        it.set == newest.set
            && it.id != newest.id
            && (schedule.has_adopted_set || it.time_ms.max(it.begun_ms) >= schedule.created_ms)
    });
    backups.push(newest.clone());
    // A new volume may have the name of a deleted one, and after a rollback its id.
    let series = backups.iter().map(|backup| {
        let volumes = backup.volumes.iter();
        let volumes = volumes.map(|it| (backup.snapshot.cluster_id, it.id, &it.name));
        (backup.time_ms, volumes.collect())
    });
    let surplus =
        retention::surplus_backups(schedule.plan.keep(), &calendar, &Vec::from_iter(series));
    let mut ids = Vec::from_iter(surplus.into_iter().map(|at| backups[at].id.clone()));
    ids.retain(|id| catalog.restore_from(id).is_none());
    if !ids.is_empty() {
        attempt
            .repository
            .forget(&ids, &attempt.writer(None))
            .await?;
    }
    Ok(ids.len())
}
