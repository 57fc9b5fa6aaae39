//! A deleted origin has no name to add or remove its replicas by, so they follow those of its clones.

use crate::context::{Api, propose};
use crate::errors::HttpError;
use axum::http::HeaderMap;
use isthmus_advice::facts::Facts;
use isthmus_advice::observation::reports;
use isthmus_catalog::{Answer, Catalog, Cause, Command, ReplicaCommand, Request};
use isthmus_control::places::removal;
use isthmus_engine::{NodeId, VolumeId};

/// Puts a clone's deleted origins on a node, the oldest first, if the clone can then follow.
pub async fn add_deleted(
    api: &Api,
    catalog: &Catalog,
    (clone, node): (VolumeId, NodeId),
    cause: &Cause,
) -> Result<(), HttpError> {
    let mut volumes = deleted_origins(catalog, clone);
    if volumes.is_empty() {
        return Ok(());
    }
    volumes.reverse();
    let add = |volume| Command::Replica(ReplicaCommand::Add { volume, node });
    // On a copy first, so that a refusal changes nothing.
    let mut trial = catalog.clone();
    for volume in volumes.iter().chain([&clone]) {
        let request = Request {
            id: api.request_id(&HeaderMap::new())?,
            cause: cause.clone(),
            command: add(*volume),
        };
        if let Answer::Refused(refusal) = trial.apply(&request) {
            return Err(refusal.into());
        }
    }
    for volume in volumes {
        let id = api.request_id(&HeaderMap::new())?;
        propose(api, id, cause.clone(), add(volume)).await?;
    }
    Ok(())
}

/// Takes them off a node that the clone has left, as far as kvdb allows: it keeps one that another clone reads, or that is not safe elsewhere.
pub async fn remove_deleted(
    api: &Api,
    facts: &Facts,
    (clone, node): (VolumeId, NodeId),
    cause: &Cause,
) {
    let reports = reports(&facts.catalog, &facts.observations);
    for volume in deleted_origins(&facts.catalog, clone) {
        let Ok(id) = api.request_id(&HeaderMap::new()) else {
            return;
        };
        let command = removal(&facts.catalog, &reports, volume, node);
        if propose(api, id, cause.clone(), command).await.is_err() {
            return;
        }
    }
}

/// The nearest first, up to one that is live.
fn deleted_origins(catalog: &Catalog, clone: VolumeId) -> Vec<VolumeId> {
    let origins = catalog.origins_of(clone).map(|origin| origin.volume);
    origins.take_while(|id| catalog.is_deleted(*id)).collect()
}
