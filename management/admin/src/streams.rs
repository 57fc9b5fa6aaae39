//! The handlers for exports and imports. The node that has the request is the job's worker.

use crate::access::{DECIDED_WITHIN, ExportOrder};
use crate::context::{Api, STREAMS_MAX, earlier, operator, propose};
use crate::errors::HttpError;
use crate::guard::caller::Caller;
use crate::handler::{Call, Handler, Reply};
use crate::server::Connection;
use crate::snapshots::restores::check_unused;
use crate::{changes, gather, input, room};
use axum::body::{Body, Bytes};
use axum::extract::{ConnectInfo, Path, State};
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use futures_util::StreamExt;
use isthmus_advice::jobs::check_level;
use isthmus_advice::{jobs, streams};
use isthmus_api::{
    ApiError, CreateVolume, ExportSnapshot, ImportBegun, ObservedJob, STREAM_CONTENT_TYPE,
    endpoints,
};
use isthmus_catalog::{
    Answer, Catalog, Command, Destination, IntakePlan, IntakeSource, JobCommand,
};
use isthmus_transfer::stream::Header;
use std::io;
use std::sync::Arc;

pub async fn export(
    State(api): State<Arc<Api>>,
    Path(name): Path<String>,
    ConnectInfo(connection): ConnectInfo<Connection>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, HttpError> {
    let wanted: ExportSnapshot = input::body(&headers, &body)?;
    let cause = operator(&headers, input::reason(&wanted.reason)?);
    let (catalog, node) = (
        api.cluster.confirmed(DECIDED_WITHIN).await?,
        api.cluster.this_node(),
    );
    check_level(&catalog)?;
    let (what, header) = streams::export(&catalog, &name, &wanted)?;
    streams::check_node(&catalog, node)?;
    let connection = Box::new(begin_streaming(&api, &connection)?);
    // A repeat sends the data again, so it is a job of its own, whatever its request ID.
    let id = api.request_id(&HeaderMap::new())?;
    let Answer::Job(job) = propose(
        &api,
        id,
        cause,
        Command::Job(JobCommand::Export { what, node }),
    )
    .await?
    else {
        return Err(HttpError::unavailable(
            ApiError::new("no job was created for the export").next("try again"),
        ));
    };
    let compresses = !wanted.uncompressed;
    let stream = api.cluster.export(ExportOrder {
        job: Some(job),
        ranges: None,
        what,
        header,
        compresses,
        connection,
    });
    Ok((
        [(header::CONTENT_TYPE, STREAM_CONTENT_TYPE)],
        Body::from_stream(stream),
    )
        .into_response())
}

impl Handler for endpoints::import_volume {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let Self { name, body: wanted } = self;
        let cause = call.cause(&wanted.reason)?;
        input::name(&name)?;
        let header: Header = serde_json::from_str(&wanted.header)
            .map_err(|error| HttpError::field("header", error.to_string()))?;
        let (catalog, node) = (
            api.cluster.confirmed(DECIDED_WITHIN).await?,
            api.cluster.this_node(),
        );
        check_level(&catalog)?;
        streams::check_node(&catalog, node)?;
        let (answer, notes) = match earlier(&catalog, call.id) {
            Some(answer) => (answer.clone(), Vec::new()),
            None => {
                let (plan, notes) = streams::import(
                    &catalog,
                    node,
                    &name,
                    &header,
                    (wanted.in_place, wanted.force),
                )?;
                check_nodes(&api, &call, &catalog, &name, &plan).await?;
                let plan = Box::new(plan);
                (
                    propose(
                        &api,
                        call.id,
                        cause,
                        Command::Job(JobCommand::Receive { plan }),
                    )
                    .await?,
                    notes,
                )
            }
        };
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let found = match answer {
            Answer::Volume(id) => catalog.jobs.restore_of(id).map(|job| (id, job)),
            _ => None,
        };
        let (volume, (job, record)) = found.ok_or_else(|| changes::id_used(&name))?;
        let keeps_before = (record.intake())
            .is_some_and(|it| it.keeps_before && it.volumes.values().all(|it| !it.is_new));
        let restore =
            (catalog.volumes.get(&volume)).and_then(|it| it.restore.filter(|_| keeps_before));
        let before = restore.map(|it| catalog.snapshot_name(it.before));
        Ok(ImportBegun {
            volume: name,
            job: job.to_string(),
            before,
            notes,
        })
    }
}

pub async fn upload(
    State(api): State<Arc<Api>>,
    Path(id): Path<String>,
    ConnectInfo(connection): ConnectInfo<Connection>,
    Extension(caller): Extension<Caller>,
    body: Body,
) -> Result<Json<ObservedJob>, HttpError> {
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    let (job, record) = jobs::named(&catalog, &id)?;
    let refuse = |why: String| {
        HttpError::conflict(
            ApiError::new(format!("job {job} did not accept the stream")).because(why),
        )
    };
    match record.intake().map(|it| &it.source) {
        Some(&IntakeSource::Stream { node }) if node == api.cluster.this_node() => {}
        Some(&IntakeSource::Stream { node }) => {
            return Err(refuse(format!(
                "it was started at node {}",
                catalog.node_name(node)
            )));
        }
        _ => return Err(refuse("it is not an import".to_owned())),
    }
    let _streaming = begin_streaming(&api, &connection)?;
    let cluster = Arc::clone(&api.cluster);
    let stream = body
        .into_data_stream()
        .map(move |piece| match caller.lapse(&cluster.local()) {
            Some(why) => Err(io::Error::other(why)),
            None => piece.map_err(io::Error::other),
        });
    api.cluster
        .import(job, stream.boxed())
        .await
        .map_err(refuse)?;
    Ok(Json(jobs::one(
        &gather::facts(api.cluster.as_ref()).await,
        &id,
    )?))
}

/// Takes one of the listener's places for streams, and keeps the connection open.
fn begin_streaming(api: &Api, connection: &Connection) -> Result<impl Send + use<>, HttpError> {
    let place = Arc::clone(&api.streams).try_acquire_owned().map_err(|_| {
        let error = ApiError::new("this node can't serve another stream")
            .because(format!("it serves {STREAMS_MAX} already"));
        HttpError::unavailable(error.next("try again later, or use another node"))
    })?;
    Ok((place, connection.stream()))
}

/// Refuses an import that the nodes' disks, links or clients stand against.
async fn check_nodes(
    api: &Api,
    call: &Call,
    catalog: &Catalog,
    name: &str,
    plan: &IntakePlan,
) -> Result<(), HttpError> {
    let (cluster, error) = (
        api.cluster.as_ref(),
        format!("volume {name} was not imported"),
    );
    for planned in &plan.volumes {
        match &planned.destination {
            Destination::New(new) => {
                let wanted = CreateVolume {
                    name: name.to_owned(),
                    bytes: planned.bytes,
                    block_bytes: new.block_bytes,
                    on_peer_loss: Default::default(),
                    durability: Default::default(),
                    preferred_domain: None,
                    replicas_per_domain: new.replicas_per_domain,
                    disk_selector: new.disk_selector.clone(),
                    reason: String::new(),
                };
                let placement = isthmus_catalog::Placement::new(
                    new.replicas_per_domain,
                    new.disk_selector.clone(),
                );
                changes::check_links(api, call.id, &wanted, &placement).await?;
                room::for_volume(cluster, call.id, &wanted, &placement).await?;
            }
            &Destination::Existing(id) => {
                room::for_snapshot(cluster, catalog, &[id].into(), error.clone()).await?;
                if !plan.force {
                    check_unused(cluster, name, ApiError::new(&error)).await?;
                }
            }
        }
    }
    Ok(())
}
