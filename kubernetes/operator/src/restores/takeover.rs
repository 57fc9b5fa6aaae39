//! Makes this Kubernetes cluster the writer of a backup set, so that the old hub can add no backup.

use super::record::{Halt, Record};
use crate::backups::sets;
use crate::jobs::described;
use isthmus_api::{BackupSet, BackupSetQuery, Job, JobState, TakeOverSet, endpoints};
use isthmus_resources::Error;

/// The set's writer.
pub async fn state(record: &Record<'_>, repository: &str, set: &str) -> Result<BackupSet, Error> {
    let query = BackupSetQuery {
        set: set.to_owned(),
        writer: Some(sets::writer(record.site).await?),
    };
    record
        .site
        .storage
        .call(endpoints::get_backup_set(repository, &query))
        .await
}

/// Halts unless the set is this cluster's. A restore takes it only once, so two standbys can't take turns.
pub async fn ensure(
    record: &mut Record<'_>,
    repository: &str,
    set: &str,
    jobs: &[Job],
) -> Result<(), Halt> {
    let (state, owner) = (
        state(record, repository, set).await?,
        record.owner().with_task("activation"),
    );
    if state.is_ours {
        return Ok(());
    }
    if record.restore.status.committed
        || jobs
            .iter()
            .any(|it| it.is_for(&owner) && it.state == JobState::Succeeded)
    {
        return Err(Halt::Ended(format!(
            "BackupCollision: {} has taken backup set {set} over during this activation, so it has ended; make sure that only one hub runs",
            state.writer.unwrap_or_default()
        )));
    }
    // This cluster's schedule reads the status, and must not back up a half-restored hub.
    record.restore.status.took_over = true;
    record.save().await?;
    let wanted = TakeOverSet {
        set: set.to_owned(),
        writer: Some(sets::writer(record.site).await?),
        reason: owner.reason(),
    };
    let begun = record
        .site
        .storage
        .call(endpoints::take_over_set(repository, &wanted).owned_by(&owner))
        .await?;
    Err(Halt::Waiting(described(&begun.job)))
}
