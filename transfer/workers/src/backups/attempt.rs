//! A worker tries its job until it succeeds, or has made no progress for too long. Meanwhile it reports how the job stands.

use super::outage;
use crate::commit::{KVDB_WITHIN, Patience};
use crate::node::Node;
use crate::repositories::opening;
use crate::repositories::writers::{JobNames, writer};
use crate::transfer_reports::Transfer;
use isthmus_catalog::{
    Catalog, Command, JobId, JobRecord, Level, RepositoryCommand, RepositoryHealth,
    RepositoryRecord, RepositorySettings, RepositoryTask,
};
use isthmus_mutation::Mutation;
use isthmus_repository::{DamageSeen, Error, LockOwner, Meter, ReleasedLocks, Repository, Writer};
use isthmus_runtime::{Instant, sleep};
use isthmus_transfer::VolumeError;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The pause between attempts begins at the first, and doubles up to the second.
const PAUSES: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(5));
const REPORT_PERIOD: Duration = Duration::from_millis(100);
/// An attempt that does nothing for this long is given up, whatever it waits for (I15).
const IDLE_MAX: Duration = Duration::from_secs(300);
/// Progress renews the patience only so often, in case each attempt repeats the same work.
const FRESH_STARTS_MAX: u32 = 30;
/// An attempt that is still at work after this time is over the last one's error.
const RECOVERED_AFTER: Duration = Duration::from_secs(3);

/// This node as the worker of one job.
pub struct Worker {
    pub own: Arc<Node>,
    /// The job and its fencing number.
    pub job: (JobId, u64),
    /// The name of its repository.
    pub repository: String,
    pub is_restore: bool,
    pub is_check: bool,
    is_backup: bool,
    is_prune: bool,
    report: Transfer,
    released_locks: ReleasedLocks,
}

/// What one attempt works with.
pub struct Attempt {
    pub own: Arc<Node>,
    /// The job and its fencing number.
    pub job: (JobId, u64),
    /// Confirmed when the attempt began.
    pub catalog: Arc<Catalog>,
    pub record: JobRecord,
    /// The repository's name.
    pub name: String,
    pub known: RepositoryRecord,
    pub repository: Repository,
    pub meter: Arc<Meter>,
}

impl Worker {
    pub fn new(own: &Arc<Node>, id: JobId, job: &JobRecord) -> Worker {
        Worker {
            own: Arc::clone(own),
            job: (id, job.fence),
            repository: job.repository().unwrap_or_default().to_owned(),
            is_restore: job.intake().is_some(),
            is_check: job
                .repository_job()
                .is_some_and(|it| matches!(it.task, RepositoryTask::Check { .. })),
            is_backup: job.repository_job().is_some_and(|it| it.backup().is_some()),
            is_prune: job
                .repository_job()
                .is_some_and(|it| it.task == RepositoryTask::Prune),
            report: own.transfers.begin(id, job.fence),
            released_locks: ReleasedLocks::default(),
        }
    }

    /// Repeats `work` after errors that may pass. Each attempt reads the repository's settings anew.
    pub async fn retry<T, F>(&self, work: impl Fn(Attempt) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let (mut failing_since, mut pause, mut fresh_starts) = (None, PAUSES.0, 0);
        loop {
            let (meter, opened) = (Arc::new(Meter::new(None)), OnceLock::new());
            let attempt = async {
                let attempt = self.begin(Arc::clone(&meter)).await?;
                let repository = &attempt.repository;
                opened.get_or_init(|| (repository.clone(), repository.unwritten_marks()));
                work(attempt).await
            };
            let settings = self.settings();
            let result = tokio::select! {
                biased;
                result = attempt => result,
                error = self.watch(&meter) => Err(error),
            };
            if let Some((repository, before)) = opened.get() {
                self.keep_marks(before, &repository.unwritten_marks(), result.is_ok())
                    .await;
            }
            let error = match result {
                Ok(result) => {
                    self.report_damage(&meter).await;
                    return Ok(result);
                }
                Err(error) => error,
            };
            if error == Error::ExpiredKeys && Mutation::KeepOldKeys.is_on() {
                return Err(error);
            }
            if settings != self.settings() && !matches!(error, Error::Damaged { .. }) {
                (failing_since, pause) = (None, PAUSES.0);
                continue;
            }
            if self.has_advanced(&meter) && fresh_starts < FRESH_STARTS_MAX {
                (failing_since, pause, fresh_starts) = (None, PAUSES.0, fresh_starts + 1);
            }
            let failing_for = failing_since.get_or_insert_with(Instant::now).elapsed();
            let is_outage = self.is_restore && is_of_store(&error);
            let is_over = match is_outage {
                true => outage::duration(&self.own, self.job.0) >= outage::PATIENCE,
                false => failing_for >= self.patience(&error),
            };
            if is_over {
                if is_loss(&error) && !self.is_check {
                    meter.note_damage(error.to_string(), false);
                }
                self.report_damage(&meter).await;
                return Err(error);
            }
            if is_outage && let Some(command) = outage::hand_over(&self.own, self.job, failing_for)
            {
                // It is refused only if the job has changed, and the supervisor then ends this task.
                let _ = self.commit(command).await;
            }
            tracing::info!(job = %self.job.0, %error, "the worker will try again");
            self.report
                .update(|it| it.obstacle = Some(error.to_string()));
            sleep(pause).await;
            pause = (pause * 2).min(PAUSES.1);
        }
    }

    /// Proposes a command until kvdb has answered. The supervisor ends this once the job has another worker.
    ///
    /// # Errors
    /// kvdb's refusal.
    pub async fn commit(&self, command: Command) -> Result<(), String> {
        let cause = self.own.cause_of(self.job.0);
        let committed = self.own.commit(cause, command, Patience::WhileWorker);
        committed.await.map_err(|it| it.to_string())
    }

    fn settings(&self) -> Option<RepositorySettings> {
        Some(
            self.own
                .kvdb
                .catalog()
                .repositories
                .get(&self.repository)?
                .settings
                .clone(),
        )
    }

    /// Keeps in the catalog the damage marks that the store has not taken, so that later jobs know of that damage.
    async fn keep_marks(
        &self,
        before: &BTreeSet<String>,
        after: &BTreeSet<String>,
        has_succeeded: bool,
    ) {
        let added = after
            .difference(before)
            .take(RepositoryHealth::UNWRITTEN_MARKS_MAX);
        let removed = before.difference(after).filter(|_| has_succeeded);
        let (added, removed) = (
            BTreeSet::from_iter(added.cloned()),
            BTreeSet::from_iter(removed.cloned()),
        );
        let catalog = self.own.kvdb.catalog();
        if catalog.level < Level::FOURTH {
            // This level keeps only a check's verdict.
            let record = catalog.repositories.get(&self.repository);
            if !added.is_empty() && record.is_some_and(|it| it.damage().is_none()) {
                self.begin_full_check().await;
            }
        } else if !(added.is_empty() && removed.is_empty()) {
            let command = RepositoryCommand::NoteUnwrittenMarks {
                job: self.job.0,
                added,
                removed,
            };
            // The catalog never refuses it at this level.
            let _ = self.commit(Command::Repository(Box::new(command))).await;
        }
    }

    async fn begin_full_check(&self) {
        let command = RepositoryCommand::Begin {
            name: self.repository.clone(),
            task: RepositoryTask::Check {
                read_per_mille: 1000,
            },
        };
        if let Err(why) = self.commit(Command::Repository(Box::new(command))).await {
            tracing::warn!(
                repository = self.repository,
                why,
                "can't begin the check of a damaged repository"
            );
        }
    }

    /// Whatever any job finds out changes the cluster's claims (I20).
    async fn report_damage(&self, meter: &Meter) {
        let Some(DamageSeen {
            text: damage,
            is_new,
        }) = meter.damage()
        else {
            return;
        };
        let (job, catalog) = (self.job.0, self.own.kvdb.catalog());
        tracing::warn!(%job, repository = self.repository, damage, "a repository is damaged");
        let is_known = catalog
            .repositories
            .get(&self.repository)
            .is_some_and(|it| it.damage().is_some());
        if catalog.level >= Level::FOURTH && (is_new || !is_known) {
            let _ = self
                .commit(Command::Repository(Box::new(RepositoryCommand::Suspect {
                    job,
                    damage,
                })))
                .await;
        }
    }

    /// A backup reads a whole pack before it finds out that the store takes none.
    fn has_advanced(&self, meter: &Meter) -> bool {
        let counter = if self.is_backup {
            &meter.stored_bytes
        } else {
            &meter.done_bytes
        };
        counter.load(Relaxed) > 0
    }

    /// For how long this error is retried without progress.
    fn patience(&self, error: &Error) -> Duration {
        Duration::from_secs(match error {
            // The store may have given one wrong answer.
            Error::UnknownBackup(_) | Error::Unreadable { .. } if self.is_restore => 10,
            Error::Unreadable { .. } | Error::WrongPassword | Error::Unsupported(_)
                if self.is_check =>
            {
                1
            }
            _ if !error.is_transient() => 0,
            // Backups wait for a prune, and could run beside most locks.
            Error::Locked { .. } if self.is_prune => 15,
            // An abandoned lock of restic expires after 30 minutes.
            Error::Locked { .. } => 35 * 60,
            // Giving up undoes all the work of a restore.
            _ if self.is_restore => 15 * 60,
            // The next backup waits for this one, and is urgent after a loss.
            Error::Volume(_) if self.may_have_lost_its_snapshot() => 5,
            Error::Unreachable(_) | Error::Throttled(_) | Error::Volume(_) => 45,
            _ => 8,
        })
    }

    /// Whether one of a backup's volumes may have gone back to a time before its snapshot.
    fn may_have_lost_its_snapshot(&self) -> bool {
        let catalog = self.own.kvdb.catalog();
        let id = catalog
            .jobs
            .get(self.job.0)
            .and_then(|it| it.repository_job()?.backup()?.snapshot);
        let mut members = id
            .and_then(|it| catalog.snapshots.get(&it))
            .into_iter()
            .flat_map(|it| &it.members);
        members.any(|(id, it)| {
            it.cut.is_some_and(|cut| {
                catalog
                    .mark(*id)
                    .is_none_or(|it| it.unbroken_since > cut.position.epoch)
            })
        })
    }

    async fn begin(&self, meter: Arc<Meter>) -> Result<Attempt, Error> {
        let (own, name) = (Arc::clone(&self.own), self.repository.clone());
        let catalog = confirmed(&own).await?;
        let found = catalog.fenced_job(self.job.0, self.job.1);
        let found = found.and_then(|it| Ok((it.clone(), catalog.repository(&name)?.clone())));
        let (record, known) = found.map_err(|it| Error::Invalid(it.to_string()))?;
        let (names, node) = (JobNames::new(&catalog, &known.settings), Arc::clone(&own));
        let owner = LockOwner {
            name: names.of(self.job.0),
            is_finished: Arc::new(move |owner| names.has_ended(&node.kvdb.catalog(), owner)),
            released: self.released_locks.clone(),
        };
        let repository = opening::open(&own, &name, &known.settings)
            .await?
            .with_owner(owner);
        Ok(Attempt {
            own,
            job: self.job,
            catalog,
            record,
            name,
            known,
            repository,
            meter,
        })
    }

    /// Reports the attempt's progress. Returns only when it stands still.
    async fn watch(&self, meter: &Meter) -> Error {
        let (begun, mut activity, mut active_at) = (Instant::now(), 0, Instant::now());
        while active_at.elapsed() < IDLE_MAX {
            sleep(REPORT_PERIOD).await;
            let news = meter.activity.load(Relaxed) - activity;
            if news == 0 {
                continue;
            }
            (activity, active_at) = (activity + news, Instant::now());
            self.report.update(|it| {
                let done_bytes = meter.done_bytes.load(Relaxed);
                it.obstacle
                    .take_if(|_| self.has_advanced(meter) || begun.elapsed() > RECOVERED_AFTER);
                if it.obstacle.is_none() {
                    it.activity += news;
                    (it.done_bytes, it.total_bytes) = (done_bytes, meter.total_bytes.load(Relaxed));
                }
            });
        }
        Error::Unreachable(format!("no progress for {} s", IDLE_MAX.as_secs()))
    }
}

impl Attempt {
    /// This cluster, or one of its clients, as the writer of backup sets.
    pub fn writer(&self, client: Option<&str>) -> Writer {
        writer(&self.catalog, &self.known.settings, client)
    }

    /// Sets the rate limit; none or zero for no limit.
    pub fn limit(&self, bytes_per_second_max: Option<u64>) {
        (self.meter.bytes_per_second_max).store(bytes_per_second_max.unwrap_or(0), Relaxed);
    }
}

/// The catalog as a majority has it.
pub async fn confirmed(own: &Node) -> Result<Arc<Catalog>, Error> {
    let catalog = own.kvdb.confirm(KVDB_WITHIN).await;
    catalog.map_err(|it| VolumeError::Unavailable(format!("kvdb has no majority: {it}")).into())
}

/// Whether the error means that the repository lacks a file, or has a bad one.
pub fn is_loss(error: &Error) -> bool {
    matches!(error, Error::Unreadable { .. } | Error::WrongPassword)
}

/// Whether another node, other settings or a repaired store may get past the error.
fn is_of_store(error: &Error) -> bool {
    !matches!(
        error,
        Error::Invalid(_)
            | Error::Damaged { .. }
            | Error::Unreadable { .. }
            | Error::UnknownBackup(_)
            | Error::Volume(_)
    )
}
