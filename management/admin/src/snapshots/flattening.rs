//! Beginning a flatten job.

use super::holdings;
use crate::access::DECIDED_WITHIN;
use crate::context::{Api, earlier, propose};
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use isthmus_advice::jobs;
use isthmus_advice::snapshots::flattening;
use isthmus_api::endpoints;
use isthmus_catalog::{Command, JobCommand, Refusal};
use std::sync::Arc;

impl Handler for endpoints::flatten_volume {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (catalog, volume) = api.confirmed_volume(&self.name).await?;
        let (cause, cluster) = (call.cause(&self.body.reason)?, api.cluster.as_ref());
        if flattening::needs_job(&catalog, volume)? && earlier(&catalog, call.id).is_none() {
            if !self.body.force {
                let origins = Vec::from_iter(catalog.origins_of(volume).map(|it| it.volume));
                let nodes = catalog.volumes.get(&volume).into_iter();
                let nodes = nodes.flat_map(|it| &it.replicas);
                let wanted = nodes.map(|node| (*node, origins.clone())).collect();
                let (facts, holdings) = tokio::join!(
                    gather::facts(cluster),
                    holdings::gather(&api.cluster, &catalog, wanted)
                );
                flattening::check_space(&facts, &holdings, volume)?;
            }
            let command = Command::Job(JobCommand::Flatten { volume });
            propose(&api, call.id, cause, command).await?;
        }
        let catalog = cluster.confirmed(DECIDED_WITHIN).await?;
        let job = catalog.jobs.flatten_of(volume);
        let (id, _) = job.ok_or(Refusal::UnknownVolume(volume))?;
        Ok(jobs::one(&gather::facts(cluster).await, &id.to_string())?)
    }
}
