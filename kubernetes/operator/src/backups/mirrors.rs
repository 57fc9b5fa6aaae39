//! Keeps the ApplicationBackups true to the location's content. With `sync: true`, each stored backup of its namespace that has no
//! object gets one, a *mirror*.

use super::stored::Stored;
use super::{capture, deletion};
use crate::site::{Site, namespace_of};
use isthmus_resources::backup::{
    BackupStatus, BackupVolumeInfo, Disposal, MIRROR_OF, Outcome, POLICY_TYPE, SCHEDULE_NAME,
};
use isthmus_resources::cluster::list;
use isthmus_resources::kind::Kind;
use isthmus_resources::migration::MigrationStage;
use isthmus_resources::{ApplicationBackup, BackupLocation, Error, marks, times};
use jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use kube::api::PostParams;
use std::collections::BTreeMap;

/// Only the newest backups get a mirror. Older ones can still be restored.
const MIRRORS_MAX: usize = 1000;

const MISSING: &str =
    "its location no longer has this backup; another cluster's schedule may have expired it";

/// Fails the objects whose stored backups are gone, and takes that back if one returns.
pub async fn note_missing(
    site: &Site,
    location: &BackupLocation,
    stored: &[Stored],
    listed_at: Timestamp,
) -> Result<(), Error> {
    let api = site
        .cluster
        .within::<ApplicationBackup>(&namespace_of(location));
    let stored = BTreeMap::from_iter(stored.iter().map(|it| (&it.backup.id, it)));
    // Objects have their times in whole seconds.
    let is_listed = |end: Timestamp| listed_at.duration_since(end) > SignedDuration::from_secs(1);
    for mut object in list(&api).await? {
        let is_own = object.spec.backup_location == location.name_any()
            && marks::get(&object, MIRROR_OF).is_none()
            && object.metadata.deletion_timestamp.is_none();
        let status = &mut object.status;
        let is_good = matches!(status.status, Outcome::Successful | Outcome::PartialSuccess);
        (status.status, status.reason) = match stored.get(&status.backup_path) {
            None if is_own && is_good && status.finish_timestamp.is_some_and(is_listed) => {
                (Outcome::Failed, MISSING.to_owned())
            }
            Some(found) if is_own && status.reason == MISSING => {
                (found.outcome(), "its location has it again".to_owned())
            }
            _ => continue,
        };
        capture::save(site, &object).await?;
    }
    Ok(())
}

/// Creates the missing mirrors, and deletes those whose backups are gone.
pub async fn reconcile(
    site: &Site,
    location: &BackupLocation,
    mut stored: Vec<Stored>,
) -> Result<(), Error> {
    if !location.location.sync {
        return Ok(());
    }
    let (namespace, location) = (namespace_of(location), location.name_any());
    stored.retain(|it| it.namespace == namespace);
    let api = site.cluster.within::<ApplicationBackup>(&namespace);
    let mut objects = list(&api).await?;
    // One that is refused must not hold up the others.
    let mut outcome = Ok(());
    for found in stored.iter().rev().take(MIRRORS_MAX) {
        let wanted = mirror(&location, found);
        let is_shown = objects.iter().any(|it| {
            found.is_from(it)
                || it.metadata.name == wanted.metadata.name
                || marks::get(it, MIRROR_OF) == Some(&found.backup.id)
        });
        if !is_shown {
            let created = api.create(&PostParams::default(), &wanted).await;
            outcome = outcome.and(created.map(|it| objects.push(it)));
        }
    }
    objects.retain(|it| it.spec.backup_location == location);
    for mut object in objects {
        let Some(id) = marks::get(&object, MIRROR_OF) else {
            continue;
        };
        match stored.iter().find(|it| it.backup.id == id) {
            Some(found) if object.status.stage != MigrationStage::Final => {
                object.status = status(found);
                capture::save(site, &object).await?;
            }
            // A backup that is unreadable for a moment must not be deleted by its mirror's finalizer.
            None if object.spec.reclaim_policy == Disposal::Retain => {
                deletion::request(site, &object).await?
            }
            _ => {}
        }
    }
    Ok(outcome?)
}

fn mirror(location: &str, stored: &Stored) -> ApplicationBackup {
    let mut mirror = ApplicationBackup::named(&stored.name);
    if stored.schedule.is_empty() {
        mirror.metadata.name = Some(times::name(&stored.name, &times::stamp(stored.triggered)));
    } else {
        marks::set(&mut mirror, SCHEDULE_NAME, &stored.schedule);
        marks::set(&mut mirror, POLICY_TYPE, &stored.policy_type);
    }
    marks::set(&mut mirror, MIRROR_OF, &stored.backup.id);
    location.clone_into(&mut mirror.spec.backup_location);
    mirror.spec.namespaces.clone_from(&stored.namespaces);
    mirror.spec.reclaim_policy = Disposal::Retain;
    mirror
}

fn status(stored: &Stored) -> BackupStatus {
    let volumes = Vec::from_iter(stored.backup.volumes.iter().map(|it| BackupVolumeInfo {
        volume: it.name.clone(),
        status: Outcome::Successful,
        total_size: it.bytes.cast_signed(),
        ..BackupVolumeInfo::default()
    }));
    BackupStatus {
        stage: MigrationStage::Final,
        status: stored.outcome(),
        reason: "Synced from the backup location".to_owned(),
        resource_count: stored.objects,
        large_resource_enabled: true,
        backup_path: stored.backup.id.clone(),
        trigger_timestamp: Some(stored.triggered),
        finish_timestamp: Some(stored.time()),
        total_size: volumes
            .iter()
            .map(|it| it.total_size)
            .fold(0, i64::saturating_add),
        volumes,
        ..BackupStatus::default()
    }
}
