//! `GET /v1/events`: the audit trail and what nodes have seen, as one answer or as a [`stream`].

pub mod stream;

use crate::access::ClusterAccess;
use crate::context::Api;
use crate::errors::HttpError;
use crate::gather;
use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Query, State};
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use isthmus_advice::timeline;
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
    let facts = gather::facts_of_nodes(api.cluster.as_ref()).await;
    Ok(Json(timeline::list(&facts, wanted.after)).into_response())
}
