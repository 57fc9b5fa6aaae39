//! Beginning a backup, or another job in a repository.

use crate::access::DECIDED_WITHIN;
use crate::context::{Api, earlier, propose};
use crate::errors::HttpError;
use crate::gather;
use crate::handler::{Call, Handler, Reply};
use crate::room;
use isthmus_advice::backups::choice;
use isthmus_advice::{jobs, work_owners};
use isthmus_api::{ObservedJob, endpoints};
use isthmus_catalog::{Answer, Cause, Command, JobId, RepositoryCommand, RepositoryTask};
use std::sync::Arc;

impl Handler for endpoints::create_backup {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (wanted, cluster) = (self.body, api.cluster.as_ref());
        let mut cause = call.cause(&wanted.reason)?;
        // This becomes the backup's time, by which a restore finds the newest one.
        cause.at_ms = gather::facts_of_nodes(cluster).await.agreed_ms();
        let catalog = cluster.confirmed(DECIDED_WITHIN).await?;
        if let Some(Answer::Job(job)) = earlier(&catalog, call.id) {
            return shown(&api, *job).await;
        }
        catalog.repository(&wanted.repository)?;
        if let Some(files) = choice::files(&wanted)? {
            let command = RepositoryCommand::BackUpFiles {
                name: wanted.repository,
                files,
                snapshot: wanted.snapshot,
                bytes_per_second_max: wanted.bytes_per_second_max,
            };
            return begin(&api, &call, cause, command).await;
        }
        if let Some(snapshot) = choice::snapshot(&wanted)? {
            let command = RepositoryCommand::BackUpSnapshot {
                name: wanted.repository,
                snapshot,
                bytes_per_second_max: wanted.bytes_per_second_max,
            };
            return begin(&api, &call, cause, command).await;
        }
        let volumes = choice::volumes(&catalog, &wanted)?;
        if catalog.point_of_copies(&volumes).is_none() {
            room::for_snapshot(
                cluster,
                &catalog,
                &volumes,
                "no backup was started".to_owned(),
            )
            .await?;
        }
        let command = RepositoryCommand::BackUp {
            name: wanted.repository,
            volumes,
            bytes_per_second_max: wanted.bytes_per_second_max,
        };
        begin(&api, &call, cause, command).await
    }
}

impl Handler for endpoints::check_repository {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (name, read_per_mille) = (self.name, self.body.read_per_mille);
        if read_per_mille > 1000 {
            return Err(HttpError::field("read_per_mille", "use 0 to 1000"));
        }
        let task = RepositoryTask::Check { read_per_mille };
        begin(
            &api,
            &call,
            call.cause(&self.body.reason)?,
            RepositoryCommand::Begin { name, task },
        )
        .await
    }
}

impl Handler for endpoints::prune_repository {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (name, task) = (self.name, RepositoryTask::Prune);
        begin(
            &api,
            &call,
            call.cause(&self.body.reason)?,
            RepositoryCommand::Begin { name, task },
        )
        .await
    }
}

impl Handler for endpoints::take_over_set {
    async fn handle(self, api: Arc<Api>, call: Call) -> Reply<Self> {
        let (name, task) = (
            self.name,
            RepositoryTask::TakeOver {
                set: self.body.set,
                writer: self.body.writer,
            },
        );
        begin(
            &api,
            &call,
            call.cause(&self.body.reason)?,
            RepositoryCommand::Begin { name, task },
        )
        .await
    }
}

/// Proposes a command that begins a job, and shows that job.
pub async fn begin(
    api: &Api,
    call: &Call,
    cause: Cause,
    command: RepositoryCommand,
) -> Result<ObservedJob, HttpError> {
    let command = Command::Repository(Box::new(command));
    let command = work_owners::record(&api.cluster.local(), command, call.owner()?);
    match propose(api, call.id, cause, command).await? {
        Answer::Job(job) => shown(api, job).await,
        _ => Err(HttpError::field(
            "the request's ID",
            "it was used for another request",
        )),
    }
}

/// A job that was just begun.
pub async fn shown(api: &Api, job: JobId) -> Result<ObservedJob, HttpError> {
    let facts = gather::facts_of_nodes(api.cluster.as_ref()).await;
    Ok(jobs::one(&facts, &job.to_string())?)
}
