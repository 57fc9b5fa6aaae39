//! Repositories and the volumes' newest backups, as the API shows them, and the warnings about them.

use super::choice::some_of;
use crate::facts::Facts;
use crate::observation::reports;
use crate::schedules;
use isthmus_api::{
    Finding, NewestBackup, Repository, SavedSchedule, VerdictLevel, Volume, timestamp,
};
use isthmus_catalog::{Catalog, JobId, JobOutcome, RepositoryRecord};
use isthmus_control::jobs::repository::{Obstacle, able_nodes};
use isthmus_control::schedules::{Calendar, subjects};
use isthmus_engine::VolumeId;
use std::collections::{BTreeMap, BTreeSet};

/// A repository that is checked monthly gets no warning.
const UNCHECKED_MS_MAX: u64 = 35 * 24 * 3_600_000;

/// Some repositories are pruned only by restic, so the warning must not wait for our next prune.
const FAILED_PRUNE_MS_MAX: u64 = 7 * 24 * 3_600_000;

/// One repository.
pub fn repository(name: &str, record: &RepositoryRecord) -> Repository {
    let (settings, checked) = (&record.settings, record.checked.as_ref());
    let times = Vec::from_iter(
        record
            .volumes
            .values()
            .filter_map(|it| Some(it.newest.as_ref()?.at_ms)),
    );
    Repository {
        name: name.to_owned(),
        url: settings.url.clone(),
        endpoint: settings.endpoint.clone(),
        region: settings.region.clone(),
        id: settings.id.clone(),
        bytes_per_second_max: settings.bytes_per_second_max,
        created_ms: record.created_ms,
        checked_ms: checked.map(|it| it.at_ms),
        damage: record.damage().map(str::to_owned),
        check_every_seconds: record.health.checks.every_seconds,
        check_read_per_mille: record.health.checks.read_per_mille,
        volumes: u32::try_from(times.len()).unwrap_or(u32::MAX),
        newest_backup_ms: times.into_iter().max(),
    }
}

/// A volume's newest backup in any repository.
pub fn newest(catalog: &Catalog, id: VolumeId) -> Option<NewestBackup> {
    let (repository, point) = catalog.newest_backup(id)?;
    let record = catalog.repositories.get(repository)?;
    Some(NewestBackup {
        in_doubt: suspicion(record).is_some() || record.health.failed_check.is_some(),
        volume: catalog.volumes.get(&id)?.name.clone(),
        repository: repository.to_owned(),
        id: point.id.clone(),
        time_ms: point.at_ms,
    })
}

/// Damage that a job has met, and that no check has examined. A job that was cancelled may have left nothing but a mark.
fn suspicion(record: &RepositoryRecord) -> Option<&str> {
    let is_unreported = !record.health.unwritten_marks.is_empty() && record.damage().is_none();
    let text = record.health.suspicion.as_ref().map(|it| it.text.as_str());
    text.or(is_unreported.then_some("the store has not taken the record of a damaged file"))
}

/// The newest backups of the `count` volumes that were backed up longest ago.
pub fn oldest_first(volumes: &[Volume], count: usize) -> Vec<NewestBackup> {
    let mut backups = Vec::from_iter(volumes.iter().filter_map(|it| it.newest_backup.as_ref()));
    backups.sort_by_key(|it| it.time_ms);
    backups.into_iter().take(count).cloned().collect()
}

/// The cluster's schedules, for a backup in this repository. Another cluster may give the repository another name, so its name is empty.
pub fn saved_schedules(catalog: &Catalog, repository: &str) -> Vec<SavedSchedule> {
    // Version 0.3 could not read a drill's plan, and its site or protection is this cluster's.
    let schedules = catalog
        .schedules
        .iter()
        .filter(|(_, it)| it.plan.drill().is_none());
    let saved = schedules.map(|(name, record)| {
        let mut plan = schedules::view::plan(catalog, record);
        (plan.repository.iter_mut().filter(|it| *it == repository)).for_each(String::clear);
        SavedSchedule {
            name: name.clone(),
            plan,
            suspended: record.is_suspended,
        }
    });
    saved.collect()
}

/// Warnings about failed backups, and about repositories that are damaged, unchecked or can't be opened.
pub fn findings(facts: &Facts) -> Vec<Finding> {
    let (catalog, mut findings) = (&facts.catalog, Vec::new());
    let mut warn = |text, next| findings.push(Finding::new(VerdictLevel::Warning, text, next));
    for (name, record) in &catalog.repositories {
        let reports = reports(&facts.whole_catalog, &facts.observations);
        if able_nodes(catalog, &reports, name) == Err(Obstacle::NoKey) {
            let (text, next) = lost_key(name);
            warn(text, next);
        }
        let checked = record.checked.as_ref();
        let since_ms = checked.map_or(record.created_ms, |it| it.at_ms);
        if let Some(damage) = checked.and_then(|it| it.damage.as_ref()) {
            warn(
                format!("repository {name} is damaged: {damage}"),
                after_damage(name),
            );
        } else if facts.now_ms.saturating_sub(since_ms) > UNCHECKED_MS_MAX {
            let age = timestamp::age(facts.now_ms, since_ms);
            warn(
                format!("repository {name} has not been checked for {age}"),
                format!("domain-ctl check repository {name} --read-data 5%"),
            );
        }
        for (text, next) in health(facts, name, record) {
            warn(text, next);
        }
        for (job, volumes) in failed(catalog, record) {
            let why = match catalog
                .jobs
                .get(job)
                .and_then(|it| Some(&it.end.as_ref()?.outcome))
            {
                Some(JobOutcome::Failed(why)) => format!(": {why}"),
                _ => String::new(),
            };
            let shown = volumes[..volumes.len().min(5)].join(" ");
            let more = if volumes.len() > 5 { " …" } else { "" };
            warn(
                format!(
                    "the last backup of {shown}{more} to repository {name} failed (job {job}){why}"
                ),
                format!(
                    "remove the cause, then repeat domain-ctl backup volume {shown}{more} --repository {name}"
                ),
            );
        }
    }
    findings
}

/// The volumes that should have a backup in the repository by now, and have none.
pub fn without_backup(
    catalog: &Catalog,
    name: &str,
    record: &RepositoryRecord,
    now_ms: u64,
) -> BTreeSet<VolumeId> {
    let failed = record.volumes.iter().filter(|(_, it)| it.failed.is_some());
    let mut due = BTreeSet::from_iter(
        failed
            .map(|it| it.0)
            .chain(record.health.lost.keys())
            .copied(),
    );
    for schedule in catalog
        .schedules
        .values()
        .filter(|it| it.plan.repository() == Some(name))
    {
        let plan = &schedule.plan;
        let (Ok(calendar), Ok(found)) = (
            Calendar::new(&plan.pace, &plan.time_zone),
            subjects::find(catalog, &plan.subjects),
        ) else {
            continue;
        };
        let first_ms = |id: &VolumeId| {
            calendar.next_after(catalog.volumes.get(id)?.created_ms.max(schedule.created_ms))
        };
        due.extend(
            found
                .volumes
                .iter()
                .filter(|it| first_ms(it).is_some_and(|it| it <= now_ms)),
        );
    }
    due.retain(|id| record.volumes.get(id).is_none_or(|it| it.newest.is_none()));
    due
}

/// The warnings and remedies for what jobs have found.
fn health(facts: &Facts, name: &str, record: &RepositoryRecord) -> Vec<(String, String)> {
    let (health, mut warnings) = (&record.health, Vec::new());
    let failed_prune = health
        .failed_prune
        .as_ref()
        .filter(|it| facts.now_ms.saturating_sub(it.at_ms) < FAILED_PRUNE_MS_MAX);
    if let Some(damage) = suspicion(record) {
        warnings.push((
            format!(
                "a job found damage in repository {name}, so its backups may not restore: {damage}"
            ),
            format!("domain-ctl check repository {name}"),
        ));
    }
    for (verb, failure) in [
        ("check", health.failed_check.as_ref()),
        ("prune", failed_prune),
    ] {
        warnings.extend(failure.map(|it| {
            (
                format!("the last {verb} of repository {name} failed: {}", it.text),
                format!("remove the cause, then run domain-ctl {verb} repository {name}"),
            )
        }));
    }
    let lost = Vec::from_iter(
        health
            .lost
            .keys()
            .filter_map(|it| Some(facts.catalog.volumes.get(it)?.name.as_str())),
    );
    if !lost.is_empty() {
        warnings.push((format!("the newest backup of {} in repository {name} is missing or damaged", some_of(&lost)),
format!("back up again with domain-ctl backup volume; or put the files back, and run domain-ctl check repository {name}")));
    }
    warnings
}

/// The warning and the remedy when no node can decrypt a repository's secrets.
pub fn lost_key(name: &str) -> (String, String) {
    (
        format!("no data node that answers has the key to the secrets of repository {name}"),
        format!(
            "start the other data nodes, or enter the secrets again: domain-ctl set repository {name} --password-file FILE [--credentials FILE]"
        ),
    )
}

/// What to do after a check has found damage.
pub fn after_damage(name: &str) -> String {
    format!(
        "put missing files back if you can, back up the volumes again, and run domain-ctl check repository {name}; delete only the backups that stay damaged, then run domain-ctl prune repository {name} and check again"
    )
}

/// The names of the volumes whose last backup has failed, by job.
fn failed<'a>(catalog: &'a Catalog, record: &RepositoryRecord) -> BTreeMap<JobId, Vec<&'a str>> {
    let mut failed: BTreeMap<JobId, Vec<&str>> = BTreeMap::new();
    for (id, backups) in &record.volumes {
        if let Some((job, volume)) = backups.failed.zip(catalog.volumes.get(id)) {
            failed.entry(job).or_default().push(&volume.name);
        }
    }
    failed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_that_no_job_has_reported_puts_a_repository_in_doubt() {
        let mut record = RepositoryRecord {
            settings: Default::default(),
            created_ms: 0,
            checked: None,
            pruned_ms: None,
            volumes: Default::default(),
            health: Default::default(),
        };
        assert_eq!(suspicion(&record), None);
        record.health.unwritten_marks.insert("a mark".to_owned());
        assert!(suspicion(&record).is_some());
    }
}
