//! Whatever a job finds out about a repository changes the cluster's claims about its backups (I20). All of this needs level 4.
//!
//! ```text
//!   a job meets damage ──▶ suspicion ──▶ a later check ──▶ its verdict, and the volumes whose newest backups are lost
//! ```

use crate::answer::{Answer, Refusal};
use crate::apply::{Outcome, cut};
use crate::command::{Cause, TaskFindings, TaskResult};
use crate::level::Level;
use crate::record::{
    Catalog, Incident, JobId, JobOutcome, JobRecord, RepositoryHealth, RepositoryRecord,
    RepositoryTask,
};
use std::collections::BTreeSet;

/// The user name of automatic checks. No user's name has a space.
const CHECKER: &str = "the check schedule";
/// Lets a mirror catch up, or an operator put a file back.
const SUSPICION_DELAY_MS: u64 = 60_000;
/// The least time between a check and an extra one.
const RETRY_DELAY_MS: u64 = 3_600_000;
/// Holds a folder and an id.
const MARK_BYTES_MAX: usize = 128;
pub(super) const FULL_CHECK: RepositoryTask = RepositoryTask::Check {
    read_per_mille: 1000,
};

impl RepositoryRecord {
    /// The damage that a job or the last check has found, for people.
    #[must_use]
    pub fn damage(&self) -> Option<&str> {
        let checked = self.checked.as_ref().and_then(|it| it.damage.as_deref());
        checked.or(self.health.suspicion.as_ref().map(|it| it.text.as_str()))
    }
}

impl JobRecord {
    /// Whether the cluster has begun it, to check a repository.
    #[must_use]
    pub fn is_automatic_check(&self) -> bool {
        self.who == CHECKER
    }
}

impl Catalog {
    /// When the repository's next automatic check is due; none while a check runs.
    #[must_use]
    pub fn check_due_ms(&self, name: &str) -> Option<u64> {
        let record = self.repositories.get(name)?;
        let health = &record.health;
        let is_running = self
            .jobs
            .in_repository(name)
            .any(|it| matches!(it.2.task, RepositoryTask::Check { .. }));
        if is_running || health.checks.every_seconds == 0 || self.level < Level::FOURTH {
            return None;
        }
        let last_ms = record
            .checked
            .as_ref()
            .map_or(record.created_ms, |it| it.at_ms)
            .max(health.check_ended_ms);
        let retry_ms = health.check_ended_ms.saturating_add(RETRY_DELAY_MS);
        let incidents = health.suspicion.iter().chain(&health.failed_check);
        let extra = incidents.map(|it| it.at_ms.saturating_add(SUSPICION_DELAY_MS).max(retry_ms));
        Some(extra.fold(
            last_ms.saturating_add(health.checks.every_seconds.saturating_mul(1000)),
            u64::min,
        ))
    }

    pub(in crate::apply) fn check_if_due(
        &mut self,
        name: &str,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        if self.check_due_ms(name).is_none_or(|it| it > cause.at_ms) {
            return Ok(Outcome::done(false));
        }
        let read_per_mille = self
            .repository(name)?
            .health
            .checks
            .read_per_mille
            .min(1000);
        let cause = Cause {
            who: CHECKER.to_owned(),
            ..cause.clone()
        };
        self.begin_task(name, &RepositoryTask::Check { read_per_mille }, &cause)
    }

    pub(in crate::apply) fn cancel_automatic_checks(&mut self, name: &str, at_ms: u64) {
        let checks = self
            .jobs
            .in_repository(name)
            .filter(|it| it.1.is_automatic_check());
        for id in Vec::from_iter(checks.map(|it| it.0)) {
            self.jobs
                .edit(id, |it| it.cancelled_by = Some(CHECKER.to_owned()));
            self.end_job(id, JobOutcome::Cancelled, at_ms);
        }
    }

    pub(in crate::apply) fn suspect(&mut self, job: JobId, damage: &str, at_ms: u64) -> Outcome {
        let name = self.jobs.get(job).and_then(JobRecord::repository);
        let name = name.unwrap_or_default().to_owned();
        self.note_suspicion(&name, &format!("job {job}"), damage, at_ms)
    }

    /// The level has risen to 4. The next check of each damaged repository reads all data.
    pub(in crate::apply) fn doubt_earlier_marks(&mut self) {
        for (name, record) in self.repositories.clone() {
            if record.damage().is_some() {
                let mark = RepositoryHealth::EARLIER_MARKS.to_owned();
                self.edit_health(&name, |it| _ = it.unwritten_marks.insert(mark));
            }
        }
    }

    pub(in crate::apply) fn note_unwritten_marks(
        &mut self,
        job: JobId,
        added: &BTreeSet<String>,
        removed: &BTreeSet<String>,
    ) -> Outcome {
        let Some(job) = self.jobs.get(job) else {
            return Outcome::done(false);
        };
        let has_read_all = job.repository_job().is_some_and(|it| it.task == FULL_CHECK);
        let name = job.repository().unwrap_or_default().to_owned();
        self.edit_health(&name, |health| {
            // Only a check of all data finds the damage whose marks were dropped.
            if has_read_all || !health.may_lack_marks() {
                for mark in removed {
                    health.unwritten_marks.remove(mark);
                }
            }
            for mark in added.iter().filter(|it| it.len() <= MARK_BYTES_MAX) {
                if health.unwritten_marks.len() < RepositoryHealth::UNWRITTEN_MARKS_MAX {
                    health.unwritten_marks.insert(mark.clone());
                }
            }
        });
        Outcome::done(true)
    }

    pub(in crate::apply) fn note_suspicion(
        &mut self,
        name: &str,
        finder: &str,
        damage: &str,
        at_ms: u64,
    ) -> Outcome {
        let Some(record) = self.repositories.get(name) else {
            return Outcome::done(false);
        };
        let known = record.health.suspicion.as_ref();
        if known.is_some_and(|it| it.text == cut(damage)) {
            return Outcome::done(false);
        }
        // More news must not put the check off.
        let incident = self.incident(damage, known.map_or(at_ms, |it| it.at_ms));
        self.edit_health(name, |it| it.suspicion = Some(incident));
        Outcome::Audited(
            Answer::Done,
            cut(&format!(
                "{finder} found damage in repository {name}: {damage}"
            )),
        )
    }

    /// To be called before the missing backups are replaced by older ones.
    pub(super) fn note_lost_backups(
        &mut self,
        name: &str,
        result: &TaskResult,
        findings: &TaskFindings,
    ) {
        for (volume, (id, left)) in &result.missing {
            let newest = self
                .repositories
                .get(name)
                .and_then(|it| it.volumes.get(volume)?.newest.as_ref());
            // A backup that was rewritten has a new id, and the same time.
            let lost = newest.filter(|it| {
                it.id == *id && left.as_ref().is_none_or(|left| left.at_ms < it.at_ms)
            });
            if let Some(at_ms) = lost
                .map(|it| it.at_ms)
                .filter(|_| !self.is_deleting_backup(id))
            {
                self.edit_health(name, |it| _ = it.lost.entry(*volume).or_insert(at_ms));
            }
        }
        for (volume, point) in &findings.found {
            let mut lost = None;
            self.edit_health(name, |it| lost = it.lost.remove(volume));
            if lost.is_some() {
                self.edit_backups(name, &[*volume], |it| it.newest = Some(point.clone()));
            }
        }
    }

    /// Whether a recent job was to delete the backup with this id. It may have done so even if it has failed.
    #[must_use]
    pub fn is_deleting_backup(&self, id: &str) -> bool {
        let mut jobs = self.jobs.iter().filter_map(|(_, it)| it.repository_job());
        jobs.any(|it| it.task.deleted_backup() == Some(id))
    }

    /// Records the end of a check or a prune.
    pub(super) fn note_upkeep(&mut self, id: JobId) {
        let ended = self
            .jobs
            .get(id)
            .and_then(|it| Some((it.repository_job()?.clone(), it.end.clone()?)));
        let Some((job, end)) = ended else { return };
        let failure = match &end.outcome {
            JobOutcome::Failed(why) => Some(self.incident(why, end.at_ms)),
            JobOutcome::Succeeded | JobOutcome::Cancelled => None,
        };
        let checked = self
            .repositories
            .get(&job.repository)
            .and_then(|it| it.checked.as_ref());
        let has_verdict = checked.is_some_and(|it| it.at_ms == end.at_ms);
        self.edit_health(&job.repository, |it| match job.task {
            RepositoryTask::Check { .. } => {
                it.check_ended_ms = end.at_ms;
                it.failed_check = failure.or(it.failed_check.take()).filter(|_| !has_verdict);
                it.suspicion.take_if(|it| has_verdict && it.last_job < id.0);
            }
            RepositoryTask::Prune if end.outcome != JobOutcome::Cancelled => {
                it.failed_prune = failure
            }
            _ => {}
        });
    }

    pub(in crate::apply) fn edit_health(
        &mut self,
        name: &str,
        change: impl FnOnce(&mut RepositoryHealth),
    ) {
        if self.level >= Level::FOURTH
            && let Some(record) = self.repositories.get_mut(name)
        {
            change(&mut record.health);
        }
    }

    pub(super) fn incident(&self, text: &str, at_ms: u64) -> Incident {
        Incident {
            at_ms,
            last_job: self.jobs.last_id,
            text: cut(text),
        }
    }
}
