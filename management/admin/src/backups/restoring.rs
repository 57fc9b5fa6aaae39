//! Beginning a restore from a backup.

use super::asking;
use crate::access::DECIDED_WITHIN;
use crate::context::{Api, earlier, propose};
use crate::errors::HttpError;
use crate::handler::{Call, Handler, Reply};
use crate::snapshots::restores::check_unused;
use crate::{gather, room};
use isthmus_advice::backups::restore;
use isthmus_advice::work_owners;
use isthmus_api::{ApiError, endpoints};
use isthmus_catalog::{Answer, Command, Destination, JobCommand};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Handler for endpoints::restore_backup {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (mut wanted, cluster) = (self.body, api.cluster.as_ref());
        let cause = call.cause(&wanted.reason)?;
        let facts = Arc::new(gather::facts_of_nodes(cluster).await);
        let prefix = wanted.backup.id.as_deref();
        let list = asking::list(&api.cluster, &facts, Some(&self.name), prefix).await?;
        let catalog = cluster.confirmed(DECIDED_WITHIN).await?;
        // An earlier try of this very request has created the volumes.
        let is_repeat = earlier(&catalog, call.id).is_some();
        wanted.in_place |= is_repeat;
        let (plan, answer) = restore::plan(&catalog, &list, &wanted, facts.agreed_ms())?;
        let existing = plan.volumes.iter().filter_map(|it| match it.destination {
            Destination::Existing(id) if !is_repeat => Some(id),
            _ => None,
        });
        let existing = BTreeSet::from_iter(existing);
        room::for_snapshot(
            cluster,
            &catalog,
            &existing,
            "nothing was restored".to_owned(),
        )
        .await?;
        if !is_repeat && existing.len() < plan.volumes.len() {
            room::for_data(cluster, &catalog, "nothing was restored").await?;
        }
        for volume in existing.iter().filter(|_| !wanted.force) {
            let name = &catalog.volumes[volume].name;
            let error = ApiError::new(format!("volume {name} was not restored"));
            check_unused(cluster, name, error).await?;
        }
        let command = Command::Job(JobCommand::Receive {
            plan: Box::new(plan),
        });
        let command = work_owners::record(&catalog, command, call.owner()?);
        let first = propose(&api, call.id, cause, command).await?;
        let catalog = cluster.confirmed(DECIDED_WITHIN).await?;
        let job = match first {
            Answer::Volume(id) => catalog.jobs.restore_of(id),
            _ => None,
        };
        let (job, _) = job.ok_or_else(|| {
            HttpError::not_found("the restore's job ended too long ago to be shown")
        })?;
        Ok(restore::begun(&catalog, job, answer))
    }
}
