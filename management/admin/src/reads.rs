//! Handlers that change nothing.

use crate::certificates::expiry;
use crate::context::Api;
use crate::errors::HttpError;
use crate::gather::{facts, facts_of_nodes, facts_of_volume};
use crate::handler::{Call, Handler, Reply};
use crate::openapi;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use isthmus_advice::facts::Facts;
use isthmus_advice::{domains, explain, failovers, links, nodes, verdict, volumes};
use isthmus_api::{LabelList, LatencyList, LatencyQuery, ObservedVolume, endpoints};
use std::sync::Arc;

/// Answers endpoints that only show a view of the gathered facts.
macro_rules! views {
    ($($endpoint:ident => $module:ident::$view:ident($gather:ident),)+) => {$(
        impl Handler for endpoints::$endpoint {
            async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
                Ok($module::$view(&$gather(api.cluster.as_ref()).await))
            }
        }
    )+};
}

views! {
    list_domains => domains::status(facts),
    list_domain_updates => domains::updates(facts_of_nodes),
    list_volumes => volumes::list(facts),
    list_failovers => failovers::list(facts_of_nodes),
    list_nodes => nodes::list(facts_of_nodes),
    list_links => links::list(facts_of_nodes),
    get_status => verdict::status(facts),
    list_certificates => expiry::list(facts_of_nodes),
}

impl Handler for endpoints::list_labels {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let catalog = api.cluster.local();
        let values = (catalog.volumes.live())
            .filter_map(|(_, it)| Some((it.name.clone(), it.labels.get(&self.query.key)?.clone())));
        Ok(LabelList {
            values: values.collect(),
        })
    }
}

impl Handler for endpoints::get_volume {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let facts = facts_of_volume(api.cluster.as_ref(), &self.name).await;
        shown(&facts, &self.name)
    }
}

/// A volume as the answer to whoever asked for it by name.
pub fn shown(facts: &Facts, name: &str) -> Result<ObservedVolume, HttpError> {
    let (id, record) = facts.volume_named(name)?;
    Ok(ObservedVolume {
        volume: volumes::volume(facts, id, record),
        observed: facts.observed(),
    })
}

impl Handler for endpoints::explain_volume {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let facts = facts(api.cluster.as_ref()).await;
        let (id, record) = facts.volume_named(&self.name)?;
        Ok(explain::volume(&facts, id, record))
    }
}

impl Handler for endpoints::explain_domain {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let Self { name } = self;
        let facts = facts(api.cluster.as_ref()).await;
        match facts.domain_named(&name) {
            Some((id, record)) => Ok(explain::domain(&facts, id, record)),
            None => Err(HttpError::not_found(format!(
                "cluster domain {name} not found"
            ))),
        }
    }
}

impl Handler for endpoints::list_latencies {
    const QUERY: &str = "volume";

    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let facts = facts_of_nodes(api.cluster.as_ref()).await;
        let volume = self.query.volume.map(|name| facts.volume_named(&name));
        let volume = volume.transpose()?.map(|(id, _)| id);
        let seconds = self.query.seconds.unwrap_or(LatencyQuery::SECONDS_DEFAULT);
        let since_ms = facts.now_ms.saturating_sub(seconds.saturating_mul(1000));
        let mut items = api.cluster.latencies(volume).await;
        items.retain_mut(|series| {
            series.points.retain(|point| point.at_ms >= since_ms);
            !series.points.is_empty()
        });
        Ok(LatencyList {
            items,
            observed: facts.observed(),
        })
    }
}

impl Handler for endpoints::get_own_node {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        Ok(isthmus_api::NodeRuntime {
            certificate_files: api.cluster.certificate_files(),
            ..api.cluster.own_runtime().await.into()
        })
    }
}

impl Handler for endpoints::get_metrics {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        Ok(api.cluster.metrics().await.to_string())
    }

    fn encode(page: String) -> Response {
        ([(header::CONTENT_TYPE, CONTENT_TYPE)], page).into_response()
    }
}

impl Handler for endpoints::get_openapi {
    async fn handle(self, _: Arc<Api>, _: Call) -> Reply<Self> {
        Ok(openapi::DOCUMENT.as_object().cloned().unwrap_or_default())
    }
}

/// What the text of the metrics is.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";
