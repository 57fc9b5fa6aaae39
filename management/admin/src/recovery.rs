//! Handlers for when kvdb has lost its majority for good: what it was saved as, going on without the others, and naming the replica of a
//! volume that counts.

use crate::access::Change;
use crate::context::{Api, operator, propose};
use crate::errors::HttpError;
use crate::handler::{Call, Handler, IdCheck, Reply};
use crate::{gather, input};
use axum::http::StatusCode;
use isthmus_advice::{kvdb_recovery, volume_recovery};
use isthmus_api::{ApiError, endpoints};
use isthmusd_data_path::random;
use std::sync::Arc;

impl Handler for endpoints::get_kvdb_snapshot {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let (catalog, observed) = gather::catalog(api.cluster.as_ref()).await;
        Ok(kvdb_recovery::save(
            &catalog,
            observed.confirmed,
            observed.at_ms,
        )?)
    }
}

impl Handler for endpoints::recover_kvdb {
    const ID: IdCheck = IdCheck::Never;

    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let mut why = input::reason(&self.body.reason)?;
        let facts = gather::facts(api.cluster.as_ref()).await;
        let before = api.cluster.lineage();
        let (mut recovery, saved) =
            kvdb_recovery::plan(&facts, api.cluster.cluster_id(), &before, &self.body)?;
        if let Some(saved) = &saved {
            let from = format!("restored from a copy of revision {}", saved.revision);
            why = match why.as_str() {
                "" => from,
                why => format!("{why} ({from})"),
            };
        }
        let cause = operator(&call.headers, why);
        if self.body.dry_run {
            return Ok((StatusCode::OK, recovery));
        }
        let lineage = before.forced(random::number().map_err(no_numbers)?);
        recovery.generation = Some(lineage.to_string());
        tracing::warn!(generation = %lineage, "the operator forces a new generation of the cluster from this node");
        let change = Change::Force {
            lineage,
            cause,
            catalog: saved,
        };
        if !api.cluster.change_generation(change) {
            let error = ApiError::new("this node is already changing its generation")
                .next("wait until it is up again, then see domain-ctl status");
            return Err(HttpError::conflict(error));
        }
        Ok((StatusCode::ACCEPTED, recovery))
    }
}

impl Handler for endpoints::recover_volume {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let cause = call.cause(&self.body.reason)?;
        let facts = gather::facts_of_volume(api.cluster.as_ref(), &self.name).await;
        let (answer, command) = volume_recovery::plan(&facts, self.name, self.body)?;
        if let Some(command) = command {
            propose(&api, call.id, cause, command).await?;
        }
        Ok(answer)
    }
}

fn no_numbers(error: std::io::Error) -> HttpError {
    HttpError {
        status: StatusCode::INTERNAL_SERVER_ERROR,
        error: ApiError::new("can't get random numbers").because(error.to_string()),
    }
}
