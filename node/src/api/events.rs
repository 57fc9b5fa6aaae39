//! `GET /v1/events`: the audit trail and what nodes have seen, as one answer or as a [`stream`].

pub mod stream;

use crate::api::access::ClusterAccess;
use crate::api::errors::HttpError;
use crate::api::facts::Facts;
use crate::api::routes::Api;
use crate::api::{links, reads, seen};
use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use isthmus_api::{Event, EventList};
use isthmus_catalog::Catalog;
use serde::Deserialize;
use std::sync::Arc;

/// Which events.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Events {
    /// Only those after this revision.
    #[serde(default)]
    after: u64,
}

/// GET /v1/events
pub async fn events<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    wanted: Result<Query<Events>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    let Query(wanted) = wanted.map_err(|error| HttpError::field("after", error.body_text()))?;
    if stream::is_wanted(&headers) {
        return stream::follow(&api, &headers, wanted.after);
    }
    let facts = reads::facts_of_nodes(api.cluster.as_ref()).await;
    Ok(Json(list(&facts, wanted.after)).into_response())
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
