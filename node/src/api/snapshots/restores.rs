//! Beginning a restore. The catalog refuses one of a volume that is published or attached; only the primary knows of other clients.

use super::{holdings, names};
use crate::api::access::{ClusterAccess, DECIDED_WITHIN};
use crate::api::changes::{earlier, operator, propose};
use crate::api::errors::HttpError;
use crate::api::modify::{Asked, asked};
use crate::api::routes::Api;
use crate::api::{input, reads, room};
use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use isthmus_api::{ApiError, RestoreBegun, RestoreVolume};
use isthmus_catalog::{Catalog, Command, Refusal, SnapshotCommand};
use isthmus_engine::VolumeId;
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
        let command = Command::Snapshot(SnapshotCommand::Restore {
            volume,
            snapshot,
            before: name_before(&catalog, &name),
            force: wanted.force,
        });
        propose(&api, id, cause, command).await?;
    }
    let catalog = cluster.confirmed(DECIDED_WITHIN).await?;
    let begun = begun(&catalog, volume, wanted.snapshot).ok_or(Refusal::UnknownVolume(volume))?;
    Ok((StatusCode::ACCEPTED, Json(begun)))
}

async fn check_unused(
    cluster: &impl ClusterAccess,
    name: &str,
    error: ApiError,
) -> Result<(), HttpError> {
    let begun = Instant::now();
    loop {
        let facts = reads::facts_of_volume(cluster, name).await;
        let (id, record) = facts.volume_named(name)?;
        if let Some(published) = record.published {
            let reason = format!("it is published to {}", facts.node_name(published.node));
            let next = "stop what uses it there, or end the publication with --force";
            return Err(HttpError::conflict(error.because(reason).next(next)));
        }
        let Some(primary) = record.primary.filter(|_| record.restore.is_none()) else {
            return Ok(());
        };
        let node = facts.node_name(primary.node);
        let (reason, next) = match facts.runtime(primary.node, id).map(|it| it.clients) {
            Some(0) => return Ok(()),
            Some(_) => (
                format!("a client has it open at {node}"),
                format!(
                    "stop the client (domain-ctl get clients --volume {name}), or disconnect it with --force"
                ),
            ),
            None => (
                format!("its primary {node} does not answer, and may have clients"),
                format!("see domain-ctl explain volume {name}"),
            ),
        };
        if begun.elapsed() >= LEAVES_WITHIN {
            return Err(HttpError::conflict(error.because(reason).next(next)));
        }
        sleep(LOOK_PERIOD).await;
    }
}

/// A free name for the snapshot that is taken first.
fn name_before(catalog: &Catalog, volume: &str) -> String {
    let mut number = catalog.next_snapshot;
    loop {
        let suffix = format!("-before-restore-{number}");
        let room = Catalog::NAME_BYTES_MAX - suffix.len();
        let name = format!("{volume:.room$}{suffix}");
        if catalog.snapshots.named(&name).is_none() {
            return name;
        }
        number += 1;
    }
}

/// The restore that was just committed. A short one is over already.
fn begun(catalog: &Catalog, volume: VolumeId, snapshot: String) -> Option<RestoreBegun> {
    let record = catalog.volumes.get(&volume)?;
    let restore = (record.restore).or(record.last_restore.as_ref().map(|it| it.restore))?;
    let before = catalog.snapshots.get(&restore.before);
    Some(RestoreBegun {
        volume: record.name.clone(),
        snapshot,
        before: before.map(|it| it.name.clone()).unwrap_or_default(),
        since_ms: restore.since_ms,
    })
}
