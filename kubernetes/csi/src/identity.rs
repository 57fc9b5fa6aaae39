//! Who this is, what it can do, and whether it can do it now.

use crate::claims::Claims;
use crate::cluster::Cluster;
use crate::contact::Contact;
use crate::kubernetes::Server;
use crate::log;
use crate::source_content::RefusedBackups;
use isthmus_api::Node;
use isthmus_attach::device::kernel;
use isthmus_csi_interface::v1::identity_server::Identity;
use isthmus_csi_interface::v1::plugin_capability::{
    Service, Type, VolumeExpansion, service, volume_expansion,
};
use isthmus_csi_interface::v1::{
    GetPluginCapabilitiesRequest, GetPluginCapabilitiesResponse, GetPluginInfoRequest,
    GetPluginInfoResponse, PluginCapability, ProbeRequest, ProbeResponse,
};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use tonic::{Request, Response, Status};
use tracing::warn;

/// What the services of this process share.
#[derive(Debug)]
pub struct Driver {
    /// Its name, such as `csi.isthmus.dev`.
    pub name: String,
    /// The cluster.
    pub cluster: Cluster,
    /// Whether it serves the controller's calls.
    pub controller: bool,
    /// Whether it serves the node's calls.
    pub node: bool,
    /// Where it makes way for another controller when it loses the cluster.
    pub contact: Option<Contact>,
    /// The objects that the controller's calls are at work on.
    pub claims: Claims,
    /// See [`RefusedBackups`].
    pub refused_backups: RefusedBackups,
    /// The name of this machine's isthmusd; none to ask it.
    pub node_name: Option<String>,
    /// The Kubernetes cluster in whose name it publishes volumes.
    pub kubernetes: Option<Server>,
    /// See [`Driver::owner`].
    pub owner: OnceLock<String>,
}

impl Driver {
    /// The owner of the volumes that it publishes: its Kubernetes cluster, or else the orchestrator at its site.
    pub fn owner(&self) -> Result<String, Status> {
        if let Some(owner) = self.owner.get() {
            return Ok(owner.clone());
        }
        let owner = match &self.kubernetes {
            Some(server) => server.cluster_id().map(|id| format!("kubernetes/{id}")).map_err(|error| {
                Status::unavailable(format!(
                    "can't read the namespace kube-system, which identifies this Kubernetes cluster: {error:#}; check the controller's rights in rbac.yaml"
                ))
            })?,
            // Any node may have to answer, while this machine's is down.
            None => {
                let name = self.node_name.clone().map_or_else(|| self.cluster.local_node().map(|it| it.name), Ok)?;
                let own = self.cluster.nodes()?.into_iter().find(|it| it.name == name);
                let own = own.ok_or_else(|| Status::failed_precondition(format!("the cluster has no node {name}: check --node-name")))?;
                format!("site/{}", own.domain)
            }
        };
        Ok(self.owner.get_or_init(|| owner).clone())
    }

    /// This machine's isthmusd, as the cluster knows it.
    pub fn own_node(&self) -> Result<Node, Status> {
        self.own_node_for(|_| false)
    }

    /// The first node of this machine that `is_wanted`, or else the one that the driver talks to.
    pub fn own_node_for(&self, is_wanted: impl Fn(&Node) -> bool) -> Result<Node, Status> {
        let name = match &self.node_name {
            Some(name) => name.clone(),
            None => self.cluster.own_node()?.name,
        };
        let nodes = self.cluster.nodes()?;
        let node = nodes.iter().find(|node| node.name == name).map(|own| {
            let wanted = nodes
                .iter()
                .find(|it| it.machine() == own.machine() && is_wanted(it));
            wanted.unwrap_or(own).clone()
        });
        node.ok_or_else(|| {
            Status::failed_precondition(format!(
                "the cluster has no node {name}; start isthmusd on this machine, or name its node with --node-name"
            ))
        })
    }

    /// The key of topology segments; their values are domains' names.
    pub fn topology_key(&self) -> String {
        format!("topology.{}/domain", self.name)
    }

    /// The segment that every node of the driver has, in every cluster. Ramen restores a volume's node affinity unchanged, in a
    /// region whose sites may have other names.
    pub fn any_node_segment(&self) -> (String, String) {
        (
            format!("topology.{}/available", self.name),
            "true".to_owned(),
        )
    }
}

/// A server that listens everywhere is reached here.
pub fn reachable(address: &str) -> String {
    match address.parse::<std::net::SocketAddr>() {
        Ok(socket) if socket.ip().is_unspecified() => format!("127.0.0.1:{}", socket.port()),
        _ => address.to_owned(),
    }
}

/// The identity service.
#[derive(Debug)]
pub struct IdentityService {
    driver: Arc<Driver>,
}

impl IdentityService {
    /// For this driver.
    pub fn new(driver: Arc<Driver>) -> IdentityService {
        IdentityService { driver }
    }
}

#[tonic::async_trait]
impl Identity for IdentityService {
    async fn get_plugin_info(
        &self,
        _: Request<GetPluginInfoRequest>,
    ) -> Result<Response<GetPluginInfoResponse>, Status> {
        let name = self.driver.name.clone();
        log::answer("GetPluginInfo", "", move || {
            Ok(GetPluginInfoResponse {
                name,
                vendor_version: env!("CARGO_PKG_VERSION").to_owned(),
                ..Default::default()
            })
        })
        .await
    }

    async fn get_plugin_capabilities(
        &self,
        _: Request<GetPluginCapabilitiesRequest>,
    ) -> Result<Response<GetPluginCapabilitiesResponse>, Status> {
        log::answer("GetPluginCapabilities", "", || Ok(plugin_capabilities())).await
    }

    async fn probe(&self, _: Request<ProbeRequest>) -> Result<Response<ProbeResponse>, Status> {
        let driver = Arc::clone(&self.driver);
        log::answer("Probe", "", move || probe(&driver)).await
    }
}

/// Of the driver as a whole: the specification wants one answer of all its processes, whatever each serves.
fn plugin_capabilities() -> GetPluginCapabilitiesResponse {
    let service = |kind: service::Type| {
        Type::Service(Service {
            r#type: kind.into(),
        })
    };
    let all = [
        service(service::Type::ControllerService),
        service(service::Type::VolumeAccessibilityConstraints),
        service(service::Type::GroupControllerService),
        service(service::Type::SnapshotMetadataService),
        Type::VolumeExpansion(VolumeExpansion {
            r#type: volume_expansion::Type::Online.into(),
        }),
    ];
    let capabilities = all
        .into_iter()
        .map(|kind| PluginCapability { r#type: Some(kind) });
    GetPluginCapabilitiesResponse {
        capabilities: capabilities.collect(),
    }
}

/// Ready when the cluster answers. Without a cluster the process is sound and would be no better for a restart; on a node that can't
/// attach anything it is not.
pub fn probe(driver: &Driver) -> Result<ProbeResponse, Status> {
    if driver.node && !Path::new("/dev/fuse").exists() && kernel::find().is_err() {
        return Err(Status::failed_precondition(
            "this node has neither the kernel's NBD client nor /dev/fuse, and so can't attach volumes; load the nbd or fuse kernel module (modprobe nbd)",
        ));
    }
    let answers = if let Some(contact) = &driver.contact {
        contact.check(&driver.cluster)
    } else if driver.controller {
        driver.cluster.volumes().map(drop)
    } else {
        driver.cluster.own_node().map(drop)
    };
    if let Err(trouble) = &answers {
        warn!(reason = %trouble, "not ready: the cluster does not answer");
    }
    Ok(ProbeResponse {
        ready: Some(answers.is_ok()),
    })
}
