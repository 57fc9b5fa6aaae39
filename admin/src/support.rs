//! The handler that fetches a node's part of a support bundle. It needs no majority.

use crate::access::ClusterAccess;
use crate::context::Api;
use crate::errors::HttpError;
use axum::Json;
use axum::extract::{Path, State};
use axum::http::StatusCode;
use isthmus_advice::facts::node_named;
use isthmus_api::{ApiError, Diagnostics};
use isthmusd_data_path::pages::Span;
use std::sync::Arc;

/// GET /v1/nodes/{name}/diagnostics
pub async fn diagnostics<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
) -> Result<Json<Diagnostics>, HttpError> {
    let cluster = api.cluster.as_ref();
    let node = match node_named(&cluster.local(), &name) {
        Ok(node) => node,
        // Before a cluster has formed, the catalog names nobody.
        Err(unknown) => {
            let heard = cluster.observe_some(Span::NONE).await;
            let mut heard = heard.iter().filter_map(|(id, it)| Some((*id, it.said()?)));
            heard.find(|(_, said)| said.name == name).ok_or(unknown)?.0
        }
    };
    // Another node may reach it: 503 has the client try there.
    let found = cluster.diagnostics(node).await.map_err(|why| HttpError {
        status: StatusCode::SERVICE_UNAVAILABLE,
        error: ApiError::new(format!("node {name} gives no diagnostics")).because(why),
    });
    found.map(Json)
}
