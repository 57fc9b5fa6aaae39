//! The controller service: volumes of the whole cluster, by the admin API. It keeps no state that it needs: any number of calls may run at once, at
//! any number of processes; the cluster decides.
//!
//! Reading order: [`create`], [`handles`], [`needs`], [`sources`], [`publish`], [`list`], [`expand`], [`modify`], [`validate`], [`capacity`], [`describe`].

mod capacity;
mod create;
pub mod describe;
mod expand;
mod handles;
mod list;
mod modify;
mod needs;
pub mod publish;
mod sources;
mod validate;

use crate::identity::Driver;
use crate::service::serve;
use crate::snapshots::calls;
use isthmus_csi_interface::v1::controller_server::Controller;
use isthmus_csi_interface::v1::controller_service_capability::rpc::Type as Ability;
use isthmus_csi_interface::v1::controller_service_capability::{Rpc, Type};
use isthmus_csi_interface::v1::*;

/// What this service can do.
const ABILITIES: [Ability; 14] = [
    Ability::CreateDeleteVolume,
    Ability::PublishUnpublishVolume,
    Ability::ListVolumes,
    Ability::ListVolumesPublishedNodes,
    Ability::GetVolume,
    Ability::VolumeCondition,
    Ability::GetCapacity,
    Ability::ExpandVolume,
    Ability::SingleNodeMultiWriter,
    Ability::ModifyVolume,
    Ability::CreateDeleteSnapshot,
    Ability::ListSnapshots,
    Ability::GetSnapshot,
    Ability::CloneVolume,
];

serve! {
    Controller, Driver;
    create_volume: "CreateVolume" CreateVolumeRequest(name) => CreateVolumeResponse = create::create;
    delete_volume: "DeleteVolume" DeleteVolumeRequest(volume_id) => DeleteVolumeResponse = create::delete;
    controller_publish_volume: "ControllerPublishVolume" ControllerPublishVolumeRequest(volume_id) => ControllerPublishVolumeResponse = publish::publish;
    controller_unpublish_volume: "ControllerUnpublishVolume" ControllerUnpublishVolumeRequest(volume_id) => ControllerUnpublishVolumeResponse = publish::unpublish;
    validate_volume_capabilities: "ValidateVolumeCapabilities" ValidateVolumeCapabilitiesRequest(volume_id) => ValidateVolumeCapabilitiesResponse = validate::validate;
    list_volumes: "ListVolumes" ListVolumesRequest => ListVolumesResponse = list::list;
    get_capacity: "GetCapacity" GetCapacityRequest => GetCapacityResponse = capacity::capacity;
    controller_get_capabilities: "ControllerGetCapabilities" ControllerGetCapabilitiesRequest => ControllerGetCapabilitiesResponse = |_, _| Ok(capabilities());
    controller_expand_volume: "ControllerExpandVolume" ControllerExpandVolumeRequest(volume_id) => ControllerExpandVolumeResponse = expand::expand;
    controller_get_volume: "ControllerGetVolume" ControllerGetVolumeRequest(volume_id) => ControllerGetVolumeResponse = list::get;
    controller_modify_volume: "ControllerModifyVolume" ControllerModifyVolumeRequest(volume_id) => ControllerModifyVolumeResponse = modify::modify;
    create_snapshot: "CreateSnapshot" CreateSnapshotRequest(source_volume_id) => CreateSnapshotResponse = calls::create;
    delete_snapshot: "DeleteSnapshot" DeleteSnapshotRequest(snapshot_id) => DeleteSnapshotResponse = calls::delete;
    list_snapshots: "ListSnapshots" ListSnapshotsRequest(snapshot_id) => ListSnapshotsResponse = calls::list;
    get_snapshot: "GetSnapshot" GetSnapshotRequest(snapshot_id) => GetSnapshotResponse = calls::get;
}

fn capabilities() -> ControllerGetCapabilitiesResponse {
    let capability = |ability: Ability| ControllerServiceCapability {
        r#type: Some(Type::Rpc(Rpc {
            r#type: ability.into(),
        })),
    };
    ControllerGetCapabilitiesResponse {
        capabilities: ABILITIES.into_iter().map(capability).collect(),
    }
}
