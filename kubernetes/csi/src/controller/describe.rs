//! A volume of the cluster in the interface's words.

use crate::identity::Driver;
use crate::names;
use crate::refusals::{needed, no_such_volume, status};
use crate::sizes;
use isthmus_api::{ServiceState, SyncStatus, Volume};
use isthmus_csi_interface::v1;
use std::collections::{BTreeSet, HashMap};
use tonic::Status;

/// The volume with that id.
///
/// # Errors
/// INVALID_ARGUMENT for no id, NOT_FOUND where there is none.
pub fn find(driver: &Driver, id: &str) -> Result<Volume, Status> {
    let id = needed("volume_id", id)?;
    if !names::is_volume_name(id) {
        return Err(no_such_volume(id));
    }
    driver.cluster.volume(id).map_err(status)
}

/// The volume as the interface shows it: reachable from any node of the driver. It also names its domains, for nodes of version 0.3.
pub fn volume(driver: &Driver, volume: &Volume) -> v1::Volume {
    let domains: BTreeSet<&str> = volume
        .replicas
        .iter()
        .map(|replica| replica.domain.as_str())
        .collect();
    let segments = domains
        .into_iter()
        .map(|domain| (driver.topology_key(), domain.to_owned()))
        .chain([driver.any_node_segment()]);
    let accessible_topology = segments.map(|it| v1::Topology {
        segments: HashMap::from([it]),
    });
    v1::Volume {
        capacity_bytes: sizes::capacity(volume.bytes, sizes::header_bytes(&volume.labels)),
        volume_id: volume.name.clone(),
        volume_context: HashMap::new(),
        content_source: None,
        accessible_topology: accessible_topology.collect(),
    }
}

/// The topology of a node in this domain.
pub fn topology(driver: &Driver, domain: &str) -> v1::Topology {
    v1::Topology {
        segments: HashMap::from([
            (driver.topology_key(), domain.to_owned()),
            driver.any_node_segment(),
        ]),
    }
}

/// A node's right to use a volume.
#[derive(Clone, Copy, Debug)]
pub struct Publication<'a> {
    /// The node's name.
    pub node: &'a str,
    /// The name of its machine, which is the orchestrator's node ID.
    pub machine: &'a str,
    /// When it began, in ms since 1970.
    pub since_ms: u64,
    /// Whether nothing may be written.
    pub read_only: bool,
    /// If other nodes may use the volume too: the ID of this node's shared attachment.
    pub attachment: Option<&'a str>,
}

/// Its exclusive publication, or its shared ones.
pub fn publications(volume: &Volume) -> impl Iterator<Item = Publication<'_>> {
    let exclusive = volume.published.iter().map(|it| Publication {
        node: &it.node,
        machine: volume.machines.get(&it.node).unwrap_or(&it.node),
        since_ms: it.since_ms,
        read_only: it.read_only,
        attachment: None,
    });
    let shared = volume.attachments.iter().filter(|it| it.shared);
    exclusive.chain(shared.map(|it| Publication {
        node: &it.node,
        machine: volume.machines.get(&it.node).unwrap_or(&it.node),
        since_ms: it.since_ms,
        read_only: it.read_only,
        attachment: Some(&it.id),
    }))
}

/// The machines at which it is published.
pub fn published_nodes(volume: &Volume) -> Vec<String> {
    publications(volume)
        .map(|it| it.machine.to_owned())
        .collect()
}

/// Whether all is well with it: it is in sync, and answers whoever uses it.
pub fn condition(volume: &Volume) -> v1::VolumeCondition {
    let answers = match volume.service {
        ServiceState::Idle | ServiceState::Opening | ServiceState::Serving => true,
        ServiceState::Frozen | ServiceState::Stopped | ServiceState::Unknown => false,
    };
    let abnormal = !answers || volume.sync_status != SyncStatus::InSync;
    let mut message = format!("{:?}, {}", volume.service, volume.sync_status.as_str());
    for more in [&volume.reason, &volume.next] {
        if !more.is_empty() {
            message.push_str("; ");
            message.push_str(more);
        }
    }
    v1::VolumeCondition { abnormal, message }
}
