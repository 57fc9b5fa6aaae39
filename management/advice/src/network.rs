//! Network faults: what the nodes that answer know about peers that run, but can't be reached properly.

use crate::facts::Facts;
use crate::telemetry::NodeTelemetry;
use isthmus_api::{LinkRuntime, LinkState, PathFault, PathFaultKind};
use isthmus_engine::NodeId;
use std::collections::BTreeSet;

/// Nodes probe once a second, each at its own moment: so much later than this one, another may notice the same death.
const NOTICED_WITHIN_MS: u64 = 1500;

/// A link's fault, combined from the probes of both ends.
pub fn fault(facts: &Facts, one: NodeId, other: NodeId) -> Option<PathFault> {
    let (dialer, dialed) = (one.min(other), one.max(other));
    match (found(facts, dialer, dialed), found(facts, dialed, dialer)) {
        (Some(first), Some(second)) if first.reason != second.reason => Some(PathFault {
            reason: format!("{}; {}", first.reason, second.reason),
            ..first.clone()
        }),
        (first, second) => first.or(second).cloned(),
    }
}

/// Whether a link's fault keeps its session from working. Only the node with the lower id opens a session's connections; the other one
/// needs TCP just to forward clients.
pub fn breaks_session(facts: &Facts, one: NodeId, other: NodeId) -> bool {
    let (dialer, dialed) = (one.min(other), one.max(other));
    found(facts, dialer, dialed).is_some()
        || found(facts, dialed, dialer)
            .is_some_and(|it| it.kind != PathFaultKind::TcpBlocked || !facts.answers(dialer))
}

/// Each faulty link once, with its ends.
pub fn faults(facts: &Facts) -> Vec<(NodeId, NodeId, PathFault)> {
    let mut pairs = BTreeSet::new();
    for said in answering(facts) {
        let faulty = said.links.iter().filter(|link| link.fault.is_some());
        pairs.extend(faulty.map(|link| (said.node.min(link.peer), said.node.max(link.peer))));
    }
    let pairs = pairs
        .into_iter()
        .map(|(one, other)| (NodeId(one), NodeId(other)));
    let faults = pairs.filter_map(|(one, other)| Some((one, other, fault(facts, one, other)?)));
    faults.collect()
}

/// If a silent node shows any sign of life: why it is silent, and what to do.
pub fn of_silence(facts: &Facts, node: NodeId) -> Option<(String, String)> {
    let words = |fault: &PathFault| (fault.reason.clone(), fault.next.clone());
    if let Some(fault) = found(facts, facts.this_node, node) {
        return Some(words(fault));
    }
    if let Some(other) = heard_by(facts, node) {
        let (here, name) = (facts.node_name(facts.this_node), facts.node_name(node));
        return Some((
            format!("{name} answers {other}, but is cut off from {here}"),
            format!("repair the network between {here} and {name}: domain-ctl get links"),
        ));
    }
    answering(facts).find_map(|said| link(said, node)?.fault.as_ref().map(words))
}

fn found(facts: &Facts, by: NodeId, to: NodeId) -> Option<&PathFault> {
    link(facts.observations.get(&by)?.said()?, to)?
        .fault
        .as_ref()
}

/// The telemetry of the nodes that answer.
pub fn answering(facts: &Facts) -> impl Iterator<Item = &NodeTelemetry> {
    facts.observations.values().filter_map(|seen| seen.said())
}

/// A node's report on its link to another node.
pub fn link(said: &NodeTelemetry, node: NodeId) -> Option<&LinkRuntime> {
    said.links.iter().find(|link| link.peer == node.0)
}

/// Whether a link's probes are answered.
pub fn is_up(link: &LinkRuntime) -> bool {
    matches!(link.state, LinkState::Good | LinkState::LatencyExceeded)
}

/// Whether a node has a session with another, and gets answers from it.
pub fn is_heard_by(said: &NodeTelemetry, node: NodeId) -> bool {
    let has_session = (said.sessions.as_ref()).is_none_or(|peers| peers.contains(&node.0));
    has_session && link(said, node).is_some_and(is_up)
}

/// The name of a peer that still hears a node which this node has missed for a while.
pub fn heard_by(facts: &Facts, node: NodeId) -> Option<String> {
    let own = link(facts.observations.get(&facts.this_node)?.said()?, node)?;
    let is_recent = facts.now_ms.saturating_sub(own.since_ms) < NOTICED_WITHIN_MS;
    if own.fault.is_none() && (is_up(own) || is_recent) {
        return None;
    }
    let mut others = answering(facts).filter(|said| said.node != facts.this_node.0);
    Some(others.find(|said| is_heard_by(said, node))?.name.clone())
}
