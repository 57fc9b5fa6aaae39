//! One ApplicationBackupSchedule. Each check notes how its run has ended, applies the retention, and starts the run that is due.
//!
//! A run is listed as `Pending` before its backup is created, so a killed operator neither loses one nor starts two.

use super::admission::{self, Obstacle};
use super::moves::{self, Activity, TAKEN_FOR, TAKES_BACK_FROM};
use super::retention::{self, Limits};
use super::{location, names, sets, stored, timing};
use crate::controller::{Next, Reconciler};
use crate::events::{self, Severity};
use crate::names::check_name;
use crate::schedules::policy_named;
use crate::schedules::runs::{self, is_late};
use crate::site::{Site, namespace_of};
use crate::workers::RETRY_AFTER;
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
use jiff::Timestamp;
use kube::api::PostParams;
use kube::{Api, Resource, ResourceExt};
use std::sync::Arc;

/// Looks after one schedule.
pub struct Worker {
    site: Arc<Site>,
    schedules: Api<Schedule>,
    backups: Api<ApplicationBackup>,
    /// The newest version seen.
    schedule: Schedule,
    /// The limits that have been applied since the last run.
    retained: Limits,
    /// What that has spared, or why it failed. A store that refuses deletions must not stop further backups.
    warning: String,
    /// The answer to the last request for a takeover.
    takeover: Option<Takeover>,
    /// While the application runs elsewhere: the time of the set's newest complete backup, as last seen.
    newest: Option<Timestamp>,
}

impl Reconciler for Worker {
    type Object = Schedule;

    fn is_idle(&self, schedule: &Schedule) -> bool {
        schedule.metadata.deletion_timestamp.is_some()
    }

    async fn reconcile(&mut self, _: Schedule) -> Result<Next, Error> {
        let (phase, reason) = match self.check().await {
            Ok(health) => health,
            Err(Obstacle::Phase(phase, reason)) => (phase, reason),
            Err(Obstacle::Error(error)) => (Phase::Failed, error.to_string()),
        };
        self.report(phase, &reason).await?;
        let interval = self.site.options.check_interval;
        Ok(match phase {
            // Our own write wakes this up, too. A trouble whose text varies must not make it spin.
            Phase::Failed => Next::Between(RETRY_AFTER, interval),
            _ => Next::within(interval),
        })
    }
}

impl Worker {
    pub fn new(site: Arc<Site>, schedule: &Schedule) -> Worker {
        Worker {
            schedules: site.cluster.within(&namespace_of(schedule)),
            backups: site.cluster.within(&namespace_of(schedule)),
            takeover: schedule.status.takeover.clone(),
            site,
            schedule: schedule.clone(),
            retained: Limits::default(),
            newest: None,
            warning: String::new(),
        }
    }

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
        let (repository, limits) = admitted?;
        if marks::get(&self.schedule, TAKES_BACK_FROM).is_some() {
            let forget = |it: &mut Schedule| marks::remove(it, TAKES_BACK_FROM);
            self.schedule = edit(&self.schedules, &name, forget).await?;
        }
        if self.unfinished().is_none() && self.retained != limits {
            let applied = retention::apply(&self.site, &self.schedule, &repository, &limits).await;
            if !matches!(applied, Ok(None)) {
                self.retained.clone_from(&limits);
            }
            let warning =
                applied.unwrap_or_else(|it| Some(format!("old backups were not deleted: {it}")));
            self.warning = warning.unwrap_or_default();
        }
        // A cron expression's next time depends on the run that has just ended.
        let paces = self.limits().await?.paces;
        // This write causes the next check, which creates the backup.
        self.schedule = edit_status(&self.schedules, &name, |it| {
            runs::add_due(&name, &mut it.status.items, &paces)
        })
        .await?;
        Ok(self.health(&paces).await?)
    }

    async fn limits(&self) -> Result<Limits, Error> {
        let (namespace, spec) = (namespace_of(&self.schedule), &self.schedule.spec);
        let paces = if spec.cron.is_empty() {
            check_name("schedulePolicyName", &spec.schedule_policy_name)?;
            policy_named(&self.site, &namespace, &spec.schedule_policy_name)
                .await?
                .1
        } else if spec.schedule_policy_name.is_empty() {
            let runs = self.schedule.status.items.get("Cron");
            let last = runs.and_then(|it| it.last()?.creation_timestamp);
            vec![timing::cron(&spec.cron, last, times::now())?]
        } else {
            return Err(Error::Refused(
                "cron and schedulePolicyName are both set; remove one".to_owned(),
            ));
        };
        let ttl = timing::ttl(spec)?;
        Ok(Limits { paces, ttl })
    }

    /// Returns the repository and the limits, if the schedule may run.
    async fn admit(&mut self, is_asked_to_take_over: bool) -> Result<(String, Limits), Obstacle> {
        let (site, spec) = (&self.site, &self.schedule.spec);
        let (namespace, name) = (namespace_of(&self.schedule), self.schedule.name_any());
        if spec.suspend {
            return Err(Obstacle::Phase(Phase::Paused, "it is suspended".to_owned()));
        }
        let validated = async {
            admission::check_spec(site, &namespace, &spec.template.spec)?;
            self.limits().await
        };
        let limits = validated.await.map_err(|error| match error.is_passing() {
            true => Obstacle::Error(error),
            false => Obstacle::Phase(Phase::FailedValidation, error.to_string()),
        })?;
        let failover = match moves::activity(site, &self.schedule).await? {
            Activity::Active(failover) => failover,
            Activity::Passive(why) => return Err(self.stand_by(why, &limits.paces).await),
        };
        admission::check_restores(site, &namespace, &name).await?;
        let repository =
            location::open(site, &namespace, &spec.template.spec.backup_location).await?;
        let (schedule, set) = (&self.schedule, sets::name(&namespace, &name));
        let failover = failover.filter(|it| marks::get(schedule, TAKEN_FOR) != Some(it));
        let other = sets::other_writer(site, &repository, &set).await?;
        let takes_over = match &other {
            _ if is_asked_to_take_over || failover.is_some() => true,
            Some(writer) => moves::has_failed_back(site, schedule, writer).await?,
            None => false,
        };
        if !takes_over {
            return other.map_or(Ok((repository, limits)), |it| {
                Err(admission::collision(&it, &namespace, &name))
            });
        }
        sets::take_over(site, &repository, &set, &names::owner(schedule)).await?;
        let text = "This cluster writes the schedule's backups now";
        events::record(&site.cluster, schedule, Severity::Normal, "TakenOver", text).await;
        if let Some(failover) = failover {
            edit(&self.schedules, &name, |it| {
                marks::set(it, TAKEN_FOR, &failover)
            })
            .await?;
        }
        Ok((repository, limits))
    }

    /// While the application runs elsewhere, the repository shows whether anybody backs it up.
    async fn stand_by(&mut self, why: String, paces: &[Pace]) -> Obstacle {
        let (site, schedule) = (&self.site, &self.schedule);
        let own = schedule
            .status
            .last_success()
            .and_then(|it| it.finish_timestamp);
        let mut since = own
            .max(self.newest)
            .or(schedule.creation_timestamp().map(|it| it.0));
        if is_late(since.unwrap_or_default(), paces) {
            let namespace = namespace_of(schedule);
            let listed = async {
                let location = &schedule.spec.template.spec.backup_location;
                let repository = location::open(site, &namespace, location).await?;
                stored::of_set(
                    site,
                    &repository,
                    &sets::name(&namespace, &schedule.name_any()),
                )
                .await
            };
            // An inactive site may not reach the repository, and then knows of no backup.
            let listed = listed.await.unwrap_or_default();
            self.newest = listed
                .iter()
                .rfind(|it| !it.is_partial)
                .map(stored::Stored::time);
            since = since.max(self.newest);
        }
        match since.filter(|it| is_late(*it, paces)) {
            Some(since) => Obstacle::Phase(
                Phase::Late,
                format!("{why}, and no other cluster is known to have backed it up since {since}"),
            ),
            None => Obstacle::Phase(Phase::Paused, why),
        }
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
        self.retained = Limits::default();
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
        if !is_late(since, paces) {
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
