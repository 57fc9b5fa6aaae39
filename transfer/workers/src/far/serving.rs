//! Answers a peer. It can read only the points of protections that it shares, and change only which of them are kept for it.

use super::shared::{self, commit, object, parsed};
use crate::access::ExportOrder;
use crate::context::Api;
use crate::errors::HttpError;
use crate::guard::caller::CallingPeer;
use crate::handler::{Call, Handler, IdCheck, Reply};
use crate::input;
use crate::server::Connection;
use axum::Extension;
use axum::body::{Body, Bytes};
use axum::extract::{ConnectInfo, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use isthmus_advice::far::wire::{ImageRequest, PointRequest, StateReply, StateRequest};
use isthmus_advice::far::{plan, transfer, view};
use isthmus_api::{ApiError, STREAM_CONTENT_TYPE, endpoints};
use isthmus_catalog::{
    Announcement, Catalog, Cause, Command, FarCommand, PeerCommand, PeerRecord, ProtectionCommand,
};
use isthmusd_data_path::clock::now_ms;
use isthmusd_data_path::pages::Span;
use std::sync::Arc;
use std::time::Duration;

/// How long a request for the state waits for a change, and how long while a transfer has progress to tell.
const WAITS: (Duration, Duration) = (Duration::from_secs(3), Duration::from_secs(1));

/// The peer that calls, as a majority knows it.
struct Asker {
    catalog: Arc<Catalog>,
    name: String,
    record: PeerRecord,
}

impl Handler for endpoints::peering_state {
    const ID: IdCheck = IdCheck::Never;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (request, asker): (StateRequest, _) = (
            parsed(self.body)?,
            Asker::of(&api, call.extensions.get().copied()).await?,
        );
        let (cluster_id, cluster) = (asker.record.pairing.cluster_id, api.cluster.as_ref());
        let command = FarCommand::Peer(
            asker.name.clone(),
            PeerCommand::Introduced(cluster_id, request.contact),
        );
        asker.commit(&api, &call, command).await?;

        let state = |catalog: &Catalog| {
            catalog
                .far
                .peer_with_id(cluster_id)
                .map(|it| catalog.announcement(it.1))
        };
        let (first, mut catalog) = (state(&asker.catalog), asker.catalog);
        let is_receiving = |catalog: &Catalog| {
            catalog
                .far
                .shared_with(cluster_id)
                .any(|it| it.1.transfer.is_some())
        };
        if first.as_ref().map(tag) == request.known {
            let within = if is_receiving(&catalog) {
                WAITS.1
            } else {
                WAITS.0
            };
            catalog = cluster.awaited(within, &|it| state(it) != first).await;
        }
        let mut announcement = state(&catalog).ok_or_else(removed)?;
        let tag = tag(&announcement);
        announcement.bytes_per_second_max =
            isthmus_control::far::own_limit(&asker.record, now_ms());
        if is_receiving(&catalog) && Some(tag) == request.known {
            let observations = cluster.observe_some(Span::NONE).await;
            for (name, state) in &mut announcement.protections {
                state.progress = view::progress(
                    &catalog,
                    &observations,
                    &catalog.far.protections[name],
                    now_ms(),
                );
            }
        }
        Ok(object(&StateReply { announcement, tag }))
    }
}

impl Handler for endpoints::peering_point {
    const ID: IdCheck = IdCheck::Never;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let PointRequest {
            protection,
            point,
            base,
        } = parsed(self.body)?;
        let asker = Asker::of(&api, call.extensions.get().copied())
            .await?
            .about(&protection)?;
        let manifest = transfer::manifest(&asker.catalog, &protection, point)?;
        asker
            .commit(
                &api,
                &call,
                FarCommand::Protection(protection, ProtectionCommand::Read { point, base }),
            )
            .await?;
        Ok(object(&manifest))
    }
}

impl Handler for endpoints::peering_digests {
    const ID: IdCheck = IdCheck::Never;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let request: ImageRequest = parsed(self.body)?;
        let asker = Asker::of(&api, call.extensions.get().copied())
            .await?
            .about(&request.protection)?;
        let (image, _) = transfer::source(&asker.catalog, &request)?;
        let keep = ProtectionCommand::Verify(request.image.point);
        asker
            .commit(
                &api,
                &call,
                FarCommand::Protection(request.protection, keep),
            )
            .await?;
        let digests = shared::peering(&api, &asker.catalog)?
            .own_digests(image, request.offset)
            .await;
        Ok(object(&digests.map_err(|why| {
            HttpError::unavailable(ApiError::new(why))
        })?))
    }
}

pub async fn data(
    State(api): State<Arc<Api>>,
    ConnectInfo(connection): ConnectInfo<Connection>,
    Extension(caller): Extension<CallingPeer>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, HttpError> {
    let request: ImageRequest = input::body(&headers, &body)?;
    let asker = Asker::of(&api, Some(caller))
        .await?
        .about(&request.protection)?;
    let (what, header) = transfer::source(&asker.catalog, &request)?;
    if request.base.is_some() && what.base.is_none() {
        return Err(HttpError {
            status: StatusCode::PRECONDITION_FAILED,
            error: ApiError::new("the base point was deleted"),
        });
    }
    let place = Arc::clone(&api.peer_streams).try_acquire_owned();
    let place = place.map_err(|_| {
        HttpError::unavailable(ApiError::new("this node has reached its limit of streams"))
    })?;
    let stream = api.cluster.export(ExportOrder {
        job: None,
        ranges: request.ranges,
        what,
        header,
        compresses: true,
        connection: Box::new((place, connection.stream())),
    });
    Ok((
        [(header::CONTENT_TYPE, STREAM_CONTENT_TYPE)],
        Body::from_stream(stream),
    )
        .into_response())
}

impl Asker {
    async fn of(api: &Api, caller: Option<CallingPeer>) -> Result<Asker, HttpError> {
        let catalog = shared::catalog(api).await?;
        plan::check_node(&catalog, api.cluster.this_node())?;
        let (name, record) = caller
            .and_then(|it| it.record(&catalog))
            .ok_or_else(removed)?;
        let (name, record) = (name.clone(), record.clone());
        Ok(Asker {
            catalog,
            name,
            record,
        })
    }

    fn about(self, protection: &str) -> Result<Asker, HttpError> {
        plan::check_shared(&self.catalog, protection, self.record.pairing.cluster_id)?;
        Ok(self)
    }

    /// Most requests change nothing, and cost no commit.
    async fn commit(&self, api: &Api, call: &Call, command: FarCommand) -> Result<(), HttpError> {
        let cause = Cause {
            who: format!("peer {}", self.name),
            why: String::new(),
            at_ms: now_ms(),
        };
        match self
            .catalog
            .would_change(Command::Far(Box::new(command.clone())), cause.clone())?
        {
            true => commit(api, call, cause, command).await,
            false => Ok(()),
        }
    }
}

fn tag(announcement: &Announcement) -> u32 {
    crc32fast::hash(&serde_json::to_vec(announcement).unwrap_or_default())
}

fn removed() -> HttpError {
    HttpError::conflict(ApiError::new(
        "the caller is no longer a peer of this cluster",
    ))
}
