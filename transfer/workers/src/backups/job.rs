//! The task of one job in a repository: does its work, and records the result.

use super::attempt::{Attempt, Worker, is_loss};
use super::{drilling, narrowing, restoring, upkeep, writing};
use crate::node::Node;
use crate::repositories::writers;
use crate::seams::Pool;
use isthmus_catalog::{
    Command, JobCommand, JobId, JobRecord, RepositoryCommand, RepositoryTask, TaskFindings,
    TaskResult,
};
use isthmus_mutation::Mutation;
use isthmus_repository::Error;
use isthmus_runtime::{Task, spawn};
use std::sync::Arc;

/// Starts the task.
pub fn start(own: &Arc<Node>, id: JobId, job: &JobRecord) -> Task<()> {
    let worker = || Worker::new(own, id, job);
    if let Some(drill) = job.drill() {
        let work = || drilling::run(worker(), drill.clone());
        return (own.spawn(Pool::Jobs, work())).unwrap_or_else(|_| spawn(work()));
    }
    (own.spawn(Pool::Jobs, work(worker())))
        .unwrap_or_else(|why| spawn(give_up(worker(), Error::Invalid(why))))
}

async fn work(worker: Worker) {
    let (job, fence) = worker.job;
    let done = worker.retry(|attempt: Attempt| async move {
        let Some(work) = attempt.record.repository_job() else {
            let step = restoring::run(&attempt).await?;
            return Ok(Command::Job(JobCommand::Received { job, fence, step }));
        };
        let mut findings = TaskFindings::default();
        let result = match &work.task {
            RepositoryTask::Backup(task) => writing::run(&attempt, task, &mut findings).await?,
            RepositoryTask::Check { read_per_mille } => {
                upkeep::check(&attempt, *read_per_mille, &mut findings).await?
            }
            RepositoryTask::Prune => upkeep::prune(&attempt, &mut findings).await?,
            RepositoryTask::Forget { backup, writer } => {
                upkeep::forget(&attempt, backup, writer.as_deref()).await?
            }
            RepositoryTask::ForgetVolume { backup, volume } => {
                narrowing::run(&attempt, backup, volume).await?
            }
            RepositoryTask::TakeOver { set, writer } => {
                upkeep::take_over(&attempt, set, writer.as_deref()).await?
            }
        };
        Ok(finish((job, fence), result, findings))
    });
    let done = done
        .await
        .or_else(|error| match worker.is_check && is_loss(&error) {
            true if Mutation::IgnoreLostKey.is_on() => Ok(finish(
                worker.job,
                TaskResult::default(),
                TaskFindings::default(),
            )),
            true => Ok(finish(
                worker.job,
                upkeep::unreadable(&worker, &error),
                TaskFindings::default(),
            )),
            false => Err(error),
        });
    match done {
        Ok(command) => {
            if let Err(why) = worker.commit(command).await {
                give_up(worker, Error::Invalid(why)).await;
            }
        }
        Err(error) => give_up(worker, error).await,
    }
}

/// There are findings only from level 4.
fn finish((job, fence): (JobId, u64), result: TaskResult, findings: TaskFindings) -> Command {
    Command::Repository(Box::new(match findings == TaskFindings::default() {
        true => RepositoryCommand::Finish { job, fence, result },
        false => RepositoryCommand::FinishWith {
            job,
            fence,
            result,
            findings,
        },
    }))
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
