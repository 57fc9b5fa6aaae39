//! Finds, holds and releases snapshots in the storage cluster.

use crate::storage::Storage;
use isthmus_api::{ChangeHold, DeleteSnapshotQuery, Snapshot, VolumeQuery, WorkOwner, endpoints};
use isthmus_resources::Error;

/// All of them.
pub async fn all(storage: &Storage) -> Result<Vec<Snapshot>, Error> {
    let request = endpoints::list_snapshots(&VolumeQuery::default());
    Ok(storage.confirmed(request).await?.items)
}

/// The one with this name.
pub async fn find(storage: &Storage, name: &str) -> Result<Option<Snapshot>, Error> {
    Ok(all(storage).await?.into_iter().rfind(|it| it.name == name))
}

/// Holds it with this tag, unless it has that hold.
pub async fn hold(
    storage: &Storage,
    name: &str,
    tag: &str,
    owner: &WorkOwner,
) -> Result<(), Error> {
    let change = ChangeHold {
        tag: Some(tag.to_owned()),
        reason: owner.reason(),
    };
    let request = endpoints::hold_snapshot(name, &change).owned_by(owner);
    storage.call(request).await.map(drop)
}

/// Ends the hold with this tag, if the snapshot has it.
pub async fn release(storage: &Storage, snapshot: &Snapshot, tag: &str) -> Result<(), Error> {
    if snapshot.holds.iter().any(|it| it.tag == tag) {
        let change = ChangeHold {
            tag: Some(tag.to_owned()),
            reason: String::new(),
        };
        storage
            .call(endpoints::release_snapshot(&snapshot.name, &change))
            .await?;
    }
    Ok(())
}

/// Deletes the snapshot, unless it is gone or held. Its clones keep their data.
pub async fn delete_unheld(storage: &Storage, name: &str, reason: &str) -> Result<(), Error> {
    if find(storage, name)
        .await?
        .is_some_and(|it| it.holds.is_empty())
    {
        let query = DeleteSnapshotQuery {
            reason: reason.to_owned(),
            force: false,
        };
        storage
            .call(endpoints::delete_snapshot(name, &query))
            .await?;
    }
    Ok(())
}
