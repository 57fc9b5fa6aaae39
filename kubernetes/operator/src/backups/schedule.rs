//! One ApplicationBackupSchedule. Each check notes how its run has ended, applies the retention, and starts the run that is due.
//!
//! A run is listed as `Pending` before its backup is created, so a killed operator neither loses one nor starts two.

use super::admission::{self, Obstacle};
use super::{location, names, retention, sets};
use crate::events::{self, Severity};
use crate::names::check_name;
use crate::schedules::{policy_named, runs};
use crate::site::{Site, namespace_of};
use crate::workers::{Complaint, RETRY_AFTER, Watched, subject};
use isthmus_resources::backup::{Disposal, Outcome, POLICY_TYPE, SCHEDULE_NAME};
use isthmus_resources::backup_schedule::{SchedulePhase as Phase, TAKE_OVER, Takeover};
use isthmus_resources::cluster::{edit, edit_status, word};
use isthmus_resources::kind::Kind;
use isthmus_resources::migration::{MigrationStage, MigrationState as State};
use isthmus_resources::policy::Pace;
use isthmus_resources::schedule::Run;
use isthmus_resources::{
    ApplicationBackup, ApplicationBackupSchedule as Schedule, Error, marks, times,
};
use kube::api::PostParams;
use kube::{Api, Resource, ResourceExt};
use std::sync::Arc;

/// A backup is late when it is overdue by the policy's interval, within these bounds.
const GRACE_SECONDS_MIN: i64 = 300;
const GRACE_SECONDS_MAX: i64 = 3600;

struct Worker {
    site: Arc<Site>,
    schedules: Api<Schedule>,
    backups: Api<ApplicationBackup>,
    /// The newest version seen.
    schedule: Schedule,
    /// The paces whose retention has been applied since the last run.
    retained: Vec<Pace>,
    /// Why that failed. A store that refuses deletions must not stop further backups.
    warning: String,
    /// The answer to the last request for a takeover.
    takeover: Option<Takeover>,
}

/// Looks after one schedule for as long as it exists.
pub async fn keep(site: Arc<Site>, mut watched: Watched<Schedule>) {
    let (schedule, mut complaint) = (watched.latest(), Complaint::default());
    let mut worker = Worker {
        schedules: site.cluster.within(&namespace_of(&schedule)),
        backups: site.cluster.within(&namespace_of(&schedule)),
        takeover: schedule.status.takeover.clone(),
        site,
        schedule,
        retained: Vec::new(),
        warning: String::new(),
    };
    while watched.latest().metadata.deletion_timestamp.is_none() {
        let (phase, reason) = match worker.check().await {
            Ok(health) => health,
            Err(Obstacle::Phase(phase, reason)) => (phase, reason),
            Err(Obstacle::Error(error)) => (Phase::Failed, error.to_string()),
        };
        complaint.note(
            &subject(&worker.schedule),
            worker.report(phase, &reason).await,
        );
        // Our own write wakes this up, too. A trouble whose text varies must not make it spin.
        if phase == Phase::Failed {
            tokio::time::sleep(RETRY_AFTER).await;
        }
        watched
            .changed_within(worker.site.options.check_interval)
            .await;
    }
}

impl Worker {
    async fn check(&mut self) -> Result<(Phase, String), Obstacle> {
        let (name, mut request) = (self.schedule.name_any(), None);
        // The request is used up first, so that a cluster which returns after an outage does not repeat it.
        self.schedule = edit(&self.schedules, &name, |it| {
            let own = format!("{}/", it.uid().unwrap_or_default());
            request = marks::get(it, TAKE_OVER)
                .and_then(|it| it.strip_prefix(&own))
                .map(str::to_owned);
            marks::remove(it, TAKE_OVER);
        })
        .await?;
        let admitted = self.admit(request.is_some()).await;
        if let Some(request) = request {
            let succeeded = admitted.is_ok();
            self.takeover = Some(Takeover { request, succeeded });
        }
        self.follow(admitted.is_ok()).await?;
        let (repository, paces) = admitted?;
        if self.unfinished().is_none() && self.retained != paces {
            let applied = retention::apply(&self.site, &self.schedule, &repository, &paces).await;
            if !matches!(applied, Ok(false)) {
                self.retained.clone_from(&paces);
            }
            let warning = applied
                .err()
                .map(|it| format!("old backups were not deleted: {it}"));
            self.warning = warning.unwrap_or_default();
        }
        // This write causes the next check, which creates the backup.
        self.schedule = edit_status(&self.schedules, &name, |it| {
            runs::add_due(&name, &mut it.status.items, &paces)
        })
        .await?;
        Ok(self.health(&paces).await?)
    }

    /// Returns the repository and the paces, if the schedule may run.
    async fn admit(&self, takes_over: bool) -> Result<(String, Vec<Pace>), Obstacle> {
        let (site, schedule, spec) = (&self.site, &self.schedule, &self.schedule.spec);
        let (namespace, name) = (namespace_of(schedule), schedule.name_any());
        if spec.suspend {
            return Err(Obstacle::Phase(Phase::Paused, "it is suspended".to_owned()));
        }
        let validated = async {
            admission::check_spec(site, &namespace, &spec.template.spec)?;
            check_name("schedulePolicyName", &spec.schedule_policy_name)?;
            policy_named(site, &namespace, &spec.schedule_policy_name).await
        };
        let (_, paces) = validated.await.map_err(|error| match error.is_passing() {
            true => Obstacle::Error(error),
            false => Obstacle::Phase(Phase::FailedValidation, error.to_string()),
        })?;
        admission::check_domain(site)?;
        admission::check_restores(site, &namespace, &name).await?;
        let repository =
            location::open(site, &namespace, &spec.template.spec.backup_location).await?;
        if takes_over {
            sets::take_over(
                site,
                &repository,
                &sets::name(&namespace, &name),
                &names::owner(schedule),
            )
            .await?;
            let text = "This cluster writes the schedule's backups now";
            events::record(&site.cluster, schedule, Severity::Normal, "TakenOver", text).await;
        }
        admission::check_writer(site, &repository, &namespace, &name).await?;
        Ok((repository, paces))
    }

    /// The run that is under way, with its policy type.
    fn unfinished(&self) -> Option<(String, Run)> {
        self.schedule.status.items.iter().find_map(|(key, runs)| {
            Some((
                key.clone(),
                runs.iter().find(|it| !it.status.is_over())?.clone(),
            ))
        })
    }

    /// Brings that run up to date. A pending one that may not start is withdrawn, and so is due again.
    async fn follow(&mut self, may_start: bool) -> Result<(), Error> {
        let Some((key, mut run)) = self.unfinished() else {
            return Ok(());
        };
        (run.status, run.finish_timestamp) = match self.backup(&run).await? {
            Some(ApplicationBackup { status, .. }) if status.stage == MigrationStage::Final => {
                let state = match status.status {
                    Outcome::Successful => State::Successful,
                    Outcome::PartialSuccess => State::PartialSuccess,
                    _ => State::Failed,
                };
                (state, status.finish_timestamp)
            }
            Some(_) => (State::InProgress, None),
            None if run.status != State::Pending => (State::Failed, Some(times::now())),
            None if may_start => {
                self.create(&key, &run).await?;
                (State::InProgress, None)
            }
            None => (State::Pending, None),
        };
        self.schedule = edit_status(&self.schedules, &self.schedule.name_any(), |it| {
            let runs = it.status.items.entry(key.clone()).or_default();
            runs.retain(|it| it.name != run.name);
            runs.extend((run.status != State::Pending).then(|| run.clone()));
        })
        .await?;
        let ending = match run.status {
            State::Successful => "completed successfully",
            State::PartialSuccess => "is incomplete",
            State::Failed => "failed",
            _ => return Ok(()),
        };
        self.retained.clear();
        let text = format!(
            "Scheduled backup ({}) {ending} for namespace {}",
            run.name,
            namespace_of(&self.schedule)
        );
        let severity = Severity::unless(run.status == State::Successful);
        events::record(
            &self.site.cluster,
            &self.schedule,
            severity,
            &word(run.status),
            &text,
        )
        .await;
        Ok(())
    }

    async fn backup(&self, run: &Run) -> Result<Option<ApplicationBackup>, Error> {
        check_name("each name in status.items", &run.name)?;
        Ok(self.backups.get_opt(&run.name).await?)
    }

    async fn create(&self, policy_type: &str, run: &Run) -> Result<(), Error> {
        let (schedule, mut backup) = (&self.schedule, ApplicationBackup::named(&run.name));
        backup.spec = schedule.spec.template.spec.clone();
        marks::set(&mut backup, SCHEDULE_NAME, schedule.name_any());
        marks::set(&mut backup, POLICY_TYPE, policy_type);
        if schedule.spec.reclaim_policy == Disposal::Delete {
            backup
                .owner_references_mut()
                .extend(schedule.owner_ref(&()));
        }
        self.backups.create(&PostParams::default(), &backup).await?;
        Ok(())
    }

    async fn health(&self, paces: &[Pace]) -> Result<(Phase, String), Error> {
        let runs = self.schedule.status.items.values().flatten();
        let last = runs
            .filter(|it| it.status.is_over())
            .max_by_key(|it| it.finish_timestamp);
        if let Some(run) = last.filter(|it| it.status != State::Successful) {
            let why = self
                .backup(run)
                .await?
                .map_or("it was deleted".to_owned(), |it| it.status.reason);
            return Ok((
                Phase::Failed,
                format!("backup {} ended with {}: {why}", run.name, word(run.status)),
            ));
        }
        let created = self.schedule.creation_timestamp().map(|it| it.0);
        let since = last
            .and_then(|it| it.finish_timestamp)
            .or(created)
            .unwrap_or_default();
        let gap = paces
            .iter()
            .map(|it| it.rhythm.gap_seconds())
            .min()
            .unwrap_or_default();
        let overdue = times::now()
            .duration_since(since)
            .as_secs()
            .saturating_sub(gap);
        if overdue <= gap.clamp(GRACE_SECONDS_MIN, GRACE_SECONDS_MAX) {
            return Ok((Phase::Enabled, self.warning.clone()));
        }
        let next = match self.unfinished() {
            Some((_, run)) => format!("see ApplicationBackup {}", run.name),
            None => "a run was missed, so create an ApplicationBackup or wait for the next run"
                .to_owned(),
        };
        Ok((
            Phase::Late,
            format!("no backup has finished since {since}; {next}"),
        ))
    }

    async fn report(&self, phase: Phase, reason: &str) -> Result<(), Error> {
        let (schedule, mut before) = (&self.schedule, phase);
        let reason = location::redacted(&self.site, &namespace_of(schedule), reason).await;
        edit_status(&self.schedules, &schedule.name_any(), |it| {
            before = std::mem::replace(&mut it.status.phase, phase);
            it.status.reason.clone_from(&reason);
            it.status.takeover.clone_from(&self.takeover);
        })
        .await?;
        if before != phase {
            let severity = Severity::unless(matches!(phase, Phase::Enabled | Phase::Paused));
            let text = if reason.is_empty() {
                "The schedule takes backups"
            } else {
                &reason
            };
            events::record(&self.site.cluster, schedule, severity, &word(phase), text).await;
        }
        Ok(())
    }
}
