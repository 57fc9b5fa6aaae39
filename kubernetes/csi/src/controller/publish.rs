//! Says at which node a volume may be used. Whether a node that does not answer can still serve it is proven by the cluster, never
//! guessed here: its refusal, with the seconds that are left, is handed on.

use super::describe;
use crate::capabilities::{self, Access};
use crate::cluster::{Trouble, optional};
use crate::identity::Driver;
use crate::parameters::ENCRYPTED;
use crate::refusals::{needed, no_such_volume, status};
use crate::{labels, names};
use isthmus_api::{Node, ReplicaState, Volume};
use isthmus_csi_interface::v1::{
    ControllerPublishVolumeRequest, ControllerPublishVolumeResponse,
    ControllerUnpublishVolumeRequest, ControllerUnpublishVolumeResponse,
};
use std::collections::HashMap;
use std::thread;
use std::time::{Duration, Instant};
use tonic::Status;
use tracing::warn;

/// How long a client that has just gone may still be seen.
const CLIENT_GONE_WITHIN: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(100);
/// In a publish context: whether nothing may be written.
pub const READ_ONLY: &str = "readOnly";

/// ControllerPublishVolume.
pub fn publish(
    driver: &Driver,
    request: &ControllerPublishVolumeRequest,
) -> Result<ControllerPublishVolumeResponse, Status> {
    let id = needed("volume_id", &request.volume_id)?;
    let node = needed("node_id", &request.node_id)?;
    let mut access = capabilities::read(request.volume_capability.as_ref())?;
    if !names::is_volume_name(id) {
        return Err(no_such_volume(id));
    }
    access.read_only |= request.readonly;
    let read_only = access.read_only;
    let node = &serving_node(driver, id, node)?;
    match driver.cluster.publish(id, node, &access, driver.owner()?) {
        Ok(volume) => {
            note_encryption(driver, &volume, &request.volume_context);
            Ok(ControllerPublishVolumeResponse {
                publish_context: HashMap::from([(READ_ONLY.to_owned(), read_only.to_string())]),
            })
        }
        Err(trouble @ Trouble::Conflict { .. }) => {
            let text = trouble.to_string();
            if is_there_otherwise(driver, id, node, &access) {
                return Err(Status::already_exists(text));
            }
            Err(Status::failed_precondition(text))
        }
        Err(trouble) => Err(status(trouble)),
    }
}

/// Labels an encrypted volume that version 0.3 or the operator has created. The volume works without the label too.
fn note_encryption(driver: &Driver, volume: &Volume, context: &HashMap<String, String>) {
    if context.get(ENCRYPTED).is_some_and(|it| it == "true")
        && !volume.labels.contains_key(labels::ENCRYPTED)
        && let Err(trouble) = driver
            .cluster
            .label(&volume.name, [(labels::ENCRYPTED, Some("true"))])
    {
        warn!(volume = volume.name, %trouble, "could not label the volume as encrypted");
    }
}

/// The node through which a machine uses a volume: the one with its replica, so that no request is forwarded.
fn serving_node(driver: &Driver, id: &str, machine: &str) -> Result<String, Status> {
    let mut nodes = driver.cluster.nodes()?;
    nodes.retain(|it| it.machine() == machine);
    if nodes.len() < 2 {
        return Ok(nodes.pop().map_or_else(|| machine.to_owned(), |it| it.name));
    }
    let volume = driver.cluster.volume_confirmed(id)?;
    // Spreads the volumes that the machine has to forward.
    let turn = volume.id as usize % nodes.len();
    nodes.rotate_left(turn);
    nodes.sort_by_key(|node: &Node| {
        let is_published = describe::publications(&volume).any(|it| it.node == node.name);
        let rank = match volume.replicas.iter().find(|it| it.node == node.name) {
            Some(replica) if replica.primary => 0,
            Some(replica) if replica.state == ReplicaState::InSync => 1,
            None => 2,
            Some(_) => 3,
        };
        (!is_published, !node.answers, rank)
    });
    Ok(nodes.swap_remove(0).name)
}

/// Whether it is published to that node, but for another use.
fn is_there_otherwise(driver: &Driver, id: &str, node: &str, access: &Access) -> bool {
    driver.cluster.volume(id).is_ok_and(|volume| {
        describe::publications(&volume).any(|it| {
            it.node == node
                && (it.read_only, it.attachment.is_some()) != (access.read_only, access.shared)
        })
    })
}

/// ControllerUnpublishVolume: from one node, or from all.
pub fn unpublish(
    driver: &Driver,
    request: &ControllerUnpublishVolumeRequest,
) -> Result<ControllerUnpublishVolumeResponse, Status> {
    let id = needed("volume_id", &request.volume_id)?;
    let done = ControllerUnpublishVolumeResponse {};
    if !names::is_volume_name(id) {
        return Ok(done);
    }
    let Some(volume) = optional(driver.cluster.volume_confirmed(id))? else {
        return Ok(done);
    };
    if belongs_to_another(driver, &volume, request.node_id.is_empty())? {
        return Ok(done);
    }
    let is_meant = |node: &str| request.node_id.is_empty() || request.node_id == node;
    for publication in
        describe::publications(&volume).filter(|it| is_meant(it.machine) || is_meant(it.node))
    {
        match publication.attachment {
            // The primary refuses an attachment that has ended, so a silent node need not be waited for.
            Some(attachment) => driver.cluster.detach(id, attachment)?,
            None => unpublish_from(driver, id, publication.node)?,
        }
    }
    Ok(done)
}

/// Whether none of the volume's holders can be this driver's.
fn belongs_to_another(
    driver: &Driver,
    volume: &Volume,
    from_all_nodes: bool,
) -> Result<bool, Status> {
    let Some(ownership) = &volume.ownership else {
        return Ok(false);
    };
    let is_owned_by = |kind| ownership.owner.starts_with(kind);
    let is_cluster = driver.kubernetes.is_some();
    if is_cluster && is_owned_by("kubernetes/") {
        return Ok(driver.owner()? != ownership.owner);
    }
    // A controller that is known only by its site may have moved since it published the volume to the node that it names.
    let may_have_moved = !is_cluster && is_owned_by("site/") && !from_all_nodes;
    Ok(!may_have_moved
        && !ownership.evicted.is_empty()
        && ownership.evicted.contains(&driver.owner()?))
}

/// The cluster may not have seen yet that the node's client has gone: it is asked again for a moment.
fn unpublish_from(driver: &Driver, id: &str, node: &str) -> Result<(), Status> {
    let end = Instant::now() + CLIENT_GONE_WITHIN;
    loop {
        match driver.cluster.unpublish(id, node) {
            // What is not there is not published.
            Ok(()) | Err(Trouble::Unknown(_)) => return Ok(()),
            Err(Trouble::Conflict { .. }) if Instant::now() < end => thread::sleep(PAUSE),
            Err(trouble) => return Err(status(trouble)),
        }
    }
}
