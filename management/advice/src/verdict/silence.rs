//! Nodes that do not answer: since when, whether others still hear them, and the one step that helps.

use crate::facts::Facts;
use crate::network::{answering, heard_by, is_heard_by, is_up, link};
use crate::{causes, majority};
use isthmus_api::LinkState;
use isthmus_catalog::DomainRole;
use isthmus_engine::{DomainId, NodeId};
use std::collections::BTreeMap;

/// What is known of a node that does not answer.
pub struct Silence {
    /// Since when, in ms since 1970.
    pub since_ms: Option<u64>,
    /// A node that hears it all the same: then it runs, and a link is the cause.
    pub heard_by: Option<String>,
    /// Whether nobody hears any node that stores data or votes in its domain.
    pub is_whole_site: bool,
    /// Whether its machine has several nodes with a store, and nobody hears any of them.
    pub is_whole_machine: bool,
    /// The best next step.
    pub next: String,
}

/// Those of all nodes that do not answer.
pub type Silences = BTreeMap<NodeId, Silence>;

/// Looks at each silent node once.
pub fn all(facts: &Facts) -> Silences {
    let nodes = facts.catalog.nodes.iter();
    let silent = nodes.filter(|(node, _)| !facts.answers(**node));
    let silences = silent.map(|(node, record)| (*node, silence(facts, *node, record.domain)));
    silences.collect()
}

/// Whether a node that answers has a working link to another.
pub fn hears(facts: &Facts, listener: NodeId, node: NodeId) -> bool {
    let said = facts.observations.get(&listener).and_then(|it| it.said());
    said.is_some_and(|said| is_heard_by(said, node))
}

/// What brings an inactive domain back.
pub fn activation(facts: &Facts, domain: DomainId) -> String {
    let name = facts.domain_name(domain);
    let command = format!("domain-ctl activate clusterdomain {name} --wait");
    match facts.nodes_of(domain).any(|(node, _)| facts.answers(node)) {
        true => command,
        false => format!("when {name} is back: {command}"),
    }
}

fn silence(facts: &Facts, node: NodeId, domain: DomainId) -> Silence {
    let heard_by = heard_by(facts, node);
    let is_gone = |node| !facts.answers(node) && self::heard_by(facts, node).is_none();
    let mut site = (facts.nodes_of(domain)).filter(|(id, _)| !facts.catalog.is_diskless(*id));
    let is_whole_site = !facts.catalog.is_diskless(node) && site.all(|(id, _)| is_gone(id));
    let stores = || facts.catalog.stores_beside(node);
    let is_whole_machine = stores().count() > 1 && stores().all(is_gone);
    let name = facts.node_name(node);
    let next = if let Some(cure) = causes::cure(facts, [node]) {
        cure
    } else if facts.kvdb.of_other_cluster.contains(&node.0) {
        format!("{name} runs in another cluster with the same id: decide which one to keep")
    } else if !facts.confirmed {
        majority::next(facts)
    } else if facts.catalog.is_in_maintenance(node) && !serves(facts, node) {
        format!("start {name} when its maintenance is done")
    } else if is_whole_machine
        && !is_whole_site
        && stores().any(|it| facts.catalog.volumes.replicas_on(it) > 0)
    {
        let machine = facts.catalog.machine_of(node);
        format!(
            "start machine {machine}; if it is gone for good: domain-ctl evacuate machine {machine}"
        )
    } else {
        step(facts, node, domain, is_whole_site)
    };
    Silence {
        since_ms: since_ms(facts, node),
        heard_by,
        is_whole_site,
        is_whole_machine,
        next,
    }
}

fn serves(facts: &Facts, node: NodeId) -> bool {
    facts
        .catalog
        .volumes
        .values()
        .any(|it| it.primary.is_some_and(|it| it.node == node))
}

/// For a node that seems to be off, while kvdb has its majority. Nothing is advised that would be refused.
fn step(facts: &Facts, node: NodeId, domain: DomainId, is_whole_site: bool) -> String {
    let (name, site) = (facts.node_name(node), facts.domain_name(domain));
    let is_witness =
        (facts.catalog.domains.get(&domain)).is_some_and(|it| it.role == DomainRole::Witness);
    if !is_whole_site || is_witness || facts.catalog.is_declared_off(node) {
        let for_good = match facts.catalog.volumes.replicas_on(node) {
            _ if is_whole_site => "replace it with isthmusd config new-node".to_owned(),
            0 => format!("domain-ctl remove node {name}"),
            _ => format!("domain-ctl evacuate node {name}"),
        };
        return format!("start {name}; if it is gone for good: {for_good}");
    }
    match facts.plan_deactivation(domain) {
        Ok(plan) if plan.stops_kvdb.is_none() && plan.lost.is_empty() => format!(
            "start {name}, or if {site} is lost: domain-ctl deactivate clusterdomain {site} --wait"
        ),
        Ok(plan) if plan.stops_kvdb.is_none() => format!(
            "start {name}: a failover would lose writes; if {site} is lost for good, see which: \
             domain-ctl deactivate clusterdomain {site} --dry-run"
        ),
        Ok(_) | Err(_) => {
            format!(
                "start {name}: a failover is not possible; see domain-ctl explain clusterdomain {site}"
            )
        }
    }
}

/// By the probes of whoever has missed it longest. If its probes have yet to be missed, it has only just fallen silent.
fn since_ms(facts: &Facts, node: NodeId) -> Option<u64> {
    let links = || answering(facts).filter_map(|said| link(said, node));
    let down = links().filter(|link| link.state == LinkState::Down && link.since_ms > 0);
    let first = down.map(|link| link.since_ms).min();
    first.or_else(|| links().any(is_up).then_some(facts.now_ms))
}
