//! Planning and beginning a restore from a backup.

use super::asking;
use crate::access::{ClusterAccess, DECIDED_WITHIN};
use crate::context::{Api, earlier, propose};
use crate::errors::HttpError;
use crate::handler::{Call, Handler, Reply};
use crate::snapshots::restores::check_unused;
use crate::{gather, room};
use isthmus_advice::backups::{planner, restore};
use isthmus_advice::work_owners;
use isthmus_api::{ApiError, BackupChoice, RestoreBackup, RestoredVolume, endpoints};
use isthmus_catalog::{
    Answer, Catalog, Command, Destination, IntakePlan, IntakeSource, JobCommand, Request,
};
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
        let earlier = earlier(&catalog, call.id);
        if let Some(answer) = earlier {
            repeat(&catalog, answer, &mut wanted);
        }
        let (plan, answer) = restore::plan(&catalog, &list, &wanted, facts.agreed_ms())?;
        if earlier.is_none() {
            check(cluster, &catalog, std::slice::from_ref(&plan), wanted.force).await?;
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

impl Handler for endpoints::choose_backup {
    async fn handle(self, api: Arc<Api>, _: Call) -> Reply<Self> {
        let facts = Arc::new(gather::facts_of_nodes(api.cluster.as_ref()).await);
        let list = asking::list(
            &api.cluster,
            &facts,
            Some(&self.name),
            self.query.id.as_deref(),
        );
        let list = list.await?;
        Ok(isthmus_advice::backups::choice::of_volume(
            &facts.whole_catalog,
            &list,
            self.query,
        )?)
    }
}

impl Handler for endpoints::plan_restore {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (wanted, cluster) = (self.body, api.cluster.as_ref());
        let cause = call.cause(&wanted.restore.reason)?;
        let facts = Arc::new(gather::facts_of_nodes(cluster).await);
        let list = asking::list(
            &api.cluster,
            &facts,
            Some(&self.name),
            wanted.restore.backup.id.as_deref(),
        )
        .await?;
        let catalog = cluster.confirmed(DECIDED_WITHIN).await?;
        let (plan, jobs) = planner::plan(&catalog, &list, &wanted, facts.agreed_ms())?;
        check(cluster, &catalog, &jobs, wanted.restore.force).await?;
        for job in jobs {
            let command = Command::Job(JobCommand::Receive {
                plan: Box::new(job),
            });
            let trial = Request {
                id: call.id,
                cause: cause.clone(),
                command,
            };
            if let Answer::Refused(refusal) = Catalog::clone(&catalog).apply(&trial) {
                return Err(refusal.into());
            }
        }
        Ok(plan)
    }
}

/// An earlier try of this very request has created the volumes, so the plan must be the one that it made.
fn repeat(catalog: &Catalog, earlier: &Answer, wanted: &mut RestoreBackup) {
    if let Answer::Volume(first) = earlier
        && let Some(intake) = catalog
            .jobs
            .restore_of(*first)
            .and_then(|(_, it)| it.intake())
        && let IntakeSource::Backup { backup, .. } = &intake.source
    {
        wanted.in_place = true;
        wanted.backup = BackupChoice {
            id: Some(backup.clone()),
            ..BackupChoice::default()
        };
        // A single new volume may have got its source by a guess.
        if let [RestoredVolume { from, .. }] = &mut wanted.volumes[..] {
            *from = intake
                .volumes
                .values()
                .next()
                .map(|it| it.name_in_source.clone());
        }
    }
}

/// Refuses if a disk lacks room, or a volume to be overwritten is in use.
async fn check(
    cluster: &dyn ClusterAccess,
    catalog: &Catalog,
    jobs: &[IntakePlan],
    force: bool,
) -> Result<(), HttpError> {
    let (mut existing, mut has_new) = (BTreeSet::new(), false);
    for volume in jobs.iter().flat_map(|it| &it.volumes) {
        match volume.destination {
            Destination::Existing(id) => _ = existing.insert(id),
            Destination::New(_) => has_new = true,
        }
    }
    room::for_snapshot(
        cluster,
        catalog,
        &existing,
        "nothing was restored".to_owned(),
    )
    .await?;
    if has_new {
        room::for_data(cluster, catalog, "nothing was restored").await?;
    }
    for volume in existing.iter().filter(|_| !force) {
        let name = &catalog.volumes[volume].name;
        let error = ApiError::new(format!("volume {name} was not restored"));
        check_unused(cluster, name, error).await?;
    }
    Ok(())
}
