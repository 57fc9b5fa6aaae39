//! How this machine reaches the nodes that may serve a volume: pure.

use super::home::Home;
use isthmus_api::{Node, NodeRole, Volume};
use isthmus_attach::route::{Forwarding, Place};

/// The places, the likeliest first. A node that is down may not tell its TLS address, so it keeps the one in `known`.
pub fn places(home: &Home, volume: &Volume, nodes: &[Node], known: &[Place]) -> Vec<Place> {
    let Some(own) = nodes
        .iter()
        .find(|node| Some(&node.name) == home.node.as_ref())
    else {
        return known.to_vec();
    };
    let goal = volume.relocating.as_ref().map(|it| &it.to);
    let first = goal.or(volume.primary.as_ref());
    let mut nodes: Vec<&Node> = nodes
        .iter()
        .filter(|node| node.role == NodeRole::Data || node.id == own.id)
        .collect();
    nodes.sort_by_key(|node| {
        let is_preferred = volume.preferred_domain.as_ref() == Some(&node.domain);
        (
            Some(&node.name) != first,
            node.id != own.id,
            node.machine() != own.machine(),
            node.domain != own.domain,
            !is_preferred,
        )
    });
    let place = |node: &Node| {
        let old = known
            .iter()
            .find(|it| it.node == node.name && it.tls_name.is_some());
        let old = old.filter(|_| !node.answers).map(|it| it.address.clone());
        let secured = node
            .nbds_address
            .clone()
            .or(old)
            .zip(home.configured.as_ref());
        let secured = secured.map(|(address, it)| {
            (
                address,
                Some(format!("n{}.{:016x}.isthmus", node.id, it.cluster)),
            )
        });
        let plain = plain(home, own, node).map(|address| (address, None));
        let (address, tls_name) = match node.machine() == own.machine() {
            true => plain.or(secured),
            false => secured.or(plain),
        }?;
        Some(Place {
            node: node.name.clone(),
            address,
            tls_name,
            holds_replica: volume.replicas.iter().any(|it| it.node == node.name),
            forwarding: Forwarding::Never,
        })
    };
    let mut places = Vec::from_iter(nodes.into_iter().filter_map(place));
    // An owner is recorded from level 4 on. Version 0.2 would end a device that asks to be forwarded.
    let forwarding = match (&volume.ownership, out_of_reach(volume, &places).is_empty()) {
        (None, _) => Forwarding::Never,
        (Some(_), true) => Forwarding::AsLastResort,
        (Some(_), false) => Forwarding::Always,
    };
    for place in places.iter_mut().filter(|it| it.holds_replica) {
        place.forwarding = forwarding;
    }
    places
}

/// The nodes that hold a replica, and that no place leads to.
pub fn out_of_reach(volume: &Volume, places: &[Place]) -> Vec<String> {
    let holders = volume.replicas.iter().map(|replica| replica.node.clone());
    holders
        .filter(|node| places.iter().all(|place| place.node != *node))
        .collect()
}

fn plain(home: &Home, own: &Node, node: &Node) -> Option<String> {
    if let Some(configured) = home.configured.as_ref().filter(|_| node.id == own.id) {
        return configured.nbd.map(|address| address.to_string());
    }
    node.plain_nbd_from(own)
}
