//! Deleting one volume from a backup that is in no set. The other volumes move to a new backup, which the old id still names.

use super::attempt::Attempt;
use super::keep_rules::remove_replaced;
use super::upkeep::{result, spare_vanished};
use isthmus_catalog::TaskResult;
use isthmus_repository::Error;
use std::collections::{BTreeMap, BTreeSet};

pub async fn run(attempt: &Attempt, id: &str, volume: &str) -> Result<TaskResult, Error> {
    let repository = &attempt.repository;
    if !repository.can_delete().await? {
        return Err(Error::Invalid(
            "the store's keys may not delete, so the backup is unchanged. Enter keys that may"
                .to_owned(),
        ));
    }
    let mut versions = repository.list().await?.backups;
    spare_vanished(attempt, &versions).await?;
    versions
        .retain(|it| it.set.is_none() && (it.id == id || it.former_ids.iter().any(|it| it == id)));
    let (mut doomed, mut narrowed) = (remove_replaced(&mut versions), BTreeMap::new());
    for backup in versions {
        let mut kept = BTreeSet::from_iter(backup.volumes.iter().map(|it| it.name.clone()));
        match (kept.remove(volume), kept.is_empty()) {
            (true, true) => doomed.push(backup.id),
            (true, false) => _ = narrowed.insert(backup.id, kept),
            (false, _) => {}
        }
    }
    // In order: a replaced version must go before the one that shows it as replaced.
    if !doomed.is_empty() {
        repository.forget_unclaimed(&doomed).await?;
    }
    if !narrowed.is_empty()
        && repository.narrow(None, &narrowed, &attempt.meter).await? < narrowed.len()
    {
        return Err(Error::Invalid(format!(
            "backup {id:.8} is damaged or gone, so its other volumes can't be kept. Check the repository, or delete the whole backup"
        )));
    }
    let summary = format!(
        "domain-ctl prune repository {} frees its space",
        attempt.name
    );
    result(attempt, summary).await
}
