//! The FenceController service. To fence a site's networks is to deactivate its domain, and the call succeeds only with the cluster's proof.

use super::sites::{self, Member, Networks};
use crate::cluster::{Cluster, optional};
use crate::identity::Driver;
use crate::service::serve;
use crate::waiting;
use isthmus_api::{DomainChange, DomainState, VolumeQuery, endpoints};
use isthmus_csi_interface::addons::fence::fence_controller_server::FenceController;
use isthmus_csi_interface::addons::fence::*;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;
use tonic::Status;

/// The proof of a silent site's fence takes a lease or two. The csi-addons controller waits three minutes.
const SETTLED_WITHIN: Duration = Duration::from_secs(60);

serve! {
    FenceController, Driver;
    fence_cluster_network: "FenceClusterNetwork" FenceClusterNetworkRequest => FenceClusterNetworkResponse = fence;
    unfence_cluster_network: "UnfenceClusterNetwork" UnfenceClusterNetworkRequest => UnfenceClusterNetworkResponse = unfence;
    list_cluster_fence: "ListClusterFence" ListClusterFenceRequest => ListClusterFenceResponse = list;
    get_fence_clients: "GetFenceClients" GetFenceClientsRequest => GetFenceClientsResponse = clients;
}

fn fence(
    driver: &Driver,
    request: &FenceClusterNetworkRequest,
) -> Result<FenceClusterNetworkResponse, Status> {
    let (cluster, networks) = (controller(driver)?, Networks::read(&request.cidrs)?);
    let nodes = cluster.confirmed(&endpoints::list_nodes())?.items;
    let members = sites::members(&nodes);
    let site = networks.site(&members)?;
    let deactivate = || cluster.call(&endpoints::deactivate_domain(site, &change("NetworkFence")));
    if state(cluster, site)? != DomainState::Deactivating {
        // The cluster refuses if only this site has some acknowledged writes.
        deactivate()?;
    }
    settle(
        cluster,
        site,
        DomainState::Deactivating,
        DomainState::Inactive,
    )?;
    // If the automatic policy has deactivated the site, this keeps it from activating the site again.
    deactivate()?;
    // These would go on at the other site's nodes, or after unfencing.
    let is_fenced = |node: &str| {
        members
            .iter()
            .any(|it| it.name == node && it.domain == site)
    };
    for volume in cluster.confirmed(&endpoints::list_volumes())?.items {
        for attachment in volume.attachments.iter().filter(|it| is_fenced(&it.node)) {
            cluster.detach(&volume.name, &attachment.id)?;
        }
        for published in volume.published.iter().filter(|it| is_fenced(&it.node)) {
            optional(cluster.unpublish(&volume.name, &published.node))?;
        }
    }
    match waiting::until(
        waiting::USUAL / 2,
        || doubt(cluster, &networks, &members, site),
        Option::is_none,
    )? {
        Some(doubt) => Err(Status::failed_precondition(format!(
            "site {site} is deactivated, but the fence is not complete: {doubt}"
        ))),
        None => Ok(FenceClusterNetworkResponse {}),
    }
}

/// Why a client in the networks may still be served by the other site.
fn doubt(
    cluster: &Cluster,
    networks: &Networks,
    members: &[Member<'_>],
    site: &str,
) -> Result<Option<String>, Status> {
    let clients = cluster.confirmed(&endpoints::list_clients(&VolumeQuery::default()))?;
    let local = [
        IpAddr::from(Ipv4Addr::LOCALHOST),
        Ipv6Addr::LOCALHOST.into(),
    ];
    let is_inside = |address: &str| {
        address
            .parse::<SocketAddr>()
            .is_ok_and(|it| !local.contains(&it.ip()) && networks.contain(it.ip()))
    };
    if let Some(client) = clients
        .items
        .iter()
        .find(|it| it.snapshot.is_none() && is_inside(&it.address))
    {
        return Ok(Some(format!(
            "the NBD client at {} has volume {} open at node {}; stop it, or block its address",
            client.address, client.volume, client.node
        )));
    }
    let is_elsewhere = |node: &&String| {
        members
            .iter()
            .any(|it| it.name == *node && it.domain != site)
    };
    let silent = Vec::from_iter(clients.unknown_at.iter().filter(is_elsewhere));
    if silent.is_empty() {
        return Ok(None);
    }
    let primary = cluster
        .volumes()?
        .into_iter()
        .filter_map(|it| it.primary)
        .find(|it| silent.contains(&it));
    Ok(primary.map(|node| {
        format!("node {node} is a primary, and does not report its clients; see domain-ctl status")
    }))
}

fn unfence(
    driver: &Driver,
    request: &UnfenceClusterNetworkRequest,
) -> Result<UnfenceClusterNetworkResponse, Status> {
    let (cluster, networks) = (controller(driver)?, Networks::read(&request.cidrs)?);
    let nodes = cluster.confirmed(&endpoints::list_nodes())?.items;
    let site = networks.site(&sites::members(&nodes))?;
    if !matches!(
        state(cluster, site)?,
        DomainState::Activating | DomainState::Active
    ) {
        cluster.call(&endpoints::activate_domain(
            site,
            &change("NetworkFence, unfenced"),
        ))?;
    }
    settle(cluster, site, DomainState::Activating, DomainState::Active)?;
    Ok(UnfenceClusterNetworkResponse {})
}

/// The addresses of the nodes in inactive sites.
fn list(driver: &Driver, _: &ListClusterFenceRequest) -> Result<ListClusterFenceResponse, Status> {
    let mut nodes = driver.cluster.confirmed(&endpoints::list_nodes())?.items;
    nodes.retain(|it| it.domain_state == DomainState::Inactive);
    let addresses = sites::members(&nodes)
        .into_iter()
        .flat_map(|it| it.addresses);
    Ok(ListClusterFenceResponse {
        cidrs: addresses.map(sites::cidr).collect(),
    })
}

/// The nodes that a fence of this machine must cover: its own first, and then the rest of its site. Ramen compares their addresses with a
/// DRCluster's CIDRs as strings, and its versions differ in which of the two lists may have more.
fn clients(driver: &Driver, _: &GetFenceClientsRequest) -> Result<GetFenceClientsResponse, Status> {
    let (own, nodes) = (driver.own_node()?, driver.cluster.nodes()?);
    let mut members = sites::members(&nodes);
    members.retain(|it| it.domain == own.domain);
    members.sort_by_key(|it| it.name != own.name);
    let clients = members.into_iter().map(|it| ClientDetails {
        id: it.name.to_owned(),
        addresses: it.addresses.into_iter().map(sites::cidr).collect(),
    });
    Ok(GetFenceClientsResponse {
        clients: clients.collect(),
    })
}

fn controller(driver: &Driver) -> Result<&Cluster, Status> {
    match driver.controller {
        true => Ok(&driver.cluster),
        false => Err(Status::unimplemented("only the driver's controller fences")),
    }
}

fn change(reason: &str) -> DomainChange {
    DomainChange {
        reason: reason.to_owned(),
        ..DomainChange::default()
    }
}

fn state(cluster: &Cluster, site: &str) -> Result<DomainState, Status> {
    let domains = cluster.confirmed(&endpoints::list_domains())?.domains;
    let domain = domains.iter().find(|it| it.name == site);
    domain
        .map(|it| it.state)
        .ok_or_else(|| Status::not_found(format!("the cluster has no domain {site}")))
}

/// Waits while the site is on its way, and fails unless it has arrived. The votes move meanwhile, so a majority may be missing for a moment.
fn settle(
    cluster: &Cluster,
    site: &str,
    passing: DomainState,
    goal: DomainState,
) -> Result<(), Status> {
    let read = || Ok::<_, Status>(state(cluster, site));
    let state = waiting::until(SETTLED_WITHIN, read, |it| {
        it.as_ref().is_ok_and(|it| *it != passing)
    })??;
    if state == goal {
        return Ok(());
    }
    let updates = cluster.call(&endpoints::list_domain_updates())?.items;
    let last = updates.iter().rfind(|it| it.cluster_domain == site);
    let detail = last.map_or("", |it| {
        if it.reason.is_empty() {
            &it.detail
        } else {
            &it.reason
        }
    });
    Err(Status::unavailable(format!(
        "site {site} is {state:?}, not {goal:?}: {detail}; see domain-ctl get clusterdomainupdate"
    )))
}
