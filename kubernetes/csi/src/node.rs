//! The node service: volumes on this machine. What it knows of them it asks of the kernel each time (mounts, loop devices), so that
//! neither a restart nor a crash makes it wrong.
//!
//! Reading order: [`stage`], [`publish`], [`stats`], [`expand`], [`filesystem`], [`medium`], [`content`], [`encryption`].
//! For snapshots and csi-addons: [`mounted`], [`freezer`], [`reclaim`].
//! For attachments that die: [`record`], [`recovery`], [`watchdog`].

mod content;
mod encryption;
mod expand;
pub mod filesystem;
pub mod freezer;
mod medium;
mod mounted;
mod publish;
mod reclaim;
mod record;
mod recovery;
mod stage;
mod stats;
pub mod watchdog;

use crate::attachment::Attacher;
use crate::claims::{Claim, Claims};
use crate::controller::describe;
use crate::identity::{Driver, reachable};
use crate::names;
use crate::refusals::{needed, no_such_volume};
use crate::service::serve;
use isthmus_attach::{AttachError, Attachments};
use isthmus_csi_interface::v1::node_server::Node;
use isthmus_csi_interface::v1::node_service_capability::rpc::Type as Ability;
use isthmus_csi_interface::v1::node_service_capability::{Rpc, Type};
use isthmus_csi_interface::v1::*;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tonic::Status;

/// What this service can do. Not VOLUME_MOUNT_GROUP: ext4 and xfs have no such mount option, and kubelet would no longer give the
/// files that are there to the pod's group.
const ABILITIES: [Ability; 5] = [
    Ability::StageUnstageVolume,
    Ability::GetVolumeStats,
    Ability::ExpandVolume,
    Ability::VolumeCondition,
    Ability::SingleNodeMultiWriter,
];

/// This machine.
#[derive(Debug)]
pub struct Machine {
    driver: Arc<Driver>,
    attachments: Attachments,
    attacher: Attacher,
    /// Volumes with a call under way.
    busy: Claims,
}

/// This machine's isthmusd.
#[derive(Debug)]
struct LocalNode {
    name: String,
    machine: String,
    domain: String,
    nbd: String,
}

impl Machine {
    /// With the attachments in `folder`.
    pub fn new(driver: Arc<Driver>, attachments: Attachments, attacher: Attacher) -> Machine {
        Machine {
            driver,
            attachments,
            attacher,
            busy: Claims::default(),
        }
    }

    /// ABORTED while another call is at work on that volume.
    fn claim(&self, volume: &str) -> Result<Claim<'_>, Status> {
        self.busy.claim("volume", volume)
    }

    /// This machine's isthmusd. Of several, the one that the volume is published to.
    fn local_node(&self, volume: Option<&isthmus_api::Volume>) -> Result<LocalNode, Status> {
        let node = self.driver.own_node_for(|node| {
            volume
                .into_iter()
                .flat_map(describe::publications)
                .any(|it| it.node == node.name)
        })?;
        let (machine, name) = (node.machine().to_owned(), node.name);
        let nbd = node.nbd_address.ok_or_else(|| {
            Status::failed_precondition(format!(
                "node {name} of domain {} serves no volumes, so none can be used here; run the node service beside a data node or a diskless one",
                node.domain
            ))
        })?;
        Ok(LocalNode {
            name,
            machine,
            domain: node.domain,
            nbd: reachable(&nbd),
        })
    }

    fn info(&self) -> Result<NodeGetInfoResponse, Status> {
        let node = self.local_node(None)?;
        Ok(NodeGetInfoResponse {
            accessible_topology: Some(describe::topology(&self.driver, &node.domain)),
            node_id: node.machine,
            max_volumes_per_node: 0,
        })
    }
}

/// A volume's id that may be one.
fn volume_id(id: &str) -> Result<&str, Status> {
    let id = needed("volume_id", id)?;
    if !names::is_volume_name(id) {
        return Err(no_such_volume(id));
    }
    Ok(id)
}

/// A path that may be one.
fn path(field: &str, text: &str) -> Result<PathBuf, Status> {
    let path = Path::new(needed(field, text)?);
    if !path.is_absolute() {
        return Err(Status::invalid_argument(format!(
            "{field} {text:?} is not an absolute path"
        )));
    }
    Ok(path.to_owned())
}

/// The answer to a call whose attachment failed.
fn unattached(error: AttachError) -> Status {
    match error {
        AttachError::NotServed(text) | AttachError::Locked(text) => {
            Status::failed_precondition(text)
        }
        AttachError::System(text) => Status::internal(text),
    }
}

serve! {
    Node, Machine;
    node_stage_volume: "NodeStageVolume" NodeStageVolumeRequest(volume_id) => NodeStageVolumeResponse = stage::stage;
    node_unstage_volume: "NodeUnstageVolume" NodeUnstageVolumeRequest(volume_id) => NodeUnstageVolumeResponse = stage::unstage;
    node_publish_volume: "NodePublishVolume" NodePublishVolumeRequest(volume_id) => NodePublishVolumeResponse = publish::publish;
    node_unpublish_volume: "NodeUnpublishVolume" NodeUnpublishVolumeRequest(volume_id) => NodeUnpublishVolumeResponse = publish::unpublish;
    node_get_volume_stats: "NodeGetVolumeStats" NodeGetVolumeStatsRequest(volume_id) => NodeGetVolumeStatsResponse = stats::stats;
    node_expand_volume: "NodeExpandVolume" NodeExpandVolumeRequest(volume_id) => NodeExpandVolumeResponse = expand::expand;
    node_get_capabilities: "NodeGetCapabilities" NodeGetCapabilitiesRequest => NodeGetCapabilitiesResponse = |_, _| Ok(capabilities());
    node_get_info: "NodeGetInfo" NodeGetInfoRequest => NodeGetInfoResponse = |machine, _| machine.info();
}

fn capabilities() -> NodeGetCapabilitiesResponse {
    let capability = |ability: Ability| NodeServiceCapability {
        r#type: Some(Type::Rpc(Rpc {
            r#type: ability.into(),
        })),
    };
    NodeGetCapabilitiesResponse {
        capabilities: ABILITIES.into_iter().map(capability).collect(),
    }
}
