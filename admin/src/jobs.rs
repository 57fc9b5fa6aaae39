//! The handlers for jobs.

use crate::access::ClusterAccess;
use crate::context::Api;
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use isthmus_advice::jobs;
use isthmus_api::endpoints;
use std::sync::Arc;

impl Handler for endpoints::list_jobs {
    async fn handle<A: ClusterAccess>(self, api: Arc<Api<A>>, _: Call) -> Reply<Self> {
        Ok(jobs::list(&gather::facts(api.cluster.as_ref()).await)?)
    }
}

impl Handler for endpoints::get_job {
    async fn handle<A: ClusterAccess>(self, api: Arc<Api<A>>, _: Call) -> Reply<Self> {
        let facts = gather::facts(api.cluster.as_ref()).await;
        Ok(jobs::one(&facts, &self.id)?)
    }
}
