//! One ApplicationBackup, from its creation to its deletion.

use super::stored::{self, Stored};
use super::{admission, capture, deletion, location, names, retained};
use crate::controller::{Finalizer, Next, Reconciler};
use crate::events::{self, Severity, some_of};
use crate::jobs;
use crate::site::{Site, namespace_of};
use crate::workers::{LOOK_EVERY, RETRY_AFTER};
use isthmus_api::{Job, JobState, size};
use isthmus_resources::backup::{BackupStatus, Disposal, MIRROR_OF, Outcome};
use isthmus_resources::cluster::word;
use isthmus_resources::migration::MigrationStage as Stage;
use isthmus_resources::{ApplicationBackup, Error, marks, times};
use jiff::Timestamp;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const FINALIZER: &str = "isthmus.dev/application-backup";
/// How long a backup without a job keeps trying. With one, it is the operator's --sync-timeout.
const PATIENCE: Duration = Duration::from_secs(30);
/// Longer than the storage waits for another client's lock.
const BLOCKED_MS_MAX: u64 = 3_600_000;

/// Runs one backup, and deletes its data with it.
pub struct Worker {
    site: Arc<Site>,
    /// The backup while it runs, with a status that may not be saved yet.
    running: Option<ApplicationBackup>,
    has_job: bool,
    begun: Instant,
    failing_since: Option<Instant>,
    deleting_since: Option<Instant>,
}

impl Worker {
    pub fn new(site: Arc<Site>, backup: &ApplicationBackup) -> Worker {
        Worker {
            site,
            running: None,
            has_job: backup.status.stage == Stage::Volumes,
            begun: Instant::now(),
            failing_since: None,
            deleting_since: None,
        }
    }
}

impl Reconciler for Worker {
    type Object = ApplicationBackup;

    fn is_idle(&self, backup: &ApplicationBackup) -> bool {
        backup.status.stage == Stage::Final
            || marks::get(backup, MIRROR_OF).is_some()
            || backup.metadata.deletion_timestamp.is_some()
    }

    fn finalizer(&self, backup: &ApplicationBackup) -> Option<Finalizer> {
        let is_due = backup.status.stage != Stage::Final && marks::get(backup, MIRROR_OF).is_none();
        Some(Finalizer {
            name: FINALIZER,
            is_wanted: is_due || backup.spec.reclaim_policy != Disposal::Retain,
        })
    }

    async fn reconcile(&mut self, stored: ApplicationBackup) -> Result<Next, Error> {
        let (site, backup) = (&self.site, self.running.get_or_insert(stored));
        if backup.status.stage != Stage::Final {
            let stepped = step(site, backup, &mut self.has_job).await;
            let patience = match self.has_job {
                true => site.options.sync_timeout,
                false => PATIENCE,
            };
            let failing_since = self.failing_since.take().unwrap_or_else(Instant::now);
            let outcome = match stepped {
                Ok(Step::Written(stored)) => Ok(*stored),
                Ok(Step::Running(text)) => {
                    return show(
                        site,
                        backup,
                        &text,
                        (self.begun.elapsed() / 8).max(LOOK_EVERY),
                    )
                    .await;
                }
                Err(error) if error.is_passing() && failing_since.elapsed() < patience => {
                    self.failing_since = Some(failing_since);
                    let pause = (self.begun.elapsed() / 8).max(RETRY_AFTER);
                    return show(site, backup, &format!("will try again: {error}"), pause).await;
                }
                Err(error) => Err(error),
            };
            // The sweeper retries this.
            drop(capture::release(site, backup).await);
            finish(site, backup, outcome).await;
        }
        capture::save(site, backup).await?;
        let BackupStatus { status, reason, .. } = &backup.status;
        let severity = Severity::unless(*status == Outcome::Successful);
        events::record(&site.cluster, backup, severity, &word(status), reason).await;
        Ok(Next::Done)
    }

    async fn finalize(&mut self, mut backup: ApplicationBackup) -> Result<Next, Error> {
        if backup.metadata.deletion_timestamp.is_none() {
            return retained::record(&self.site, &backup)
                .await
                .map(|()| Next::Done);
        }
        // It has left the rules, even if that was not saved.
        if let Some(running) = self
            .running
            .as_ref()
            .filter(|_| backup.status.stage.is_rule())
        {
            backup.status.stage = running.status.stage;
        }
        let since = self.deleting_since.get_or_insert_with(Instant::now);
        deletion::finalize(&self.site, &mut backup, since.elapsed()).await
    }
}

/// Saves what the backup waits for.
async fn show(
    site: &Site,
    backup: &mut ApplicationBackup,
    text: &str,
    pause: Duration,
) -> Result<Next, Error> {
    backup.status.status = Outcome::InProgress;
    backup.status.reason = location::redacted(site, &namespace_of(backup), text).await;
    capture::save(site, backup).await?;
    Ok(Next::after(pause.min(RETRY_AFTER * 5)))
}

enum Step {
    Running(String),
    Written(Box<Stored>),
}

async fn step(
    site: &Arc<Site>,
    backup: &mut ApplicationBackup,
    has_job: &mut bool,
) -> Result<Step, Error> {
    capture::recover(site, backup).await?;
    let (namespace, location) = (namespace_of(backup), backup.spec.backup_location.clone());
    admission::check_spec(site, &namespace, &backup.spec)?;
    // In this order, a backup that completes meanwhile is not begun again.
    let job = jobs::find(&site.storage, &names::owner(backup)).await?;
    *has_job = job.is_some();
    if let Some(job) = job.as_ref().filter(|it| it.ended_ms.is_none()) {
        return follow(site, job).await;
    }
    let listed = async {
        let repository = match &job {
            Some(_) => location::open(site, &namespace, &location).await?,
            None => location::reopen(site, &namespace, &location).await?,
        };
        let mut all = stored::list(site, &repository).await?.into_iter();
        Ok::<_, Error>((all.rfind(|it| it.is_from(backup)), repository))
    };
    match (listed.await, job) {
        (Ok((Some(stored), _)), _) => Ok(Step::Written(Box::new(stored))),
        (_, Some(job)) if job.state != JobState::Succeeded => {
            Err(Error::Refused(jobs::described(&job)))
        }
        // The store may be back in a moment, and the location may come later in the same manifest.
        (Err(error), _) => Err(Error::Passing(error.to_string())),
        (Ok(_), Some(job)) => Err(Error::Refused(format!(
            "job {} wrote the backup, but BackupLocation {location} no longer has it",
            job.id
        ))),
        (Ok((None, repository)), None) => {
            let job = capture::begin(site, backup, repository).await?;
            *has_job = true;
            follow(site, &job).await
        }
    }
}

async fn follow(site: &Site, job: &Job) -> Result<Step, Error> {
    let (mut text, now_ms) = (
        jobs::described(job),
        Timestamp::now().as_millisecond().cast_unsigned(),
    );
    if job
        .blocked_since_ms
        .is_some_and(|it| now_ms.saturating_sub(it) > BLOCKED_MS_MAX)
    {
        jobs::cancel(&site.storage, job, "it was blocked for an hour".to_owned()).await?;
        return Err(Error::Refused(format!("gave up after an hour: {text}")));
    }
    if let Some(progress) = &job.progress {
        let [done, total] = [progress.done_bytes, progress.total_bytes].map(size::format);
        text += &format!(" ({done} of {total})");
    }
    Ok(Step::Running(text))
}

async fn finish(site: &Site, backup: &mut ApplicationBackup, outcome: Result<Stored, Error>) {
    let (namespace, status) = (namespace_of(backup), &mut backup.status);
    let of_each = if outcome.is_ok() {
        Outcome::Successful
    } else {
        Outcome::Failed
    };
    status
        .resources
        .iter_mut()
        .for_each(|it| it.status = of_each);
    status.volumes.iter_mut().for_each(|it| it.status = of_each);
    (status.stage, status.finish_timestamp) = (Stage::Final, Some(times::now()));
    (status.status, status.reason) = match outcome {
        Err(error) => (
            Outcome::Failed,
            location::redacted(site, &namespace, &error.to_string()).await,
        ),
        Ok(stored) => {
            let mut reason = match stored.is_partial {
                true => "The backup is incomplete".to_owned(),
                false => "Volumes and resources were backed up successfully".to_owned(),
            };
            if !status.left_out.is_empty() {
                let names = Vec::from_iter(
                    status
                        .left_out
                        .iter()
                        .map(|it| format!("{} {}", it.kind, it.name)),
                );
                reason += &format!(
                    ". Left out, with reasons in status.leftOut: {}",
                    some_of(&names)
                );
            }
            status.backup_path.clone_from(&stored.backup.id);
            (stored.outcome(), reason)
        }
    };
}
