//! Creating a volume: an empty one, or a clone of a snapshot. A clone's replicas are on the nodes of its original's.

use super::holdings;
use crate::access::{ClusterAccess, DECIDED_WITHIN};
use crate::context::{Api, earlier, operator, propose};
use crate::errors::HttpError;
use crate::{changes, gather, input, room};
use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use isthmus_advice::links;
use isthmus_advice::snapshots::names;
use isthmus_api::{ApiError, CloneVolume, LinkAction, VolumeCreated};
use isthmus_catalog::{Answer, Catalog, Command, Refusal, SnapshotCommand, VolumePolicy};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::sync::Arc;

/// What tells the two kinds of body apart.
#[derive(Deserialize)]
struct Source {
    from_snapshot: Option<IgnoredAny>,
}

/// POST /v1/volumes
pub async fn create_volume<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Result<(StatusCode, Json<VolumeCreated>), HttpError> {
    let source = serde_json::from_slice::<Source>(&bytes).ok();
    if source.and_then(|it| it.from_snapshot).is_none() {
        return changes::create_volume(&api, &headers, &bytes).await;
    }
    let wanted: CloneVolume = input::body(&headers, &bytes)?;
    let created = clone(&api, &headers, wanted).await?;
    Ok((StatusCode::CREATED, Json(created)))
}

async fn clone<A: ClusterAccess>(
    api: &Api<A>,
    headers: &HeaderMap,
    wanted: CloneVolume,
) -> Result<VolumeCreated, HttpError> {
    let (id, cluster) = (api.request_id(headers)?, api.cluster.as_ref());
    let cause = operator(headers, input::reason(&wanted.reason)?);
    let name = wanted.name.clone();
    input::name(&name)?;
    let catalog = cluster.confirmed(DECIDED_WITHIN).await?;
    if let Some(Answer::Volume(made)) = earlier(&catalog, id) {
        return Ok(VolumeCreated { name, id: made.0 });
    }
    if catalog.volumes.named(&name).is_some() {
        return Err(Refusal::VolumeExists(name).into());
    }
    let member = wanted.from_volume.as_deref();
    let (snapshot, volume) = names::image_named(&catalog, &wanted.from_snapshot, member)?;
    let original = catalog.volumes.get(&volume);
    let original = original.ok_or(Refusal::UnknownVolume(volume))?;
    let policy = policy(&catalog, &wanted, &original.policy)?;

    if cluster.link_action() == LinkAction::RefuseNew {
        let facts = gather::facts_of_nodes(cluster).await;
        links::check_new_volume(&facts, &name, &original.replicas)?;
    }
    let unmade = ApiError::new(format!("volume {name} was not created"));
    let (answering, held) = tokio::join!(
        room::for_clone(cluster, &catalog, original, &name),
        holdings::check_held(&api.cluster, &catalog, (volume, snapshot), unmade)
    );
    let answering = held.and(answering)?;
    let command = Command::Snapshot(SnapshotCommand::Clone {
        name: name.clone(),
        snapshot,
        volume,
        bytes: wanted.bytes,
        policy: Some(policy),
    });
    let Answer::Volume(made) = propose(api, id, cause, command).await? else {
        return Err(changes::id_used(&name));
    };
    room::until_made(cluster, &name, made, answering).await?;
    Ok(VolumeCreated { name, id: made.0 })
}

fn policy(
    catalog: &Catalog,
    wanted: &CloneVolume,
    original: &VolumePolicy,
) -> Result<VolumePolicy, HttpError> {
    let preferred = wanted.preferred_domain.as_ref();
    let preferred = preferred.map(|name| changes::preferred_domain(catalog, name));
    Ok(VolumePolicy {
        on_peer_loss: (wanted.on_peer_loss).map_or(original.on_peer_loss, changes::on_peer_loss),
        durability: (wanted.durability).map_or(original.durability, changes::durability),
        preferred_domain: preferred.transpose()?.or(original.preferred_domain),
    })
}
