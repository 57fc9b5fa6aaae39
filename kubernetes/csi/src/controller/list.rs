//! Shows volumes.

use super::describe;
use crate::identity::Driver;
use crate::paging::Page;
use crate::refusals::status;
use isthmus_csi_interface::v1::{
    ControllerGetVolumeRequest, ControllerGetVolumeResponse, ListVolumesRequest,
    ListVolumesResponse, controller_get_volume_response, list_volumes_response,
};
use tonic::Status;

/// ListVolumes, in the order of their names.
pub fn list(driver: &Driver, request: &ListVolumesRequest) -> Result<ListVolumesResponse, Status> {
    let page = Page::read(request.max_entries, &request.starting_token)?;
    let (volumes, next_token) = page.of(driver.cluster.volumes().map_err(status)?, |it| &it.name);
    let entries = volumes
        .iter()
        .map(|volume| list_volumes_response::Entry {
            volume: Some(describe::volume(driver, volume)),
            status: Some(list_volumes_response::VolumeStatus {
                published_node_ids: describe::published_nodes(volume),
                volume_condition: Some(describe::condition(volume)),
            }),
        })
        .collect();
    Ok(ListVolumesResponse {
        entries,
        next_token,
    })
}

/// ControllerGetVolume.
pub fn get(
    driver: &Driver,
    request: &ControllerGetVolumeRequest,
) -> Result<ControllerGetVolumeResponse, Status> {
    let volume = describe::find(driver, &request.volume_id)?;
    Ok(ControllerGetVolumeResponse {
        volume: Some(describe::volume(driver, &volume)),
        status: Some(controller_get_volume_response::VolumeStatus {
            published_node_ids: describe::published_nodes(&volume),
            volume_condition: Some(describe::condition(&volume)),
        }),
    })
}
