//! The audit trail, and the events that nodes have seen.

use crate::facts::Facts;
use crate::{links, seen};
use isthmus_api::{Event, EventList};
use isthmus_catalog::Catalog;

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
