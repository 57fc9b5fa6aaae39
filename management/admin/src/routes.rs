//! The router: a route for each row of the table of endpoints, inside the layers that guard and bound a request.

use crate::access::ClusterAccess;
use crate::console::siblings::{self, Siblings};
use crate::console::{self};
use crate::context::Api;
use crate::errors::HttpError;
use crate::guard::{self, Audience, Entrance, Guard};
use crate::handler::{self, Handler};
use crate::{intake, kubernetes};
use axum::Router;
use axum::body::Bytes;
use axum::extract::rejection::RawPathParamsRejection;
use axum::extract::{DefaultBodyLimit, Path, RawPathParams, Request, State};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, MethodRouter, on};
use futures_util::future::BoxFuture;
use isthmus_api::endpoint::Endpoint;
use isthmus_api::{ApiError, ErrorCode, endpoints};
use std::sync::Arc;
use std::time::Duration;

/// How long a request may take. Each step below has its own, shorter bound.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(9);
/// The one path whose body is a stream. It is guarded, but neither read ahead nor bounded in time: its handler notices a stall.
const UPLOAD_PATH: &str = endpoints::put_import_stream::PATH;

/// The whole API over a cluster. `client` is a random number of this listener.
pub fn router(cluster: Arc<dyn ClusterAccess>, client: u64, entrance: Entrance) -> Router {
    let is_https = matches!(entrance.audience, Audience::Holders);
    let siblings = Siblings::new(Arc::clone(&cluster), is_https);
    let guard = Guard::new(Arc::clone(&cluster), entrance.audience, entrance.denials);
    let api = Arc::new(Api::new(cluster, entrance.authority, client));
    let mut router = Router::new();
    let mut upload = MethodRouter::new();
    for (path, route) in isthmus_api::for_each_endpoint!(route) {
        match path {
            UPLOAD_PATH => upload = route,
            _ => router = router.route(path, route),
        }
    }
    router
        .fallback(unknown_path)
        .method_not_allowed_fallback(wrong_method)
        .layer(middleware::from_fn_with_state(
            Arc::clone(&guard),
            guard::admit_body,
        ))
        .layer(DefaultBodyLimit::disable())
        .layer(middleware::from_fn_with_state(
            intake::Budget::default(),
            intake::admit,
        ))
        .route(UPLOAD_PATH, upload.fallback(wrong_method))
        .layer(middleware::from_fn(check_path))
        .layer(middleware::from_fn_with_state(guard, guard::admit))
        .layer(middleware::from_fn(bounded))
        .layer(middleware::from_fn(kubernetes::status::translate))
        .layer(middleware::from_fn_with_state(
            Arc::clone(&siblings),
            siblings::admit,
        ))
        .with_state(api)
        .merge(console::router(siblings))
}

type Route = MethodRouter<Arc<Api>>;

/// One type for all handlers, so that axum's extractors and services compile once, and not for each endpoint.
type Serve = fn(
    State<Arc<Api>>,
    Path<Vec<String>>,
    Parts,
    Bytes,
) -> BoxFuture<'static, Result<Response, HttpError>>;

/// An endpoint that has a handler. The compiler names an endpoint without one as lacking this trait.
trait Routed: Endpoint {
    fn route(method: MethodFilter) -> Route;
}

fn route<E: Routed>() -> (&'static str, Route) {
    let method = E::OPERATION.method.try_into();
    let method = method.expect("the table has only the usual methods");
    (E::PATH, E::route(method))
}

impl<E: Handler> Routed for E {
    fn route(method: MethodFilter) -> Route {
        let serve: Serve =
            |api, path, head, body| Box::pin(handler::serve::<E>(api, path, head, body));
        on(method, serve)
    }
}

/// Routes endpoints to plain axum handlers: those with streams, and those that parse requests and word errors as Kubernetes does.
macro_rules! plain {
    ($($endpoint:ident => $handler:path,)+) => {$(
        impl Routed for endpoints::$endpoint {
            fn route(method: MethodFilter) -> Route {
                on(method, $handler)
            }
        }
    )+};
}

plain! {
    export_snapshot => crate::streams::export,
    peering_data => crate::far::serving::data,
    put_import_stream => crate::streams::upload,
    kubectl_version => kubernetes::discovery::version,
    kubectl_openapi => kubernetes::schema::openapi,
    kubectl_core => kubernetes::discovery::core,
    kubectl_groups => kubernetes::discovery::groups,
    kubectl_group => kubernetes::discovery::group,
    kubectl_kinds => kubernetes::discovery::kinds,
    kubectl_list_domains => kubernetes::reads::list_domains,
    kubectl_get_domains => kubernetes::reads::get_domains,
    kubectl_list_updates => kubernetes::reads::list_updates,
    kubectl_create_update => kubernetes::create::create,
    kubectl_get_update => kubernetes::reads::get_update,
    kubectl_patch_update => kubernetes::edits::patch,
    kubectl_delete_update => kubernetes::edits::delete,
}

async fn unknown_path(request: Request) -> HttpError {
    let error = ApiError::new(format!("there is no {} in this API", request.uri().path()));
    HttpError {
        status: StatusCode::NOT_FOUND,
        error: error
            .next("see /v1/openapi.json")
            .with_code(ErrorCode::UnknownPath),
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

/// axum's own refusal would be plain text.
async fn check_path(
    parameters: Result<RawPathParams, RawPathParamsRejection>,
    request: Request,
    next: Next,
) -> Response {
    match parameters {
        Err(RawPathParamsRejection::InvalidUtf8InPathParam(_)) => {
            HttpError::field("path", "a name in it is not UTF-8".to_owned()).into_response()
        }
        _ => next.run(request).await,
    }
}

async fn bounded(request: Request, next: Next) -> Response {
    let path = request.extensions().get::<axum::extract::MatchedPath>();
    if path.is_some_and(|it| it.as_str() == UPLOAD_PATH) {
        return next.run(request).await;
    }
    match tokio::time::timeout(REQUEST_TIMEOUT, next.run(request)).await {
        Ok(response) => response,
        Err(_) => {
            let error = ApiError::new("the cluster did not answer in time")
                .next("see domain-ctl status, then try again");
            HttpError::unavailable(error).into_response()
        }
    }
}
