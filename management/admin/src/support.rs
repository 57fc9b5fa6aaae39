//! The handler that fetches a node's part of a support bundle. It needs no majority.

use crate::context::Api;
use crate::errors::HttpError;
use crate::handler::{Call, Handler, Reply};
use isthmus_advice::facts::node_named;
use isthmus_api::{ApiError, endpoints};
use isthmusd_data_path::pages::Span;
use std::sync::Arc;

impl Handler for endpoints::get_diagnostics {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let Self { name } = self;
        let cluster = api.cluster.as_ref();
        let node = match node_named(&cluster.local(), &name) {
            Ok(node) => node,
            // Before a cluster has formed, the catalog names nobody.
            Err(unknown) => {
                let heard = cluster.observe_some(Span::NONE).await;
                let mut heard = heard.iter().filter_map(|(id, it)| Some((*id, it.said()?)));
                heard.find(|(_, said)| said.name == name).ok_or(unknown)?.0
            }
        };
        // Another node may reach it: 503 has the client try there.
        cluster.diagnostics(node).await.map_err(|why| {
            HttpError::unavailable(
                ApiError::new(format!("node {name} returned no diagnostics")).because(why),
            )
        })
    }
}
