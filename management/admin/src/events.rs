//! `GET /v1/events`: the audit trail and what nodes have seen, as one answer or as a [`stream`].

pub mod stream;

use crate::context::Api;
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use axum::response::{IntoResponse, Response};
use isthmus_advice::timeline;
use isthmus_api::endpoints;
use std::sync::Arc;

impl Handler for endpoints::list_events {
    const QUERY: &str = "after";

    fn stream(&self, api: &Arc<Api>, call: &Call) -> Option<Response> {
        let follow = || stream::follow(api, call, self.query.after.unwrap_or(0));
        stream::is_wanted(&call.headers).then(|| follow().into_response())
    }

    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let facts = gather::facts_of_nodes(api.cluster.as_ref()).await;
        let after = self.query.after.unwrap_or(0);
        let mut list = timeline::list(&facts, after);
        if after == 0 {
            timeline::add_past(&mut list, &facts, api.cluster.past_events().await);
        }
        Ok(list)
    }
}
