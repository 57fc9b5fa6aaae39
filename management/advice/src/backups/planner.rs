//! Plans the restore of some volumes, or of all that a lost cluster had. The dry run and the restore use this one plan (I23).

use super::groups::{self, Histories};
use super::origin::{self, Version};
use super::{choice, restore};
use crate::rejection::Rejection;
use isthmus_api::{
    ApiError, BackupList, PlanRestore, PlannedRestore, RestoreBackup, RestorePlan, RestoredVolume,
};
use isthmus_catalog::{Catalog, IntakePlan};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// The plan, and the jobs that it leads to.
///
/// # Errors
/// If any of its restores would be refused, or the choice is ambiguous.
pub fn plan(
    catalog: &Catalog,
    list: &BackupList,
    wanted: &PlanRestore,
    now_ms: u64,
) -> Result<(RestorePlan, Vec<IntakePlan>), Rejection> {
    let mut plan = RestorePlan {
        unreadable: list.unreadable,
        ..RestorePlan::default()
    };
    let all = choice::candidates(&list.items, &wanted.restore.backup)?;
    let parts = match &wanted.restore.volumes[..] {
        [] => {
            let names = list
                .items
                .iter()
                .flat_map(|it| &it.volumes)
                .map(|it| it.name.as_str());
            let others = Vec::from_iter(BTreeSet::from_iter(
                names.filter(|it| !all.contains_key(it)),
            ));
            if !others.is_empty() && wanted.restore.backup.cluster.is_some() {
                plan.notes.push(format!("left out, because only other clusters have backed them up: {}; --all --skip-existing adds them", choice::some_of(&others)));
            }
            let groups = groups::by_backup(&everything(catalog, &all, wanted, &mut plan)?);
            let target = |it: &Version<'_>| RestoredVolume {
                name: it.volume.name.clone(),
                ..RestoredVolume::default()
            };
            Vec::from_iter(
                groups
                    .into_values()
                    .map(|it| (it.iter().map(target).collect(), it)),
            )
        }
        volumes => vec![(
            volumes.to_vec(),
            choice::for_restore(catalog, &all, &wanted.restore.backup, volumes)?,
        )],
    };
    let mut jobs = Vec::new();
    for (volumes, sources) in parts {
        let mut restore = RestoreBackup {
            volumes,
            ..wanted.restore.clone()
        };
        let (job, begun) = restore::from_versions(catalog, &all, &sources, &restore, now_ms)?;
        jobs.push(job);
        plan.notes.extend(begun.notes);
        for (volume, source) in restore.volumes.iter_mut().zip(&sources) {
            volume.from = Some(source.volume.name.clone());
        }
        plan.restores.push(PlannedRestore {
            backup: begun.backup,
            time_ms: begun.time_ms,
            cluster: begun.cluster,
            cluster_id: sources[0].backup.cluster_id.clone(),
            volumes: restore.volumes,
            overwritten: begun
                .volumes
                .into_iter()
                .filter(|it| catalog.volumes.named(it).is_some())
                .collect(),
        });
    }
    Ok((plan, jobs))
}

/// Chooses a version of each volume. Adds the notes and the schedules to the plan.
fn everything<'a>(
    catalog: &Catalog,
    all: &BTreeMap<&'a str, Vec<Version<'a>>>,
    wanted: &PlanRestore,
    plan: &mut RestorePlan,
) -> Result<Histories<'a>, Rejection> {
    let (mut histories, mut newest) = (Histories::new(), Vec::new());
    let (mut taken, mut ineligible) = (Vec::new(), Vec::new());
    for (&name, versions) in all {
        let is_taken = catalog.volumes.named(name).is_some() && !wanted.restore.in_place;
        let mut history = match origin::history(catalog, name, versions) {
            Err(_) if is_taken => Vec::new(),
            history => history?,
        };
        choice::apply(&wanted.restore.backup, &mut history, Version::time_ms);
        // A backup with files has no schedules, and must not hide an older one that has them.
        newest.extend(
            history
                .iter()
                .map(|it| it.backup)
                .rfind(|it| it.files.is_none()),
        );
        if history.is_empty() {
            ineligible.push(name);
        } else {
            taken.extend(is_taken.then_some(name));
            histories.insert(name, history);
        }
    }
    let nothing = ApiError::new("nothing was restored");
    if histories.is_empty() {
        return Err(choice::not_found(
            nothing.because("no backup in the repository is eligible"),
        ));
    }
    if !taken.is_empty() && !wanted.skip_existing {
        let error = nothing.because(format!(
            "these volumes already exist: {}",
            choice::some_of(&taken)
        ));
        return Err(Rejection::conflict(error.next(
            "overwrite them with --in-place, or leave them with --skip-existing",
        )));
    }
    for (names, why) in [
        (&taken, "they exist"),
        (&ineligible, "none of their backups is eligible"),
    ] {
        if !names.is_empty() {
            plan.notes
                .push(format!("left out, because {why}: {}", names.join(", ")));
        }
    }
    if !wanted.split_groups {
        plan.notes.extend(groups::align(&mut histories, &taken)?);
    }
    taken.iter().for_each(|it| _ = histories.remove(it));
    let mut clusters = BTreeSet::new();
    newest.sort_by_key(|it| Reverse(it.newest_time_ms()));
    newest.retain(|it| clusters.insert(&it.cluster_id));
    plan.schedules_from = newest.iter().map(|it| it.id.clone()).collect();
    Ok(histories)
}
