//! The API's paths.

use crate::access::ClusterAccess;
use crate::console::siblings::{self, Siblings};
use crate::console::{self};
use crate::context::Api;
use crate::errors::HttpError;
use crate::guard::{self, Audience, Entrance, Guard};
use crate::openapi::OPENAPI;
use crate::snapshots::{changed_blocks, clones, deleting, listing, restores, taking};
use crate::{
    attachments, changes, clients, credentials, deletions, evacuation, events, intake, kubernetes,
    login, members, modify, places, reads, recovery, rotation, schedules, support, upgrade,
};
use axum::Router;
use axum::extract::{DefaultBodyLimit, Request};
use axum::http::{StatusCode, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post};
use isthmus_api::ApiError;
use std::sync::Arc;
use std::time::Duration;

/// How long a request may take. Each step below has its own, shorter bound.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(9);

/// The whole API over a cluster. `client` is a random number of this listener.
pub fn router<A: ClusterAccess>(cluster: Arc<A>, client: u64, entrance: Entrance) -> Router {
    let is_https = matches!(entrance.audience, Audience::Holders);
    let siblings = Siblings::new(Arc::clone(&cluster), is_https);
    let guard = Guard::new(Arc::clone(&cluster), entrance.audience, entrance.denials);
    let api = Arc::new(Api::new(cluster, entrance.authority, client));
    Router::new()
        .route("/v1/clusterdomains", get(reads::cluster_domains::<A>))
        .route(
            "/v1/clusterdomains/{name}/activate",
            post(changes::activate::<A>),
        )
        .route(
            "/v1/clusterdomains/{name}/deactivate",
            post(changes::deactivate::<A>),
        )
        .route(
            "/v1/clusterdomains/{name}/relocate",
            post(places::relocate_domain::<A>),
        )
        .route(
            "/v1/clusterdomainupdates",
            get(reads::cluster_domain_updates::<A>),
        )
        .route(
            "/v1/volumes",
            get(reads::volume_list::<A>).post(clones::create_volume::<A>),
        )
        .route(
            "/v1/volumes/{name}",
            delete(deletions::delete::<A>).get(reads::volume::<A>),
        )
        .route(
            "/v1/volumes/{name}/explain",
            get(reads::explain_volume::<A>),
        )
        .route(
            "/v1/clusterdomains/{name}/explain",
            get(reads::explain_domain::<A>),
        )
        .route("/v1/volumes/{name}/expand", post(modify::expand::<A>))
        .route("/v1/volumes/{name}/labels", post(modify::labels::<A>))
        .route("/v1/deletedvolumes", get(deletions::list::<A>))
        .route("/v1/deletedvolumes/{id}", delete(deletions::erase::<A>))
        .route(
            "/v1/deletedvolumes/{id}/undelete",
            post(deletions::undelete::<A>),
        )
        .route(
            "/v1/snapshots",
            get(listing::list::<A>).post(taking::create::<A>),
        )
        .route(
            "/v1/snapshots/{name}",
            delete(deleting::delete::<A>).get(listing::one::<A>),
        )
        .route("/v1/volumes/{name}/restore", post(restores::restore::<A>))
        .route(
            "/v1/volumes/{name}/changed-blocks",
            get(changed_blocks::page::<A>),
        )
        .route("/v1/volumes/{name}/mend", post(modify::mend::<A>))
        .route("/v1/volumes/{name}/policy", post(modify::policy::<A>))
        .route("/v1/volumes/{name}/publish", post(places::publish::<A>))
        .route("/v1/volumes/{name}/unpublish", post(places::unpublish::<A>))
        .route("/v1/volumes/{name}/attach", post(attachments::attach::<A>))
        .route("/v1/volumes/{name}/detach", post(attachments::detach::<A>))
        .route(
            "/v1/volumes/{name}/relocate",
            post(places::relocate_volume::<A>),
        )
        .route(
            "/v1/volumes/{name}/recover",
            post(recovery::recover_volume::<A>),
        )
        .route(
            "/v1/volumes/{name}/replicas",
            post(members::add_replica::<A>),
        )
        .route(
            "/v1/volumes/{name}/replicas/{node}",
            delete(members::remove_replica::<A>),
        )
        .route("/v1/nodes/{name}", delete(members::remove_node::<A>))
        .route("/v1/nodes/{name}/fence", post(members::fence_node::<A>))
        .route("/v1/nodes/{name}/evacuate", post(evacuation::evacuate::<A>))
        .route(
            "/v1/nodes/{name}/diagnostics",
            get(support::diagnostics::<A>),
        )
        .route("/v1/kvdb/snapshot", get(recovery::snapshot::<A>))
        .route("/v1/kvdb/recover", post(recovery::recover_kvdb::<A>))
        .route(
            "/v1/schedules",
            get(schedules::list::<A>).post(schedules::create::<A>),
        )
        .route(
            "/v1/schedules/{name}",
            get(schedules::one::<A>).delete(schedules::delete::<A>),
        )
        .route(
            "/v1/schedules/{name}/replace",
            post(schedules::replace::<A>),
        )
        .route(
            "/v1/schedules/{name}/suspend",
            post(schedules::suspend::<A>),
        )
        .route("/v1/schedules/{name}/resume", post(schedules::resume::<A>))
        .route("/v1/failovers", get(reads::failover_list::<A>))
        .route("/v1/latencies", get(reads::latencies::<A>))
        .route("/v1/events", get(events::events::<A>))
        .route("/v1/nodes", get(reads::node_list::<A>))
        .route("/v1/clients", get(clients::list::<A>))
        .route("/v1/links", get(reads::link_list::<A>))
        .route("/v1/node", get(reads::node::<A>))
        .route("/v1/status", get(reads::status::<A>))
        .route("/v1/upgrade", get(upgrade::status::<A>))
        .route("/v1/upgrade/finish", post(upgrade::finish::<A>))
        .route("/v1/openapi.json", get(openapi))
        .route("/metrics", get(reads::metrics::<A>))
        .route(
            "/v1/credentials",
            get(credentials::list::<A>).post(credentials::create::<A>),
        )
        .route("/v1/credentials/{name}", delete(credentials::revoke::<A>))
        .route(
            "/v1/credentials/{name}/certificate",
            post(clients::sign::<A>),
        )
        .route("/v1/certificates", get(rotation::list::<A>))
        .route("/v1/authority/rotate", post(rotation::begin::<A>))
        .route("/v1/authority/continue", post(rotation::hasten::<A>))
        .route("/v1/authority/cancel", post(rotation::cancel::<A>))
        .route("/v1/whoami", get(login::whoami::<A>))
        .route("/v1/endpoints", get(login::endpoints::<A>))
        .route("/ca.pem", get(login::authority::<A>))
        .merge(kubernetes_routes())
        .fallback(unknown_path)
        .method_not_allowed_fallback(wrong_method)
        .layer(middleware::from_fn_with_state(
            Arc::clone(&guard),
            guard::admit_body::<A>,
        ))
        .layer(DefaultBodyLimit::disable())
        .layer(middleware::from_fn_with_state(
            intake::Budget::default(),
            intake::admit,
        ))
        .layer(middleware::from_fn_with_state(guard, guard::admit::<A>))
        .layer(middleware::from_fn(bounded))
        .layer(middleware::from_fn(kubernetes::status::translate))
        .layer(middleware::from_fn_with_state(
            Arc::clone(&siblings),
            siblings::admit::<A>,
        ))
        .with_state(api)
        .merge(console::router(siblings))
}

/// What `kubectl` asks for.
fn kubernetes_routes<A: ClusterAccess>() -> Router<Arc<Api<A>>> {
    use kubernetes::{create, discovery, edits, reads, schema};
    Router::new()
        .route("/version", get(discovery::version))
        .route("/openapi/v2", get(schema::openapi))
        .route("/api", get(discovery::core))
        .route("/apis", get(discovery::groups))
        .route("/apis/stork.libopenstorage.org", get(discovery::group))
        .route(
            "/apis/stork.libopenstorage.org/v1alpha1",
            get(discovery::kinds),
        )
        .route(
            "/apis/stork.libopenstorage.org/v1alpha1/clusterdomainsstatuses",
            get(reads::list_domains::<A>),
        )
        .route(
            "/apis/stork.libopenstorage.org/v1alpha1/clusterdomainsstatuses/{name}",
            get(reads::get_domains::<A>),
        )
        .route(
            "/apis/stork.libopenstorage.org/v1alpha1/clusterdomainupdates",
            get(reads::list_updates::<A>).post(create::create::<A>),
        )
        .route(
            "/apis/stork.libopenstorage.org/v1alpha1/clusterdomainupdates/{name}",
            get(reads::get_update::<A>)
                .patch(edits::patch::<A>)
                .delete(edits::delete::<A>),
        )
}

async fn openapi() -> impl IntoResponse {
    ([(header::CONTENT_TYPE, "application/json")], OPENAPI)
}

async fn unknown_path(request: Request) -> HttpError {
    let error = ApiError::new(format!("there is no {} in this API", request.uri().path()));
    HttpError {
        status: StatusCode::NOT_FOUND,
        error: error.next("see /v1/openapi.json"),
    }
}

async fn wrong_method(request: Request) -> HttpError {
    let error = ApiError::new(format!(
        "{} does not take {}",
        request.uri().path(),
        request.method()
    ));
    HttpError {
        status: StatusCode::METHOD_NOT_ALLOWED,
        error: error.next("see /v1/openapi.json"),
    }
}

async fn bounded(request: Request, next: Next) -> Response {
    match tokio::time::timeout(REQUEST_TIMEOUT, next.run(request)).await {
        Ok(response) => response,
        Err(_) => {
            let error = ApiError::new("the cluster did not answer in time")
                .next("see domain-ctl status, then try again");
            HttpError {
                status: StatusCode::SERVICE_UNAVAILABLE,
                error,
            }
            .into_response()
        }
    }
}
