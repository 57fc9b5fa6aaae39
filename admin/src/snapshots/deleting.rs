//! Deleting a snapshot. Its space comes back in the background.

use crate::access::{ClusterAccess, DECIDED_WITHIN};
use crate::context::{Api, earlier, operator, propose};
use crate::errors::HttpError;
use crate::input::{self, Why};
use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::HeaderMap;
use isthmus_advice::snapshots::names;
use isthmus_api::SnapshotDeleted;
use isthmus_catalog::{Command, SnapshotCommand};
use std::sync::Arc;

/// DELETE /v1/snapshots/{name}
pub async fn delete<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
    why: Result<Query<Why>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Json<SnapshotDeleted>, HttpError> {
    let id = api.request_id(&headers)?;
    let cause = operator(&headers, input::reason_asked(why)?);
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    let (mut volumes, mut clones) = (Vec::new(), Vec::new());
    // An earlier try of this very request may have deleted it, and its answer was lost on the way.
    if earlier(&catalog, id).is_none() {
        let (snapshot, record) = names::snapshot_named(&catalog, &name)?;
        for volume in record.members.keys() {
            match names::clones(&catalog, *volume, Some(snapshot)) {
                keeping if keeping.is_empty() => {
                    volumes.push(names::volume_name(&catalog, *volume))
                }
                keeping => clones.extend(keeping),
            }
        }
        let command = SnapshotCommand::Delete { name: name.clone() };
        propose(&api, id, cause, Command::Snapshot(command)).await?;
    }
    Ok(Json(SnapshotDeleted {
        name,
        volumes,
        clones,
    }))
}
