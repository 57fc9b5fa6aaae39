//! Takes a sync's snapshot in the storage cluster.

use super::step::{Halt, Step};
pub use crate::snapshots::{all, delete_unheld, find, hold, release};
use isthmus_api::{CreateSnapshot, SnapshotState, endpoints};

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
