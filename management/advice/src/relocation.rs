//! Chooses the node that a volume's primary moves to.

use crate::facts::{Facts, node_named};
use crate::rejection::Rejection;
use crate::reports::can_serve;
use isthmus_api::Remedy;
use isthmus_catalog::{Catalog, VolumeRecord};
use isthmus_engine::{DomainId, NodeId, VolumeId};
use std::collections::BTreeSet;

/// A node's domain.
pub fn domain_of(catalog: &Catalog, node: NodeId) -> Option<DomainId> {
    catalog.nodes.get(&node).map(|node| node.domain)
}

/// The live volumes whose primary is in this domain.
pub fn primaries_in(
    catalog: &Catalog,
    domain: DomainId,
) -> impl Iterator<Item = (VolumeId, &VolumeRecord)> {
    let volumes = catalog.volumes.live();
    volumes
        .filter(move |(_, record)| {
            record
                .primary
                .is_some_and(|primary| domain_of(catalog, primary.node) == Some(domain))
        })
        .map(|(id, record)| (*id, record))
}

/// The volumes whose primaries the cluster would move back to this domain, each with its primary's node.
pub fn returning_to(catalog: &Catalog, domain: DomainId) -> Vec<(VolumeId, NodeId)> {
    let volumes = catalog.volumes.live();
    let returning = volumes.filter(|(_, it)| catalog.return_domain(it) == Some(domain));
    Vec::from_iter(returning.filter_map(|(id, it)| Some((*id, it.primary?.node))))
}

/// Why a volume is served from another site than the one that uses it, and what brings it back.
pub fn distant_primary(facts: &Facts, record: &VolumeRecord) -> Option<(String, Remedy)> {
    let catalog = &facts.catalog;
    let home = catalog.distant_clients(record)?;
    let has_replica = (record.replicas.iter()).any(|node| catalog.domain_of(*node) == Some(home));
    if !has_replica || record.relocation.is_some() {
        return None;
    }
    let why = match catalog.return_domain(record) {
        Some(_) => {
            "the primary moves back by itself once the replica there has stayed in sync and healthy, if only attached devices use the volume"
        }
        None if record.chosen_domain.is_some() => {
            "the primary stays, because it was relocated there, or was there during the upgrade"
        }
        None => "the primary moves back by itself only once the upgrade is finished",
    };
    let (name, home) = (&record.name, facts.domain_name(home));
    let remedy = Remedy {
        command: format!("domain-ctl relocate volume {name} --to {home} --wait"),
        consequence: "once the replica there is in sync: devices follow, and stay mounted"
            .to_owned(),
    };
    Some((
        format!("it is used in {home}, so all its I/O crosses the link between the sites; {why}"),
        remedy,
    ))
}

/// The nodes that a domain's name, or a node's, stands for.
pub fn goals(facts: &Facts, name: &str) -> Result<BTreeSet<NodeId>, Rejection> {
    if let Some((domain, _)) = facts.domain_named(name) {
        return Ok(facts.nodes_of(domain).map(|(id, _)| id).collect());
    }
    match node_named(&facts.catalog, name) {
        Ok(node) => Ok([node].into()),
        Err(_) => Err(Rejection::not_found(format!(
            "there is no cluster domain or node named {name}"
        ))),
    }
}

/// The node of `nodes` to which the volume's primary can go: it answers, and its replica is in sync.
pub fn goal(
    facts: &Facts,
    (volume, record): (VolumeId, &VolumeRecord),
    nodes: &BTreeSet<NodeId>,
) -> Result<NodeId, String> {
    let holders: Vec<NodeId> = record.replicas.intersection(nodes).copied().collect();
    if holders.is_empty() {
        return Err("it has no replica there".to_owned());
    }
    let answering = facts.answering();
    let in_sync = |node: &NodeId| record.in_sync.iter().any(|replica| replica.node == *node);
    let serves = |node: NodeId| facts.runtime(node, volume).is_none_or(can_serve);
    let rebooted = |node: &NodeId| {
        let replica = record.in_sync.iter().find(|replica| replica.node == *node);
        replica.is_some_and(|replica| facts.catalog.is_rebooted(volume, *replica))
    };
    let mut ready: Vec<&NodeId> = holders
        .iter()
        .filter(|node| in_sync(node) && answering.contains(node) && serves(**node))
        .collect();
    // Where it is already, if that is one of them; one that has to catch up first only where there is no other.
    let is_primary = |node: NodeId| record.primary.is_some_and(|primary| primary.node == node);
    ready.sort_by_key(|node| (!is_primary(**node), rebooted(node)));
    let ready = ready.first().copied();
    ready.copied().ok_or_else(|| {
        if let Some(problem) = holders.iter().find_map(|it| facts.disk_problem(*it)) {
            return format!("node {}: {}", problem.node, problem.reason);
        }
        let why = match holders.iter().any(in_sync) {
            true => "does not answer, or can't serve it",
            false => "is not in sync",
        };
        let names: Vec<String> = holders.iter().map(|node| facts.node_name(*node)).collect();
        format!("its replica on {} {why}", names.join(" and "))
    })
}
