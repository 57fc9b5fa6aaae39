//! Checking and pruning a repository, deleting a backup, and taking a backup set over.

use super::attempt::Attempt;
use crate::repositories::writers::is_client_set;
use isthmus_api::size;
use isthmus_catalog::{BackupPoint, TaskResult};
use isthmus_mutation::Mutation;
use isthmus_repository::{Backup, CheckReport, Error, ranges_in_words};
use std::collections::BTreeSet;

/// Volumes whose newest backup one job corrects, so that its command stays small. A later job corrects the rest.
const MISSING_MAX: usize = 1024;
/// Ranges of one volume that a message names.
const RANGES_MAX: usize = 4;

pub async fn check(attempt: &Attempt, read_per_mille: u16) -> Result<TaskResult, Error> {
    attempt.limit(attempt.known.settings.bytes_per_second_max);
    let report = attempt
        .repository
        .check(read_per_mille.into(), &attempt.meter)
        .await?;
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
    let summary = format!(
        "checked {} backups in {} packs, and read {} packs ({})",
        report.backups,
        report.packs,
        report.read_packs,
        size::format(report.read_bytes)
    );
    Ok(TaskResult {
        failure: damage(&report).filter(|_| !Mutation::HideDamage.is_on()),
        ..result(attempt, summary).await?
    })
}

pub async fn prune(attempt: &Attempt) -> Result<TaskResult, Error> {
    let report = attempt.repository.prune(&attempt.meter).await?;
    let summary = format!(
        "deleted {} packs ({}), and kept {} ({})",
        report.deleted_packs,
        size::format(report.freed_bytes),
        report.kept_packs,
        size::format(report.kept_bytes)
    );
    result(attempt, summary).await
}

pub async fn forget(
    attempt: &Attempt,
    backup: &str,
    client: Option<&str>,
) -> Result<TaskResult, Error> {
    let (repository, ids) = (&attempt.repository, [backup.to_owned()]);
    let set = match repository.find(backup).await {
        Err(Error::UnknownBackup(_)) => None,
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

async fn result(attempt: &Attempt, summary: String) -> Result<TaskResult, Error> {
    Ok(result_with(
        attempt,
        summary,
        &attempt.repository.list().await?.backups,
    ))
}

/// A result that also corrects the catalog where a volume's newest backup is not among `backups`, whoever deleted it.
pub fn result_with(attempt: &Attempt, summary: String, backups: &[Backup]) -> TaskResult {
    let ids = BTreeSet::from_iter(backups.iter().map(|it| &it.id));
    let missing = attempt.known.volumes.iter().filter_map(|(volume, known)| {
        let newest = known.newest.as_ref().filter(|it| !ids.contains(&it.id))?;
        let name = &attempt.catalog.volumes.get(volume)?.name;
        let left = backups.iter().rfind(|it| {
            it.snapshot.cluster_id == attempt.catalog.cluster_id
                && it
                    .volumes
                    .iter()
                    .any(|it| it.id == volume.0 && it.name == *name)
        });
        let left = left.map(|it| BackupPoint {
            id: it.id.clone(),
            at_ms: it.time_ms,
        });
        Some((*volume, (newest.id.clone(), left)))
    });
    TaskResult {
        summary,
        missing: missing.take(MISSING_MAX).collect(),
        ..TaskResult::default()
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
