//! Schedules: what the cluster does again and again, and what came of it.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// A schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Schedule {
    /// Its name.
    pub name: String,
    /// What its operator chose.
    pub plan: SchedulePlan,
    /// When it was made, in ms since 1970.
    pub created_ms: u64,
    /// Whether it is suspended.
    pub suspended: bool,
    /// The volumes that a run would cover now.
    pub matched: Vec<String>,
    /// When it is due next; none while it is suspended.
    pub next: Option<LocalTime>,
    /// Its ready snapshots.
    pub snapshots: u64,
    /// Runs that succeeded, since it was made.
    pub succeeded: u64,
    /// Runs that failed.
    pub failed: u64,
    /// Times that were due and had no run.
    pub missed: u64,
    /// The last few, newest last.
    pub runs: Vec<ScheduleRun>,
}

/// What is done, to which volumes, and when.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SchedulePlan {
    /// What a run does.
    pub action: ScheduleAction,
    /// It is due at each multiple of this time since 1970. Either this or `cron`.
    pub every_seconds: Option<u64>,
    /// It is due when the wall clock of its zone matches this expression.
    pub cron: Option<String>,
    /// The IANA name of the zone in which `cron` and `keep` count; in a request, empty for UTC.
    pub time_zone: String,
    /// The names of its volumes. Either these or `selector`.
    pub volumes: Vec<String>,
    /// The labels of its volumes, such as `app=shop,tier!=test`.
    pub selector: Option<String>,
    /// Which snapshots stay; in a request, all 0 for the last [`Keep::USUAL`].
    pub keep: Keep,
}

/// What a run does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ScheduleAction {
    /// One snapshot over all its volumes.
    #[default]
    Snapshot,
}

/// Which of a schedule's snapshots stay: those that any of these rules names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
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
    /// How many of the newest stay where no rule is given.
    pub const USUAL: u16 = 24;
}

/// A time, for programs and as the wall clock of a schedule's zone shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LocalTime {
    /// In ms since 1970.
    pub at_ms: u64,
    /// RFC 3339, with the zone's offset at that time.
    pub local: String,
}

/// What came of a time that was due.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleRun {
    /// That time; of several missed ones, the last.
    pub due: LocalTime,
    /// How it stands.
    pub state: RunState,
    /// How many times it stands for: more than 1 only of missed ones.
    pub count: u64,
    /// The snapshot that it began, which may have been deleted since.
    pub snapshot: Option<String>,
    /// Why it failed or was missed, or what it left out; else empty.
    pub reason: String,
}

/// How a run stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RunState {
    /// It has begun.
    Running,
    /// It did its work.
    Succeeded,
    /// It did not.
    Failed,
    /// It was not begun.
    Missed,
}

/// All schedules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleList {
    /// In the order of their names.
    pub items: Vec<Schedule>,
    /// How far this can be trusted.
    pub observed: Observed,
}

/// One schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObservedSchedule {
    /// It.
    #[serde(flatten)]
    pub schedule: Schedule,
    /// How far this can be trusted.
    pub observed: Observed,
}

/// Asks for a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CreateSchedule {
    /// 1 to 46 of `a-z 0-9 . _ -`, beginning with a letter or digit.
    pub name: String,
    /// What it is to do.
    pub plan: SchedulePlan,
    /// Why, for the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// Gives a schedule another plan, or makes it if there is none of that name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReplaceSchedule {
    /// The whole plan. Its keep rules apply to the snapshots that the schedule has taken so far, too.
    pub plan: SchedulePlan,
    /// Why, for the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// Suspends or resumes a schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SwitchSchedule {
    /// Why, for the audit trail; at most 512 bytes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// A schedule was deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleDeleted {
    /// Its name.
    pub name: String,
}
