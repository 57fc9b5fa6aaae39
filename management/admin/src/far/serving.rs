//! The routes that peers call. The workers answer them ([`isthmusd_workers::far::serving`]).

use super::shared::{self, object, parsed};
use crate::access::Telemetry;
use crate::context::Api;
use crate::errors::HttpError;
use crate::guard::caller::CallingPeer;
use crate::handler::{Call, Handler, IdCheck, Reply};
use crate::input;
use crate::server::Connection;
use axum::Extension;
use axum::body::{Body, Bytes};
use axum::extract::{ConnectInfo, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use isthmus_api::kubectl::Object;
use isthmus_api::{ApiError, STREAM_CONTENT_TYPE, endpoints};
use isthmusd_workers::far::serving::Asker;
use std::sync::Arc;

impl Handler for endpoints::peering_state {
    const ID: IdCheck = IdCheck::Never;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (request, asker) = (
            parsed(self.body)?,
            asker(&api, call.extensions.get()).await?,
        );
        let telemetry = Telemetry(Arc::clone(&api.cluster));
        Ok(object(&asker.state(request, Some(&telemetry)).await?))
    }
}

impl Handler for endpoints::peering_point {
    const ID: IdCheck = IdCheck::Never;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (request, asker) = (
            parsed(self.body)?,
            asker(&api, call.extensions.get()).await?,
        );
        Ok(object(&asker.point(request).await?))
    }
}

impl Handler for endpoints::peering_digests {
    const ID: IdCheck = IdCheck::Never;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (request, asker) = (
            parsed(self.body)?,
            asker(&api, call.extensions.get()).await?,
        );
        Ok(object(&asker.digests(request).await?))
    }
}

impl Handler for endpoints::peering_answer {
    const ID: IdCheck = IdCheck::Never;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let asker = asker(&api, call.extensions.get()).await?;
        asker.deliver(parsed(self.body)?).await?;
        Ok(Object::new())
    }
}

pub async fn data(
    State(api): State<Arc<Api>>,
    ConnectInfo(connection): ConnectInfo<Connection>,
    Extension(caller): Extension<CallingPeer>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, HttpError> {
    let request = input::body(&headers, &body)?;
    let mut order = asker(&api, Some(&caller)).await?.data(request)?;
    let place = Arc::clone(&api.peer_streams).try_acquire_owned();
    let place = place.map_err(|_| {
        HttpError::unavailable(ApiError::new("this node has reached its limit of streams"))
    })?;
    order.connection = Box::new((place, connection.stream()));
    Ok((
        [(header::CONTENT_TYPE, STREAM_CONTENT_TYPE)],
        Body::from_stream(api.cluster.export(order)),
    )
        .into_response())
}

async fn asker(api: &Api, caller: Option<&CallingPeer>) -> Result<Asker, HttpError> {
    let catalog = shared::catalog(api).await?;
    let workers = shared::peering(api, &catalog)?;
    Ok(Asker::of(workers, catalog, caller.map(|it| it.token))?)
}
