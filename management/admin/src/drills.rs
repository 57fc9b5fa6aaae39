//! The handlers that begin and record drills.

use crate::access::DECIDED_WITHIN;
use crate::context::{Api, earlier, propose};
use crate::errors::HttpError;
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use isthmus_advice::{drills, jobs};
use isthmus_api::{ApiError, DrillRecorded, endpoints};
use isthmus_catalog::Answer;
use std::sync::Arc;

impl Handler for endpoints::begin_drill {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (cluster, cause) = (api.cluster.as_ref(), call.cause(&self.body.reason)?);
        let catalog = cluster.confirmed(DECIDED_WITHIN).await?;
        let answer = match earlier(&catalog, call.id) {
            Some(answer) => answer.clone(),
            None => propose(&api, call.id, cause, drills::begin(&catalog, &self.body)?).await?,
        };
        let Answer::Job(id) = answer else {
            let error = ApiError::new("this request ID was used for another request");
            return Err(HttpError::conflict(error));
        };
        Ok(jobs::one(&gather::facts(cluster).await, &id.to_string())?)
    }
}

impl Handler for endpoints::record_drill {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let cause = call.cause("")?;
        let (at_ms, catalog) = (cause.at_ms, api.cluster.confirmed(DECIDED_WITHIN).await?);
        propose(&api, call.id, cause, drills::record(&catalog, &self.body)?).await?;
        Ok(DrillRecorded { at_ms })
    }
}
