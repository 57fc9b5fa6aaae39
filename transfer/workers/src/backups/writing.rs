//! Writes a backup, and applies its schedule's keep rules.

use super::attempt::Attempt;
use super::yielding::{Pacer, YieldingImage};
use super::{keep_rules, upkeep};
use crate::repositories::peers;
use crate::transfers::reading::ImageReader;
use isthmus_advice::backups::view::saved_schedules;
use isthmus_advice::{descriptions, kvdb_recovery};
use isthmus_api::size;
use isthmus_catalog::{BackupTask, Catalog, Level, TaskFindings, TaskResult};
use isthmus_control::schedules::Calendar;
use isthmus_control::schedules::subjects;
use isthmus_mutation::Mutation;
use isthmus_repository::{BackupRequest, BackupVolume, Error, Parent, Set};
use isthmus_runtime::now_ms;
use isthmus_transfer::{SnapshotIdentity, VolumeDescription};
use ring::digest::{SHA256, digest};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// kvdb's snapshot in each backup, as `domain-ctl kvdb snapshot save` writes it.
const KVDB_FILE: &str = "kvdb.json";
/// The operator names the repositories of VolSync's users so. They own those, and must learn nothing of the rest of the cluster.
const TENANTS_PREFIX: &str = "volsync-";

/// A backup without a schedule is paced as if it had at most this interval, because somebody waits for it.
const MANUAL_INTERVAL_MS_MAX: u64 = 20 * 60_000;
const VOLUME_RANGES_MAX: usize = 256;
const BEING_RESTORED: &str = "it was being restored";

pub async fn run(
    attempt: &Attempt,
    task: &BackupTask,
    findings: &mut TaskFindings,
) -> Result<TaskResult, Error> {
    let (repository, settings) = (&attempt.repository, &attempt.known.settings);
    attempt.limit(task.bytes_per_second_max.or(settings.bytes_per_second_max));
    (peers::check_folder(&attempt.own, (repository, &settings.url), false).await)
        .map_err(Error::Invalid)?;
    upkeep::spare_vanished(attempt, &repository.list().await?.backups).await?;
    let pacer = Pacer::new(&attempt.own, &attempt.meter, reading_time(attempt, task));
    let request = request(attempt, task, &pacer);
    let request = request.ok_or_else(|| Error::Invalid("the job's snapshot is gone".to_owned()))?;
    // `--limit none` asks for full speed.
    let is_yielding = task.bytes_per_second_max != Some(0);
    let backup = tokio::select! {
        biased;
        backup = repository.backup(request, &attempt.meter) => backup?,
        never = pacer.follow(&attempt.own), if is_yielding => match never {},
    };
    let summary = format!(
        "read {}, stored {}",
        size::format(backup.read_bytes),
        size::format(backup.stored_bytes)
    );
    let listing = repository.list().await?;
    let mut result = upkeep::result_with(attempt, summary, &listing);
    if let Some(damage) = attempt.meter.damage() {
        result
            .summary
            .push_str(&format!("; older backups may not restore: {}", damage.text));
    }
    if let Err(error) = keep_rules::apply(attempt, &backup, listing.backups, &mut result).await {
        result.failure = Some(format!(
            "backup {:.8} is written, but the keep rules were not applied: {error}",
            backup.id
        ));
    }
    if let Some(why) = backup.left_out.values().find(|it| *it != BEING_RESTORED) {
        let names = Vec::from_iter(backup.left_out.keys().map(String::as_str)).join(", ");
        result.failure = Some(format!(
            "backup {:.8} is partial: it has {} of {} volumes, and lacks {names:.150}: {why}",
            backup.id,
            backup.volumes.len(),
            task.volumes.len()
        ));
        findings.left_out = task
            .volumes
            .iter()
            .copied()
            .filter(|id| backup.volumes.iter().all(|it| it.id != id.0))
            .collect();
    }
    result.backup = Some(backup.id);
    Ok(result)
}

fn request(
    attempt: &Attempt,
    task: &BackupTask,
    pacer: &Arc<Pacer>,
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
            description: VolumeDescription {
                identity: catalog.identity(volume).map(|it| it.to_string()),
                restored_from: catalog
                    .volumes
                    .get(&volume)?
                    .restored_from
                    .map(|it| it.to_string()),
                ..descriptions::describe(catalog, volume, bytes)?
            },
            image: YieldingImage {
                image: ImageReader::new(Arc::clone(&attempt.own), volume, id, bytes)
                    .without_absent_replicas(),
                pacer: Arc::clone(pacer),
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
    let later_times = task.volumes.iter().filter_map(|id| {
        let time_ms = *catalog
            .snapshots
            .get(&task.snapshot?)?
            .later_times
            .get(id)?;
        Some((catalog.volumes.get(id)?.name.clone(), time_ms))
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
            None => format!(
                "{}-{}-{time_ms}{}",
                writer.token,
                attempt.job.0,
                token_suffix(attempt, task)?
            ),
        },
        time_ms,
        later_times_ms: later_times.collect(),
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
        cluster_volumes: Some(volume_ranges(catalog))
            .filter(|it| is_own && it.len() <= VOLUME_RANGES_MAX)
            .unwrap_or_default(),
        is_compatible: catalog.level < Level::FOURTH,
        staged: task.files.as_ref().map(|it| it.id.clone()),
        volumes: volumes.collect::<Option<_>>()?,
        left_out: skipped(attempt, task).unwrap_or_default(),
        schedules: serde_json::to_value(schedules.unwrap_or_default()).ok()?,
        files: Vec::from_iter(saved.map(|it| (KVDB_FILE.to_owned(), it.into()))),
    })
}

/// The volumes that the schedule has skipped. A restore must not conclude that they have left the group.
fn skipped(attempt: &Attempt, task: &BackupTask) -> Option<BTreeMap<String, String>> {
    let catalog = &attempt.catalog;
    let schedule = catalog.schedules.get(task.schedule.as_ref()?)?;
    if catalog.level < Level::FOURTH || catalog.volumes.get(task.volumes.first()?)?.is_standby {
        return None;
    }
    let selected = subjects::find(catalog, &schedule.plan.subjects)
        .ok()?
        .volumes;
    // The backup drops each volume whose name is listed, and a new volume may have the name of a deleted one in this task (I21).
    let own = task.volumes.iter().filter_map(|it| catalog.volumes.get(it));
    let own_names = BTreeSet::from_iter(own.map(|it| &it.name));
    let others = selected
        .iter()
        .map(|it| &catalog.volumes[it])
        .filter(|it| !own_names.contains(&it.name));
    // The restore may have ended since.
    let restored =
        others.filter(|it| !it.is_standby && (it.restore.is_some() || it.last_restore.is_some()));
    Some(
        restored
            .map(|it| (it.name.clone(), BEING_RESTORED.to_owned()))
            .collect(),
    )
}

/// A cluster whose machines were all rolled back uses its job numbers again, and may cut a snapshot again with the same date and other
/// data. Such a job must not take the earlier backup for its own.
fn token_suffix(attempt: &Attempt, task: &BackupTask) -> Option<String> {
    if Mutation::ReuseBackupToken.is_on() {
        return Some(String::new());
    }
    let snapshot = task
        .snapshot
        .and_then(|it| attempt.catalog.snapshots.get(&it));
    let cuts = task
        .volumes
        .iter()
        .filter_map(|it| Some(snapshot?.members.get(it)?.cut?.position));
    let named = serde_json::to_vec(&(attempt.record.begun_ms, Vec::from_iter(cuts))).ok()?;
    let hash = u64::from_le_bytes(*digest(&SHA256, &named).as_ref().first_chunk()?);
    Some(format!("-{hash:016x}"))
}

fn volume_ranges(catalog: &Catalog) -> Vec<[u64; 2]> {
    let ids = Vec::from_iter(catalog.volumes.live().map(|(id, _)| id.0));
    ids.chunk_by(|id, next| id + 1 == *next)
        .map(|it| [it[0], it[it.len() - 1]])
        .collect()
}

/// The time that is left for reading. A backup is to end within half its interval, so its reads get the first third.
fn reading_time(attempt: &Attempt, task: &BackupTask) -> Duration {
    let (catalog, begun_ms) = (&attempt.catalog, attempt.record.begun_ms);
    let plan = task
        .schedule
        .as_ref()
        .and_then(|it| catalog.schedules.get(it))
        .map(|it| &it.plan);
    let next_ms = plan.and_then(|it| {
        Calendar::new(&it.pace, &it.time_zone)
            .ok()?
            .next_after(begun_ms)
    });
    let earlier = task
        .volumes
        .iter()
        .filter_map(|it| attempt.known.volumes.get(it)?.newest.as_ref());
    let since_ms = earlier
        .map(|it| begun_ms.saturating_sub(it.at_ms))
        .fold(MANUAL_INTERVAL_MS_MAX, u64::min);
    let interval_ms = next_ms.map_or(since_ms, |it| it - begun_ms);
    Duration::from_millis((interval_ms / 3).saturating_sub(now_ms().saturating_sub(begun_ms)))
}
