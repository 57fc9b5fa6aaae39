//! Placing and ending holds.

use crate::access::DECIDED_WITHIN;
use crate::context::{Api, earlier, propose};
use crate::handler::{Call, Handler, Reply};
use isthmus_advice::snapshots::holds;
use isthmus_advice::work_owners;
use isthmus_api::endpoints;
use isthmus_catalog::Command;
use std::sync::Arc;

impl Handler for endpoints::hold_snapshot {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let cause = call.cause(&self.body.reason)?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let (id, command) = holds::hold(&catalog, &self.name, self.body.tag)?;
        let command = work_owners::record(&catalog, Command::Snapshot(command), call.owner()?);
        propose(&api, call.id, cause, command).await?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        Ok(holds::after(&catalog, self.name, id))
    }
}

impl Handler for endpoints::release_snapshot {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let cause = call.cause(&self.body.reason)?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let is_retry = earlier(&catalog, call.id).is_some();
        let (id, command) = holds::release(&catalog, &self.name, self.body.tag, is_retry)?;
        propose(&api, call.id, cause, Command::Snapshot(command)).await?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        Ok(holds::after(&catalog, self.name, id))
    }
}
