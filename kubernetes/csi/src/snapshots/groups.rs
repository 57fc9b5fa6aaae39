//! The GroupController service: snapshots of several volumes at one point in time.

use super::id::{MemberId, SnapshotId, no_such_snapshot};
use super::{Found, Kind, timestamp};
use crate::identity::Driver;
use crate::refusals::needed;
use crate::service::serve;
use isthmus_csi_interface::v1::group_controller_server::GroupController;
use isthmus_csi_interface::v1::group_controller_service_capability::{Rpc, Type, rpc};
use isthmus_csi_interface::v1::*;
use std::collections::BTreeSet;
use tonic::Status;

serve! {
    GroupController, Driver;
    group_controller_get_capabilities: "GroupControllerGetCapabilities" GroupControllerGetCapabilitiesRequest => GroupControllerGetCapabilitiesResponse = |_, _| Ok(capabilities());
    create_volume_group_snapshot: "CreateVolumeGroupSnapshot" CreateVolumeGroupSnapshotRequest(name) => CreateVolumeGroupSnapshotResponse = create;
    delete_volume_group_snapshot: "DeleteVolumeGroupSnapshot" DeleteVolumeGroupSnapshotRequest(group_snapshot_id) => DeleteVolumeGroupSnapshotResponse = delete;
    get_volume_group_snapshot: "GetVolumeGroupSnapshot" GetVolumeGroupSnapshotRequest(group_snapshot_id) => GetVolumeGroupSnapshotResponse = get;
}

fn capabilities() -> GroupControllerGetCapabilitiesResponse {
    let rpc = Rpc {
        r#type: rpc::Type::CreateDeleteGetVolumeGroupSnapshot.into(),
    };
    GroupControllerGetCapabilitiesResponse {
        capabilities: vec![GroupControllerServiceCapability {
            r#type: Some(Type::Rpc(rpc)),
        }],
    }
}

fn create(
    driver: &Driver,
    request: &CreateVolumeGroupSnapshotRequest,
) -> Result<CreateVolumeGroupSnapshotResponse, Status> {
    if request.source_volume_ids.is_empty() {
        return Err(Status::invalid_argument("source_volume_ids are missing"));
    }
    let found = super::ensure(
        driver,
        Kind::Group,
        &request.name,
        &request.source_volume_ids,
        &request.parameters,
    )?;
    Ok(CreateVolumeGroupSnapshotResponse {
        group_snapshot: Some(describe(&found)),
    })
}

fn delete(
    driver: &Driver,
    request: &DeleteVolumeGroupSnapshotRequest,
) -> Result<DeleteVolumeGroupSnapshotResponse, Status> {
    if let Some(found) = find(driver, &request.group_snapshot_id, &request.snapshot_ids)? {
        super::delete(driver, &found.id)?;
    }
    Ok(DeleteVolumeGroupSnapshotResponse {})
}

fn get(
    driver: &Driver,
    request: &GetVolumeGroupSnapshotRequest,
) -> Result<GetVolumeGroupSnapshotResponse, Status> {
    let id = &request.group_snapshot_id;
    let found = find(driver, id, &request.snapshot_ids)?.ok_or_else(|| no_such_snapshot(id))?;
    Ok(GetVolumeGroupSnapshotResponse {
        group_snapshot: Some(describe(&found)),
    })
}

/// The group snapshot, unless the caller lists other members than it has.
fn find(driver: &Driver, id: &str, members: &[String]) -> Result<Option<Found>, Status> {
    let Some(id) = SnapshotId::parse(needed("group_snapshot_id", id)?) else {
        return Ok(None);
    };
    let Some(found) = super::find(driver, &id)? else {
        return Ok(None);
    };
    let actual = BTreeSet::from_iter(found.members().map(|it| it.snapshot_id));
    // Members that were deleted by themselves may still be listed.
    let is_deleted = |id: &&String| {
        let id = MemberId::parse(id).filter(|it| it.of == found.id);
        id.is_some_and(|it| {
            (found.volumes.get(&it.volume)).map_or(found.is_narrowed, |it| it.is_deleted)
        })
    };
    if !members.is_empty()
        && actual
            != members
                .iter()
                .filter(|it| !is_deleted(it))
                .cloned()
                .collect()
    {
        return Err(Status::invalid_argument(format!(
            "snapshot_ids are not the members of group snapshot {id}, which has {}",
            actual.len()
        )));
    }
    Ok(Some(Found {
        kind: Kind::Group,
        is_divisible: false,
        ..found
    }))
}

fn describe(found: &Found) -> VolumeGroupSnapshot {
    VolumeGroupSnapshot {
        group_snapshot_id: found.id.to_string(),
        snapshots: found.members().collect(),
        creation_time: Some(timestamp(found.created_ms)),
        ready_to_use: found.is_ready,
    }
}
