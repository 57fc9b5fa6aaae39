//! The ReclaimSpaceController service. Only a node can trim, but csi-addons fails a job unless a controller answers after the node.

use crate::identity::Driver;
use crate::names;
use crate::refusals::{needed, no_such_volume};
use crate::service::serve;
use isthmus_csi_interface::addons::reclaimspace::reclaim_space_controller_server::ReclaimSpaceController;
use isthmus_csi_interface::addons::reclaimspace::*;
use tonic::Status;

serve! {
    ReclaimSpaceController, Driver;
    controller_reclaim_space: "ControllerReclaimSpace" ControllerReclaimSpaceRequest(volume_id) => ControllerReclaimSpaceResponse = confirm;
}

/// Refuses a volume that no node can have trimmed, so that its job does not report success.
fn confirm(
    driver: &Driver,
    request: &ControllerReclaimSpaceRequest,
) -> Result<ControllerReclaimSpaceResponse, Status> {
    let id = needed("volume_id", &request.volume_id)?;
    if !names::is_volume_name(id) {
        return Err(no_such_volume(id));
    }
    if driver.cluster.volume(id)?.published.is_empty() {
        return Err(Status::failed_precondition(format!(
            "volume {id} is not in use, and only a mounted file system can be trimmed; run the job while a pod uses the claim"
        )));
    }
    Ok(ControllerReclaimSpaceResponse {})
}
