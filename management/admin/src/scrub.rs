//! The handler that starts a pass of the scrub. It changes nothing in kvdb, so it needs no majority.

use crate::context::Api;
use crate::gather::facts_of_nodes;
use crate::handler::{Call, Handler, IdCheck, Reply};
use futures_util::future::join_all;
use isthmus_advice::scrub;
use isthmus_api::endpoints;
use std::sync::Arc;

impl Handler for endpoints::scrub_volume {
    const ID: IdCheck = IdCheck::Never;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (cluster, cause) = (api.cluster.as_ref(), call.cause(&self.body.reason)?);
        let facts = facts_of_nodes(cluster).await;
        let (volume, record) = facts.volume_named(&self.name)?;
        let nodes = Vec::from_iter(record.replicas.iter().copied());
        let outcomes = join_all(nodes.iter().map(|node| cluster.scrub(*node, volume))).await;
        let names = nodes.iter().map(|node| facts.node_name(*node));
        let begun = scrub::begun(&self.name, names.zip(outcomes).collect())?;
        tracing::info!(
            volume = self.name,
            who = cause.who,
            why = cause.why,
            "a scrub was requested"
        );
        Ok(begun)
    }
}
