//! Handlers that change what a volume is: its size, its policy, its labels.

use crate::access::ClusterAccess;
use crate::changes::{durability, on_peer_loss};
use crate::context::{Api, Asked, asked, operator, propose};
use crate::errors::HttpError;
use crate::reads::{self, ObservedVolume};
use crate::{gather, input};
use axum::Json;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::HeaderMap;
use isthmus_advice::domains::find;
use isthmus_advice::facts::node_named;
use isthmus_api::{ChangePolicy, ExpandVolume, LabelVolume, MendVolume};
use isthmus_catalog::{Command, VolumeCommand};
use std::sync::Arc;

/// POST /v1/volumes/{name}/expand
pub async fn expand<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Result<Json<ObservedVolume>, HttpError> {
    let asked: Asked<ExpandVolume> = asked(&api, &name, &headers, &bytes).await?;
    let command = Command::Volume(VolumeCommand::Expand {
        volume: asked.volume,
        bytes: asked.wanted.bytes,
    });
    let cause = operator(&headers, input::reason(&asked.wanted.reason)?);
    propose(&api, asked.id, cause, command).await?;
    shown(&api, &name).await
}

/// POST /v1/volumes/{name}/policy
pub async fn policy<A: ClusterAccess>(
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
    } = asked::<A, ChangePolicy>(&api, &name, &headers, &bytes).await?;
    let preferred_domain = match wanted.preferred_domain {
        None => None,
        Some(None) => Some(None),
        Some(Some(domain)) => Some(Some(find(&catalog, &domain)?)),
    };
    let command = Command::Volume(VolumeCommand::ChangePolicy {
        volume,
        on_peer_loss: wanted.on_peer_loss.map(on_peer_loss),
        durability: wanted.durability.map(durability),
        preferred_domain,
    });
    let cause = operator(&headers, input::reason(&wanted.reason)?);
    propose(&api, id, cause, command).await?;
    shown(&api, &name).await
}

/// POST /v1/volumes/{name}/labels
pub async fn labels<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Result<Json<ObservedVolume>, HttpError> {
    let asked: Asked<LabelVolume> = asked(&api, &name, &headers, &bytes).await?;
    let cause = operator(&headers, input::reason(&asked.wanted.reason)?);
    let command = Command::Volume(VolumeCommand::Label {
        volume: asked.volume,
        changes: asked.wanted.labels,
    });
    propose(&api, asked.id, cause, command).await?;
    shown(&api, &name).await
}

/// The volume after the change.
pub(super) async fn shown<A: ClusterAccess>(
    api: &Api<A>,
    name: &str,
) -> Result<Json<ObservedVolume>, HttpError> {
    let facts = gather::facts_of_volume(api.cluster.as_ref(), name).await;
    reads::shown(&facts, name).map(Json)
}

/// POST /v1/volumes/{name}/mend
pub async fn mend<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Result<Json<ObservedVolume>, HttpError> {
    let asked: Asked<MendVolume> = asked(&api, &name, &headers, &bytes).await?;
    let command = Command::Volume(VolumeCommand::Mend {
        volume: asked.volume,
        from: node_named(&asked.catalog, &asked.wanted.from)?,
    });
    let cause = operator(&headers, input::reason(&asked.wanted.reason)?);
    propose(&api, asked.id, cause, command).await?;
    shown(&api, &name).await
}
