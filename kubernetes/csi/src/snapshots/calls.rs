//! The controller service's calls about snapshots.

use super::id::{MemberId, no_such_snapshot};
use super::{Found, Kind, backups, local};
use crate::identity::Driver;
use crate::paging::Page;
use crate::refusals::needed;
use isthmus_csi_interface::v1::list_snapshots_response::Entry;
use isthmus_csi_interface::v1::*;
use std::slice;
use tonic::Status;

/// CreateSnapshot.
pub fn create(
    driver: &Driver,
    request: &CreateSnapshotRequest,
) -> Result<CreateSnapshotResponse, Status> {
    let volumes = slice::from_ref(&request.source_volume_id);
    let found = super::ensure(
        driver,
        Kind::Single,
        &request.name,
        volumes,
        &request.parameters,
    )?;
    Ok(CreateSnapshotResponse {
        snapshot: found.members().next(),
    })
}

/// DeleteSnapshot: gone, or never there.
pub fn delete(
    driver: &Driver,
    request: &DeleteSnapshotRequest,
) -> Result<DeleteSnapshotResponse, Status> {
    if let Some(id) = MemberId::parse(needed("snapshot_id", &request.snapshot_id)?) {
        match super::find(driver, &id.of)? {
            Some(found) if found.is_divisible => super::delete_member(driver, &id)?,
            Some(found) if found.member(&id.volume).is_none() => {}
            Some(found) if found.kind == Kind::Group => {
                return Err(Status::invalid_argument(format!(
                    "snapshot {id} belongs to the group snapshot {}; delete that",
                    id.of
                )));
            }
            _ => super::delete(driver, &id.of)?,
        }
    }
    Ok(DeleteSnapshotResponse {})
}

/// GetSnapshot.
pub fn get(driver: &Driver, request: &GetSnapshotRequest) -> Result<GetSnapshotResponse, Status> {
    let id = needed("snapshot_id", &request.snapshot_id)?;
    let snapshot = one(driver, id)?.ok_or_else(|| no_such_snapshot(id))?;
    Ok(GetSnapshotResponse {
        snapshot: Some(snapshot),
    })
}

/// ListSnapshots, in the order of their IDs. It includes those that the driver did not take.
pub fn list(
    driver: &Driver,
    request: &ListSnapshotsRequest,
) -> Result<ListSnapshotsResponse, Status> {
    let page = Page::read(request.max_entries, &request.starting_token)?;
    let mut snapshots = match request.snapshot_id.as_str() {
        "" => {
            // Of two entries with one ID, the finished backup counts.
            let all = [backups::all(&driver.cluster)?, local::all(&driver.cluster)?];
            all.iter().flatten().flat_map(Found::members).collect()
        }
        id => Vec::from_iter(one(driver, id)?),
    };
    snapshots.retain(|it| {
        request.source_volume_id.is_empty() || it.source_volume_id == request.source_volume_id
    });
    let (snapshots, next_token) = page.of(snapshots, |it| &it.snapshot_id);
    let entries = snapshots.into_iter().map(|it| Entry { snapshot: Some(it) });
    Ok(ListSnapshotsResponse {
        entries: entries.collect(),
        next_token,
    })
}

fn one(driver: &Driver, id: &str) -> Result<Option<Snapshot>, Status> {
    let Some(id) = MemberId::parse(id) else {
        return Ok(None);
    };
    let found = super::find(driver, &id.of)?;
    Ok(found.and_then(|it| Some(it.describe(&id.volume, it.member(&id.volume)?))))
}
