//! What the workers of exports and imports share: how long they wait, how they notice a cancellation, and how they end their job.

use crate::commit::{CommitError, Patience};
use crate::node::Node;
use isthmus_catalog::{Command, JobCommand, JobId, JobOutcome};
use std::time::Duration;

/// How long a stream may stand still, at its client or at the replicas.
pub const STALL_MAX: Duration = Duration::from_secs(60);

/// Returns once the worker with this fencing number has lost the job, with the reason.
pub async fn lost(own: &Node, (job, fence): (JobId, u64)) -> String {
    let mut newest = Some(own.kvdb.catalog());
    while let Some(catalog) = newest {
        if let Some(record) = catalog.jobs.get(job)
            && let Err(refusal) = catalog.fenced_job(job, fence)
        {
            return match (
                record.end.as_ref().map(|it| &it.outcome),
                record.intake().and_then(|it| it.failure.clone()),
            ) {
                _ if record.cancelled_by.is_some() => format!("job {job} was cancelled"),
                (Some(JobOutcome::Failed(why)), _) => why.clone(),
                (_, why) => why.unwrap_or_else(|| refusal.to_string()),
            };
        }
        newest = own.kvdb.changed(&catalog).await;
    }
    "this node is stopping".to_owned()
}

/// Ends the job. If that is not committed, the leader ends the job once this node no longer reports it.
pub async fn end(own: &Node, (job, fence): (JobId, u64), failure: Option<String>) {
    let command = Command::Job(JobCommand::End {
        job,
        fence,
        failure,
    });
    let ended = own.commit(own.cause_of(job), command, Patience::Brief);
    if let Err(CommitError::Unanswered(error)) = ended.await {
        tracing::warn!(%job, %error, "could not record the end of a job");
    }
}
