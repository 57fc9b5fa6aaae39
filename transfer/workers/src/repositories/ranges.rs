//! Reads a range of a backup for a client.

use super::opening;
use crate::commit::Patience;
use crate::node::Node;
use crate::open_backups::{Key, Opening};
use crate::seams::Pool;
use isthmus_api::{BackupDataQuery, VolumeData};
use isthmus_catalog::{Cause, Command, Level, RepositoryCommand, RepositorySettings};
use isthmus_repository::Error;
use isthmus_runtime::{Task, now_ms, timeout};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// A request waits this long for the opening, which goes on afterwards.
const WAIT_MAX: Duration = Duration::from_secs(5);

/// Reads a range; none while the backup is being opened.
pub(super) async fn read(
    own: &Arc<Node>,
    name: &str,
    settings: &RepositorySettings,
    query: &BackupDataQuery,
) -> Result<Option<VolumeData>, Error> {
    let key = Key {
        settings: settings.clone(),
        backup: query.backup.clone(),
        volume: query.volume.clone(),
    };
    let mut opening =
        (own.open_backups).get_or_begin(key, |key| begin(own, name.to_owned(), key))?;
    let opened = timeout(WAIT_MAX, opening.wait_for(Option::is_some)).await;
    let Some(opened) = opened.ok().and_then(|it| it.ok()?.clone()) else {
        return Ok(None);
    };
    let reader = opened.inspect_err(|_| own.open_backups.close(&opening))?;
    let length = query.length.min(VolumeData::BYTES_MAX);
    let read = reader.read(query.offset, length).await;
    if let Err(error @ Error::Damaged { .. }) = &read {
        report_damage(own, name, error).await;
    }
    Ok(Some(VolumeData::new(&read?)))
}

fn begin(own: &Arc<Node>, name: String, key: Key) -> Result<(Opening, Task<()>), Error> {
    let ((sender, opening), node) = (watch::channel(None), Arc::clone(own));
    let task = own.spawn(Pool::Calls, async move {
        let opened = async {
            let repository = opening::open(&node, &name, &key.settings).await?;
            repository.open_ranges(&key.backup, &key.volume).await
        };
        sender.send_replace(Some(opened.await.map(Arc::new)));
    });
    Ok((opening, task.map_err(Error::Invalid)?))
}

/// Damage that a reader meets puts the backups in doubt (I20).
async fn report_damage(own: &Node, name: &str, error: &Error) {
    let catalog = own.kvdb.catalog();
    let is_new = (catalog.repositories.get(name)).is_some_and(|it| it.damage().is_none());
    if !is_new || catalog.level < Level::FOURTH {
        return;
    }
    let cause = Cause {
        who: own.name.clone(),
        why: "a client read a backup".to_owned(),
        at_ms: now_ms(),
    };
    let command = Command::Repository(Box::new(RepositoryCommand::SuspectByListing {
        name: name.to_owned(),
        damage: error.to_string(),
    }));
    // The next read of that range reports it again.
    let _ = own.commit(cause, command, Patience::Brief).await;
}
