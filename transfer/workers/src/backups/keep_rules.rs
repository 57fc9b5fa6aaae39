//! Applies a schedule's keep rules to its backup set, for each volume separately (I22).

use super::attempt::{Attempt, confirmed};
use super::upkeep::{add_count, identity};
use crate::repositories::writers::is_client_set;
use isthmus_catalog::{Keep, Level, TaskResult};
use isthmus_control::schedules::retention::{self, Candidate};
use isthmus_control::schedules::{Calendar, subjects};
use isthmus_engine::VolumeId;
use isthmus_repository::{Backup, Error, Set};
use std::collections::{BTreeMap, BTreeSet};

/// Backups that one run rewrites, so that it ends in time. Later runs do the rest.
const NARROWED_MAX: usize = 16;

/// One volume's backups by one cluster. A new volume may have the name of a deleted one, and after a rollback its number too.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Series<'a> {
    cluster_id: u64,
    number: u64,
    created_ms: u64,
    name: &'a str,
}

/// Adds what it did to the result. `newest` always stays, even if a clock has gone back.
pub async fn apply(
    attempt: &Attempt,
    newest: &Backup,
    mut backups: Vec<Backup>,
    result: &mut TaskResult,
) -> Result<(), Error> {
    let Some(set) = newest.set.as_ref().filter(|it| !is_client_set(it)) else {
        return Ok(());
    };
    // The rules may have changed while the backup ran, and restores may have begun.
    let (catalog, repository) = (confirmed(&attempt.own).await?, &attempt.repository);
    let schedule = catalog.schedules.get(set).filter(|it| {
        !it.is_suspended
            && it.plan.repository() == Some(&attempt.name)
            && catalog.fenced_job(attempt.job.0, attempt.job.1).is_ok()
    });
    let Some(schedule) = schedule else {
        return Ok(());
    };
    let is_suspect = catalog
        .repositories
        .get(&attempt.name)
        .is_some_and(|it| it.health.suspicion.is_some() || !it.health.unwritten_marks.is_empty());
    if is_suspect || attempt.meter.damage().is_some_and(|it| it.is_new) {
        if catalog.level < Level::FOURTH {
            // This level has no other way to warn.
            return Err(Error::Invalid(format!(
                "the repository is damaged: run domain-ctl check repository {}",
                attempt.name
            )));
        }
        result
            .summary
            .push_str("; its keep rules wait for a check of the repository");
        return Ok(());
    }
    let calendar =
        Calendar::new(&schedule.plan.pace, &schedule.plan.time_zone).map_err(Error::Invalid)?;
    backups.retain(|it| {
        it.set == newest.set
            && it.id != newest.id
            && (schedule.has_adopted_set || it.time_ms.max(it.begun_ms) >= schedule.created_ms)
    });
    let (mut doomed, mut narrowed) = (remove_replaced(&mut backups), BTreeMap::new());
    backups.push(newest.clone());
    // A volume that is still selected, but missing in newer backups, keeps its last points with the whole group.
    let selected = subjects::find(&catalog, &schedule.plan.subjects)
        .map_err(Error::Invalid)?
        .volumes;
    let is_selected = |it: &Series<'_>| {
        it.cluster_id == catalog.cluster_id && selected.contains(&VolumeId(it.number))
    };
    let verdicts = kept_volumes(schedule.plan.keep(), &calendar, &backups);
    for (backup, kept) in verdicts.into_iter().filter(|it| it.0.id != newest.id) {
        let may_narrow =
            catalog.level >= Level::FOURTH && !backup.is_damaged && narrowed.len() < NARROWED_MAX;
        if kept.is_empty() {
            doomed.push(backup.id.clone());
        } else if may_narrow && kept.len() < backup.volumes.len() && !kept.iter().any(is_selected) {
            narrowed.insert(
                backup.id.clone(),
                kept.iter().map(|it| it.name.to_owned()).collect(),
            );
        }
    }
    doomed.retain(|id| catalog.restore_from(id).is_none());
    narrowed.retain(|id, _| catalog.restore_from(id).is_none());
    if doomed.is_empty() && narrowed.is_empty() {
        return Ok(());
    }
    if !repository.can_delete().await? {
        result
            .summary
            .push_str("; its keep rules delete nothing, because the store's keys may not");
        return Ok(());
    }
    let set = Set {
        name: set.clone(),
        writer: attempt.writer(None),
    };
    if !doomed.is_empty() {
        repository.forget(&doomed, &set.writer).await?;
        result
            .summary
            .push_str(&format!("; its keep rules deleted {}", doomed.len()));
    }
    result.has_forgotten = true;
    if !narrowed.is_empty() {
        let count = repository
            .narrow(Some(&set), &narrowed, &attempt.meter)
            .await?;
        add_count(
            &mut result.summary,
            "older backups that now hold fewer volumes",
            count as u64,
        );
    }
    Ok(())
}

/// A worker may have stopped between writing a narrowed backup and deleting the old one. Returns the ids of those.
pub fn remove_replaced(backups: &mut Vec<Backup>) -> Vec<String> {
    let replaced = BTreeSet::from_iter(
        backups
            .iter()
            .filter(|it| !it.is_damaged)
            .flat_map(|it| it.former_ids.clone()),
    );
    backups
        .extract_if(.., |it| replaced.contains(&it.id))
        .map(|it| it.id)
        .collect()
}

/// Each backup, with the volumes that the rules keep in it. A schedule's run may have several jobs, so the order is the same for all.
fn kept_volumes<'a>(
    keep: Keep,
    calendar: &Calendar,
    backups: &'a [Backup],
) -> Vec<(&'a Backup, BTreeSet<Series<'a>>)> {
    let mut backups = Vec::from_iter(backups);
    // A backup that restic has rewritten may have lost its sequence number.
    backups.sort_by_key(|it| (it.sequence, it.time_ms, original_id(it), &it.id));
    let kept = retention::kept_volumes(keep, calendar, &candidates(&backups));
    backups.into_iter().zip(kept).collect()
}

/// Two jobs that narrow one backup at once leave two with the same original.
fn original_id(backup: &Backup) -> &str {
    backup.former_ids.first().unwrap_or(&backup.id)
}

fn candidates<'a>(backups: &[&'a Backup]) -> Vec<Candidate<Series<'a>>> {
    let (mut candidates, mut creations) = (Vec::new(), BTreeMap::new());
    let mut originals = BTreeSet::new();
    for &backup in backups.iter().rev() {
        let volumes = backup.volumes.iter().map(|it| {
            let series = Series {
                cluster_id: backup.snapshot.cluster_id,
                number: it.id,
                created_ms: 0,
                name: &it.name,
            };
            // Backups of version 0.3 continue in the next one that has an identity, unless that volume is younger.
            let (next_ms, own_ms) = (
                creations.entry(series).or_insert(0),
                identity(backup, it).created_ms,
            );
            if own_ms > 0 || *next_ms > backup.time_ms {
                *next_ms = own_ms;
            }
            let series = Series {
                created_ms: *next_ms,
                ..series
            };
            (series, backup.volume_time_ms(&it.name))
        });
        candidates.push(Candidate {
            volumes: volumes.collect(),
            replaces_none: backup.is_damaged || !originals.insert(original_id(backup)),
        });
    }
    candidates.reverse();
    candidates
}

#[cfg(test)]
mod tests {
    use super::*;
    use isthmus_catalog::Pace;
    use isthmus_transfer::VolumeDescription;

    /// A backup of the volume `db`.
    fn backup(id: &str, sequence: u64, time_ms: u64) -> Backup {
        let volume = VolumeDescription {
            name: "db".to_owned(),
            ..VolumeDescription::default()
        };
        Backup {
            id: id.to_owned(),
            sequence,
            time_ms,
            volumes: vec![volume.into()],
            ..Backup::default()
        }
    }

    fn deleted(last: u16, hourly: u16, backups: &[Backup]) -> Vec<&str> {
        let keep = Keep {
            last,
            hourly,
            ..Keep::default()
        };
        let calendar = Calendar::new(&Pace::Every { seconds: 1 }, "UTC").unwrap();
        let verdicts = kept_volumes(keep, &calendar, backups).into_iter();
        Vec::from_iter(verdicts.filter(|it| it.1.is_empty()).map(|it| &*it.0.id))
    }

    #[test]
    fn jobs_that_list_backups_in_different_orders_delete_the_same() {
        let mut backups = [backup("b", 1, 5), backup("a", 2, 5)];
        for _ in 0..2 {
            assert_eq!(deleted(1, 0, &backups), ["b"]);
            backups.reverse();
        }
    }

    #[test]
    fn a_later_backup_of_older_data_does_not_replace_newer_data() {
        let backups = [backup("a", 1, 9), backup("b", 2, 5), backup("c", 3, 6)];
        assert_eq!(deleted(1, 0, &backups), ["b"]);
    }

    #[test]
    fn a_volume_keeps_its_hourly_backups_beside_one_whose_data_stays_old() {
        let backups = [("a", 1), ("b", 2), ("c", 3)].map(|(id, hour)| Backup {
            later_times_ms: [("db".to_owned(), hour * 3_600_000)].into(),
            ..backup(id, hour, 0)
        });
        assert_eq!(deleted(1, 2, &backups), ["a"]);
    }

    #[test]
    fn a_backup_that_two_jobs_have_narrowed_counts_once() {
        let [first, second] = ["d", "e"].map(|id| Backup {
            former_ids: vec!["c".to_owned()],
            ..backup(id, 3, 3)
        });
        let backups = [backup("a", 1, 1), backup("b", 2, 2), first, second];
        assert_eq!(deleted(2, 0, &backups), ["a"]);
    }
}
