//! The handlers for jobs.

use crate::access::DECIDED_WITHIN;
use crate::context::{Api, propose};
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use isthmus_advice::jobs;
use isthmus_api::endpoints;
use isthmus_catalog::{Command, JobCommand};
use std::sync::Arc;

impl Handler for endpoints::list_jobs {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        Ok(jobs::list(&gather::facts(api.cluster.as_ref()).await)?)
    }
}

impl Handler for endpoints::get_job {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let facts = gather::facts(api.cluster.as_ref()).await;
        Ok(jobs::one(&facts, &self.id)?)
    }
}

impl Handler for endpoints::cancel_job {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let cause = call.cause(&self.body.reason)?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let (job, _) = jobs::named(&catalog, &self.id)?;
        propose(
            &api,
            call.id,
            cause,
            Command::Job(JobCommand::Cancel { job }),
        )
        .await?;
        let facts = gather::facts(api.cluster.as_ref()).await;
        Ok(jobs::one(&facts, &self.id)?)
    }
}
