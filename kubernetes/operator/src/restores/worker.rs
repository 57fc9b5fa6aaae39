//! The task of one ApplicationRestore: repeats attempts, saves their outcomes, and holds the object until it is tidied up.

use super::course::{self, Memory};
use super::record::{Halt, Record};
use crate::backups::location;
use crate::events::{self, Severity};
use crate::site::{Site, namespace_of};
use crate::workers::{Complaint, LOOK_EVERY, RETRY_AFTER, Watched, subject};
use futures_util::FutureExt;
use isthmus_resources::backup::Outcome;
use isthmus_resources::cluster::{edit, word};
use isthmus_resources::migration::MigrationStage as Stage;
use isthmus_resources::{ApplicationRestore, Error, times};
use kube::ResourceExt;
use std::sync::Arc;
use std::time::{Duration, Instant};

const FINALIZER: &str = "isthmus.dev/restore";
const SYNC_SECONDS_MAX: u64 = 30 * 86_400;

/// Runs until the restore has ended.
pub async fn run(site: Arc<Site>, mut watched: Watched<ApplicationRestore>) {
    let (mut worker, mut complaint) = (Worker::default(), Complaint::default());
    loop {
        let mut record = Record {
            site: &site,
            restore: watched.latest(),
        };
        let turn = worker.turn(&mut record).boxed().await;
        let Some(pause) = complaint
            .note(&subject(&record.restore), turn)
            .unwrap_or(Some(RETRY_AFTER))
        else {
            return;
        };
        // An edit of the spec or a deletion raises the generation; our own status does not.
        let begun = Instant::now();
        while begun.elapsed() < pause
            && watched.latest().metadata.generation <= record.restore.metadata.generation
        {
            watched
                .changed_within(pause.saturating_sub(begun.elapsed()))
                .await;
        }
    }
}

#[derive(Default)]
struct Worker {
    memory: Memory,
    failing_since: Option<Instant>,
    releasing_since: Option<Instant>,
}

impl Worker {
    /// Returns the pause before the next turn; none after the last.
    async fn turn(&mut self, record: &mut Record<'_>) -> Result<Option<Duration>, Error> {
        // The watch may not have shown our last status yet.
        let newest = record.api().get_opt(&record.restore.name_any()).await?;
        let Some(newest) = newest.filter(|it| it.uid() == record.restore.uid()) else {
            return Ok(None);
        };
        record.restore = newest;
        let before = record.restore.status.clone();
        if before.stage == Stage::Final || record.restore.metadata.deletion_timestamp.is_some() {
            return self.release(record).await;
        }
        if !record.restore.spec.dry_run && !is_held(record) {
            hold(record, true).await?;
        }
        let pause = self.advance(record).await;
        let status = &mut record.restore.status;
        if matches!(
            status.status,
            Outcome::Successful | Outcome::PartialSuccess | Outcome::Failed
        ) {
            (status.stage, status.finish_timestamp) = (Stage::Final, Some(times::now()));
        }
        record.save().await?;
        let status = &record.restore.status;
        if status.status != Outcome::InProgress && status.status != before.status {
            let severity = Severity::unless(matches!(
                status.status,
                Outcome::Successful | Outcome::Enabled
            ));
            events::record(
                &record.site.cluster,
                &record.restore,
                severity,
                &word(status.status),
                &status.reason,
            )
            .await;
        }
        Ok(Some(if status.stage == Stage::Final {
            Duration::ZERO
        } else {
            pause
        }))
    }

    /// Makes one attempt, and returns the pause before the next.
    async fn advance(&mut self, record: &mut Record<'_>) -> Duration {
        let options = &record.site.options;
        let attempt = async {
            let interval = sync_interval(record)?;
            course::attempt(record, &mut self.memory)
                .await
                .map(|()| interval)
        };
        let halt = match attempt.await {
            Ok(interval) => return interval,
            Err(halt) => halt,
        };
        let (status, failing_since) = (&record.restore.status, self.failing_since.take());
        let (outcome, reason, pause) = match halt {
            // An alert must last through the retries.
            Halt::Waiting(text) if status.status == Outcome::EnabledWithErrors => {
                (status.status, format!("trying again: {text}"), LOOK_EVERY)
            }
            Halt::Waiting(text) => (Outcome::InProgress, text, LOOK_EVERY),
            Halt::Failed(error) if record.is_standby() => (
                Outcome::EnabledWithErrors,
                error.to_string(),
                options.check_interval,
            ),
            Halt::Failed(error)
                if (error.is_passing() || status.committed)
                    && failing_since.is_none_or(|it| it.elapsed() < options.stop_timeout) =>
            {
                self.failing_since = failing_since.or_else(|| Some(Instant::now()));
                (
                    Outcome::InProgress,
                    format!("trying again: {error}"),
                    RETRY_AFTER,
                )
            }
            Halt::Failed(error) => (Outcome::Failed, error.to_string(), Duration::ZERO),
            Halt::Ended(why) => (Outcome::Failed, why, Duration::ZERO),
        };
        let reason = location::redacted(record.site, &namespace_of(&record.restore), &reason).await;
        (record.restore.status.status, record.restore.status.reason) = (outcome, reason);
        pause
    }

    /// A storage cluster that is gone must not keep a namespace from being deleted, so this gives up in the end.
    async fn release(&mut self, record: &Record<'_>) -> Result<Option<Duration>, Error> {
        if !is_held(record) {
            return Ok(None);
        }
        let is_late = self
            .releasing_since
            .get_or_insert_with(Instant::now)
            .elapsed()
            > record.site.options.stop_timeout;
        match course::release(record).await {
            Ok(()) => {}
            Err(Halt::Failed(error)) if !is_late => return Err(error),
            Err(_) if !is_late => return Ok(Some(RETRY_AFTER)),
            Err(_) => {
                let text = "the restore could not be cleaned up; look for stopped workloads, and for unused volumes named restore-*";
                events::record(
                    &record.site.cluster,
                    &record.restore,
                    Severity::Warning,
                    "Leftovers",
                    text,
                )
                .await;
            }
        }
        hold(record, false).await.map(|()| None)
    }
}

fn sync_interval(record: &Record<'_>) -> Result<Duration, Error> {
    let text = record.restore.spec.restore_sync_interval.trim();
    match isthmus_notation::duration::seconds(text) {
        _ if text.is_empty() => Ok(record.site.options.check_interval),
        Some(seconds @ 1..=SYNC_SECONDS_MAX) => Ok(Duration::from_secs(seconds)),
        _ => Err(Error::Refused(format!(
            "restoreSyncInterval '{text:.40}' is not valid; use 1s to 30d, such as 5m"
        ))),
    }
}

fn is_held(record: &Record<'_>) -> bool {
    record.restore.finalizers().iter().any(|it| it == FINALIZER)
}

async fn hold(record: &Record<'_>, is_held: bool) -> Result<(), Error> {
    let change = |it: &mut ApplicationRestore| {
        it.finalizers_mut().retain(|name| name != FINALIZER);
        it.finalizers_mut()
            .extend(is_held.then(|| FINALIZER.to_owned()));
    };
    edit(&record.api(), &record.restore.name_any(), change)
        .await
        .map(drop)
}
