//! Snapshots in the cluster.
//!
//! The driver holds each of its snapshots. The hold keeps a deleted volume from being erased, and it marks the snapshot as complete: one
//! without a hold was never reported to the orchestrator.
//!
//! Velero deletes a group's members one by one, and never the group. A further hold marks each deleted member, and the snapshot goes with
//! the last one.

use super::freeze::Freeze;
use super::id::SnapshotId;
use super::{Found, Kind, Member};
use crate::cluster::{Cluster, Trouble, optional};
use crate::{labels, sizes, waiting};
use isthmus_api::{
    ChangeHold, CreateSnapshot, DeleteSnapshotQuery, Hold, LabelQuery, Snapshot, SnapshotState,
    SnapshotVolume, VolumeQuery, WorkOwner, endpoints,
};
use isthmus_attach::luks;
use std::collections::{BTreeMap, BTreeSet};
use tonic::Status;

const SINGLE_TAG: &str = "csi";
const GROUP_TAG: &str = "csi-group";
/// This and a volume's number mark a deleted member of a group.
const DELETED_TAG: &str = "csi-deleted-";
/// The cluster's hold on the base of the next backup. The cluster deletes the snapshot when that hold is the last one to end.
const BASE_TAG: &str = "backup";

/// The snapshot of this name, unless it has failed.
pub fn find(cluster: &Cluster, name: &str) -> Result<Option<Snapshot>, Trouble> {
    let found = optional(cluster.confirmed(&endpoints::get_snapshot(name)))?;
    Ok(found
        .map(|it| it.snapshot)
        .filter(|it| it.state != SnapshotState::Failed))
}

/// All that are ready, except those that exist only for a backup.
pub fn all(cluster: &Cluster) -> Result<Vec<Found>, Trouble> {
    let mut all = cluster
        .call(&endpoints::list_snapshots(&VolumeQuery::default()))?
        .items;
    let is_base = |it: &Snapshot| matches!(&it.holds[..], [only] if only.tag == BASE_TAG);
    all.retain(|it| it.state == SnapshotState::Ready && !is_base(it));
    let headers = Headers::read(cluster, &all)?;
    let repositories = match all.iter().any(|it| own_hold(it).is_some()) {
        true => cluster.call(&endpoints::list_repositories())?.items,
        false => Vec::new(),
    };
    let described = all.iter().map(|snapshot| {
        let mut ids = repositories.iter().map(|it| SnapshotId {
            name: snapshot.name.clone(),
            repository: Some(it.name.clone()),
        });
        let backup = own_hold(snapshot).and_then(|hold| ids.find(|id| hold.is_for(&owner(id))));
        match (described(snapshot, &headers), backup) {
            (found, Some(id)) => found.becoming(id),
            (found, None) => found,
        }
    });
    Ok(described.collect())
}

/// The snapshot as the driver sees it.
pub fn found(cluster: &Cluster, snapshot: &Snapshot) -> Result<Found, Trouble> {
    let headers = Headers::read(cluster, std::slice::from_ref(snapshot))?;
    Ok(described(snapshot, &headers))
}

impl Found {
    /// The same snapshot, as the backup that is being made of it.
    pub fn becoming(self, id: SnapshotId) -> Found {
        Found {
            id,
            is_ready: false,
            ..self
        }
    }
}

fn described(snapshot: &Snapshot, headers: &Headers) -> Found {
    let has_hold = |tag: &str| snapshot.holds.iter().any(|it| it.tag == tag);
    let is_divisible = has_hold(GROUP_TAG) || snapshot.holds.iter().any(is_deletion_mark);
    let member = |volume: &SnapshotVolume| Member {
        name: volume.name.clone(),
        bytes: volume.bytes,
        header_bytes: headers.of(volume),
        is_deleted: has_hold(&deletion_mark(volume)),
    };
    Found {
        id: SnapshotId {
            name: snapshot.name.clone(),
            repository: None,
        },
        kind: match is_divisible || snapshot.volumes.len() > 1 {
            true => Kind::Group,
            false => Kind::Single,
        },
        created_ms: snapshot.created_ms,
        is_ready: snapshot.state == SnapshotState::Ready,
        is_divisible,
        is_narrowed: false,
        volumes: (snapshot.volumes.iter())
            .map(|it| (handle_name(it).to_owned(), member(it)))
            .collect(),
    }
}

/// The volume's name in the handle, which no rename changes.
fn handle_name(volume: &SnapshotVolume) -> &str {
    volume.original_name.as_ref().unwrap_or(&volume.name)
}

fn deletion_mark(volume: &SnapshotVolume) -> String {
    format!("{DELETED_TAG}{}", volume.id)
}

fn is_deletion_mark(hold: &Hold) -> bool {
    hold.tag.starts_with(DELETED_TAG)
}

fn is_own(hold: &Hold) -> bool {
    [SINGLE_TAG, GROUP_TAG].contains(&hold.tag.as_str()) || is_deletion_mark(hold)
}

fn check_volumes(snapshot: &Snapshot, volumes: &BTreeSet<&str>) -> Result<(), Status> {
    super::check_volumes(
        &snapshot.name,
        snapshot.volumes.iter().map(handle_name),
        volumes,
    )
}

/// The encrypted volumes: live ones by name, and the header sizes of deleted ones by number.
struct Headers {
    live: BTreeMap<String, String>,
    deleted: BTreeMap<u64, u64>,
}

impl Headers {
    fn read(cluster: &Cluster, snapshots: &[Snapshot]) -> Result<Headers, Trouble> {
        let query = LabelQuery {
            key: labels::ENCRYPTED.to_owned(),
        };
        let live = cluster.call(&endpoints::list_labels(&query))?.values;
        let deleted = match snapshots
            .iter()
            .flat_map(|it| &it.volumes)
            .any(|it| it.deleted)
        {
            true => cluster.call(&endpoints::list_deleted_volumes())?.items,
            false => Vec::new(),
        };
        let deleted = deleted
            .iter()
            .map(|it| (it.id, sizes::header_bytes(&it.labels)));
        Ok(Headers {
            live,
            deleted: deleted.collect(),
        })
    }

    fn of(&self, volume: &SnapshotVolume) -> u64 {
        match volume.deleted {
            true => self.deleted.get(&volume.id).copied().unwrap_or(0),
            false => u64::from(self.live.contains_key(&volume.name)) * luks::HEADER_BYTES,
        }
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
        check_volumes(&snapshot, volumes)?;
        match own_hold(&snapshot) {
            Some(hold) if hold.is_for(&owner(id)) => return Ok(found(cluster, &snapshot)?),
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
    held.and_then(|()| Ok(found(cluster, &snapshot)?))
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
            check_volumes(&it, volumes).map(|()| it)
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
    let is_foreign = |it: &&Hold| !is_own(it) && it.tag != BASE_TAG;
    if let Some(Hold { tag, who, .. }) = snapshot.holds.iter().find(is_foreign) {
        return Err(Status::failed_precondition(format!(
            "snapshot {name} is held by {who} with the tag {tag}; see domain-ctl describe snapshot {name}"
        )));
    }
    release(cluster, &snapshot)
}

/// Marks a member of a group as deleted, and deletes the snapshot if no member is left.
pub fn delete_member(cluster: &Cluster, name: &str, volume: &str) -> Result<(), Status> {
    let Some(snapshot) = find(cluster, name)? else {
        return Ok(());
    };
    let member = |is_it: fn(&SnapshotVolume, &str) -> bool| {
        snapshot.volumes.iter().find(|it| is_it(it, volume))
    };
    let Some(member) =
        member(|it, name| handle_name(it) == name).or(member(|it, name| it.name == name))
    else {
        return Ok(());
    };
    // Without the group's hold, an earlier call has begun to release the marks.
    let is_last = |snapshot: &Snapshot| {
        let is_marked = |it| {
            snapshot
                .holds
                .iter()
                .any(|hold| hold.tag == deletion_mark(it))
        };
        own_hold(snapshot).is_none()
            || snapshot
                .volumes
                .iter()
                .all(|it| it.id == member.id || is_marked(it))
    };
    if !is_last(&snapshot) {
        let change = ChangeHold {
            tag: Some(deletion_mark(member)),
            reason: format!("the VolumeSnapshot of {volume} was deleted"),
        };
        cluster.call(&endpoints::hold_snapshot(name, &change))?;
        // Another controller may have marked the last other member meanwhile.
        if !find(cluster, name)?.is_some_and(|it| is_last(&it)) {
            return Ok(());
        }
    }
    delete(cluster, name)
}

/// Ends the driver's holds, and deletes the snapshot if no other hold is left.
pub fn release(cluster: &Cluster, snapshot: &Snapshot) -> Result<(), Status> {
    let marks = snapshot.holds.iter().filter(|it| is_deletion_mark(it));
    for hold in own_hold(snapshot).into_iter().chain(marks) {
        let change = ChangeHold {
            tag: Some(hold.tag.clone()),
            reason: String::new(),
        };
        optional(cluster.call(&endpoints::release_snapshot(&snapshot.name, &change)))?;
    }
    if snapshot.holds.iter().all(is_own) {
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
