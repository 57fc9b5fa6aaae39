//! The audit trail, and the events that nodes have seen.

use crate::facts::Facts;
use crate::telemetry::NodeTelemetry;
use crate::{links, seen};
use isthmus_api::{Event, EventList, LinkEvent, SeenEvent, SeenKind};
use isthmus_catalog::Catalog;
use isthmus_engine::NodeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Events from the nodes' histories in one answer.
const PAST_MAX: usize = 2048;

/// An event in a node's history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum NodeEvent {
    /// A link has changed its state.
    Link(LinkEvent),
    /// Something has happened to a node or a volume.
    Seen(SeenEvent),
}

impl NodeEvent {
    /// When it happened, by the observer's clock.
    #[must_use]
    pub fn at_ms(&self) -> u64 {
        match self {
            NodeEvent::Link(it) => it.change.at_ms,
            NodeEvent::Seen(it) => it.at_ms,
        }
    }

    /// The time, observer, subject and kind. The other fields may differ between two reports of one event.
    #[must_use]
    pub fn identity(&self) -> (u64, String, String, Option<SeenKind>) {
        match self {
            NodeEvent::Link(it) => (it.change.at_ms, it.from.clone(), it.to.clone(), None),
            NodeEvent::Seen(it) => (it.at_ms, it.from.clone(), it.subject.clone(), Some(it.kind)),
        }
    }
}

/// A node's latest events, for its history. There are none until its catalog has the names of its peers.
#[must_use]
pub fn of_node(catalog: &Catalog, said: &NodeTelemetry) -> Vec<NodeEvent> {
    if !catalog.nodes.contains_key(&NodeId(said.node)) {
        return Vec::new();
    }
    let seen = seen::of_node(catalog, said).into_iter();
    let mut events = Vec::from_iter(seen.map(NodeEvent::Seen));
    for link in (said.links.iter()).filter(|it| !catalog.is_diskless(NodeId(it.peer))) {
        events.extend(link.changes.iter().map(|change| {
            NodeEvent::Link(LinkEvent {
                from: said.name.clone(),
                to: catalog.node_name(NodeId(link.peer)),
                change: change.clone(),
            })
        }));
    }
    events
}

/// Adds the newest events from the nodes' histories that the list lacks.
pub fn add_past(list: &mut EventList, facts: &Facts, mut past: Vec<NodeEvent>) {
    let links = list.links.iter().cloned().map(NodeEvent::Link);
    let listed = links.chain(list.seen.iter().cloned().map(NodeEvent::Seen));
    let listed = BTreeSet::from_iter(listed.map(|it| it.identity()));
    let ends = links::ends(facts);
    past.retain(|event| match event {
        _ if listed.contains(&event.identity()) => false,
        NodeEvent::Link(it) => ends.contains(&(it.from.clone(), it.to.clone())),
        NodeEvent::Seen(_) => true,
    });
    past.sort_by_key(NodeEvent::at_ms);
    for event in past.split_off(past.len().saturating_sub(PAST_MAX)) {
        match event {
            NodeEvent::Link(it) => list.links.push(it),
            NodeEvent::Seen(it) => list.seen.push(it),
        }
    }
    list.links.sort_by_key(|it| it.change.at_ms);
    list.seen.sort_by_key(|it| it.at_ms);
}

/// The changes and refusals after a revision, and all that the nodes remember having seen.
pub fn list(facts: &Facts, after: u64) -> EventList {
    let audit = &facts.catalog.audit;
    let dropped = audit.len() >= Catalog::AUDIT_MAX;
    let oldest = audit.front().filter(|_| dropped);
    let changes = audit.iter().filter(|it| it.revision > after);
    let changes = changes.map(|record| Event {
        revision: record.revision,
        at_ms: record.at_ms,
        who: record.who.clone(),
        why: record.why.clone(),
        what: record.what.clone(),
        digest: Some(hex(&record.digest.0)),
        refused: false,
    });
    let denials = facts.catalog.access.denials.iter();
    let denials = denials.filter(|it| it.revision > after);
    let denials = denials.map(|denial| Event {
        revision: denial.revision,
        at_ms: denial.at_ms,
        who: denial.who.clone(),
        why: denial.why.clone(),
        what: denial.what.clone(),
        digest: None,
        refused: true,
    });
    let mut items: Vec<Event> = changes.chain(denials).collect();
    items.sort_by_key(|event| event.revision);
    EventList {
        items,
        links: links::events(facts),
        seen: seen::events(facts),
        broken_at: facts.catalog.audit_gap().map(|record| record.revision),
        complete_from: oldest.map_or(0, |record| record.revision),
        observed: facts.observed(),
    }
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
