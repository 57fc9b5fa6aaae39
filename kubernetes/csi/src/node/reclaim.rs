//! The ReclaimSpaceNode service of csi-addons: gives a file system's free blocks back to the cluster.

use super::mounted::Mounted;
use super::{Machine, unattached, volume_id};
use crate::service::serve;
use crate::sizes;
use isthmus_csi_interface::addons::reclaimspace::reclaim_space_node_server::ReclaimSpaceNode;
use isthmus_csi_interface::addons::reclaimspace::*;
use tonic::Status;

serve! {
    ReclaimSpaceNode, Machine;
    node_reclaim_space: "NodeReclaimSpace" NodeReclaimSpaceRequest(volume_id) => NodeReclaimSpaceResponse = reclaim;
}

/// The volume's device tells where it is mounted, so the request's paths are not needed.
fn reclaim(
    machine: &Machine,
    request: &NodeReclaimSpaceRequest,
) -> Result<NodeReclaimSpaceResponse, Status> {
    let id = volume_id(&request.volume_id)?;
    let _claim = machine.claim(id)?;
    let Some(mounted) = Mounted::find(machine, id)? else {
        return Err(match machine.attachments.device(id).map_err(unattached)? {
            Some(_) => Status::unimplemented(format!(
                "volume {id} has no writable file system here; only a raw block volume's user knows what to discard"
            )),
            None => Status::not_found(format!("volume {id} is not staged on this node")),
        });
    };
    let usage = || {
        let bytes = machine.driver.cluster.volume(id).ok()?.used_bytes?;
        Some(StorageConsumption {
            usage_bytes: sizes::signed(bytes),
        })
    };
    let pre_usage = usage();
    mounted.trim()?;
    Ok(NodeReclaimSpaceResponse {
        pre_usage,
        post_usage: usage(),
    })
}
