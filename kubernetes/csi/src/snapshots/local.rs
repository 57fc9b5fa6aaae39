//! Snapshots in the cluster.
//!
//! The driver holds each of its snapshots. The hold keeps a deleted volume from being erased, and it marks the snapshot as complete: one
//! without a hold was never reported to the orchestrator.

use super::freeze::Freeze;
use super::id::SnapshotId;
use super::{Found, Kind};
use crate::cluster::{Cluster, Trouble, optional};
use crate::waiting;
use isthmus_api::{
    ChangeHold, CreateSnapshot, DeleteSnapshotQuery, Hold, Snapshot, SnapshotState, VolumeQuery,
    WorkOwner, endpoints,
};
use std::collections::BTreeSet;
use tonic::Status;

const SINGLE_TAG: &str = "csi";
const GROUP_TAG: &str = "csi-group";
/// The cluster's hold on the base of the next backup. The cluster deletes the snapshot when that hold is the last one to end.
const BASE_TAG: &str = "backup";

/// The snapshot of this name, unless it has failed.
pub fn find(cluster: &Cluster, name: &str) -> Result<Option<Snapshot>, Trouble> {
    let found = optional(cluster.confirmed(&endpoints::get_snapshot(name)))?;
    Ok(found
        .map(|it| it.snapshot)
        .filter(|it| it.state != SnapshotState::Failed))
}

/// All that are ready.
pub fn all(cluster: &Cluster) -> Result<Vec<Found>, Trouble> {
    let all = cluster
        .call(&endpoints::list_snapshots(&VolumeQuery::default()))?
        .items;
    Ok(all
        .iter()
        .filter(|it| it.state == SnapshotState::Ready)
        .map(found)
        .collect())
}

/// The snapshot as the driver sees it.
pub fn found(snapshot: &Snapshot) -> Found {
    let is_group =
        snapshot.volumes.len() > 1 || snapshot.holds.iter().any(|it| it.tag == GROUP_TAG);
    Found {
        id: SnapshotId {
            name: snapshot.name.clone(),
            repository: None,
        },
        kind: if is_group { Kind::Group } else { Kind::Single },
        created_ms: snapshot.created_ms,
        is_ready: snapshot.state == SnapshotState::Ready,
        volumes: snapshot
            .volumes
            .iter()
            .map(|it| (it.name.clone(), it.bytes))
            .collect(),
    }
}

/// The driver's hold on the snapshot. Its owner is [`owner`].
pub fn own_hold(snapshot: &Snapshot) -> Option<&Hold> {
    snapshot
        .holds
        .iter()
        .find(|it| [SINGLE_TAG, GROUP_TAG].contains(&it.tag.as_str()))
}

/// The owner of a snapshot's hold and of its backup's job.
pub fn owner(id: &SnapshotId) -> WorkOwner {
    WorkOwner::new(WorkOwner::CSI_SNAPSHOT, &id.to_string())
}

/// The held snapshot of these volumes.
pub fn ensure(
    cluster: &Cluster,
    id: &SnapshotId,
    kind: Kind,
    volumes: &BTreeSet<&str>,
    freeze: bool,
) -> Result<Found, Status> {
    let name = &id.name;
    if let Some(snapshot) = find(cluster, name)? {
        found(&snapshot).check_volumes(volumes)?;
        match own_hold(&snapshot) {
            Some(hold) if hold.is_for(&owner(id)) => return Ok(found(&snapshot)),
            Some(_) => {
                return Err(Status::already_exists(format!(
                    "snapshot {name} already exists with a different repository"
                )));
            }
            // Nothing proves that its file systems were frozen.
            None if freeze => delete_unheld(cluster, name)?,
            None => {}
        }
    }
    let frozen = freeze
        .then(|| Freeze::begin(cluster, volumes))
        .transpose()?;
    let snapshot = take(cluster, name, volumes)?;
    let held = frozen
        .map_or(Ok(()), Freeze::end)
        .and_then(|()| hold(cluster, id, kind, &snapshot));
    if held.is_err() {
        // The orchestrator does not delete a snapshot whose creation has failed.
        delete_unheld(cluster, name)?;
    }
    held.map(|()| found(&snapshot))
}

fn hold(cluster: &Cluster, id: &SnapshotId, kind: Kind, snapshot: &Snapshot) -> Result<(), Status> {
    let tag = match kind {
        Kind::Single => SINGLE_TAG,
        Kind::Group => GROUP_TAG,
    };
    let change = ChangeHold {
        tag: Some(tag.to_owned()),
        reason: owner(id).reason(),
    };
    if cluster
        .call(&endpoints::hold_snapshot(&id.name, &change).owned_by(&owner(id)))?
        .id
        != snapshot.id
    {
        return Err(Status::aborted(format!(
            "another controller has taken snapshot {} again; try again",
            id.name
        )));
    }
    Ok(())
}

/// Takes the snapshot unless it exists, and waits until it is ready.
pub fn take(cluster: &Cluster, name: &str, volumes: &BTreeSet<&str>) -> Result<Snapshot, Status> {
    let wanted = CreateSnapshot {
        name: name.to_owned(),
        volumes: volumes.iter().map(|it| (*it).to_owned()).collect(),
        reason: String::new(),
    };
    let refusal = match cluster.call(&endpoints::create_snapshot(&wanted)) {
        Ok(_) => None,
        // The name may be taken by an earlier attempt.
        Err(trouble @ Trouble::Conflict { .. }) => Some(trouble),
        Err(trouble) => return Err(trouble.into()),
    };
    let read = || {
        optional(cluster.confirmed(&endpoints::get_snapshot(name)))
            .map(|it| it.map(|it| it.snapshot))
    };
    let snapshot = waiting::until(waiting::USUAL, read, |it| {
        it.as_ref()
            .is_none_or(|it| it.state != SnapshotState::Taking)
    })?;
    match (snapshot, refusal) {
        (Some(it), _) if it.state == SnapshotState::Ready => {
            found(&it).check_volumes(volumes).map(|()| it)
        }
        (Some(it), _) if it.state == SnapshotState::Taking => Err(Status::aborted(format!(
            "snapshot {name} is still being taken: {}",
            it.reason
        ))),
        (_, Some(refusal)) => Err(refusal.into()),
        (Some(it), None) => Err(Status::unavailable(format!(
            "snapshot {name} was not taken: {}",
            it.reason
        ))),
        (None, None) => Err(Status::aborted(format!(
            "snapshot {name} was deleted meanwhile; try again"
        ))),
    }
}

/// Deletes a snapshot that the driver may hold. While others hold it, nothing is changed.
pub fn delete(cluster: &Cluster, name: &str) -> Result<(), Status> {
    let Some(snapshot) = find(cluster, name)? else {
        return Ok(());
    };
    let is_foreign = |it: &&Hold| ![SINGLE_TAG, GROUP_TAG, BASE_TAG].contains(&it.tag.as_str());
    if let Some(Hold { tag, who, .. }) = snapshot.holds.iter().find(is_foreign) {
        return Err(Status::failed_precondition(format!(
            "snapshot {name} is held by {who} with the tag {tag}; see domain-ctl describe snapshot {name}"
        )));
    }
    release(cluster, &snapshot)
}

/// Ends the driver's hold, and deletes the snapshot if no other hold is left.
pub fn release(cluster: &Cluster, snapshot: &Snapshot) -> Result<(), Status> {
    let own = own_hold(snapshot);
    if let Some(hold) = own {
        let change = ChangeHold {
            tag: Some(hold.tag.clone()),
            reason: String::new(),
        };
        optional(cluster.call(&endpoints::release_snapshot(&snapshot.name, &change)))?;
    }
    if snapshot.holds.len() == usize::from(own.is_some()) {
        delete_unheld(cluster, &snapshot.name)?;
    }
    Ok(())
}

/// Deletes a snapshot, which the cluster refuses if it is held.
pub fn delete_unheld(cluster: &Cluster, name: &str) -> Result<(), Trouble> {
    optional(cluster.call(&endpoints::delete_snapshot(
        name,
        &DeleteSnapshotQuery::default(),
    )))
    .map(drop)
}
