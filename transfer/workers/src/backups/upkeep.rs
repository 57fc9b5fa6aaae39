//! Checking and pruning a repository, deleting a backup, and taking a backup set over.

use super::attempt::{Attempt, Worker, confirmed};
use crate::repositories::health::vanished;
use crate::repositories::writers::is_client_set;
use isthmus_api::{PruneRepository, size};
use isthmus_catalog::{
    BackupPoint, Level, RepositoryTask, TaskFindings, TaskResult, VolumeIdentity,
};
use isthmus_engine::VolumeId;
use isthmus_mutation::Mutation;
use isthmus_repository::{Backup, CheckReport, Error, Listing, ranges_in_words};
use isthmus_transfer::VolumeDescription;
use std::collections::BTreeMap;

/// Volumes whose newest backup one job corrects, so that its command stays small. A later job corrects the rest.
const MISSING_MAX: usize = 1024;
/// Ranges of one volume that a message names.
const RANGES_MAX: usize = 4;

pub async fn check(
    attempt: &Attempt,
    read_per_mille: u16,
    findings: &mut TaskFindings,
) -> Result<TaskResult, Error> {
    attempt.limit(attempt.known.settings.bytes_per_second_max);
    // The store may have refused the marks of that damage, and a sample would then miss it.
    let may_lack_marks = attempt.catalog.level < Level::FOURTH && attempt.known.damage().is_some();
    let read_per_mille = if may_lack_marks { 1000 } else { read_per_mille };
    let mut report = attempt
        .repository
        .check(read_per_mille.into(), &attempt.meter)
        .await?;
    if Mutation::HideDamage.is_on() {
        report = CheckReport::default();
    }
    for damage in &report.damage {
        let ranges = ranges_in_words(&damage.ranges, usize::MAX);
        tracing::warn!(
            repository = attempt.name,
            backup = damage.backup_id,
            volume = damage.volume,
            ranges,
            "a backup is damaged"
        );
    }
    for problem in &report.problems {
        tracing::warn!(
            repository = attempt.name,
            problem,
            "a repository is damaged"
        );
    }
    let mut summary = format!(
        "checked {} in {}, and read {} ({})",
        counted(report.backups, "backup"),
        counted(report.packs, "pack"),
        counted(report.read_packs, "pack"),
        size::format(report.read_bytes)
    );
    add_count(
        &mut summary,
        "packs whose index was rebuilt",
        report.reindexed_packs,
    );
    add_count(
        &mut summary,
        "backups that are gone, although Isthmus has not deleted them",
        report.absent_backups,
    );
    let backups = attempt.repository.list().await?.backups;
    // A check also works with read access alone.
    let _ = spare_vanished(attempt, &backups).await;
    let is_usable = |backup: &Backup, volume: VolumeId| {
        report
            .broken
            .get(&backup.id)
            .is_none_or(|it| it.as_ref().is_some_and(|it| !it.contains(&volume.0)))
    };
    let missing = missing(attempt, &backups, is_usable);
    let found = attempt
        .known
        .health
        .lost
        .iter()
        .filter_map(|(&volume, &at_ms)| {
            Some((
                volume,
                newest(attempt, &backups, volume, is_usable).filter(|it| it.at_ms >= at_ms)?,
            ))
        });
    findings.found = found.take(MISSING_MAX).collect();
    if report.broken.is_empty() && missing.is_empty() && !report.problems.is_empty() {
        report
            .problems
            .insert(0, "every backup can still be restored".to_owned());
    }
    // Other jobs may have deleted or replaced those backups meanwhile.
    let now = confirmed(&attempt.own).await?;
    for (volume, (id, left)) in &missing {
        let known = now
            .repositories
            .get(&attempt.name)
            .and_then(|it| it.volumes.get(volume)?.newest.as_ref());
        let is_lost = known.is_some_and(|it| {
            it.id == *id && left.as_ref().is_none_or(|left| left.at_ms < it.at_ms)
        });
        if is_lost
            && !report.broken.contains_key(id)
            && !now.is_deleting_backup(id)
            && let Some(record) = now.volumes.get(volume)
        {
            report.problems.push(format!(
                "backup {id:.8}, the newest of volume {}, is missing",
                record.name
            ));
        }
    }
    Ok(TaskResult {
        failure: damage(&report),
        summary,
        missing,
        ..TaskResult::default()
    })
}

/// The result of a check that can't open its repository: no backup in it counts.
pub fn unreadable(worker: &Worker, error: &Error) -> TaskResult {
    let catalog = worker.own.kvdb.catalog();
    // Below level 4, a later check could not bring them back.
    let record = catalog
        .repositories
        .get(&worker.repository)
        .filter(|_| catalog.level >= Level::FOURTH);
    let missing = record
        .iter()
        .flat_map(|it| &it.volumes)
        .filter_map(|(id, it)| Some((*id, (it.newest.clone()?.id, None))));
    TaskResult {
        failure: Some(error.to_string()),
        missing: missing.take(MISSING_MAX).collect(),
        ..TaskResult::default()
    }
}

pub async fn prune(attempt: &Attempt, findings: &mut TaskFindings) -> Result<TaskResult, Error> {
    attempt.limit(attempt.known.settings.bytes_per_second_max);
    spare_vanished(attempt, &attempt.repository.list().await?.backups).await?;
    let report = attempt.repository.prune(&attempt.meter).await?;
    if report.is_postponed {
        findings.is_postponed = attempt.catalog.level >= Level::FOURTH;
        let summary = format!(
            "{} for 30 days; put its files back, or run domain-ctl delete backup missing --repository {}",
            PruneRepository::POSTPONED,
            attempt.name
        );
        return result(attempt, summary).await;
    }
    let mut summary = format!(
        "deleted {} packs ({}), and kept {} ({})",
        report.deleted_packs,
        size::format(report.freed_bytes),
        report.kept_packs,
        size::format(report.kept_bytes)
    );
    add_count(
        &mut summary,
        "packs that were rewritten",
        report.repacked_packs,
    );
    add_count(
        &mut summary,
        "missing backups whose data stays for 30 days, or until domain-ctl delete backup missing",
        report.spared_backups,
    );
    add_count(
        &mut summary,
        "packs of unknown backups, which stay for 30 days, or until domain-ctl delete backup missing",
        report.held_packs,
    );
    if report.is_cut_short {
        summary.push_str("; the store is too full to rewrite more");
    }
    result(attempt, summary).await
}

pub async fn forget(
    attempt: &Attempt,
    backup: &str,
    client: Option<&str>,
) -> Result<TaskResult, Error> {
    let (repository, ids) = (&attempt.repository, [backup.to_owned()]);
    if backup == RepositoryTask::MISSING_BACKUPS {
        let summary = format!(
            "missing backups whose data the next prune deletes: {}; it also deletes any packs of unknown backups",
            repository.forget_missing(&attempt.meter).await?
        );
        return result(attempt, summary).await;
    }
    spare_vanished(attempt, &repository.list().await?.backups).await?;
    let set = match repository.find(backup).await {
        Err(Error::UnknownBackup(_) | Error::Unreadable { .. }) => None,
        found => found?.set,
    };
    match client.is_none() && set.as_deref().is_some_and(is_client_set) {
        // An administrator can't become this set's writer without stopping the client's schedule.
        true => repository.forget_unclaimed(&ids).await?,
        false => repository.forget(&ids, &attempt.writer(client)).await?,
    }
    let summary = format!(
        "domain-ctl prune repository {} frees its space",
        attempt.name
    );
    Ok(TaskResult {
        has_forgotten: client.is_some(),
        ..result(attempt, summary).await?
    })
}

pub async fn take_over(
    attempt: &Attempt,
    set: &str,
    client: Option<&str>,
) -> Result<TaskResult, Error> {
    let before = attempt.repository.set_writer(set).await?;
    attempt
        .repository
        .take_over(set, &attempt.writer(client))
        .await?;
    let summary = match before {
        Some(it) => format!("its writer was {}", it.description),
        None => "it had no writer".to_owned(),
    };
    Ok(TaskResult {
        summary,
        ..TaskResult::default()
    })
}

/// To be called before a job's result makes the catalog forget the backups that have vanished.
pub async fn spare_vanished(attempt: &Attempt, backups: &[Backup]) -> Result<(), Error> {
    let now = attempt.own.kvdb.catalog();
    for id in vanished(&attempt.catalog, &attempt.name, backups) {
        if !now.is_deleting_backup(id) {
            attempt.repository.spare(id).await?;
        }
    }
    Ok(())
}

pub async fn result(attempt: &Attempt, summary: String) -> Result<TaskResult, Error> {
    Ok(result_with(
        attempt,
        summary,
        &attempt.repository.list().await?,
    ))
}

/// A result that also corrects the catalog where a volume's newest backup is gone, whoever deleted it.
pub fn result_with(attempt: &Attempt, summary: String, listing: &Listing) -> TaskResult {
    // The last check has decided whether a damaged backup is still its volume's newest.
    let is_known = |it: &Backup, volume| {
        attempt
            .known
            .volumes
            .get(&volume)
            .and_then(|it| it.newest.as_ref())
            .is_some_and(|known| known.id == it.id)
    };
    let missing = missing(attempt, &listing.backups, |it, volume| {
        !it.is_damaged || is_known(it, volume)
    });
    if let Some((id, _)) = missing
        .values()
        .find(|it| listing.unreadable.contains(&it.0))
    {
        attempt
            .meter
            .note_damage(format!("backup {id:.8} is unreadable"), false);
    }
    TaskResult {
        summary,
        missing,
        ..TaskResult::default()
    }
}

/// A volume's identity. A backup of version 0.3 lacks the time of its creation.
pub fn identity(backup: &Backup, volume: &VolumeDescription) -> VolumeIdentity {
    let stored = volume.identity.as_deref().and_then(VolumeIdentity::parse);
    stored.unwrap_or(VolumeIdentity {
        cluster_id: backup.snapshot.cluster_id,
        volume_id: volume.id,
        created_ms: 0,
    })
}

/// See [`TaskResult::missing`].
fn missing(
    attempt: &Attempt,
    backups: &[Backup],
    is_usable: impl Fn(&Backup, VolumeId) -> bool,
) -> BTreeMap<VolumeId, (String, Option<BackupPoint>)> {
    let by_id = BTreeMap::from_iter(backups.iter().map(|it| (&it.id, it)));
    let missing = attempt.known.volumes.iter().filter_map(|(&volume, known)| {
        let id = &known.newest.as_ref()?.id;
        by_id
            .get(id)
            .is_none_or(|it| !is_usable(it, volume))
            .then(|| {
                (
                    volume,
                    (id.clone(), newest(attempt, backups, volume, &is_usable)),
                )
            })
    });
    missing.take(MISSING_MAX).collect()
}

/// This cluster's newest usable backup of the volume.
fn newest(
    attempt: &Attempt,
    backups: &[Backup],
    volume: VolumeId,
    is_usable: impl Fn(&Backup, VolumeId) -> bool,
) -> Option<BackupPoint> {
    let catalog = &attempt.catalog;
    let (name, identity) = (
        &catalog.volumes.get(&volume)?.name,
        catalog.identity(volume)?.to_string(),
    );
    let is_it = |it: &VolumeDescription| {
        it.id == volume.0
            && it
                .identity
                .as_ref()
                .map_or(it.name == *name, |it| *it == identity)
    };
    let own = backups
        .iter()
        .filter(|it| it.snapshot.cluster_id == catalog.cluster_id);
    let versions = own.filter_map(|backup| {
        let stored = backup.volumes.iter().find(|it| is_it(it))?;
        is_usable(backup, volume).then(|| (backup.volume_time_ms(&stored.name), &backup.id))
    });
    let (at_ms, id) = versions.max_by_key(|it| it.0)?;
    Some(BackupPoint {
        id: id.clone(),
        at_ms,
    })
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

pub fn add_count(summary: &mut String, what: &str, count: u64) {
    if count > 0 {
        summary.push_str(&format!("; {what}: {count}"));
    }
}

fn damage(report: &CheckReport) -> Option<String> {
    let volumes = report.damage.iter().map(|it| {
        format!(
            "backup {:.8} lacks bytes {} of volume {}",
            it.backup_id,
            ranges_in_words(&it.ranges, RANGES_MAX),
            it.volume
        )
    });
    let all = Vec::from_iter(volumes.chain(report.problems.iter().cloned()));
    match all.len() {
        0 => None,
        1..=3 => Some(all.join("; ")),
        count => Some(format!(
            "{count} problems, which the worker's log lists: {}",
            all[..3].join("; ")
        )),
    }
}
