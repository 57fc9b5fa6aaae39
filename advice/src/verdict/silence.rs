//! Nodes that do not answer: since when, whether others still hear them, and the one step that helps.

use crate::facts::Facts;
use crate::telemetry::NodeTelemetry;
use crate::{causes, majority};
use isthmus_api::{LinkRuntime, LinkState};
use isthmus_catalog::DomainRole;
use isthmus_engine::{DomainId, NodeId};
use std::collections::BTreeMap;

/// Nodes probe once a second, each at its own moment: so much later than this one, another may notice the same death.
const NOTICED_WITHIN_MS: u64 = 1500;

/// What is known of a node that does not answer.
pub struct Silence {
    /// Since when, in ms since 1970.
    pub since_ms: Option<u64>,
    /// A node that hears it all the same: then it runs, and a link is the cause.
    pub heard_by: Option<String>,
    /// Whether nobody hears any node that stores data or votes in its domain.
    pub is_whole_site: bool,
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
    let name = facts.node_name(node);
    let next = if let Some(cure) = causes::cure(facts, [node]) {
        cure
    } else if facts.kvdb.of_other_cluster.contains(&node.0) {
        format!("{name} runs in another cluster with the same id: decide which one to keep")
    } else if heard_by.is_some() {
        let here = facts.node_name(facts.this_node);
        format!("repair the network between {here} and {name}: domain-ctl get links")
    } else if !facts.confirmed {
        majority::next(facts)
    } else {
        step(facts, node, domain, is_whole_site)
    };
    Silence {
        since_ms: since_ms(facts, node),
        heard_by,
        is_whole_site,
        next,
    }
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

fn answering(facts: &Facts) -> impl Iterator<Item = &NodeTelemetry> {
    facts.observations.values().filter_map(|seen| seen.said())
}

fn link(said: &NodeTelemetry, node: NodeId) -> Option<&LinkRuntime> {
    said.links.iter().find(|link| link.peer == node.0)
}

fn is_up(link: &LinkRuntime) -> bool {
    matches!(link.state, LinkState::Good | LinkState::LatencyExceeded)
}

fn is_heard_by(said: &NodeTelemetry, node: NodeId) -> bool {
    let has_session = (said.sessions.as_ref()).is_none_or(|peers| peers.contains(&node.0));
    has_session && link(said, node).is_some_and(is_up)
}

/// Who still hears a node that this one has missed for a while.
fn heard_by(facts: &Facts, node: NodeId) -> Option<String> {
    let own = link(facts.observations.get(&facts.this_node)?.said()?, node)?;
    if is_up(own) || facts.now_ms.saturating_sub(own.since_ms) < NOTICED_WITHIN_MS {
        return None;
    }
    let other = answering(facts).find(|said| is_heard_by(said, node))?;
    Some(other.name.clone())
}

/// By the probes of whoever has missed it longest. If its probes have yet to be missed, it has only just fallen silent.
fn since_ms(facts: &Facts, node: NodeId) -> Option<u64> {
    let links = || answering(facts).filter_map(|said| link(said, node));
    let down = links().filter(|link| link.state == LinkState::Down && link.since_ms > 0);
    let first = down.map(|link| link.since_ms).min();
    first.or_else(|| links().any(is_up).then_some(facts.now_ms))
}
