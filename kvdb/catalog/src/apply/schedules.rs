//! Schedules: what is planned, how far time is settled, and what came of each run (decision 53).

use super::snapshots::Taker;
use super::{Outcome, check_name, cut};
use crate::answer::{Answer, Refusal};
use crate::command::{Cause, DueRun};
use crate::level::Level;
use crate::record::{
    BackupTask, Catalog, Pace, Run, RunState, ScheduleAction, SchedulePlan, ScheduleRecord,
    SnapshotRecord, Subjects,
};
use isthmus_engine::{SnapshotId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::{BTreeSet, VecDeque};

impl Catalog {
    pub(super) fn create_schedule(
        &mut self,
        name: &str,
        (plan, space_bytes_max, rate_max): (&SchedulePlan, Option<u64>, Option<u64>),
        replaces: bool,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        check_name("schedule", name)?;
        if name.len() > Catalog::SCHEDULE_NAME_BYTES_MAX {
            return Err(Refusal::Invalid(format!(
                "schedule name {name}: use at most {} characters, since its snapshots' names add the time",
                Catalog::SCHEDULE_NAME_BYTES_MAX
            )));
        }
        plan.check()?;
        if let Some(repository) = plan.repository() {
            self.repository(repository)?;
        }
        if let Some(target) = plan.drill() {
            self.check_drill_target(target)?;
        }
        let (verb, mut record) = match self.schedules.get(name) {
            Some(_) if !replaces => return Err(Refusal::ScheduleExists(name.to_owned())),
            Some(old)
                if (&old.plan, old.space_bytes_max, old.bytes_per_second_max)
                    == (plan, space_bytes_max, rate_max) =>
            {
                return Ok(Outcome::done(false));
            }
            Some(old) => ("changed", old.clone()),
            None if self.schedules.len() >= Catalog::SCHEDULES_MAX => {
                return Err(Refusal::Invalid(format!(
                    "a cluster has at most {} schedules: delete one, or let one select several volumes",
                    Catalog::SCHEDULES_MAX
                )));
            }
            None => ("created", ScheduleRecord::new(plan.clone(), at_ms)),
        };
        if (&record.plan.pace, &record.plan.time_zone) != (&plan.pace, &plan.time_zone) {
            record.settled_ms = None;
        }
        record.has_adopted_set &= record.plan.repository() == plan.repository();
        (record.plan, record.space_bytes_max) = (plan.clone(), space_bytes_max);
        record.bytes_per_second_max = rate_max;
        self.schedules.insert(name.to_owned(), record);
        let mut what = format!("{verb} schedule {name}: {}", plan.words(self));
        what.extend(space_bytes_max.map(|bytes| format!(", within {}", self.size_in_words(bytes))));
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn delete_schedule(&mut self, name: &str) -> Result<Outcome, Refusal> {
        let rest = match self.schedule(name)?.plan.action {
            ScheduleAction::Backup { .. } if self.level >= Level::FOURTH => "; its backups stay",
            ScheduleAction::Drill(_) => "",
            _ => "; its snapshots stay",
        };
        self.schedules.remove(name);
        self.disown_points_of(name);
        // Or a later schedule of that name would delete them by its rules.
        let own: Vec<SnapshotId> = self.snapshots_by(name).map(|(id, _)| id).collect();
        for id in &own {
            if let Some(record) = self.snapshots.get_mut(*id) {
                record.schedule = None;
            }
        }
        let what = format!("deleted schedule {name}{rest}");
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn suspend_schedule(
        &mut self,
        name: &str,
        is_suspended: bool,
    ) -> Result<Outcome, Refusal> {
        let mut record = self.schedule(name)?.clone();
        if record.is_suspended == is_suspended {
            return Ok(Outcome::done(false));
        }
        (record.is_suspended, record.settled_ms) = (is_suspended, None);
        self.schedules.insert(name.to_owned(), record);
        let verb = if is_suspended { "suspended" } else { "resumed" };
        Ok(Outcome::Audited(
            Answer::Done,
            format!("{verb} schedule {name}"),
        ))
    }

    pub(super) fn settle_schedule(
        &mut self,
        name: &str,
        (from_ms, to_ms): (Option<u64>, u64),
        missed: Option<(u64, u64)>,
        due: Option<&DueRun>,
    ) -> Outcome {
        let is_meant = |it: &&ScheduleRecord| !it.is_suspended && it.settled_ms == from_ms;
        let record = self.schedules.get(name).filter(is_meant);
        let Some(mut record) = record.filter(|_| from_ms != Some(to_ms)).cloned() else {
            return Outcome::done(false);
        };
        record.settled_ms = Some(to_ms);
        if let Some((count, due_ms)) = missed {
            record.note(Run {
                due_ms,
                name: String::new(),
                note: String::new(),
                state: RunState::Missed { count },
            });
        }
        if let Some(due) = due {
            let begun = due.volumes.clone().and_then(|volumes| {
                let begun = self.begin_run((name, &record), &due.name, &volumes, to_ms);
                begun.map_err(|refusal| refusal.to_string())
            });
            let (name, state) = match begun {
                Ok(run) => run,
                Err(why) => (String::new(), RunState::Failed { why: cut(&why) }),
            };
            record.note(Run {
                due_ms: due.due_ms,
                name,
                note: cut(&due.note),
                state,
            });
        }
        self.schedules.insert(name.to_owned(), record);
        Outcome::done(true)
    }

    /// Returns the name of its snapshot, and its state.
    fn begin_run(
        &mut self,
        (schedule, record): (&str, &ScheduleRecord),
        run: &str,
        volumes: &BTreeSet<VolumeId>,
        at_ms: u64,
    ) -> Result<(String, RunState), Refusal> {
        let cause = Cause {
            who: format!("schedule {schedule}"),
            why: String::new(),
            at_ms,
        };
        if let Some(target) = record.plan.drill() {
            self.begin_drill(target, volumes, Some((schedule, run)), &cause)?;
            return Ok((run.to_owned(), RunState::Running));
        }
        let point = self.point_of_copies(volumes);
        let name = point.map(|it| self.snapshot_name(it.snapshot));
        let Some(repository) = record.plan.repository() else {
            let others = self.hold_points_for(schedule, volumes, at_ms)?;
            if others.is_empty() && !volumes.is_empty() {
                return Ok((name.unwrap_or_default(), RunState::Succeeded));
            }
            self.begin_snapshot(run, &others, Taker::Schedule(schedule), at_ms)?;
            return Ok((run.to_owned(), RunState::Running));
        };
        let mut parts = self.split_by_point(volumes);
        if parts.is_empty() {
            parts.insert(None, BTreeSet::new());
        }
        let mut result = (name.unwrap_or_default(), RunState::Succeeded);
        // A backup has one snapshot. The points come first, because they can't be refused for being busy.
        for (point, volumes) in parts.iter().rev() {
            // After one backup has failed a run, its others may still be under way.
            let running = self
                .backups_by(schedule)
                .find(|it| it.volumes.iter().eq(volumes));
            if let Some(task) = running.filter(|_| parts.len() > 1) {
                result = (task.snapshot_name.clone(), RunState::Running);
            } else if !self.has_backed_up_point(record, volumes) {
                self.begin_backup(
                    repository,
                    volumes,
                    Some((schedule, run)),
                    record.bytes_per_second_max,
                    &cause,
                )?;
                result = (
                    point.map_or_else(|| run.to_owned(), |it| self.snapshot_name(it)),
                    RunState::Running,
                );
            }
        }
        Ok(result)
    }

    /// While no point arrives, more backups of the same one would push the older ones out. A backup by hand does not count.
    fn has_backed_up_point(&self, record: &ScheduleRecord, volumes: &BTreeSet<VolumeId>) -> bool {
        let (Some(point), Some(repository)) =
            (self.point_of_copies(volumes), record.plan.repository())
        else {
            return false;
        };
        let (name, since_ms) = (
            self.snapshot_name(point.snapshot),
            point.received_ms.unwrap_or(point.id.at_ms),
        );
        let has_included = |it: &Run| {
            !matches!(it.state, RunState::Missed { .. })
                && (it.name == name || it.due_ms > since_ms)
        };
        let is_base = |id: &VolumeId| {
            self.backup_base(repository, *id)
                .is_some_and(|it| it.1 == point.snapshot)
        };
        record.runs.iter().any(has_included) && volumes.iter().all(is_base)
    }

    fn backups_by<'a>(&'a self, schedule: &'a str) -> impl Iterator<Item = &'a BackupTask> {
        self.jobs
            .backups()
            .filter(move |it| it.schedule.as_deref() == Some(schedule))
    }

    /// A backup of the schedule has ended. A run with several fails with the first that fails, and is named after one that goes on.
    pub(super) fn end_scheduled_backup(&mut self, schedule: &str, snapshot: &str, state: RunState) {
        if self.level < Level::FOURTH {
            return self.end_named_run(schedule, snapshot, state);
        }
        let next = self
            .backups_by(schedule)
            .next()
            .map(|it| it.snapshot_name.clone());
        let runs = self.schedules.get_mut(schedule).map(|it| &mut it.runs);
        let Some(run) = runs.and_then(|it| it.iter_mut().rfind(|it| it.state == RunState::Running))
        else {
            return;
        };
        match next.filter(|_| state == RunState::Succeeded) {
            Some(next) => run.name = next,
            None => {
                let name = run.name.clone();
                self.end_named_run(schedule, &name, state);
            }
        }
    }

    /// Whether the run's snapshot, backup or drill is still under way. Version 0.3 could restore a catalog with a run that has neither.
    #[must_use]
    pub fn is_under_way(&self, run: &Run) -> bool {
        let mut backups = (self.jobs.running()).filter_map(|(_, it)| it.repository_job()?.backup());
        let mut drills = (self.jobs.running()).filter_map(|(_, it)| it.drill()?.run.as_ref());
        run.state == RunState::Running
            && (self
                .snapshots
                .named(&run.name)
                .is_some_and(|(_, it)| it.is_cutting())
                || backups.any(|it| it.snapshot_name == run.name)
                || drills.any(|(_, name)| *name == run.name)
                || Mutation::WaitForSavedRun.is_on())
    }

    /// Ends the runs of a saved catalog, with their results in the newer catalog `held` if it has them.
    pub(super) fn end_saved_runs(&mut self, held: &Catalog) {
        for (name, saved) in self.schedules.clone() {
            for run in saved.runs.iter().filter(|it| it.state == RunState::Running) {
                let mut newer = held
                    .schedules
                    .get(&name)
                    .into_iter()
                    .flat_map(|it| &it.runs);
                let ended = newer.find(|it| it.name == run.name && it.state != RunState::Running);
                let why = "kvdb was restored from a copy that was saved during this run".to_owned();
                let state = ended.map_or(RunState::Failed { why }, |it| it.state.clone());
                self.end_named_run(&name, &run.name, state);
            }
        }
    }

    /// Notes the end of the run that waits for this snapshot, if one does.
    pub(super) fn end_run(&mut self, id: SnapshotId, state: RunState) {
        let snapshot = self.snapshots.get(&id);
        let names = snapshot.and_then(|it| Some((it.schedule.clone()?, it.name.clone())));
        if let Some((schedule, run)) = names {
            self.end_named_run(&schedule, &run, state);
        }
    }

    pub(super) fn end_named_run(&mut self, schedule: &str, name: &str, state: RunState) {
        let Some(record) = self.schedules.get_mut(schedule) else {
            return;
        };
        let is_meant = |run: &Run| run.state == RunState::Running && run.name == name;
        if let Some(at) = record.runs.iter().position(is_meant) {
            record.count(&state);
            record.runs[at].state = state;
        }
    }

    pub(super) fn prune_schedule(
        &mut self,
        name: &str,
        plan: &SchedulePlan,
        chosen: &BTreeSet<SnapshotId>,
    ) -> Outcome {
        let record = self.schedules.get(name);
        if record.is_none_or(|it| it.is_suspended || it.plan != *plan) {
            return Outcome::done(false);
        }
        let ready = self.snapshots_by(name).filter(|(_, it)| it.is_ready());
        let mut going: Vec<SnapshotId> = ready.map(|(id, _)| id).collect();
        going.pop();
        going.retain(|id| chosen.contains(id) && !self.is_snapshot_needed(*id));
        going.iter().for_each(|id| self.drop_snapshot(*id));
        let has_released = self.release_points_of(name, chosen);
        Outcome::done(has_released || !going.is_empty())
    }

    /// The snapshots that belong to a schedule, oldest first.
    pub fn snapshots_by<'a>(
        &'a self,
        schedule: &'a str,
    ) -> impl Iterator<Item = (SnapshotId, &'a SnapshotRecord)> {
        let all = self.snapshots.iter().map(|(id, it)| (*id, it));
        all.filter(move |(_, it)| it.schedule.as_deref() == Some(schedule))
    }

    fn schedule(&self, name: &str) -> Result<&ScheduleRecord, Refusal> {
        (self.schedules.get(name)).ok_or_else(|| Refusal::UnknownSchedule(cut(name)))
    }
}

impl ScheduleRecord {
    /// One that has not run yet.
    #[must_use]
    pub fn new(plan: SchedulePlan, created_ms: u64) -> ScheduleRecord {
        ScheduleRecord {
            plan,
            created_ms,
            is_suspended: false,
            settled_ms: None,
            succeeded: 0,
            failed: 0,
            missed: 0,
            runs: VecDeque::new(),
            space_bytes_max: None,
            has_adopted_set: false,
            bytes_per_second_max: None,
        }
    }

    fn note(&mut self, run: Run) {
        self.count(&run.state);
        self.runs.push_back(run);
        if self.runs.len() > Catalog::RUNS_MAX {
            self.runs.pop_front();
        }
    }

    fn count(&mut self, state: &RunState) {
        let (counter, count) = match state {
            RunState::Running => return,
            RunState::Succeeded => (&mut self.succeeded, 1),
            RunState::Failed { .. } => (&mut self.failed, 1),
            RunState::Missed { count } => (&mut self.missed, *count),
        };
        *counter = counter.saturating_add(count);
    }
}

impl SchedulePlan {
    /// Checks the bounds. Whether its texts mean anything, the node that takes the request has checked.
    pub(super) fn check(&self) -> Result<(), Refusal> {
        let mut texts = vec![&self.time_zone];
        match &self.pace {
            Pace::Every { seconds: 0 } => {
                return Err(Refusal::Invalid(
                    "a schedule runs at most every second".to_owned(),
                ));
            }
            Pace::Every { .. } => {}
            Pace::Cron(expression) => texts.push(expression),
        }
        match &self.subjects {
            Subjects::Named(names) if (1..=Catalog::GROUP_VOLUMES_MAX).contains(&names.len()) => {
                (names.iter()).try_for_each(|name| check_name("volume", name))?;
            }
            Subjects::Named(names) => {
                return Err(Refusal::Invalid(format!(
                    "a schedule covers 1 to {} volumes, not {}",
                    Catalog::GROUP_VOLUMES_MAX,
                    names.len()
                )));
            }
            Subjects::Selected(selector) => texts.push(selector),
        }
        if texts.iter().any(|it| it.len() > Catalog::TEXT_BYTES_MAX) {
            return Err(Refusal::Invalid(format!(
                "a schedule's cron expression, time zone and selector have at most {} bytes each",
                Catalog::TEXT_BYTES_MAX
            )));
        }
        let keep = self.keep();
        if self.drill().is_none() && !(1..=Catalog::KEPT_MAX).contains(&keep.total()) {
            return Err(Refusal::Invalid(format!(
                "a schedule's keep rules must retain 1 to {} snapshots in total, not {}",
                Catalog::KEPT_MAX,
                keep.total()
            )));
        }
        Ok(())
    }

    fn words(&self, catalog: &Catalog) -> String {
        let pace = match &self.pace {
            Pace::Every { seconds } => {
                format!("every {}", catalog.time_in_words((*seconds).into()))
            }
            Pace::Cron(expression) => format!("at {expression:?}"),
        };
        let subjects = match &self.subjects {
            Subjects::Named(names) => Vec::from_iter(names.iter().map(String::as_str)).join(", "),
            Subjects::Selected(selector) if selector.is_empty() => "all volumes".to_owned(),
            Subjects::Selected(selector) => format!("the volumes with {selector}"),
        };
        let (zone, keep) = (&self.time_zone, catalog.keep_in_words(self.keep()));
        if let Some(target) = self.drill() {
            let target = catalog.drill_target_in_words(target);
            return format!("{pace} ({zone}), a drill of {target} for {subjects}");
        }
        let result = match self.repository() {
            Some(repository) => format!("a backup to {repository}"),
            None => "a snapshot".to_owned(),
        };
        format!("{pace} ({zone}), keeping {keep}, {result} of {subjects}")
    }
}
