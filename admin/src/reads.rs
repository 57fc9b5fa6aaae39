//! Handlers that change nothing.

use crate::access::ClusterAccess;
use crate::context::Api;
use crate::errors::HttpError;
use crate::gather::{facts, facts_of_nodes, facts_of_volume};
use axum::Json;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::header;
use axum::response::IntoResponse;
use isthmus_advice::facts::Facts;
use isthmus_advice::{domains, explain, failovers, links, nodes, verdict, volumes};
use isthmus_api::{
    ClusterDomainUpdateList, ClusterDomainsStatus, Explanation, FailoverReportList, LatencyList,
    LinkList, NodeList, NodeRuntime, Observed, Status, Volume, VolumeList,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// GET /v1/clusterdomains
pub async fn cluster_domains<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
) -> Json<ClusterDomainsStatus> {
    Json(domains::status(&facts(api.cluster.as_ref()).await))
}

/// GET /v1/clusterdomainupdates
pub async fn cluster_domain_updates<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
) -> Json<ClusterDomainUpdateList> {
    Json(domains::updates(
        &facts_of_nodes(api.cluster.as_ref()).await,
    ))
}

/// GET /v1/volumes
pub async fn volume_list<A: ClusterAccess>(State(api): State<Arc<Api<A>>>) -> Json<VolumeList> {
    Json(volumes::list(&facts(api.cluster.as_ref()).await))
}

/// A volume with its freshness.
#[derive(Serialize)]
pub struct ObservedVolume {
    #[serde(flatten)]
    volume: Volume,
    observed: Observed,
}

/// GET /v1/volumes/{name}
pub async fn volume<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
) -> Result<Json<ObservedVolume>, HttpError> {
    let facts = facts_of_volume(api.cluster.as_ref(), &name).await;
    shown(&facts, &name).map(Json)
}

/// A volume as the answer to whoever asked for it by name.
pub fn shown(facts: &Facts, name: &str) -> Result<ObservedVolume, HttpError> {
    let (id, record) = facts.volume_named(name)?;
    Ok(ObservedVolume {
        volume: volumes::volume(facts, id, record),
        observed: facts.observed(),
    })
}

/// GET /v1/volumes/{name}/explain
pub async fn explain_volume<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
) -> Result<Json<Explanation>, HttpError> {
    let facts = facts(api.cluster.as_ref()).await;
    let (id, record) = facts.volume_named(&name)?;
    Ok(Json(explain::volume(&facts, id, record)))
}

/// GET /v1/clusterdomains/{name}/explain
pub async fn explain_domain<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    Path(name): Path<String>,
) -> Result<Json<Explanation>, HttpError> {
    let facts = facts(api.cluster.as_ref()).await;
    match facts.domain_named(&name) {
        Some((id, record)) => Ok(Json(explain::domain(&facts, id, record))),
        None => Err(HttpError::not_found(format!(
            "cluster domain {name} not found"
        ))),
    }
}

/// Whose latencies.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Latencies {
    /// Those of this volume, instead of the nodes' and the links'.
    volume: Option<String>,
}

/// GET /v1/latencies
pub async fn latencies<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
    wanted: Result<Query<Latencies>, QueryRejection>,
) -> Result<Json<LatencyList>, HttpError> {
    let Query(wanted) = wanted.map_err(|error| HttpError::field("volume", error.body_text()))?;
    let facts = facts_of_nodes(api.cluster.as_ref()).await;
    let volume = wanted.volume.map(|name| facts.volume_named(&name));
    let volume = volume.transpose()?.map(|(id, _)| id);
    Ok(Json(LatencyList {
        items: api.cluster.latencies(volume).await,
        observed: facts.observed(),
    }))
}

/// GET /v1/failovers
pub async fn failover_list<A: ClusterAccess>(
    State(api): State<Arc<Api<A>>>,
) -> Json<FailoverReportList> {
    Json(failovers::list(&facts_of_nodes(api.cluster.as_ref()).await))
}

/// GET /v1/nodes
pub async fn node_list<A: ClusterAccess>(State(api): State<Arc<Api<A>>>) -> Json<NodeList> {
    Json(nodes::list(&facts_of_nodes(api.cluster.as_ref()).await))
}

/// GET /v1/links
pub async fn link_list<A: ClusterAccess>(State(api): State<Arc<Api<A>>>) -> Json<LinkList> {
    Json(links::list(&facts_of_nodes(api.cluster.as_ref()).await))
}

/// GET /v1/node
pub async fn node<A: ClusterAccess>(State(api): State<Arc<Api<A>>>) -> Json<NodeRuntime> {
    Json(api.cluster.own_runtime().await.into())
}

/// GET /metrics
pub async fn metrics<A: ClusterAccess>(State(api): State<Arc<Api<A>>>) -> impl IntoResponse {
    let page = api.cluster.metrics().await;
    ([(header::CONTENT_TYPE, CONTENT_TYPE)], page.to_string())
}

/// GET /v1/status
pub async fn status<A: ClusterAccess>(State(api): State<Arc<Api<A>>>) -> Json<Status> {
    Json(verdict::status(&facts(api.cluster.as_ref()).await))
}

/// What the text of the metrics is.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
