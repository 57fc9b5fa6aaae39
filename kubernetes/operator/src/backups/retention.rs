//! Applies a policy's `retain` and a schedule's `ttl` to the backups in a schedule's set, whichever cluster wrote them.
//!
//! It counts stored backups, so a failed run pushes out none. The last complete backup of each policy type always stays,
//! and so does the last one of each volume (I22).

use super::stored::{self, Stored};
use super::{deletion, retained, sets};
use crate::events::some_of;
use crate::schedules::runs::surplus;
use crate::site::{Site, namespace_of};
use isthmus_applications::restore::Owner;
use isthmus_resources::backup::{Disposal, SCHEDULE_NAME};
use isthmus_resources::cluster::{edit_status, list};
use isthmus_resources::migration::MigrationState;
use isthmus_resources::policy::Pace;
use isthmus_resources::schedule::Run;
use isthmus_resources::{ApplicationBackup, ApplicationBackupSchedule, Error, marks, times};
use jiff::SignedDuration;
use kube::ResourceExt;
use std::collections::BTreeSet;

/// Stored backups that one check deletes itself, so that a long backlog delays no run.
const DELETIONS_MAX: usize = 8;

/// What a schedule keeps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    pub paces: Vec<Pace>,
    pub ttl: Option<SignedDuration>,
}

/// Deletes expired backups and old runs. Returns none if some are left for the next check, and else a warning, which may be empty.
pub async fn apply(
    site: &Site,
    schedule: &ApplicationBackupSchedule,
    repository: &str,
    Limits { paces, ttl }: &Limits,
) -> Result<Option<String>, Error> {
    let (namespace, name) = (namespace_of(schedule), schedule.name_any());
    // In this order, a backup that a finalizer deletes meanwhile is not deleted twice.
    let objects = list(&site.cluster.within::<ApplicationBackup>(&namespace)).await?;
    let mut kept = stored::of_set(site, repository, &sets::name(&namespace, &name)).await?;
    let (mut ids, mut old) = (BTreeSet::new(), BTreeSet::new());
    let young = |runs: &[Run], retain: usize| {
        let is_young = |it: &&Run| {
            ttl.zip(it.creation_timestamp)
                .is_none_or(|(ttl, time)| times::now().duration_since(time) <= ttl)
        };
        retain.min(runs.iter().filter(is_young).count().max(1))
    };
    for pace in paces {
        let key = pace.rhythm.key();
        let written = Vec::from_iter(kept.iter().filter(|it| it.policy_type == key).map(as_run));
        ids.extend(surplus(&written, young(&written, pace.retain)).map(str::to_owned));
        if let Some(runs) = schedule.status.items.get(key) {
            old.extend(surplus(runs, young(runs, pace.retain)));
        }
    }
    // The age limit also covers the backups of a policy that the schedule no longer has.
    let is_orphaned = |it: &&Stored| paces.iter().all(|pace| pace.rhythm.key() != it.policy_type);
    let has_successor = kept.iter().any(|it| !is_orphaned(&it) && !it.is_partial);
    let is_old = |it: &&Stored| {
        has_successor && ttl.is_some_and(|ttl| times::now().duration_since(it.time()) > ttl)
    };
    ids.extend(
        kept.iter()
            .filter(is_orphaned)
            .filter(is_old)
            .map(|it| it.backup.id.clone()),
    );
    let (mut spared, mut later) = (Vec::new(), BTreeSet::new());
    for (place, stored) in kept.iter().enumerate().rev() {
        let mut lost = kept
            .get(place + 1)
            .map(|next| lost_volumes(&stored.volumes(), &next.volumes()))
            .unwrap_or_default();
        lost.retain(|it| !later.contains(it));
        if !lost.is_empty() && ids.remove(&stored.backup.id) {
            spared.push(format!("{} (volume {})", stored.name, lost.join(", ")));
        }
        later.extend(stored.volumes());
    }
    let mut expired = Vec::from_iter(kept.extract_if(.., |it| ids.contains(&it.backup.id)));
    old.retain(|name| kept.iter().all(|it| it.name != *name));

    let template = &schedule.spec.template.spec;
    let keeps_data = template.reclaim_policy == Disposal::Retain;
    for object in &objects {
        let is_old = old.contains(object.name_any().as_str())
            && marks::get(object, SCHEDULE_NAME) == Some(&name);
        // A user has changed this one backup's policy.
        let is_pinned = !keeps_data && object.spec.reclaim_policy == Disposal::Retain;
        if let Some(stored) = kept
            .iter()
            .chain(&expired)
            .find(|it| is_pinned && it.is_from(object))
        {
            retained::mark(site, object, stored).await?;
        }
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
    expired.retain(|it| {
        !keeps_data && !it.is_retained && !objects.iter().any(|object| it.is_from(object))
    });
    for orphan in expired.iter().take(DELETIONS_MAX) {
        stored::delete(site, schedule, &template.backup_location, orphan).await?;
    }
    let warning = match spared.is_empty() {
        true => String::new(),
        false => format!(
            "these are the last backups of volumes that are gone, and stay until you delete them: {}",
            some_of(&spared)
        ),
    };
    Ok((expired.len() <= DELETIONS_MAX).then_some(warning))
}

/// The volumes that the next backup lacks. A restore replaces volumes one for one, which is no loss.
pub fn lost_volumes<'a>(before: &BTreeSet<&'a str>, next: &BTreeSet<&str>) -> Vec<&'a str> {
    let is_restored = |it: &&&str| it.starts_with(Owner::VOLUMES) && !before.contains(**it);
    let lost = Vec::from_iter(before.iter().copied().filter(|it| !next.contains(it)));
    match lost.len() > next.iter().filter(is_restored).count() {
        true => lost,
        false => Vec::new(),
    }
}

fn as_run(stored: &Stored) -> Run {
    Run {
        name: stored.backup.id.clone(),
        creation_timestamp: Some(stored.time()),
        status: match stored.is_partial {
            true => MigrationState::PartialSuccess,
            false => MigrationState::Successful,
        },
        ..Run::default()
    }
}
