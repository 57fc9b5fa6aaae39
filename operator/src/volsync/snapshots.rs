//! Takes, holds and releases snapshots in the storage cluster.

use super::step::{Halt, Step};
use crate::storage::Storage;
use isthmus_api::{
    ChangeHold, CreateSnapshot, DeleteSnapshotQuery, Snapshot, SnapshotState, VolumeQuery,
    endpoints,
};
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

/// Takes the snapshot unless it exists, and halts until it is ready.
pub async fn take(step: &Step<'_>, name: &str, volume: &str) -> Result<(), Halt> {
    let storage = &step.site.storage;
    let taking = |why: &str| Halt::Waiting(format!("snapshot {name} is being taken{why}"));
    let failure = match find(storage, name).await? {
        Some(it) if it.state == SnapshotState::Ready => return Ok(()),
        Some(it) if it.state == SnapshotState::Taking => {
            return Err(taking(&format!(": {}", it.reason)));
        }
        failed => failed.map(|it| it.reason),
    };
    let wanted = CreateSnapshot {
        name: name.to_owned(),
        volumes: vec![volume.to_owned()],
        reason: step.reason(),
    };
    let created = storage.call(endpoints::create_snapshot(&wanted)).await?;
    match (created.state, failure) {
        (SnapshotState::Ready, _) => Ok(()),
        (_, Some(why)) => Err(Halt::refused(format!("snapshot {name} has failed: {why}"))),
        (_, None) => Err(taking("")),
    }
}

/// Holds it with this tag, unless it has that hold.
pub async fn hold(step: &Step<'_>, name: &str, tag: &str) -> Result<(), Error> {
    let change = ChangeHold {
        tag: Some(tag.to_owned()),
        reason: step.reason(),
    };
    let request = endpoints::hold_snapshot(name, &change);
    step.site.storage.call(request).await.map(drop)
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
