//! Handlers that say which nodes hold a volume, and which nodes there are: a second replica in a site, a node that is replaced, and one that is
//! off by an operator's word.

use crate::access::{ClusterAccess, DECIDED_WITHIN};
use crate::context::{Api, Asked, asked, earlier, operator, propose};
use crate::errors::HttpError;
use crate::input::{self, Why};
use crate::modify::shown;
use crate::reads::ObservedVolume;
use crate::snapshots::origins;
use crate::{gather, room};
use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use isthmus_advice::facts::{node_named, volume_named};
use isthmus_advice::links;
use isthmus_advice::observation::reports;
use isthmus_api::{AddReplica, ApiError, FenceNode, LinkAction, NodeFenced, NodeRemoved};
use isthmus_catalog::{Answer, Command, NodeCommand, ReplicaCommand};
use isthmus_control::places::removal;
use std::sync::Arc;

/// POST /v1/volumes/{name}/replicas
pub async fn add_replica<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Result<Json<ObservedVolume>, HttpError> {
    let Asked {
        id,
        wanted,
        catalog,
        volume,
    } = asked::<A, AddReplica>(&api, &name, &headers, &bytes).await?;
    let cause = operator(&headers, input::reason(&wanted.reason)?);
    let node = node_named(&catalog, &wanted.node)?;
    if api.cluster.link_action() == LinkAction::RefuseNew {
        let facts = gather::facts(api.cluster.as_ref()).await;
        let holders = catalog.volumes.get(&volume).map(|record| &record.replicas);
        let places = holders.into_iter().flatten().copied().chain([node]);
        links::check_new_volume(&facts, &name, &places.collect())?;
    }
    if earlier(&catalog, id).is_none() {
        room::for_replica(api.cluster.as_ref(), &name, node).await?;
    }
    let command = Command::Replica(ReplicaCommand::Add { volume, node });
    origins::add_deleted(&api, &catalog, (volume, node), &cause).await?;
    propose(&api, id, cause, command).await?;
    shown(&api, &name).await
}

/// DELETE /v1/volumes/{name}/replicas/{node}
pub async fn remove_replica<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path((name, node)): Path<(String, String)>,
    why: Result<Query<Why>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Json<ObservedVolume>, HttpError> {
    let id = api.request_id(&headers)?;
    let cause = operator(&headers, input::reason_asked(why)?);
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    let (volume, _) = volume_named(&catalog, &name)?;
    let node = node_named(&catalog, &node)?;
    let facts = gather::facts(api.cluster.as_ref()).await;
    let reports = reports(&facts.catalog, &facts.observations);
    let command = removal(&facts.catalog, &reports, volume, node);
    propose(&api, id, cause.clone(), command).await?;
    origins::remove_deleted(&api, &facts.with_deleted(), (volume, node), &cause).await;
    shown(&api, &name).await
}

/// DELETE /v1/nodes/{name}
pub async fn remove_node<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
    why: Result<Query<Why>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Json<NodeRemoved>, HttpError> {
    let id = api.request_id(&headers)?;
    let cause = operator(&headers, input::reason_asked(why)?);
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    let node = match node_named(&catalog, &name) {
        Ok(node) => node,
        // An earlier try of this very request may have removed it, and its answer was lost on the way.
        Err(_) if matches!(earlier(&catalog, id), Some(Answer::Done)) => {
            return Ok(Json(NodeRemoved { name }));
        }
        Err(unknown) => return Err(unknown.into()),
    };
    if node == api.cluster.this_node() {
        let error = ApiError::new(format!("node {name} can't remove itself"));
        return Err(HttpError {
            status: StatusCode::CONFLICT,
            error: error.next("stop it, then send the request to another node"),
        });
    }
    propose(&api, id, cause, Command::Node(NodeCommand::Remove { node })).await?;
    Ok(Json(NodeRemoved { name }))
}

/// POST /v1/nodes/{name}/fence
pub async fn fence_node<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Result<Json<NodeFenced>, HttpError> {
    let id = api.request_id(&headers)?;
    let wanted: FenceNode = input::body(&headers, &bytes)?;
    let cause = operator(&headers, input::reason(&wanted.reason)?);
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    let node = node_named(&catalog, &name)?;
    let refused = |error: ApiError| HttpError {
        status: StatusCode::CONFLICT,
        error,
    };
    if gather::facts(api.cluster.as_ref()).await.answers(node) {
        let error = ApiError::new(format!("node {name} is not off: it answers"));
        return Err(refused(error.next(
            "stop it first; to keep a whole site from serving, deactivate its cluster domain",
        )));
    }
    if !wanted.i_know_it_is_off {
        let error = ApiError::new(format!("the cluster can't prove that node {name} is off"));
        let error = error.because(
            "if it is only unreachable, it may keep serving clients, and \
            the writes it acknowledges will be discarded",
        );
        return Err(refused(error.next(
            "cut its power, or disconnect it from both the cluster and its clients; then \
             confirm with --i-know-it-is-off",
        )));
    }
    propose(&api, id, cause, Command::Node(NodeCommand::Fence { node })).await?;
    let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
    let unproven = catalog.volumes.live().filter_map(|(id, volume)| {
        let was_in_sync = volume.in_sync.iter().any(|replica| replica.node == node);
        (was_in_sync && catalog.is_unproven(*id)).then(|| volume.name.clone())
    });
    Ok(Json(NodeFenced {
        name,
        unproven: unproven.collect(),
    }))
}
