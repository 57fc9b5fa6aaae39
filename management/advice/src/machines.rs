//! Machines as the API shows them.

use isthmus_api::{Finding, VerdictLevel};
use isthmus_catalog::{Catalog, Owner, VolumeRecord};
use isthmus_engine::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// A node's machine, unless that has the node's name.
pub fn named(catalog: &Catalog, node: NodeId) -> Option<String> {
    let record = catalog.nodes.get(&node)?;
    record.machine.clone().filter(|it| *it != record.name)
}

/// The same for each node that holds or uses a volume.
pub fn of_volume(catalog: &Catalog, volume: &VolumeRecord) -> BTreeMap<String, String> {
    let nodes = volume
        .replicas
        .iter()
        .chain(volume.attachments.keys())
        .copied()
        .chain(volume.published.map(|it| it.node));
    nodes
        .filter_map(|node| named(catalog, node).map(|it| (catalog.node_name(node), it)))
        .collect()
}

/// The machines that run several nodes, with the names of these.
pub fn with_several_nodes(catalog: &Catalog) -> BTreeMap<String, Vec<String>> {
    let mut machines = BTreeMap::<_, Vec<_>>::new();
    for (id, node) in &catalog.nodes {
        machines
            .entry(catalog.machine_of(*id).to_owned())
            .or_default()
            .push(node.name.clone());
    }
    machines.retain(|_, nodes| nodes.len() > 1);
    machines
}

/// Warns of the first volume with two replicas on one machine. That happens if a node with replicas changes its `machine`.
pub fn doubled_replicas(catalog: &Catalog) -> Option<Finding> {
    let (name, id) = catalog
        .volumes
        .values()
        .find_map(|it| Some((&it.name, catalog.doubled_replica(it)?)))?;
    let (machine, node) = (catalog.machine_of(id), catalog.node_name(id));
    let text = format!("volume {name} has two replicas on machine {machine}");
    let next = format!(
        "add one on another machine if you need it, then: domain-ctl remove replica volume {name} --node {node}"
    );
    Some(Finding {
        volumes: vec![name.clone()],
        node: Some(node),
        ..Finding::new(VerdictLevel::Warning, text, next)
    })
}

/// The volume's ownership as the API shows it, while it has a holder.
pub fn ownership(catalog: &Catalog, record: &VolumeRecord) -> Option<isthmus_api::Ownership> {
    let text = |owner: &Owner| match owner {
        Owner::Machine(node) => format!("machine/{}", catalog.machine_of(*node)),
        Owner::Kubernetes(id) => format!("kubernetes/{id}"),
        Owner::Site(site) => format!(
            "site/{}",
            catalog.domains.get(site).map_or("?", |it| &it.name)
        ),
    };
    record.holders().next()?;
    let evicted = BTreeSet::from_iter(record.ownership.evicted.iter().map(text));
    Some(isthmus_api::Ownership {
        owner: text(record.ownership.owner.as_ref()?),
        evicted: evicted.into_iter().collect(),
        unconfirmed: record.unconfirmed_attachment().map(|it| it.to_string()),
    })
}

/// Warns of data nodes of one site that have one address, and count as two machines. Naming both machines ends the warning, as behind NAT.
pub fn shared_address(catalog: &Catalog) -> Option<Finding> {
    let has_machines = catalog.level >= isthmus_catalog::Level::THIRD;
    let mut firsts = BTreeMap::new();
    let mut nodes = catalog
        .nodes
        .iter()
        .filter(|(_, it)| !it.is_diskless && has_machines);
    nodes.find_map(|(id, node)| {
        let ip = node.peer_address.parse::<core::net::SocketAddr>().ok()?.ip();
        let (first_id, first) = *firsts.entry((node.domain, ip)).or_insert((*id, node));
        let are_named = first.machine.is_some() && node.machine.is_some();
        if ip.is_loopback() || are_named || catalog.share_machine(first_id, *id) {
            return None;
        }
        let (name, machine) = (&node.name, catalog.machine_of(first_id));
        let text = format!("{} and {name} both have the address {ip}, but count as two machines", first.name);
        let next = format!("set machine = \"{machine}\" in the file of {name}, and restart it; if they are two machines, set the key on both");
        Some(Finding { node: Some(name.clone()), ..Finding::new(VerdictLevel::Warning, text, next) })
    })
}
