//! Deleting volumes, and bringing them back or erasing them while they are kept.

use crate::access::{ClusterAccess, DECIDED_WITHIN, SHOWN_WITHIN};
use crate::context::{Api, earlier, operator, propose};
use crate::errors::HttpError;
use crate::gather;
use crate::input::{self, Why};
use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::HeaderMap;
use isthmus_advice::deleted::{self, gone, idle_epoch};
use isthmus_advice::facts::Facts;
use isthmus_api::{DeletedVolumeList, Observed, UndeleteVolume, VolumeCreated, VolumeDeleted};
use isthmus_catalog::{Answer, Command, Level, VolumeCommand};
use isthmus_engine::VolumeId;
use isthmusd_data_path::clock::now_ms;
use serde::Deserialize;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A year, as for `deletion.keep_hours`.
const KEEP_SECONDS_MAX: u64 = 365 * 86_400;
const SETTLES_WITHIN: Duration = Duration::from_secs(1);
const LOOK_PERIOD: Duration = Duration::from_millis(10);

/// How a volume is deleted.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Manner {
    reason: String,
    keep_seconds: Option<u64>,
}

/// DELETE /v1/volumes/{name}
pub async fn delete<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
    manner: Result<Query<Manner>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Json<VolumeDeleted>, HttpError> {
    let id = api.request_id(&headers)?;
    let Query(manner) = manner.map_err(|error| HttpError::field("query", error.body_text()))?;
    let cause = operator(&headers, input::reason(&manner.reason)?);
    if manner.keep_seconds > Some(KEEP_SECONDS_MAX) {
        return Err(HttpError::field(
            "keep_seconds",
            "a deleted volume is kept for a year at most",
        ));
    }
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    let Some((volume, _)) = catalog.volumes.named(&name) else {
        // An earlier try of this very request may have deleted it, and its answer was lost on the way.
        return match earlier(&catalog, id) {
            Some(Answer::Done) => Ok(Json(VolumeDeleted {
                name,
                ..VolumeDeleted::default()
            })),
            _ => Err(HttpError::not_found(format!("volume {name} not found"))),
        };
    };
    let facts = settled(api.cluster.as_ref(), volume, &name).await;
    let idle = idle_epoch(&facts, volume);
    let usual = (catalog.level > Level::FIRST).then(|| api.cluster.keep_deleted().as_secs());
    let kept_seconds = manner.keep_seconds.or(usual).filter(|seconds| *seconds > 0);
    let command = match kept_seconds {
        None => VolumeCommand::Delete { volume, idle },
        Some(seconds) => VolumeCommand::Discard {
            volume,
            idle,
            keep_ms: seconds * 1000,
        },
    };
    propose(&api, id, cause, Command::Volume(command)).await?;
    Ok(Json(gone(&catalog, volume, name, kept_seconds)))
}

/// GET /v1/deletedvolumes
pub async fn list<A: ClusterAccess>(State(api): State<Arc<Api<A>>>) -> Json<DeletedVolumeList> {
    let confirmed = api.cluster.confirmed(SHOWN_WITHIN).await.ok();
    let observed = Observed {
        at_ms: now_ms(),
        confirmed: confirmed.is_some(),
    };
    let catalog = confirmed.unwrap_or_else(|| api.cluster.local());
    Json(deleted::list(&catalog, observed))
}

/// POST /v1/deletedvolumes/{id}/undelete
pub async fn undelete<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(number): Path<String>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Result<Json<VolumeCreated>, HttpError> {
    let id = api.request_id(&headers)?;
    let wanted: UndeleteVolume = input::body(&headers, &bytes)?;
    let cause = operator(&headers, input::reason(&wanted.reason)?);
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    let is_retry = earlier(&catalog, id).is_some();
    let (answer, command) = deleted::undeletion(&catalog, &number, wanted.name, is_retry)?;
    propose(&api, id, cause, command).await?;
    Ok(Json(answer))
}

/// DELETE /v1/deletedvolumes/{id}
pub async fn erase<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(number): Path<String>,
    why: Result<Query<Why>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Json<VolumeDeleted>, HttpError> {
    let id = api.request_id(&headers)?;
    let cause = operator(&headers, input::reason_asked(why)?);
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    let (volume, name) = deleted::find(&catalog, &number, earlier(&catalog, id).is_some())?;
    let command = VolumeCommand::Purge {
        volumes: [volume].into(),
    };
    propose(&api, id, cause, Command::Volume(command)).await?;
    Ok(Json(gone(&catalog, volume, name, None)))
}

/// The facts, once a primary without clients has opened the volume or let go of it: an idle volume gets one for each snapshot.
async fn settled(cluster: &impl ClusterAccess, volume: VolumeId, name: &str) -> Facts {
    let begun = Instant::now();
    loop {
        let facts = gather::facts_of_volume(cluster, name).await;
        let primary = facts.catalog.volumes.get(&volume).and_then(|it| it.primary);
        let said = primary.and_then(|it| facts.runtime(it.node, volume));
        let is_passing =
            said.is_some_and(|it| it.clients == 0) && idle_epoch(&facts, volume).is_none();
        if !is_passing || begun.elapsed() >= SETTLES_WITHIN {
            return facts;
        }
        sleep(LOOK_PERIOD).await;
    }
}
