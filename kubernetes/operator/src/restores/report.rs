//! Puts a restore's results into its status.

use isthmus_api::Backup;
use isthmus_applications::archive::Archive;
use isthmus_applications::restore::NewVolume;
use isthmus_resources::backup::{ObjectOutcome, Outcome};
use isthmus_resources::restore::{RestoreStatus, RestoreVolumeInfo};

/// An object has at most 1.5 MiB, and an outcome up to 1 KiB.
const LISTED_MAX: usize = 1000;

/// Lists the volumes. Each has the outcome of its claim, if `objects` have that.
pub fn volumes(
    status: &mut RestoreStatus,
    backup: &Backup,
    volumes: &[NewVolume],
    objects: &[ObjectOutcome],
) {
    let described = volumes.iter().map(
        |NewVolume {
             source,
             target,
             is_retained,
             ..
         }| {
            let claim = objects.iter().find(|ObjectOutcome { object, .. }| {
                (object.kind.as_str(), &object.namespace, &object.name)
                    == ("PersistentVolumeClaim", &target.namespace, &target.name)
            });
            RestoreVolumeInfo {
                persistent_volume_claim: target.name.clone(),
                source_namespace: source.namespace.clone(),
                source_volume: source.handle.clone(),
                restore_volume: if *is_retained {
                    String::new()
                } else {
                    target.handle.clone()
                },
                status: claim.map_or(Outcome::InProgress, |it| it.status),
                reason: claim.map(|it| it.reason.clone()).unwrap_or_default(),
                total_size: backup
                    .volume(&source.handle)
                    .map_or(0, |it| it.bytes.cast_signed()),
            }
        },
    );
    status.volumes = described.collect();
    status.total_size = status
        .volumes
        .iter()
        .fold(0, |sum, it| sum.saturating_add(it.total_size));
}

/// Lists the objects. The failures come first, so that a shortened list still has them.
pub fn objects(status: &mut RestoreStatus, mut objects: Vec<ObjectOutcome>) {
    let count = |wanted: &[Outcome]| {
        objects
            .iter()
            .filter(|it| wanted.contains(&it.status))
            .count() as i64
    };
    status.resource_count = objects.len() as i64 - count(&[Outcome::Initial, Outcome::Purged]);
    status.restored_resource_count = count(&[Outcome::Successful]);
    status.large_resource_enabled = objects.len() > LISTED_MAX;
    objects.sort_by_key(|it| {
        (
            it.status != Outcome::Failed,
            it.status != Outcome::Retained,
            it.status == Outcome::Successful,
        )
    });
    objects.truncate(LISTED_MAX);
    status.resources = objects;
}

/// The reasons why the result is not the whole application.
pub fn shortfalls(status: &RestoreStatus, archive: &Archive) -> Vec<String> {
    let objects = status
        .resources
        .iter()
        .filter(|it| matches!(it.status, Outcome::Failed | Outcome::Retained));
    let objects = objects.map(|it| format!("{} {}: {}", it.object.kind, it.object.name, it.reason));
    let missing = archive.left_out().iter().filter(|_| archive.is_partial());
    objects
        .chain(missing.map(|it| format!("the backup lacks {} {}: {}", it.kind, it.name, it.reason)))
        .collect()
}

/// The totals in words.
pub fn summary(status: &RestoreStatus) -> String {
    let volumes = status
        .volumes
        .iter()
        .filter(|it| it.status == Outcome::Successful)
        .count();
    let untouched = status
        .resources
        .iter()
        .filter(|it| it.status == Outcome::Initial);
    let untouched = match untouched.count() {
        0 => String::new(),
        count => format!(" ({count} more objects were left alone; see status.resources)"),
    };
    format!(
        "{} of {} objects and {volumes} of {} volumes of backup {}{untouched}",
        status.restored_resource_count,
        status.resource_count,
        status.volumes.len(),
        status.backup_name
    )
}
