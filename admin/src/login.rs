//! Handlers of what a client needs to log in and stay so: who it is, whom to trust, and where the other nodes are.

use crate::access::ClusterAccess;
use crate::context::{Api, operator};
use crate::errors::HttpError;
use crate::guard::caller::Caller;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::{Extension, Json};
use isthmus_api::authority::{anchors, only_certificates};
use isthmus_api::{ApiEndpoint, ApiEndpointList, ApiError, Identity};
use isthmus_catalog::RotationStep;
use isthmusd_data_path::pages::Span;
use std::sync::Arc;

/// GET /v1/whoami
pub async fn whoami<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Extension(caller): Extension<Caller>,
    headers: HeaderMap,
) -> Json<Identity> {
    let anchors = anchors(&bundle(&api).unwrap_or_default());
    let catalog = api.cluster.local();
    let node = catalog.nodes.get(&api.cluster.this_node());
    Json(Identity {
        who: operator(&headers, String::new()).who,
        role: caller.role,
        expires_ms: caller.expires_ms,
        cluster: catalog.cluster_name.clone(),
        node: node.map(|record| record.name.clone()),
        cluster_id: format!("{:016x}", api.cluster.cluster_id()),
        authority_fingerprints: anchors.into_iter().map(|it| it.fingerprint).collect(),
    })
}

/// GET /v1/endpoints
pub async fn endpoints<A: ClusterAccess>(State(api): State<Arc<Api<A>>>) -> Json<ApiEndpointList> {
    let observations = api.cluster.observe_some(Span::NONE).await;
    let catalog = api.cluster.local();
    let items = catalog.nodes.iter().map(|(id, record)| ApiEndpoint {
        node: record.name.clone(),
        url: observations
            .get(id)
            .and_then(|it| it.runtime.as_ref()?.https_url.clone()),
    });
    Json(ApiEndpointList {
        items: items.collect(),
    })
}

/// GET /ca.pem
pub async fn authority<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
) -> Result<String, HttpError> {
    bundle(&api).map_err(|error| HttpError {
        status: StatusCode::SERVICE_UNAVAILABLE,
        error: ApiError::new("this node can't read its authority's file")
            .because(error.to_string())
            .next("check tls.authority in its configuration"),
    })
}

/// Includes the new authority from the moment that a rotation begins, so that whoever began it learns it in time.
fn bundle<A: ClusterAccess>(api: &Api<A>) -> std::io::Result<String> {
    let catalog = api.cluster.local();
    let rotation = catalog.access.rotation.as_ref();
    let coming =
        rotation.filter(|it| !matches!(it.step, RotationStep::Done | RotationStep::Cancelled));
    let trusted = std::fs::read_to_string(&api.authority)?;
    Ok(only_certificates(
        &(trusted + coming.map_or("", |it| &it.authority)),
    ))
}
