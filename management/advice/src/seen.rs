//! What the nodes that answer saw happen to other nodes and to volumes. Each speaks for itself: if only one misses a node, the link is the cause.

use crate::facts::Facts;
use crate::telemetry::NodeTelemetry;
use isthmus_api::{LinkRuntime, LinkState, SeenEvent, SeenKind};
use isthmus_catalog::Catalog;
use isthmus_engine::NodeId;

/// Events in one answer.
const EVENTS_MAX: usize = 256;

/// The last of them, oldest first.
pub fn events(facts: &Facts) -> Vec<SeenEvent> {
    let mut events = Vec::new();
    let answering = facts.observations.values().filter(|seen| seen.answers);
    for said in answering.filter_map(|seen| seen.runtime.as_ref()) {
        events.extend(of_node(&facts.catalog, said));
    }
    events.sort_by_key(|event| event.at_ms);
    events.drain(..events.len().saturating_sub(EVENTS_MAX));
    events.extend(at_one_site(&facts.catalog));
    events.sort_by_key(|event| event.at_ms);
    events
}

/// Those that one node still has.
pub(crate) fn of_node(catalog: &Catalog, said: &NodeTelemetry) -> Vec<SeenEvent> {
    let mut events = said.freezes.clone();
    events.extend(said.certificates.iter().flat_map(|it| it.events.clone()));
    for link in &said.links {
        events.extend(of_peer(catalog, &said.name, link));
    }
    events
}

/// The beginnings and ends of the last intervals that volumes have spent at one site.
fn at_one_site(catalog: &Catalog) -> impl Iterator<Item = SeenEvent> {
    let ended = catalog
        .unprotected
        .iter()
        .map(|it| (it.since_ms, Some(it.until_ms), &it.volume));
    let lasting = catalog
        .volumes
        .live()
        .filter_map(|(_, it)| Some((it.unprotected_since_ms?, None, &it.name)));
    let mut intervals = Vec::from_iter(ended.chain(lasting));
    intervals.sort_by_key(|(since_ms, until_ms, _)| until_ms.unwrap_or(*since_ms));
    intervals.drain(..intervals.len().saturating_sub(Catalog::UNPROTECTED_MAX));
    intervals
        .into_iter()
        .flat_map(|(since_ms, until_ms, volume)| {
            let event = |kind, at_ms| SeenEvent {
                at_ms,
                from: "kvdb".to_owned(),
                kind,
                subject: volume.clone(),
                since_ms,
                reason: String::new(),
            };
            std::iter::once(event(SeenKind::VolumeUnprotected, since_ms))
                .chain(until_ms.map(|it| event(SeenKind::VolumeProtected, it)))
        })
}

/// When the node at the other end of a link fell silent, and when it answered again.
fn of_peer(catalog: &Catalog, from: &str, link: &LinkRuntime) -> Vec<SeenEvent> {
    let (mut events, mut before, mut since_ms) = (Vec::new(), LinkState::Unknown, 0);
    for change in &link.changes {
        if let Some(kind) = SeenKind::of_link(before, change.state) {
            if kind == SeenKind::NodeDown {
                since_ms = change.at_ms;
            }
            events.push(SeenEvent {
                at_ms: change.at_ms,
                from: from.to_owned(),
                kind,
                subject: catalog.node_name(NodeId(link.peer)),
                since_ms,
                reason: change.reason.clone(),
            });
        }
        before = change.state;
    }
    events.extend(link.fault.iter().map(|fault| SeenEvent {
        at_ms: fault.since_ms,
        from: from.to_owned(),
        kind: SeenKind::PathFault,
        subject: catalog.node_name(NodeId(link.peer)),
        since_ms: fault.since_ms,
        reason: fault.reason.clone(),
    }));
    events
}
