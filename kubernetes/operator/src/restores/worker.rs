//! The task of one ApplicationRestore: repeats attempts, saves their outcomes, and holds the object until it is tidied up.

use super::course::{self, Memory};
use super::record::{Halt, Record};
use crate::backups::location;
use crate::controller::{Finalizer, Next, Reconciler};
use crate::events::{self, Severity};
use crate::site::{Site, namespace_of};
use crate::workers::{LOOK_EVERY, RETRY_AFTER};
use futures_util::FutureExt;
use isthmus_resources::backup::Outcome;
use isthmus_resources::cluster::word;
use isthmus_resources::migration::MigrationStage as Stage;
use isthmus_resources::{ApplicationRestore, Error, times};
use std::sync::Arc;
use std::time::{Duration, Instant};

const FINALIZER: &str = "isthmus.dev/restore";
const SYNC_SECONDS_MAX: u64 = 30 * 86_400;

/// Looks after one restore.
pub struct Worker {
    site: Arc<Site>,
    memory: Memory,
    failing_since: Option<Instant>,
    releasing_since: Option<Instant>,
}

impl Reconciler for Worker {
    type Object = ApplicationRestore;

    fn is_idle(&self, restore: &ApplicationRestore) -> bool {
        restore.status.stage == Stage::Final || restore.metadata.deletion_timestamp.is_some()
    }

    fn finalizer(&self, restore: &ApplicationRestore) -> Option<Finalizer> {
        // A restore that has begun is tidied up, even if its spec now says dryRun.
        let writes = !restore.spec.dry_run || Finalizer::is_on(FINALIZER, restore);
        Some(Finalizer {
            name: FINALIZER,
            is_wanted: writes && restore.status.stage != Stage::Final,
        })
    }

    async fn reconcile(&mut self, restore: ApplicationRestore) -> Result<Next, Error> {
        let (site, before) = (&Arc::clone(&self.site), restore.status.status);
        let record = &mut Record { site, restore };
        let pause = self.advance(record).boxed().await;
        let status = &mut record.restore.status;
        if matches!(
            status.status,
            Outcome::Successful | Outcome::PartialSuccess | Outcome::Failed
        ) {
            (status.stage, status.finish_timestamp) = (Stage::Final, Some(times::now()));
        }
        record.save().await?;
        let status = &record.restore.status;
        if status.status != Outcome::InProgress && status.status != before {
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
        Ok(match status.stage {
            Stage::Final => Next::NOW,
            _ => Next::after(pause),
        })
    }

    /// A storage cluster that is gone must not keep a namespace from being deleted, so this gives up in the end.
    async fn finalize(&mut self, restore: ApplicationRestore) -> Result<Next, Error> {
        let (site, since) = (
            &*self.site,
            self.releasing_since.get_or_insert_with(Instant::now),
        );
        let (record, is_late) = (
            Record { site, restore },
            since.elapsed() > site.options.stop_timeout,
        );
        match course::release(&record).await {
            Ok(()) => {}
            Err(Halt::Failed(error)) if !is_late => return Err(error),
            Err(_) if !is_late => return Ok(Next::after(RETRY_AFTER)),
            Err(_) => {
                let text = "the restore could not be cleaned up; look for stopped workloads, and for unused volumes named restore-*";
                let (cluster, restore) = (&site.cluster, &record.restore);
                events::record(cluster, restore, Severity::Warning, "Leftovers", text).await;
            }
        }
        Ok(Next::Done)
    }
}

impl Worker {
    pub fn new(site: Arc<Site>, _: &ApplicationRestore) -> Worker {
        Worker {
            site,
            memory: Memory::default(),
            failing_since: None,
            releasing_since: None,
        }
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
