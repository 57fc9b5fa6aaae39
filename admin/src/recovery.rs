//! Handlers for when kvdb has lost its majority for good: what it was saved as, going on without the others, and naming the replica of a
//! volume that counts.

use crate::access::{Change, ClusterAccess, SHOWN_WITHIN};
use crate::context::{Api, operator, propose};
use crate::errors::HttpError;
use crate::{gather, input};
use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use isthmus_advice::{kvdb_recovery, volume_recovery};
use isthmus_api::{ApiError, KvdbSnapshot, RecoverKvdb, RecoverVolume, Recovery, VolumeRecovery};
use isthmusd_data_path::clock::now_ms;
use isthmusd_data_path::random;
use std::sync::Arc;

/// GET /v1/kvdb/snapshot
pub async fn snapshot<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
) -> Result<Json<KvdbSnapshot>, HttpError> {
    let (catalog, confirmed) = match api.cluster.confirmed(SHOWN_WITHIN).await {
        Ok(catalog) => (catalog, true),
        Err(_) => (api.cluster.local(), false),
    };
    Ok(Json(kvdb_recovery::save(&catalog, confirmed, now_ms())?))
}

/// POST /v1/kvdb/recover
pub async fn recover_kvdb<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Result<(StatusCode, Json<Recovery>), HttpError> {
    let wanted: RecoverKvdb = input::body(&headers, &bytes)?;
    let mut why = input::reason(&wanted.reason)?;
    let facts = gather::facts(api.cluster.as_ref()).await;
    let before = api.cluster.lineage();
    let (mut recovery, saved) =
        kvdb_recovery::plan(&facts, api.cluster.cluster_id(), &before, &wanted)?;
    if let Some(saved) = &saved {
        let from = format!("restored from a copy of revision {}", saved.revision);
        why = match why.as_str() {
            "" => from,
            why => format!("{why} ({from})"),
        };
    }
    let cause = operator(&headers, why);
    if wanted.dry_run {
        return Ok((StatusCode::OK, Json(recovery)));
    }
    let lineage = before.forced(random::number().map_err(no_numbers)?);
    recovery.generation = Some(lineage.to_string());
    tracing::warn!(generation = %lineage, "the operator forces a new generation of the cluster from this node");
    let change = Change::Force {
        lineage,
        cause,
        catalog: saved,
    };
    if !api.cluster.change_generation(change) {
        let error = ApiError::new("this node is already changing its generation")
            .next("wait until it is up again, then see domain-ctl status");
        return Err(HttpError::conflict(error));
    }
    Ok((StatusCode::ACCEPTED, Json(recovery)))
}

/// POST /v1/volumes/{name}/recover
pub async fn recover_volume<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Result<Json<VolumeRecovery>, HttpError> {
    let id = api.request_id(&headers)?;
    let wanted: RecoverVolume = input::body(&headers, &bytes)?;
    let cause = operator(&headers, input::reason(&wanted.reason)?);
    let facts = gather::facts_of_volume(api.cluster.as_ref(), &name).await;
    let (answer, command) = volume_recovery::plan(&facts, name, wanted)?;
    if let Some(command) = command {
        propose(&api, id, cause, command).await?;
    }
    Ok(Json(answer))
}

fn no_numbers(error: std::io::Error) -> HttpError {
    HttpError {
        status: StatusCode::INTERNAL_SERVER_ERROR,
        error: ApiError::new("can't get random numbers").because(error.to_string()),
    }
}
