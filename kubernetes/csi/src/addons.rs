//! The services of csi-addons, through which Ramen fences a site and steers far copies (decision 75). They are on the driver's socket.
//!
//! This file is their identity service. The others: [`fence`], [`replication`], [`groups`] and [`reclaim`].

mod fence;
mod groups;
mod membership;
mod reclaim;
mod replication;
mod roles;
mod sites;

use crate::identity::{self, Driver};
use crate::service::serve;
use isthmus_csi_interface::addons::identity::capability::{
    self, Type, network_fence, reclaim_space, service, volume_group, volume_replication,
};
use isthmus_csi_interface::addons::identity::identity_server::Identity;
use isthmus_csi_interface::addons::identity::*;

serve! {
    Identity, Driver;
    get_identity: "GetIdentity" GetIdentityRequest => GetIdentityResponse = |driver, _| Ok(describe(driver));
    get_capabilities: "GetCapabilities" GetCapabilitiesRequest => GetCapabilitiesResponse = |driver, _| Ok(capabilities(driver));
    probe: "Probe" ProbeRequest => ProbeResponse = |driver, _| identity::probe(driver).map(|it| ProbeResponse { ready: it.ready });
}

fn describe(driver: &Driver) -> GetIdentityResponse {
    GetIdentityResponse {
        name: driver.name.clone(),
        vendor_version: env!("CARGO_PKG_VERSION").to_owned(),
    }
}

/// Of this process only: the csi-addons controller chooses by them which process to call.
fn capabilities(driver: &Driver) -> GetCapabilitiesResponse {
    let service = |it: service::Type| Type::Service(capability::Service { r#type: it.into() });
    let fence = |it: network_fence::Type| {
        Type::NetworkFence(capability::NetworkFence { r#type: it.into() })
    };
    let group =
        |it: volume_group::Type| Type::VolumeGroup(capability::VolumeGroup { r#type: it.into() });
    let reclaim = |it: reclaim_space::Type| {
        Type::ReclaimSpace(capability::ReclaimSpace { r#type: it.into() })
    };
    let mut all = Vec::new();
    if driver.controller {
        all.extend([
            service(service::Type::ControllerService),
            fence(network_fence::Type::NetworkFence),
            reclaim(reclaim_space::Type::Offline),
            Type::VolumeReplication(capability::VolumeReplication {
                r#type: volume_replication::Type::VolumeReplication.into(),
            }),
            group(volume_group::Type::VolumeGroup),
            group(volume_group::Type::LimitVolumeToOneVolumeGroup),
            group(volume_group::Type::DoNotAllowVgToDeleteVolumes),
            group(volume_group::Type::ModifyVolumeGroup),
            group(volume_group::Type::GetVolumeGroup),
            group(volume_group::Type::ListVolumeGroups),
        ]);
    }
    if driver.node {
        all.extend([
            service(service::Type::NodeService),
            fence(network_fence::Type::GetClientsToFence),
            reclaim(reclaim_space::Type::Online),
        ]);
    }
    GetCapabilitiesResponse {
        capabilities: all
            .into_iter()
            .map(|it| Capability { r#type: Some(it) })
            .collect(),
    }
}
