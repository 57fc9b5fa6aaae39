//! Starts and stops this node's tasks as the catalog changes, and fetches the keys that the node lacks.

use super::attempt::{Attempt, Worker};
use super::{restoring, upkeep, writing};
use crate::own_state::OwnState;
use crate::repositories::{opening, peers, runtime, writers};
use crate::tasks;
use isthmus_catalog::{
    Catalog, Command, IntakeStep, JobCommand, JobId, JobRecord, RepositoryCommand, RepositoryTask,
};
use isthmus_repository::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::sleep;

const KEYS_PERIOD: Duration = Duration::from_secs(2);

/// Runs until it is dropped, which ends all tasks.
pub async fn run(own: Arc<OwnState>) {
    let wanted = |catalog: &Catalog| {
        let ours = catalog.jobs.running().filter(|(_, it)| is_ours(&own, it));
        Vec::from_iter(ours.map(|(id, job)| (id, job.fence)))
    };
    let start =
        |catalog: &Catalog, (id, _): &(JobId, u64)| Some(start(&own, *id, catalog.jobs.get(*id)?));
    tokio::join!(
        tasks::follow(&own, wanted, start),
        follow_repositories(&own)
    );
}

fn is_ours(own: &OwnState, job: &JobRecord) -> bool {
    let is_undone = job.cancelled_by.is_some()
        || job
            .intake()
            .is_some_and(|it| it.failure.is_some() || it.is_finished);
    job.worker == Some(own.store.node) && job.repository().is_some() && !is_undone
}

fn start(own: &Arc<OwnState>, id: JobId, job: &JobRecord) -> JoinSet<()> {
    let (worker, mut task) = (Worker::new(own, id, job), JoinSet::new());
    match runtime::for_jobs() {
        Ok(handle) => task.spawn_on(work(worker), &handle),
        Err(why) => task.spawn(give_up(worker, Error::Invalid(why))),
    };
    task
}

async fn work(worker: Worker) {
    let (job, fence) = worker.job;
    let done = worker.retry(|attempt: Attempt| async move {
        let Some(work) = attempt.record.repository_job() else {
            let step = IntakeStep::Finish {
                note: restoring::run(&attempt).await?,
            };
            return Ok(Command::Job(JobCommand::Received { job, fence, step }));
        };
        let result = match &work.task {
            RepositoryTask::Backup(task) => writing::run(&attempt, task).await?,
            RepositoryTask::Check { read_per_mille } => {
                upkeep::check(&attempt, *read_per_mille).await?
            }
            RepositoryTask::Prune => upkeep::prune(&attempt).await?,
            RepositoryTask::Forget { backup, writer } => {
                upkeep::forget(&attempt, backup, writer.as_deref()).await?
            }
            RepositoryTask::TakeOver { set, writer } => {
                upkeep::take_over(&attempt, set, writer.as_deref()).await?
            }
        };
        Ok(Command::Repository(Box::new(RepositoryCommand::Finish {
            job,
            fence,
            result,
        })))
    });
    match done.await {
        Ok(command) => {
            if let Err(why) = worker.commit(command).await {
                give_up(worker, Error::Invalid(why)).await;
            }
        }
        Err(error) => give_up(worker, error).await,
    }
}

async fn give_up(worker: Worker, error: Error) {
    let ((job, fence), name) = (worker.job, &worker.repository);
    let why = match &error {
        Error::Collision { set, .. } if writers::is_client_set(set) => error.to_string(),
        Error::Collision { set, .. } => {
            format!("{error}: domain-ctl take-over backup-set {set} --repository {name}")
        }
        Error::Damaged { .. } => format!("{error} (--accept-damage)"),
        _ => format!("at {}: {error}", worker.own.name),
    };
    tracing::warn!(%job, repository = name, why, "the worker gives up");
    let is_final = matches!(
        error,
        Error::Collision { .. } | Error::UnknownBackup(_) | Error::Locked { .. }
    );
    let command = match worker.is_restore {
        true => Command::Job(JobCommand::End {
            job,
            fence,
            failure: Some(why),
        }),
        false => Command::Repository(Box::new(RepositoryCommand::GiveUp {
            job,
            fence,
            why,
            is_final,
        })),
    };
    // It is refused only if the job has ended, or has another worker.
    let _ = worker.commit(command).await;
}

async fn follow_repositories(own: &Arc<OwnState>) {
    let mut cached = None;
    loop {
        sleep(KEYS_PERIOD).await;
        let catalog = own.kvdb.catalog();
        if !catalog.is_data_node(own.store.node) {
            continue;
        }
        for record in catalog.repositories.values() {
            peers::key(own, record.settings.secrets.key).await;
        }
        for record in catalog.far.peers.values() {
            peers::key(own, record.pairing.token.key).await;
        }
        let ids = repository_ids(&catalog);
        if cached
            .replace(ids.clone())
            .is_some_and(|before| before.iter().any(|it| !ids.contains(it)))
        {
            let folder = opening::cache_folder(own);
            // A cache that stays costs only space.
            let _ = spawn_blocking(move || {
                let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
                let unused = entries.filter(|it| ids.iter().all(|id| it.file_name() != **id));
                unused.for_each(|it| _ = std::fs::remove_dir_all(it.path()));
            })
            .await;
        }
    }
}

fn repository_ids(catalog: &Catalog) -> Vec<String> {
    (catalog
        .repositories
        .values()
        .map(|it| it.settings.id.clone()))
    .collect()
}
