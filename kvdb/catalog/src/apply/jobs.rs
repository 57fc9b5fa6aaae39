//! The life of a job (decision 62).
//!
//! ```text
//!   begin ──▶ running ──────────────── End ──▶ succeeded or failed
//!              │  ▲ Advance
//!              └─ Cancel ──▶ undoing ── End ──▶ cancelled or failed
//! ```
//! Other commands can end a job too: [`Catalog::follow_jobs`] runs after each change. The kinds are in `evacuations`, `exports`, `flattening`, `restores`, `intakes`, `repositories`, `backups` and `drills`.

mod backups;
mod drills;
mod evacuations;
mod exports;
mod flattening;
mod intakes;
mod purposes;
mod repositories;
mod repository_health;
mod restores;

use super::{Outcome, cut};
use crate::answer::{Answer, Refusal};
use crate::command::{
    Cause, ClusterCommand, Command, DomainCommand, JobCommand, Request, SnapshotCommand,
    VolumeCommand,
};
use crate::level::Level;
use crate::record::{
    Catalog, JobEnd, JobId, JobKind, JobOutcome, JobRecord, JobStage, Jobs, Purpose,
};
use isthmus_engine::NodeId;
use std::sync::Arc;

impl Catalog {
    /// The running job with this fencing number.
    ///
    /// # Errors
    /// If the job is unknown or has ended, or the number is stale.
    pub fn fenced_job(&self, id: JobId, fence: u64) -> Result<&JobRecord, Refusal> {
        let job = self.running_job(id)?;
        if job.fence != fence {
            let (job, ours, theirs) = (id, job.fence, fence);
            return Err(Refusal::StaleFence { job, ours, theirs });
        }
        Ok(job)
    }

    pub(super) fn on_job(
        &mut self,
        command: &JobCommand,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        let at_ms = cause.at_ms;
        match *command {
            JobCommand::Evacuate { node } => self.begin_evacuation(node, cause),
            JobCommand::Flatten { volume } => self.begin_flatten(volume, cause),
            JobCommand::Export { what, node } => self.begin_export(what, node, cause),
            JobCommand::Receive { ref plan } => {
                for planned in &plan.volumes {
                    if let crate::Destination::Existing(id) = planned.destination {
                        self.check_not_standby(id)?;
                    }
                }
                self.begin_intake(plan, cause)
            }
            JobCommand::Received {
                job,
                fence,
                ref step,
            } => self.advance_intake((job, fence), step, at_ms),
            JobCommand::Advance {
                job,
                fence,
                stage,
                worker,
                is_blocked,
            } => self.advance_job((job, fence), stage, worker, is_blocked, at_ms),
            JobCommand::Move {
                job,
                fence,
                volume,
                bytes,
                step,
            } => self.move_replica((job, fence), volume, bytes, step, at_ms),
            JobCommand::End {
                job,
                fence,
                ref failure,
            } => self.finish_job((job, fence), failure.as_deref(), at_ms),
            JobCommand::Cancel { job } => self.cancel_job(job, cause),
        }
    }

    /// Begins and ends the jobs that a change has affected. Returns the change's text for the audit trail, with these added.
    pub(super) fn follow_jobs(
        &mut self,
        request: &Request,
        what: Option<String>,
    ) -> Option<String> {
        if self.level < Level::THIRD {
            return what;
        }
        let is_forced = matches!(
            request.command,
            Command::Cluster(ClusterCommand::ForceGeneration { .. })
        );
        if is_forced {
            self.jobs.last_id = self.jobs.last_id.saturating_add(Catalog::IDS_PASSED_OVER);
            self.release_all_export_holds();
        }
        let mut news = self.follow_running_jobs(is_forced, request.cause.at_ms);
        if is_forced {
            self.release_orphaned_bases(&mut String::new());
        }
        let restored = match &request.command {
            Command::Snapshot(SnapshotCommand::Restore { volume, .. })
            | Command::Volume(VolumeCommand::Undelete { volume, .. }) => vec![*volume],
            Command::Snapshot(SnapshotCommand::RestoreGroup { volumes, .. }) => {
                volumes.iter().copied().collect()
            }
            // An accepted loss may resume restores.
            Command::Domain(DomainCommand::Deactivate { .. })
            | Command::Cluster(ClusterCommand::RaiseLevel { .. }) => {
                self.volumes.keys().copied().collect()
            }
            _ => Vec::new(),
        };
        for volume in restored {
            news.extend(self.begin_restore_job(volume, &request.cause));
        }
        if news.is_empty() {
            return what;
        }
        let news = news.join("; ");
        let Some(what) = what else {
            return Some(news);
        };
        // A long text must not push the jobs out of the record.
        let room = Catalog::TEXT_BYTES_MAX - news.len().min(Catalog::TEXT_BYTES_MAX / 4) - 2;
        let kept = what.char_indices().take_while(|(at, _)| *at < room);
        Some(format!(
            "{}; {news}",
            String::from_iter(kept.map(|it| it.1))
        ))
    }

    /// Ends those that are over. Returns the texts for the audit trail.
    pub(super) fn follow_running_jobs(&mut self, is_forced: bool, at_ms: u64) -> Vec<String> {
        let mut news = Vec::new();
        for (id, job) in self.jobs.running.clone() {
            let outcome = match &job.kind {
                JobKind::Export(_) => {
                    is_forced.then(|| JobOutcome::Failed("a generation was forced".to_owned()))
                }
                JobKind::Evacuation(it) => self.follow_evacuation(id, &job, it, is_forced),
                JobKind::Drill(it) => self.drill_outcome(it, is_forced),
                JobKind::Flatten { volume } => self.flatten_outcome(*volume, is_forced),
                JobKind::Restore {
                    intake: Some(_), ..
                } => self.follow_intake(id, is_forced, at_ms),
                JobKind::Restore {
                    volumes, since_ms, ..
                } => self.follow_restore(&job, volumes, *since_ms),
                JobKind::Repository(it) => self.follow_repository_job((id, it), is_forced, at_ms),
            };
            let Some(outcome) = outcome else { continue };
            let what = self.end_job(id, outcome, at_ms);
            match self.end_transfer(id, at_ms) {
                true => _ = self.jobs.ended.pop_back(),
                false => news.push(what),
            }
        }
        news
    }

    pub(super) fn check_room_for_job(&self) -> Result<(), Refusal> {
        if self.jobs.running.len() < Jobs::RUNNING_MAX {
            return Ok(());
        }
        Err(Refusal::Invalid(format!(
            "{} jobs are running, which is the limit: wait for one or cancel one, see domain-ctl get jobs",
            Jobs::RUNNING_MAX
        )))
    }

    fn running_job(&self, id: JobId) -> Result<&JobRecord, Refusal> {
        let job = self.jobs.get(id).ok_or(Refusal::UnknownJob(id))?;
        match &job.end {
            None => Ok(job),
            Some(end) => Err(Refusal::JobEnded(id, end.outcome.to_string())),
        }
    }

    /// Returns the text for the audit trail.
    fn begin_job(
        &mut self,
        kind: JobKind,
        title: String,
        stage: JobStage,
        cause: &Cause,
    ) -> String {
        self.jobs.last_id = self.jobs.last_id.saturating_add(1);
        let id = JobId(self.jobs.last_id);
        let what = format!("job {id} ({title}) began");
        let job = JobRecord {
            kind,
            title,
            stage,
            worker: None,
            fence: 1,
            who: cut(&cause.who),
            why: cut(&cause.why),
            owner: None,
            begun_ms: cause.at_ms,
            cancelled_by: None,
            blocked_since_ms: None,
            end: None,
        };
        self.jobs.running.insert(id, Arc::new(job));
        what
    }

    fn advance_job(
        &mut self,
        (id, fence): (JobId, u64),
        stage: JobStage,
        worker: Option<NodeId>,
        is_blocked: bool,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let job = self.fenced_job(id, fence)?;
        if !job.stages().contains(&stage) {
            return Err(Refusal::Invalid(format!(
                "job {id} has no stage {stage:?} now"
            )));
        }
        if let Some(node) = worker.filter(|node| !self.nodes.contains_key(node)) {
            return Err(Refusal::UnknownNode(node));
        }
        let news = match (job.blocked_since_ms.is_some(), is_blocked) {
            (false, true) => Some("is blocked".to_owned()),
            (true, false) => Some(format!("continues: {stage}")),
            _ if job.drill().is_some() => None,
            _ if job.repository_job().is_some() || job.protection().is_some() => None,
            _ => (job.stage != stage).then(|| format!("is now {stage}")),
        };
        let what = news.map(|news| format!("job {id} ({}) {news}", job.title));
        let (has_new_worker, has_new_stage) = (job.worker != worker, job.stage != stage);
        self.jobs.edit(id, |job| {
            (job.stage, job.worker) = (stage, worker);
            job.fence = job.fence.saturating_add(u64::from(has_new_worker));
            job.blocked_since_ms = is_blocked.then(|| job.blocked_since_ms.unwrap_or(at_ms));
        });
        Ok(match what {
            Some(what) => Outcome::Audited(Answer::Done, what),
            None => Outcome::done(has_new_worker || has_new_stage),
        })
    }

    fn finish_job(
        &mut self,
        (id, fence): (JobId, u64),
        failure: Option<&str>,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let job = self.fenced_job(id, fence)?;
        let outcome = match (&job.kind, failure) {
            (
                JobKind::Restore {
                    intake: Some(_), ..
                },
                Some(why),
            ) => return Ok(self.fail_intake(id, why)),
            (JobKind::Restore { .. }, _) => {
                let why = format!("job {id} ends only with its volume's restore");
                return Err(Refusal::Invalid(why));
            }
            (JobKind::Repository(_) | JobKind::Drill(_), _) => {
                return Err(Refusal::Invalid(format!("job {id} is ended by its worker")));
            }
            (JobKind::Export(_), why) => why.map_or(JobOutcome::Succeeded, |it| {
                JobOutcome::Failed(it.to_owned())
            }),
            (JobKind::Evacuation(_), Some(why)) => JobOutcome::Failed(why.to_owned()),
            (JobKind::Evacuation(it), None) => {
                let outcome = self.finish_evacuation(it.node, completed(job))?;
                if self.take_next_source(id) {
                    return Ok(Outcome::done(true));
                }
                outcome
            }
            (JobKind::Flatten { .. }, Some(why)) => JobOutcome::Failed(why.to_owned()),
            (&JobKind::Flatten { volume }, None) => return self.finish_flatten(id, volume, at_ms),
        };
        let what = self.end_job(id, outcome, at_ms);
        Ok(Outcome::Audited(Answer::Done, what))
    }

    fn cancel_job(&mut self, id: JobId, cause: &Cause) -> Result<Outcome, Refusal> {
        let job = self.jobs.get(id).ok_or(Refusal::UnknownJob(id))?;
        let is_repeat = match &job.end {
            None => job.cancelled_by.is_some(),
            Some(end) => end.outcome == JobOutcome::Cancelled,
        };
        if is_repeat {
            return Ok(Outcome::done(false));
        }
        let job = self.running_job(id)?;
        let mut what = format!("cancels job {id} ({})", job.title);
        let undone = match job.kind {
            JobKind::Export(_) => true,
            JobKind::Evacuation(ref it) => {
                let spared = (it.purpose == Purpose::Rebuild).then_some(it.node);
                self.upkeep.spared.extend(spared);
                false
            }
            JobKind::Restore {
                intake: Some(_), ..
            } => self.cancel_intake(id, cause.at_ms),
            JobKind::Flatten { .. } | JobKind::Repository(_) | JobKind::Drill(_) => true,
            JobKind::Restore { .. } => self.cancel_restore(&job.clone()),
        };
        self.jobs.edit(id, |job| {
            job.cancelled_by = Some(cut(&cause.who));
            job.stage = job.stages()[0];
            job.fence = job.fence.saturating_add(1);
            job.blocked_since_ms = None;
            if !undone {
                what.push_str(&format!("; it is now {}", job.stage));
            }
        });
        if undone {
            let end = self.end_job(id, JobOutcome::Cancelled, cause.at_ms);
            what.push_str(&format!("; {end}"));
            self.end_transfer(id, cause.at_ms);
        }
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// Returns the text for the audit trail.
    fn end_job(&mut self, id: JobId, outcome: JobOutcome, at_ms: u64) -> String {
        self.release_export_holds(id);
        let outcome = match outcome {
            JobOutcome::Failed(why) => JobOutcome::Failed(cut(&why)),
            outcome => outcome,
        };
        let mut what = String::new();
        self.jobs.edit(id, |job| {
            what = format!("job {id} ({}) {outcome}", job.title);
            job.blocked_since_ms = None;
            job.end = Some(JobEnd { at_ms, outcome });
        });
        self.jobs.retire(id);
        self.end_backup(&mut what, id);
        self.end_drill(id);
        self.note_upkeep(id);
        what
    }
}

/// The outcome of a job that has no work left.
fn completed(job: &JobRecord) -> JobOutcome {
    match job.cancelled_by {
        None => JobOutcome::Succeeded,
        Some(_) => JobOutcome::Cancelled,
    }
}
