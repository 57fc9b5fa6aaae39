//! Forming the cluster: its name, id, domains and nodes; and the nodes that come to it later, or leave it.

use super::{Outcome, check_name};
use crate::answer::{Answer, Refusal};
use crate::level::Level;
use crate::record::{Catalog, DomainRecord, DomainRole, DomainState, NodeEntry, NodeRecord};
use isthmus_engine::{DomainId, NodeId};
use std::collections::{BTreeMap, BTreeSet};

impl Catalog {
    pub(super) fn form(
        &mut self,
        cluster_name: &str,
        cluster_id: u64,
        domains: &[(DomainId, DomainRecord)],
        nodes: &[(NodeId, NodeEntry)],
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        if self.cluster_id != 0 {
            return if self.cluster_id == cluster_id {
                Ok(Outcome::Unchanged(Answer::Done))
            } else {
                Err(Refusal::OtherCluster(self.cluster_id))
            };
        }
        check_name("cluster", cluster_name)?;
        if cluster_id == 0 {
            return Err(Refusal::Invalid("a cluster's id is not 0".to_owned()));
        }
        let domains = checked_domains(domains, at_ms)?;
        let nodes = checked_nodes(nodes, &domains)?;
        self.cluster_name = cluster_name.to_owned();
        self.cluster_id = cluster_id;
        self.domains = domains;
        self.nodes = nodes;
        self.next_volume = 1;
        Ok(Outcome::Audited(
            Answer::Done,
            format!("formed cluster {cluster_name} with id {cluster_id:016x}"),
        ))
    }
}

impl Catalog {
    /// A node is a member from now on, or has other addresses.
    pub(super) fn add_node(
        &mut self,
        id: NodeId,
        record: &NodeEntry,
        is_diskless: bool,
    ) -> Result<Outcome, Refusal> {
        check_name("node", &record.name)?;
        check_addresses(record)?;
        let domain = self.domain(record.domain)?;
        if is_diskless && domain.role != DomainRole::Data {
            return Err(Refusal::Invalid(format!(
                "diskless node {}: cluster domain {} is a witness; put the node into a data domain",
                record.name, domain.name
            )));
        }
        let mut others = self.nodes.iter().filter(|(other, _)| **other != id);
        if let Some((other, _)) = others.find(|(_, other)| other.name == record.name) {
            return Err(Refusal::Invalid(format!(
                "the name {} belongs to the node with id {}, and names differ",
                record.name, other.0
            )));
        }
        if id.0 == 0 {
            return Err(Refusal::Invalid(format!(
                "node {}: ids begin at 1, and names differ",
                record.name
            )));
        }
        let domain_name = domain.name.clone();
        if let Some(known) = self.nodes.get(&id) {
            let is_same = known.name == record.name && known.domain == record.domain;
            if !is_same || known.is_diskless != is_diskless {
                return Err(Refusal::Invalid(format!(
                    "node id {id} is that of node {}: give {} another one",
                    known.name, record.name
                )));
            }
        } else if self.is_remembered(id) || self.access.removed.contains(&id) {
            return Err(Refusal::Invalid(format!(
                "node id {id} is that of a node that was removed: give {} another one",
                record.name
            )));
        } else if self.nodes.len() >= Catalog::NODES_MAX {
            return Err(Refusal::Invalid(format!(
                "a cluster has 1 to {} nodes",
                Catalog::NODES_MAX
            )));
        }
        let known = self.nodes.get(&id).cloned();
        let record = NodeRecord {
            peer_address: record.peer_address.clone(),
            api_address: record.api_address.clone(),
            nbd_address: record.nbd_address.clone(),
            is_diskless,
            ..known.unwrap_or_else(|| record.clone().into())
        };
        if self.nodes.get(&id) == Some(&record) {
            return Ok(Outcome::Unchanged(Answer::Done));
        }
        let manner = if is_diskless { " (diskless)" } else { "" };
        let what = match self.nodes.contains_key(&id) {
            false => format!(
                "node {}{manner} is a member of cluster domain {domain_name}",
                record.name
            ),
            true => format!(
                "node {}{manner} is reached at {}, its clients at {}",
                record.name,
                record.peer_address,
                record.nbd_address.as_deref().unwrap_or("no address")
            ),
        };
        self.nodes.insert(id, record);
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// Whether a volume's past still names a node of this number.
    fn is_remembered(&self, id: NodeId) -> bool {
        let mut volumes = self.volumes.values();
        volumes.any(|volume| {
            let sets = [&volume.granted_set, &volume.opened_set, &volume.complete];
            sets.into_iter().flatten().any(|replica| replica.node == id)
        })
    }

    /// A node is no member any more: it holds no replica, and nothing is in use there.
    pub(super) fn remove_node(&mut self, id: NodeId) -> Result<Outcome, Refusal> {
        let record = self.nodes.get(&id).ok_or(Refusal::UnknownNode(id))?;
        for volume in self.volumes.values() {
            self.check_unattached(volume, |holder, _| holder == id)?;
        }
        let needs_it = self.volumes.iter().find(|(other, volume)| {
            (volume.replicas.contains(&id) || volume.published.is_some_and(|it| it.node == id))
                && !self.is_dispensable(**other)
        });
        if let Some((_, volume)) = needs_it {
            return Err(Refusal::Invalid(format!(
                "node {0} is still needed by volume {1}: domain-ctl remove replica volume {1} --node {0}, or unpublish it there{2}",
                record.name,
                volume.name,
                volume.undeletion_hint()
            )));
        }
        let domain = record.domain;
        let stays =
            |(other, node): (NodeId, &NodeRecord)| other != id && node.incarnation.is_some();
        if !record.is_diskless && !self.nodes_with_store(domain).any(stays) {
            return Err(Refusal::Invalid(format!(
                "node {} is the only data node or witness that has ever run in its site: add and start its replacement first",
                record.name
            )));
        }
        let mut what = format!("node {} is no member any more", record.name);
        let held = self
            .volumes
            .iter()
            .filter(|(_, it)| it.replicas.contains(&id));
        let held: Vec<_> = held
            .flat_map(|(volume, _)| self.with_clones(*volume))
            .collect();
        self.purge_for(&mut what, held);
        self.nodes.remove(&id);
        self.upkeep.forget(id);
        self.stop_permits.remove(&id);
        self.joining.attempts.remove(&id);
        if self.level > Level::FIRST {
            self.access.removed.insert(id);
        }
        self.agrees(id);
        Ok(Outcome::Audited(Answer::Done, what))
    }
}

/// The domains, all active from now, or why they can't be so.
fn checked_domains(
    domains: &[(DomainId, DomainRecord)],
    at_ms: u64,
) -> Result<BTreeMap<DomainId, DomainRecord>, Refusal> {
    if domains.len() > Catalog::DOMAINS_MAX {
        return Err(Refusal::Invalid(format!(
            "a cluster has at most {} domains",
            Catalog::DOMAINS_MAX
        )));
    }
    let mut checked = BTreeMap::new();
    let mut names = BTreeSet::new();
    for (id, domain) in domains {
        check_name("domain", &domain.name)?;
        if id.0 == 0 || !names.insert(&domain.name) {
            return Err(Refusal::Invalid(format!(
                "domain {}: ids begin at 1, and names differ",
                domain.name
            )));
        }
        let record = DomainRecord {
            name: domain.name.clone(),
            role: domain.role,
            state: DomainState::Active,
            since_ms: at_ms,
            created_ms: at_ms,
        };
        if checked.insert(*id, record).is_some() {
            return Err(Refusal::Invalid(format!("domain id {id} is used twice")));
        }
    }
    if !checked
        .values()
        .any(|domain| domain.role == DomainRole::Data)
    {
        return Err(Refusal::Invalid(
            "a cluster needs at least one data domain".to_owned(),
        ));
    }
    Ok(checked)
}

/// The nodes, none of them registered yet, or why they can't be so.
fn checked_nodes(
    nodes: &[(NodeId, NodeEntry)],
    domains: &BTreeMap<DomainId, DomainRecord>,
) -> Result<BTreeMap<NodeId, NodeRecord>, Refusal> {
    if nodes.is_empty() || nodes.len() > Catalog::NODES_MAX {
        return Err(Refusal::Invalid(format!(
            "a cluster has 1 to {} nodes",
            Catalog::NODES_MAX
        )));
    }
    let mut checked = BTreeMap::new();
    let mut names = BTreeSet::new();
    for (id, node) in nodes {
        check_name("node", &node.name)?;
        if id.0 == 0 || !names.insert(&node.name) {
            return Err(Refusal::Invalid(format!(
                "node {}: ids begin at 1, and names differ",
                node.name
            )));
        }
        if !domains.contains_key(&node.domain) {
            return Err(Refusal::UnknownDomain(node.domain));
        }
        check_addresses(node)?;
        if checked.insert(*id, node.clone().into()).is_some() {
            return Err(Refusal::Invalid(format!("node id {id} is used twice")));
        }
    }
    Ok(checked)
}

fn check_addresses(node: &NodeEntry) -> Result<(), Refusal> {
    let addresses = [
        Some(&node.peer_address),
        Some(&node.api_address),
        node.nbd_address.as_ref(),
    ];
    let is_too_long = |address: &String| address.len() > Catalog::ADDRESS_BYTES_MAX;
    if addresses.into_iter().flatten().any(is_too_long) {
        return Err(Refusal::Invalid(format!(
            "node {}: an address has at most {} bytes",
            node.name,
            Catalog::ADDRESS_BYTES_MAX
        )));
    }
    Ok(())
}
