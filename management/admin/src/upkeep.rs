//! The handlers for settings, capacity, maintenance and rebalancing.

use crate::access::DECIDED_WITHIN;
use crate::context::{Api, earlier, propose};
use crate::errors::HttpError;
use crate::gather::{facts, facts_of_nodes};
use crate::handler::{Call, Handler, Reply};
use isthmus_advice::facts::node_named;
use isthmus_advice::upkeep::{capacity, maintenance, rebalance, settings, stop_permit};
use isthmus_advice::{jobs, losses};
use isthmus_api::{ApiError, Rebalance, StopPermit, endpoints};
use isthmus_catalog::{Level, UpkeepCommand};
use std::sync::Arc;

impl Handler for endpoints::get_settings {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        Ok(settings::shown(&facts_of_nodes(api.cluster.as_ref()).await))
    }
}

impl Handler for endpoints::change_settings {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (cluster, cause) = (api.cluster.as_ref(), call.cause(&self.body.reason)?);
        let command = settings::change(&facts_of_nodes(cluster).await, &self.body)?;
        propose(&api, call.id, cause, command).await?;
        Ok(settings::shown(&facts_of_nodes(cluster).await))
    }
}

impl Handler for endpoints::get_capacity {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        Ok(capacity::list(&match self.query.brief {
            true => facts_of_nodes(api.cluster.as_ref()).await,
            false => facts(api.cluster.as_ref()).await,
        }))
    }
}

impl Handler for endpoints::list_maintenance {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        Ok(maintenance::list(&facts(api.cluster.as_ref()).await))
    }
}

impl Handler for endpoints::change_maintenance {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (cluster, mut cause) = (api.cluster.as_ref(), call.cause(&self.body.reason)?);
        cluster.confirmed(DECIDED_WITHIN).await?;
        let begins = self.body.seconds > 0;
        let before = crate::survivors::probed(cluster, facts(cluster).await, |_| begins).await;
        cause.at_ms = before.agreed_ms();
        let command = maintenance::change(&before, &self.body)?;
        propose(&api, call.id, cause, command).await?;
        Ok(maintenance::list(&facts(cluster).await))
    }
}

impl Handler for endpoints::request_stop_permit {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (cluster, mut cause) = (api.cluster.as_ref(), call.cause(&self.body.reason)?);
        let catalog = cluster.confirmed(DECIDED_WITHIN).await?;
        if catalog.level < Level::FOURTH {
            let error = ApiError::new("stop permits need level 4");
            return Err(HttpError::conflict(
                error.next("see domain-ctl upgrade status"),
            ));
        }
        let (node, is_restart) = (node_named(&catalog, &self.name)?, self.body.is_restart);
        let mut known =
            crate::survivors::probed(cluster, facts(cluster).await, |it| it != node).await;
        if let Some(command) = stop_permit::plan(&known, node, is_restart) {
            cause.at_ms = known.agreed_ms();
            // A refusal means that the facts have changed, which the decision then shows.
            cluster.propose(call.id, cause, command).await?;
            known = facts(cluster).await;
        }
        Ok(stop_permit::decision(&known, node, is_restart))
    }
}

impl Handler for endpoints::end_stop_permit {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let cause = call.cause(&self.query.reason)?;
        let catalog = api.cluster.confirmed(DECIDED_WITHIN).await?;
        let node = node_named(&catalog, &self.name)?;
        if catalog.stop_permits.contains_key(&node) {
            propose(
                &api,
                call.id,
                cause,
                UpkeepCommand::ExtendStopPermit(node, 0).into(),
            )
            .await?;
        }
        Ok(StopPermit {
            may_stop: false,
            obstacles: Vec::new(),
        })
    }
}

impl Handler for endpoints::acknowledge_losses {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (cluster, cause) = (api.cluster.as_ref(), call.cause(&self.body.reason)?);
        cluster.confirmed(DECIDED_WITHIN).await?;
        let (command, answer) =
            losses::acknowledgement(&facts_of_nodes(cluster).await, &self.body.volumes)?;
        propose(&api, call.id, cause, command).await?;
        Ok(answer)
    }
}

impl Handler for endpoints::rebalance {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (cluster, cause) = (api.cluster.as_ref(), call.cause(&self.body.reason)?);
        let catalog = cluster.confirmed(DECIDED_WITHIN).await?;
        let facts = facts(cluster).await;
        let mut job = earlier(&catalog, call.id).and_then(|_| rebalance::newest_job(&catalog));
        let (moves, command) = match &job {
            Some(id) => (jobs::one(&facts, id)?.job.moves, None),
            None => rebalance::plan(&facts)?,
        };
        if let Some(command) = command.filter(|_| !self.body.dry_run) {
            propose(&api, call.id, cause, command).await?;
            job = rebalance::newest_job(&*cluster.confirmed(DECIDED_WITHIN).await?);
        }
        Ok(Rebalance {
            moves,
            job,
            observed: facts.observed(),
        })
    }
}
