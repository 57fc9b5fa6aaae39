//! An object's jobs in the storage cluster. They are found by their owners.

use super::step::{Halt, Step};
use crate::jobs::{cancel, described, find};
use isthmus_api::{Job, JobState, WorkOwner, endpoints};

/// The last job whose failure the status has shown.
const FAILED_JOB: &str = "syncFailedJob";

/// The last job of this owner, if there is one. Halts while that job runs.
pub async fn ended(step: &Step<'_>, owner: &WorkOwner) -> Result<Option<Job>, Halt> {
    match find(&step.site.storage, owner).await? {
        Some(job) if job.blocked_since_ms.is_some() && job.ended_ms.is_none() => {
            Err(Halt::refused(described(&job)))
        }
        Some(job) if job.ended_ms.is_none() => Err(Halt::Waiting(described(&job))),
        ended => Ok(ended),
    }
}

/// Fails once for a job that has not succeeded, so that the status shows why before the job is begun again.
pub fn report_failure(step: &mut Step<'_>, job: Option<&Job>) -> Result<(), Halt> {
    match job.filter(|it| it.state != JobState::Succeeded) {
        Some(job) if step.noted(FAILED_JOB).as_ref() != Some(&job.id) => {
            step.note(FAILED_JOB, &job.id);
            Err(Halt::refused(described(job)))
        }
        _ => Ok(()),
    }
}

/// Cancels the object's jobs, and halts until they have ended.
pub async fn cancel_all(step: &Step<'_>) -> Result<(), Halt> {
    let (storage, owner) = (&step.site.storage, step.work_owner());
    let jobs = storage.confirmed(endpoints::list_jobs()).await?.items;
    let is_running = |it: &Job| it.ended_ms.is_none() && it.belongs_to(&owner);
    let Some(job) = jobs.into_iter().find(is_running) else {
        return Ok(());
    };
    cancel(storage, &job, owner.reason()).await?;
    Err(Halt::Waiting(described(&job)))
}
