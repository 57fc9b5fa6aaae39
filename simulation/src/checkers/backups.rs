//! A snapshot has the backups' hold exactly as long as a job reads it, or a volume has it as its base.
//!
//! Why it must hold: without the hold, a backup fails half-way, or the next one reads the whole volume. A hold that stays fills the disk,
//! and nobody knows that it may be released. The content of backups is compared in [`crate::regions`].

use super::Image;
use isthmus_catalog::{Catalog, RepositoryRecord};

/// Checks the holds. `may_lack`: the operator has deleted held snapshots, or has forced a generation.
///
/// # Errors
/// The first image that is not held, or snapshot that is held for nothing.
pub fn check_holds(catalog: &Catalog, may_lack: bool) -> Result<(), String> {
    let image = |volume, snapshot: Option<_>| {
        Some(Image {
            volume,
            snapshot: snapshot?,
        })
    };
    let tasks = (catalog.jobs.running()).filter_map(|(_, it)| it.repository_job()?.backup());
    let read = tasks.flat_map(|task| {
        task.volumes
            .iter()
            .filter_map(|it| image(*it, task.snapshot))
    });
    let volumes = catalog.repositories.values().flat_map(|it| &it.volumes);
    let needed = Vec::from_iter(read.chain(volumes.filter_map(|(id, it)| image(*id, it.base))));
    let held = catalog.snapshots.iter();
    let held =
        Vec::from_iter(held.filter(|(_, it)| it.holds.contains_key(RepositoryRecord::HOLD_TAG)));
    for image in needed.iter().filter(|_| !may_lack) {
        let record = held.iter().find(|(id, _)| **id == image.snapshot);
        if record.is_none_or(|(_, it)| it.is_deleted || !it.members.contains_key(&image.volume)) {
            return Err(format!("backups need {image}, but it is not held"));
        }
    }
    match (held.iter()).find(|(id, _)| needed.iter().all(|it| it.snapshot != **id)) {
        Some((_, record)) => Err(format!("no backup needs the held snapshot {}", record.name)),
        None => Ok(()),
    }
}
