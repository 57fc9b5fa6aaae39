//! Jobs in the storage cluster. The operator finds its own by their owners.

use crate::storage::Storage;
use crate::workers::LOOK_EVERY;
use isthmus_api::{CancelJob, Job, JobState, WorkOwner, endpoints};
use isthmus_resources::Error;
use std::time::Duration;
use tokio::time::Instant;

/// How long [`finish`] waits.
const SHORT_JOB_MAX: Duration = Duration::from_secs(60);

/// The last job of this owner.
pub async fn find(storage: &Storage, owner: &WorkOwner) -> Result<Option<Job>, Error> {
    let jobs = storage.confirmed(endpoints::list_jobs()).await?;
    Ok(jobs.items.into_iter().rfind(|it| it.is_for(owner)))
}

/// Waits until a job that moves no volume data has succeeded.
pub async fn finish(storage: &Storage, mut job: Job) -> Result<(), Error> {
    let deadline = Instant::now() + SHORT_JOB_MAX;
    while job.ended_ms.is_none() {
        if Instant::now() > deadline {
            return Err(Error::Passing(described(&job)));
        }
        tokio::time::sleep(LOOK_EVERY).await;
        job = storage.confirmed(endpoints::get_job(&job.id)).await?.job;
    }
    match job.state {
        JobState::Succeeded => Ok(()),
        _ => Err(Error::Refused(described(&job))),
    }
}

/// Asks a job to stop, and does not wait for that.
pub async fn cancel(storage: &Storage, job: &Job, reason: String) -> Result<(), Error> {
    match storage
        .call(endpoints::cancel_job(&job.id, &CancelJob { reason }))
        .await
    {
        // It has ended by itself.
        Ok(_) | Err(Error::Refused(_)) => Ok(()),
        Err(error) => Err(error),
    }
}

/// A job's state, for a message.
pub fn described(job: &Job) -> String {
    let detail = match job.reason.is_empty() {
        true => &job.stage,
        false => &job.reason,
    };
    format!(
        "job {} ({}) is {:?}: {detail}",
        job.id, job.title, job.state
    )
}
