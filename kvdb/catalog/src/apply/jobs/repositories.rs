//! The life of a job in a repository (decision 73). What only a backup does is in `backups`.
//!
//! ```text
//!   begin ──▶ queued ──▶ a worker ── Finish ──▶ succeeded
//!               ▲           │
//!               └─ GiveUp ──┴── the third time, or for a final reason ──▶ failed
//! ```

use super::repository_health::FULL_CHECK;
use crate::answer::{Answer, Refusal};
use crate::apply::{Outcome, check_name, cut};
use crate::command::{Cause, TaskFindings, TaskResult};
use crate::level::Level;
use crate::record::{
    Catalog, ClientFiles, Intake, IntakeSource, JobId, JobKind, JobOutcome, JobStage,
    RepositoryCheck, RepositoryJob, RepositoryTask,
};

/// Keep rules cause a prune at most this often, because it reads the metadata of all backups.
const PRUNE_EVERY_MS: u64 = 24 * 3_600_000;
/// The length of a backup's id: SHA-256 in hex.
const BACKUP_ID_BYTES: usize = 64;
/// Holds a Kubernetes namespace, a slash and an object's name.
const SET_BYTES_MAX: usize = 320;
const WRITER_BYTES_MAX: usize = 128;
const STAGED_ID_BYTES_MAX: usize = 128;

impl Catalog {
    /// A running restore that reads the backup with this id.
    #[must_use]
    pub fn restore_from(&self, id: &str) -> Option<JobId> {
        let reads =
            |it: &Intake| matches!(&it.source, IntakeSource::Backup { backup, .. } if backup == id);
        let mut jobs = self.jobs.running();
        jobs.find(|(_, it)| it.intake().is_some_and(reads))
            .map(|(job, _)| job)
    }

    pub(in crate::apply) fn begin_task(
        &mut self,
        name: &str,
        task: &RepositoryTask,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        let task = match (task, self.repository(name)?.health.may_lack_marks()) {
            (
                RepositoryTask::Check {
                    read_per_mille: 0..1000,
                },
                true,
            ) => &FULL_CHECK,
            _ => task,
        };
        let title = match task {
            RepositoryTask::Check {
                read_per_mille: 0..=1000,
            } => format!("check repository {name}"),
            RepositoryTask::Prune => format!("prune repository {name}"),
            RepositoryTask::Forget {
                backup,
                writer: None,
            } if backup == RepositoryTask::MISSING_BACKUPS && self.level >= Level::FOURTH => {
                format!("delete the missing backups from repository {name}")
            }
            RepositoryTask::Forget { backup, writer } if backup.len() == BACKUP_ID_BYTES => {
                writer.as_deref().map_or(Ok(()), check_writer)?;
                self.check_deletable(name, backup, task)?;
                format!("delete backup {backup:.8} from repository {name}")
            }
            RepositoryTask::ForgetVolume { backup, volume } if backup.len() == BACKUP_ID_BYTES => {
                check_name("volume", volume)?;
                self.check_deletable(name, backup, task)?;
                format!("delete volume {volume} from backup {backup:.8} in repository {name}")
            }
            RepositoryTask::TakeOver { set, writer } => {
                check_set(set, writer.as_deref())?;
                format!("take over backup set {set} in repository {name}")
            }
            _ => return Err(Refusal::Invalid("this is not a valid task".to_owned())),
        };
        if let Some((id, ..)) = self.jobs.in_repository(name).find(|it| it.2.task == *task) {
            return Ok(Outcome::Unchanged(Answer::Job(id)));
        }
        self.check_room_for_job()?;
        if let (RepositoryTask::Prune, Some(record)) = (task, self.repositories.get_mut(name)) {
            record.pruned_ms = Some(cause.at_ms);
        }
        let (id, what) = self.begin_repository_job(name, task.clone(), title, cause);
        Ok(Outcome::Audited(Answer::Job(id), what))
    }

    fn check_deletable(
        &self,
        name: &str,
        backup: &str,
        task: &RepositoryTask,
    ) -> Result<(), Refusal> {
        if let Some(job) = self.restore_from(backup) {
            return Err(Refusal::Invalid(format!(
                "job {job} is restoring from backup {backup:.8}: wait for it, or run domain-ctl cancel job {job}"
            )));
        }
        // Removing a volume writes a new backup, which would bring back the volumes that another job deletes meanwhile.
        let rewrites = |it: &RepositoryTask| matches!(it, RepositoryTask::ForgetVolume { .. });
        let collides = |other: &RepositoryTask| {
            other != task
                && other.deleted_backup() == Some(backup)
                && (rewrites(other) || rewrites(task))
        };
        match self
            .jobs
            .in_repository(name)
            .find(|it| collides(&it.2.task))
        {
            Some((job, ..)) => Err(Refusal::Conflict(format!(
                "job {job} is deleting from backup {backup:.8}: wait for it, and try again"
            ))),
            None => Ok(()),
        }
    }

    /// Returns the job, and the text for the audit trail.
    pub(super) fn begin_repository_job(
        &mut self,
        name: &str,
        task: RepositoryTask,
        title: String,
        cause: &Cause,
    ) -> (JobId, String) {
        let kind = JobKind::Repository(Box::new(RepositoryJob {
            repository: name.to_owned(),
            task,
            tried: Vec::new(),
            note: String::new(),
        }));
        let what = self.begin_job(kind, title, JobStage::Queued, cause);
        (JobId(self.jobs.last_id), what)
    }

    fn worked_job(&self, (id, fence): (JobId, u64)) -> Result<&RepositoryJob, Refusal> {
        let job = self.fenced_job(id, fence)?;
        let found = job.repository_job().filter(|_| job.worker.is_some());
        found.ok_or_else(|| Refusal::Invalid(format!("job {id} has no worker in a repository")))
    }

    pub(in crate::apply) fn finish_task(
        &mut self,
        (id, fence): (JobId, u64),
        result: &TaskResult,
        findings: &TaskFindings,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        let job = self.worked_job((id, fence))?.clone();
        let points = result
            .missing
            .values()
            .filter_map(|(_, left)| left.as_ref());
        let mut ids = points
            .chain(findings.found.values())
            .map(|it| &it.id)
            .chain(&result.backup);
        let is_ready = job.backup().map(|it| it.is_ready());
        if ids.any(|it| it.len() != BACKUP_ID_BYTES)
            || is_ready != result.backup.as_ref().map(|_| true)
        {
            return Err(Refusal::Invalid(format!(
                "this is not a result of job {id}"
            )));
        }
        let (name, mut news) = (job.repository.as_str(), String::new());
        if let (Some(task), Some(backup)) = (job.backup(), &result.backup) {
            let mut task = task.clone();
            task.volumes.retain(|it| !findings.left_out.contains(it));
            self.note_backup(&mut news, name, &task, backup);
        }
        self.note_lost_backups(name, result, findings);
        self.note_missing_backups(&mut news, name, &result.missing);
        if let (RepositoryTask::Check { .. }, Some(record)) =
            (&job.task, self.repositories.get_mut(name))
        {
            record.checked = Some(RepositoryCheck {
                at_ms: cause.at_ms,
                damage: result.failure.as_deref().map(cut),
            });
        }
        if let RepositoryTask::TakeOver { set, .. } = &job.task
            && let Some(schedule) = self.schedules.get_mut(set)
        {
            schedule.has_adopted_set |= schedule.plan.repository() == Some(name);
        }
        self.jobs.edit_in_repository(id, |job| {
            job.note = cut(&result.summary);
            if let RepositoryTask::Backup(task) = &mut job.task {
                task.backup.clone_from(&result.backup);
            }
        });
        let outcome = (result.failure.clone()).map_or(JobOutcome::Succeeded, JobOutcome::Failed);
        let end = self.end_job(id, outcome, cause.at_ms);
        if findings.is_postponed {
            let incident = self.incident(&result.summary, cause.at_ms);
            self.edit_health(name, |it| it.failed_prune = Some(incident));
        }
        if result.has_forgotten {
            self.prune_if_due(&mut news, name, cause);
        }
        // A schedule has its own list of runs, which would push all else out of the audit trail.
        Ok(match job.backup().is_some_and(|it| it.schedule.is_some()) {
            true if news.is_empty() && findings.left_out.is_empty() => Outcome::done(true),
            _ => Outcome::Audited(
                Answer::Done,
                format!("{end}: {}{news}", cut(&result.summary)),
            ),
        })
    }

    fn prune_if_due(&mut self, news: &mut String, name: &str, cause: &Cause) {
        let last_ms = (self.repositories.get(name)).map(|it| it.pruned_ms.unwrap_or(it.created_ms));
        if last_ms.is_some_and(|it| cause.at_ms.abs_diff(it) >= PRUNE_EVERY_MS)
            && let Ok(Outcome::Audited(_, what)) =
                self.begin_task(name, &RepositoryTask::Prune, cause)
        {
            news.push_str(&format!("; {what}"));
        }
    }

    pub(in crate::apply) fn give_up_task(
        &mut self,
        (id, fence): (JobId, u64),
        why: &str,
        is_final: bool,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let attempts = self.worked_job((id, fence))?.tried.len() + 1;
        if is_final || attempts >= RepositoryJob::ATTEMPTS_MAX {
            let what = self.end_job(id, JobOutcome::Failed(why.to_owned()), at_ms);
            return Ok(Outcome::Audited(Answer::Done, what));
        }
        let mut worker = None;
        self.jobs.edit(id, |job| {
            worker = job.worker.take();
            (job.stage, job.fence) = (JobStage::Queued, job.fence.saturating_add(1));
        });
        self.jobs.edit_in_repository(id, |job| {
            job.tried.extend(worker);
            job.note = cut(why);
        });
        Ok(Outcome::done(true))
    }
}

impl RepositoryTask {
    /// In [`RepositoryTask::Forget`], this id means all backups whose files are missing. A worker of version 0.3 finds nothing to delete.
    pub const MISSING_BACKUPS: &str =
        "0000000000000000000000000000000000000000000000000000000000000000";
}

impl ClientFiles {
    pub(in crate::apply) fn check(&self) -> Result<(), Refusal> {
        if !(1..=STAGED_ID_BYTES_MAX).contains(&self.id.len()) {
            return Err(Refusal::Invalid(
                "this is not an ID of staged files: give the one that their last part returned"
                    .to_owned(),
            ));
        }
        self.set
            .as_ref()
            .map_or(Ok(()), |(set, writer)| check_set(set, Some(writer)))
    }
}

/// The slash keeps clients' sets apart from those of schedules.
fn check_set(set: &str, writer: Option<&str>) -> Result<(), Refusal> {
    let is_name = |it: &str| {
        !it.is_empty()
            && it
                .bytes()
                .all(|it| it.is_ascii_alphanumeric() || b"._-".contains(&it))
    };
    match (set.split_once('/'), writer) {
        (None, None) => check_name("schedule", set),
        (Some((namespace, name)), Some(writer))
            if is_name(namespace) && is_name(name) && set.len() <= SET_BYTES_MAX =>
        {
            check_writer(writer)
        }
        _ => Err(Refusal::Invalid(format!(
            "a client's backup set needs a writer, and a name like NAMESPACE/NAME of at most {SET_BYTES_MAX} letters, digits and . _ -"
        ))),
    }
}

fn check_writer(writer: &str) -> Result<(), Refusal> {
    match (1..=WRITER_BYTES_MAX).contains(&writer.len()) && !writer.contains(char::is_control) {
        true => Ok(()),
        false => Err(Refusal::Invalid(format!(
            "a backup set's writer has 1 to {WRITER_BYTES_MAX} bytes, without control characters"
        ))),
    }
}
