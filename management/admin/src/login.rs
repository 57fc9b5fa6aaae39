//! Handlers of what a client needs to log in and stay so: who it is, whom to trust, and where the other nodes are.

use crate::context::Api;
use crate::errors::HttpError;
use crate::guard::caller::Caller;
use crate::handler::{Call, Handler, Reply};
use axum::response::{IntoResponse, Response};
use isthmus_api::authority::{anchors, only_certificates};
use isthmus_api::{ApiEndpoint, ApiEndpointList, ApiError, Identity, endpoints};
use isthmus_catalog::{Catalog, RotationStep};
use isthmusd_data_path::pages::Span;
use std::path::Path;
use std::sync::Arc;

impl Handler for endpoints::whoami {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let caller = call.extensions.get::<Caller>();
        let caller = caller.expect("the guard admits only known callers to this endpoint");
        let anchors = anchors(&bundle(&api).unwrap_or_default());
        let catalog = api.cluster.local();
        let node = catalog.nodes.get(&api.cluster.this_node());
        Ok(Identity {
            who: call.cause("")?.who,
            role: caller.role,
            expires_ms: caller.expires_ms,
            cluster: catalog.cluster_name.clone(),
            node: node.map(|record| record.name.clone()),
            cluster_id: format!("{:016x}", api.cluster.cluster_id()),
            authority_fingerprints: anchors.into_iter().map(|it| it.fingerprint).collect(),
        })
    }
}

impl Handler for endpoints::list_api_endpoints {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let observations = api.cluster.observe_some(Span::NONE).await;
        let catalog = api.cluster.local();
        let items = catalog.nodes.iter().map(|(id, record)| ApiEndpoint {
            node: record.name.clone(),
            url: observations
                .get(id)
                .and_then(|it| it.runtime.as_ref()?.https_url.clone()),
        });
        Ok(ApiEndpointList {
            items: items.collect(),
        })
    }
}

impl Handler for endpoints::get_authority {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        authority(&api)
    }

    fn encode(pem: String) -> Response {
        pem.into_response()
    }
}

/// The authority's certificates, as PEM.
pub(crate) fn authority(api: &Api) -> Result<String, HttpError> {
    bundle(api).map_err(|error| {
        HttpError::unavailable(
            ApiError::new("this node can't read its authority's file")
                .because(error.to_string())
                .next("check tls.authority in its configuration"),
        )
    })
}

fn bundle(api: &Api) -> std::io::Result<String> {
    trusted_authorities(&api.authority, &api.cluster.local())
}

/// The certificates in the authority's file, as PEM. Includes the new authority from the moment that a rotation begins, so that clients and
/// peers learn it in time.
///
/// # Errors
/// The file can't be read.
pub fn trusted_authorities(file: &Path, catalog: &Catalog) -> std::io::Result<String> {
    let rotation = catalog.access.rotation.as_ref();
    let coming =
        rotation.filter(|it| !matches!(it.step, RotationStep::Done | RotationStep::Cancelled));
    let trusted = std::fs::read_to_string(file)?;
    Ok(only_certificates(
        &(trusted + coming.map_or("", |it| &it.authority)),
    ))
}
