//! Beginning a restore. The catalog refuses one of a volume that is published or attached; only the primary knows of other clients.

use super::holdings;
use crate::access::{ClusterAccess, DECIDED_WITHIN};
use crate::context::{Api, Asked, asked, earlier, operator, propose};
use crate::errors::HttpError;
use crate::{gather, input, room};
use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use isthmus_advice::snapshots::{names, restoring};
use isthmus_api::{ApiError, RestoreBegun, RestoreVolume};
use isthmus_catalog::Refusal;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A client that has just ended counts until its primary has seen the connection close.
const LEAVES_WITHIN: Duration = Duration::from_millis(500);
const LOOK_PERIOD: Duration = Duration::from_millis(20);

/// POST /v1/volumes/{name}/restore
pub async fn restore<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Result<(StatusCode, Json<RestoreBegun>), HttpError> {
    let Asked {
        id,
        wanted,
        catalog,
        volume,
    } = asked::<A, RestoreVolume>(&api, &name, &headers, &bytes).await?;
    let cause = operator(&headers, input::reason(&wanted.reason)?);
    let cluster = api.cluster.as_ref();
    if earlier(&catalog, id).is_none() {
        let snapshot = names::snapshot_of(&catalog, volume, &wanted.snapshot)?;
        let error = ApiError::new(format!("volume {name} was not restored"));
        room::for_snapshot(cluster, &catalog, &[volume].into(), error.error.clone()).await?;
        holdings::check_held(&api.cluster, &catalog, (volume, snapshot), error.clone()).await?;
        if !wanted.force {
            check_unused(cluster, &name, error).await?;
        }
        let command = restoring::command(&catalog, (volume, snapshot), wanted.force);
        propose(&api, id, cause, command).await?;
    }
    let catalog = cluster.confirmed(DECIDED_WITHIN).await?;
    let begun = restoring::begun(&catalog, volume, wanted.snapshot)
        .ok_or(Refusal::UnknownVolume(volume))?;
    Ok((StatusCode::ACCEPTED, Json(begun)))
}

async fn check_unused(
    cluster: &impl ClusterAccess,
    name: &str,
    error: ApiError,
) -> Result<(), HttpError> {
    let begun = Instant::now();
    loop {
        let facts = gather::facts_of_volume(cluster, name).await;
        let Some(user) = restoring::user(&facts, name)? else {
            return Ok(());
        };
        if !user.may_leave || begun.elapsed() >= LEAVES_WITHIN {
            return Err(HttpError::conflict(
                error.because(user.reason).next(user.next),
            ));
        }
        sleep(LOOK_PERIOD).await;
    }
}
