//! Changes what may be changed of a volume: its policy and its I/O limits.

use super::describe;
use crate::cluster::Trouble;
use crate::identity::Driver;
use crate::parameters::Parameters;
use crate::refusals::{needed, status};
use isthmus_api::{ChangePolicy, Durability, endpoints};
use isthmus_csi_interface::v1::{ControllerModifyVolumeRequest, ControllerModifyVolumeResponse};
use tonic::Status;

/// ControllerModifyVolume.
pub fn modify(
    driver: &Driver,
    request: &ControllerModifyVolumeRequest,
) -> Result<ControllerModifyVolumeResponse, Status> {
    needed("volume_id", &request.volume_id)?;
    let parameters =
        Parameters::read_mutable(&request.mutable_parameters).map_err(Status::invalid_argument)?;
    let volume = describe::find(driver, &request.volume_id)?;
    parameters
        .check_burst(volume.limits.unwrap_or_default())
        .map_err(Status::invalid_argument)?;
    let policy = parameters.policy();
    // With any other code Kubernetes tries for ever, and the claim can't be given another class.
    if volume.durability == Durability::Flush && policy.durability == Some(Durability::Acknowledged)
    {
        return Err(Status::invalid_argument(format!(
            "durability of volume {} is flush, and can't go back to acknowledged; keep flush, or copy the data to a new volume",
            volume.name
        )));
    }
    if policy != ChangePolicy::default() {
        match driver.cluster.set_policy(&volume.name, &policy) {
            Ok(_) => {}
            // The volume was there just now.
            Err(Trouble::Unknown(text)) if policy.preferred_domain.is_some() => {
                return Err(Status::invalid_argument(format!("preferredDomain: {text}")));
            }
            Err(trouble) => return Err(status(trouble)),
        }
    }
    if !parameters.limits.is_empty() {
        driver
            .cluster
            .call(&endpoints::limit_volume(&volume.name, &parameters.limits))?;
    }
    Ok(ControllerModifyVolumeResponse {})
}
