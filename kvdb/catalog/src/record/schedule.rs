//! Something that the cluster does again and again, and what came of it (decision 53).

use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, VecDeque};

/// A schedule. Times are in ms since 1970, by the clocks of most nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleRecord {
    /// What its operator chose.
    pub plan: SchedulePlan,
    /// When it was made, by the clock of the node that was asked.
    pub created_ms: u64,
    /// While set, nothing is due, missed or deleted.
    pub is_suspended: bool,
    /// What was due up to this time has run or was missed. None until the leader has seen the schedule new, changed or resumed.
    pub settled_ms: Option<u64>,
    /// Runs that succeeded.
    pub succeeded: u64,
    /// Runs that failed.
    pub failed: u64,
    /// Times that were due and had no run.
    pub missed: u64,
    /// The last [`crate::Catalog::RUNS_MAX`], newest last.
    pub runs: VecDeque<Run>,
    /// The space that its snapshots may take, on one replica of each volume. None below level 3, and stored apart from the released form.
    #[serde(skip)]
    pub space_bytes_max: Option<u64>,
    /// Whether an administrator has taken its backup set over. Until then, its keep rules spare the backups that are older than the
    /// schedule. Stored apart from the released form.
    #[serde(skip)]
    pub has_adopted_set: bool,
    /// The rate limit of its backups; zero for full speed. None below level 4, and stored apart from the released form.
    #[serde(skip)]
    pub bytes_per_second_max: Option<u64>,
}

impl ScheduleRecord {
    /// Why its last run that has ended failed, unless it is suspended.
    #[must_use]
    pub fn failure(&self) -> Option<&str> {
        let mut runs = self.runs.iter().rev().filter(|_| !self.is_suspended);
        runs.find_map(|run| match &run.state {
            RunState::Running | RunState::Missed { .. } => None,
            RunState::Succeeded => Some(None),
            RunState::Failed { why } => Some(Some(why.as_str())),
        })?
    }

    /// The due time of its last run, if that was missed or has failed once. A make-up run has the same due time.
    #[must_use]
    pub fn owed_ms(&self) -> Option<u64> {
        let last = self.runs.back().filter(|_| !self.is_suspended)?;
        let has_failed = |run: &&Run| matches!(run.state, RunState::Failed { .. });
        let failures = self.runs.iter().filter(has_failed);
        let is_owed = match last.state {
            RunState::Running | RunState::Succeeded => false,
            RunState::Failed { .. } => failures.filter(|it| it.due_ms == last.due_ms).count() == 1,
            RunState::Missed { .. } => true,
        };
        is_owed.then_some(last.due_ms)
    }
}

/// What is done, to which volumes, and when.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchedulePlan {
    /// When.
    pub pace: Pace,
    /// The IANA name of the zone in which cron's fields and the keep rules' days count.
    pub time_zone: String,
    /// To which volumes.
    pub subjects: Subjects,
    /// What.
    pub action: ScheduleAction,
}

/// When a schedule is due.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Pace {
    /// At each multiple of this time since 1970.
    Every {
        /// At least 1.
        seconds: u32,
    },
    /// When the wall clock of its zone matches this expression.
    Cron(String),
}

/// The volumes of a schedule, found anew for each run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subjects {
    /// Those that have these names.
    Named(BTreeSet<String>),
    /// Those whose labels match this selector.
    Selected(String),
}

/// What a run does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ScheduleAction {
    /// One snapshot over all its volumes.
    Snapshot(Keep),
    /// One backup of all its volumes. Level 3.
    Backup {
        /// The name of the repository.
        repository: String,
        /// Which of its backups stay.
        keep: Keep,
    },
    /// One built-in drill of all its volumes. With this action, an empty selector matches every volume. Level 4.
    Drill(super::DrillTarget),
}

impl SchedulePlan {
    /// Its keep rules.
    #[must_use]
    pub fn keep(&self) -> Keep {
        match self.action {
            ScheduleAction::Snapshot(keep) | ScheduleAction::Backup { keep, .. } => keep,
            ScheduleAction::Drill(_) => Keep::default(),
        }
    }

    /// The copy that it drills.
    #[must_use]
    pub fn drill(&self) -> Option<&super::DrillTarget> {
        match &self.action {
            ScheduleAction::Drill(target) => Some(target),
            ScheduleAction::Snapshot(_) | ScheduleAction::Backup { .. } => None,
        }
    }

    /// The repository that it backs up to.
    #[must_use]
    pub fn repository(&self) -> Option<&str> {
        match &self.action {
            ScheduleAction::Snapshot(_) | ScheduleAction::Drill(_) => None,
            ScheduleAction::Backup { repository, .. } => Some(repository),
        }
    }
}

/// Which of a schedule's snapshots stay: those that any of these rules names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Keep {
    /// So many of the newest.
    pub last: u16,
    /// The newest of each of the last so many hours that have one.
    pub hourly: u16,
    /// The same for days.
    pub daily: u16,
    /// The same for weeks, which begin on Monday.
    pub weekly: u16,
    /// The same for months.
    pub monthly: u16,
}

impl Keep {
    /// How many stay at most.
    #[must_use]
    pub fn total(&self) -> usize {
        let counts = [
            self.last,
            self.hourly,
            self.daily,
            self.weekly,
            self.monthly,
        ];
        counts.into_iter().map(usize::from).sum()
    }
}

/// What came of a time that was due.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Run {
    /// That time; of missed ones, the last.
    pub due_ms: u64,
    /// The name of what it made, or was to make; empty if it did not begin.
    pub name: String,
    /// What it left out, for people; mostly empty.
    pub note: String,
    /// How it stands.
    pub state: RunState,
}

/// How a run stands.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunState {
    /// It has begun.
    Running,
    /// It did its work.
    Succeeded,
    /// It did not.
    Failed {
        /// For people.
        why: String,
    },
    /// Nobody led the cluster in time, or the run before had not ended.
    Missed {
        /// So many times in a row.
        count: u64,
    },
}
