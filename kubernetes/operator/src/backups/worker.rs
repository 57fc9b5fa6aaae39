//! One ApplicationBackup, from its creation to its deletion.

use super::stored::{self, Stored};
use super::{admission, capture, deletion, location, names};
use crate::events::{self, Severity, some_of};
use crate::jobs;
use crate::site::{Site, namespace_of};
use crate::workers::{Complaint, LOOK_EVERY, RETRY_AFTER, Watched, subject};
use isthmus_api::{Job, JobState, size};
use isthmus_resources::backup::{Disposal, MIRROR_OF, Outcome};
use isthmus_resources::cluster::{edit, word};
use isthmus_resources::migration::MigrationStage as Stage;
use isthmus_resources::{ApplicationBackup, Error, marks, times};
use jiff::Timestamp;
use kube::ResourceExt;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const FINALIZER: &str = "isthmus.dev/application-backup";
/// How long a backup without a job keeps trying. With one, it is the operator's --sync-timeout.
const PATIENCE: Duration = Duration::from_secs(30);
/// Longer than the storage waits for another client's lock.
const BLOCKED_MS_MAX: u64 = 3_600_000;

/// Runs the backup, and then waits for its deletion.
pub async fn keep(site: Arc<Site>, mut watched: Watched<ApplicationBackup>) {
    let first = watched.latest();
    let mut is_due = first.status.stage != Stage::Final && marks::get(&first, MIRROR_OF).is_none();
    loop {
        let mut backup = watched.latest();
        if backup.metadata.deletion_timestamp.is_some() {
            if has_finalizer(&backup) {
                // `run` has left the rules, whatever the watch shows.
                if !is_due && backup.status.stage.is_rule() {
                    backup.status.stage = Stage::Volumes;
                }
                deletion::finalize(&site, &mut backup).await;
                set_finalizer(&site, &backup, false).await;
            }
            return;
        }
        set_finalizer(
            &site,
            &backup,
            is_due || backup.spec.reclaim_policy != Disposal::Retain,
        )
        .await;
        match std::mem::take(&mut is_due) {
            true => run(&site, backup, &mut watched).await,
            false => watched.changed_within(site.options.sync_timeout).await,
        }
    }
}

fn has_finalizer(backup: &ApplicationBackup) -> bool {
    backup.finalizers().iter().any(|it| it == FINALIZER)
}

/// Retries until it is done, or the object's deletion ends this task.
async fn set_finalizer(site: &Site, backup: &ApplicationBackup, is_wanted: bool) {
    if has_finalizer(backup) == is_wanted {
        return;
    }
    let api = site
        .cluster
        .within::<ApplicationBackup>(&namespace_of(backup));
    let change = |it: &mut ApplicationBackup| {
        if it.metadata.uid == backup.metadata.uid {
            it.finalizers_mut().retain(|it| it != FINALIZER);
            it.finalizers_mut()
                .extend(is_wanted.then(|| FINALIZER.to_owned()));
        }
    };
    let (name, mut complaint) = (backup.name_any(), Complaint::default());
    while complaint
        .note(&subject(backup), edit(&api, &name, change).await)
        .is_none()
    {
        tokio::time::sleep(RETRY_AFTER).await;
    }
}

/// Returns when the backup is final, or is being deleted.
async fn run(
    site: &Arc<Site>,
    mut backup: ApplicationBackup,
    watched: &mut Watched<ApplicationBackup>,
) {
    let (begun, mut failing_since, mut complaint) = (Instant::now(), None, Complaint::default());
    let mut has_job = backup.status.stage == Stage::Volumes;
    let outcome = loop {
        let stepped = step(site, &mut backup, &mut has_job).await;
        let patience = if has_job {
            site.options.sync_timeout
        } else {
            PATIENCE
        };
        let (text, pause) = match stepped {
            Ok(Step::Written(stored)) => break Ok(*stored),
            Ok(Step::Running(text)) => {
                failing_since = None;
                (text, LOOK_EVERY)
            }
            Err(error)
                if error.is_passing()
                    && failing_since.get_or_insert_with(Instant::now).elapsed() < patience =>
            {
                (format!("will try again: {error}"), RETRY_AFTER)
            }
            Err(error) => break Err(error),
        };
        backup.status.status = Outcome::InProgress;
        backup.status.reason = location::redacted(site, &namespace_of(&backup), &text).await;
        complaint.note(&subject(&backup), capture::save(site, &backup).await);
        tokio::time::sleep((begun.elapsed() / 8).clamp(pause, RETRY_AFTER * 5)).await;
        if watched.latest().metadata.deletion_timestamp.is_some() {
            return;
        }
    };
    // The sweeper retries this.
    complaint.note(&subject(&backup), capture::release(site, &backup).await);
    finish(site, &mut backup, outcome).await;
    while complaint
        .note(&subject(&backup), capture::save(site, &backup).await)
        .is_none()
    {
        tokio::time::sleep(RETRY_AFTER).await;
    }
    let severity = Severity::unless(backup.status.status == Outcome::Successful);
    events::record(
        &site.cluster,
        &backup,
        severity,
        &word(backup.status.status),
        &backup.status.reason,
    )
    .await;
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
