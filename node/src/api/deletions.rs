//! Deleting volumes, and bringing them back or erasing them while they are kept.

use crate::api::access::{ClusterAccess, DECIDED_WITHIN, SHOWN_WITHIN};
use crate::api::changes::{earlier, operator, propose};
use crate::api::errors::HttpError;
use crate::api::facts::Facts;
use crate::api::input::{self, Why};
use crate::api::reads;
use crate::api::routes::Api;
use crate::api::snapshots::names;
use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::HeaderMap;
use isthmus_api::{
    DeletedVolume, DeletedVolumeList, Observed, UndeleteVolume, VolumeCreated, VolumeDeleted,
    VolumeRole,
};
use isthmus_catalog::{Answer, Catalog, Command, Level, RequestId, VolumeCommand};
use isthmus_engine::{Epoch, VolumeId};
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
    let items = catalog.volumes.deleted().filter_map(|(id, deletion)| {
        let record = catalog.volumes.get(&id)?;
        Some(DeletedVolume {
            name: record.name.clone(),
            id: id.0,
            bytes: record.bytes,
            labels: record.labels.clone(),
            deleted_ms: deletion.at_ms,
            kept_until_ms: deletion.until_ms,
            clones: names::clones(&catalog, id, None),
        })
    });
    Json(DeletedVolumeList {
        items: items.collect(),
        observed,
    })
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
    let (volume, old_name) = find(&catalog, &number, id)?;
    let name = wanted.name.unwrap_or(old_name);
    if earlier(&catalog, id).is_none() && catalog.volumes.named(&name).is_some() {
        let taken = HttpError::from(isthmus_catalog::Refusal::VolumeExists(name));
        return Err(HttpError {
            error: taken
                .error
                .next("give the deleted one another name, with --as"),
            ..taken
        });
    }
    let command = VolumeCommand::Undelete {
        volume,
        name: name.clone(),
    };
    propose(&api, id, cause, Command::Volume(command)).await?;
    Ok(Json(VolumeCreated { name, id: volume.0 }))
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
    let (volume, name) = find(&catalog, &number, id)?;
    let command = VolumeCommand::Purge {
        volumes: [volume].into(),
    };
    propose(&api, id, cause, Command::Volume(command)).await?;
    Ok(Json(gone(&catalog, volume, name, None)))
}

fn gone(
    catalog: &Catalog,
    volume: VolumeId,
    name: String,
    kept_seconds: Option<u64>,
) -> VolumeDeleted {
    VolumeDeleted {
        name,
        kept_seconds,
        snapshots: names::count(catalog, volume),
        clones: names::clones(catalog, volume, None),
    }
}

/// The facts, once a primary without clients has opened the volume or let go of it: an idle volume gets one for each snapshot.
async fn settled(cluster: &impl ClusterAccess, volume: VolumeId, name: &str) -> Facts {
    let begun = Instant::now();
    loop {
        let facts = reads::facts_of_volume(cluster, name).await;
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

/// A deleted volume and its name. An earlier try of the same request may have erased it, or brought it back.
fn find(
    catalog: &Catalog,
    number: &str,
    request: RequestId,
) -> Result<(VolumeId, String), HttpError> {
    let volume = number.parse().ok().map(VolumeId);
    let volume =
        volume.filter(|volume| catalog.is_deleted(*volume) || earlier(catalog, request).is_some());
    let volume = volume
        .ok_or_else(|| HttpError::not_found(format!("no deleted volume has the id {number}")))?;
    let name = catalog.volumes.get(&volume).map(|it| it.name.clone());
    Ok((volume, name.unwrap_or_else(|| volume.to_string())))
}

/// The epoch of a primary that serves, and says that it has no client: it is one only for the sake of another replica.
fn idle_epoch(facts: &Facts, volume: VolumeId) -> Option<Epoch> {
    let record = facts.catalog.volumes.get(&volume)?;
    let runtime = facts.runtime(record.primary?.node, volume)?;
    let (generation, number) = runtime.epoch;
    let epoch = Epoch { generation, number };
    let is_idle = runtime.role == VolumeRole::Primary && runtime.may_serve && runtime.clients == 0;
    (is_idle && epoch == record.epoch).then_some(epoch)
}
