//! Records in the repository that a backup is to be retained, so that this outlives its ApplicationBackup.
//!
//! A backup can't be changed. If it gets the reclaim policy Retain later, a *marker* says so: an empty backup whose label names it.

use super::stored::{self, RETAINS, Stored};
use super::{location, names};
use crate::jobs;
use crate::site::{Site, namespace_of};
use isthmus_api::{BackupFiles, CreateBackup, endpoints};
use isthmus_resources::backup::{Disposal, MIRROR_OF, SCHEDULE_NAME};
use isthmus_resources::{ApplicationBackup, Error, marks};

/// Records the object's policy, if that is Retain and a schedule could otherwise delete its backup.
pub async fn record(site: &Site, object: &ApplicationBackup) -> Result<(), Error> {
    if object.spec.reclaim_policy != Disposal::Retain
        || object.status.backup_path.is_empty()
        || marks::get(object, SCHEDULE_NAME).is_none()
        || marks::get(object, MIRROR_OF).is_some()
    {
        return Ok(());
    }
    let repository =
        location::open(site, &namespace_of(object), &object.spec.backup_location).await?;
    let all = stored::list(site, &repository).await?;
    match all.iter().find(|it| it.is_from(object)) {
        Some(stored) => mark(site, object, stored).await,
        None => Ok(()),
    }
}

/// Writes the backup's marker, unless it is retained already.
pub async fn mark(site: &Site, object: &ApplicationBackup, stored: &Stored) -> Result<(), Error> {
    if stored.is_retained {
        return Ok(());
    }
    let (owner, id) = (
        names::owner(object).with_task("retention"),
        &stored.backup.id,
    );
    if let Some(job) = jobs::find(&site.storage, &owner)
        .await?
        .filter(|it| it.ended_ms.is_none())
    {
        return jobs::finish(&site.storage, job).await;
    }
    let text = format!("No schedule may delete backup {id}.\n");
    let files = BackupFiles {
        labels: [(RETAINS.to_owned(), id.clone())].into(),
        files: [("retained.txt".to_owned(), text)].into(),
    };
    let repository = stored.backup.repository.clone();
    let wanted = CreateBackup {
        files: Some(site.storage.stage_files(&repository, files).await?),
        repository,
        reason: owner.reason(),
        ..CreateBackup::default()
    };
    let begun = site
        .storage
        .call(endpoints::create_backup(&wanted).owned_by(&owner));
    jobs::finish(&site.storage, begun.await?.job).await
}
