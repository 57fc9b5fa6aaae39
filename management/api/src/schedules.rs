//! Schedules: what the cluster does again and again, and what came of it.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// A schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Schedule {
    /// Its name.
    pub name: String,
    /// Its settings.
    pub plan: SchedulePlan,
    /// When it was created, in ms since 1970.
    pub created_ms: u64,
    /// Whether it is suspended.
    pub suspended: bool,
    /// The volumes that a run would cover now.
    pub matched: Vec<String>,
    /// When it is due next; null while it is suspended.
    pub next: Option<LocalTime>,
    /// The number of its ready snapshots.
    pub snapshots: u64,
    /// The space that they take on one replica of each volume, without held and cloned ones. Only for a single schedule, once it is measured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub space_bytes: Option<u64>,
    /// Runs that succeeded since it was created.
    pub succeeded: u64,
    /// Runs that failed.
    pub failed: u64,
    /// Due times that had no run.
    pub missed: u64,
    /// The last ten runs, newest last.
    pub runs: Vec<ScheduleRun>,
}

/// A schedule's action, volumes and times.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct SchedulePlan {
    /// What a run does.
    pub action: ScheduleAction,
    /// The repository that a run backs up to. With this, the action is `backup`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repository: Option<String>,
    /// The copy that a run drills. With this, the action is `drill`, and the default is every volume that has such a copy. Needs level 4.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drill: Option<crate::DrillTarget>,
    /// A run is due at each multiple of this time since 1970. Give either this or `cron`.
    pub every_seconds: Option<u64>,
    /// A run is due when the zone's wall clock matches this minute, hour, day, month and weekday.
    pub cron: Option<String>,
    /// The IANA name of the time zone for `cron` and `keep`; UTC by default.
    pub time_zone: String,
    /// The names of its volumes. Give either these or `selector`.
    pub volumes: Vec<String>,
    /// Selects the volumes by label at each run, such as `app=shop,tier!=test`: KEY=VALUE, KEY!=VALUE, KEY or !KEY, separated by commas.
    pub selector: Option<String>,
    /// The retention rules.
    pub keep: Keep,
    /// While its snapshots take more space than this on one replica of each volume, the oldest are deleted, whatever `keep` says.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub space_bytes_max: Option<u64>,
    /// For backups: a rate limit in place of the repository's; 0 for full speed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_second_max: Option<u64>,
}

/// What a run does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ScheduleAction {
    /// One snapshot over all its volumes.
    #[default]
    Snapshot,
    /// One backup of all its volumes, to `repository`.
    Backup,
    /// One built-in drill of all its volumes.
    Drill,
}

/// Retention rules. A snapshot is kept if any rule selects it. Without rules, the last 24 are kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct Keep {
    /// Keep this many of the newest snapshots.
    #[cfg_attr(feature = "schema", schemars(range(max = 1000)))]
    pub last: u16,
    /// Keep the newest snapshot of each hour, for this many hours that have one.
    #[cfg_attr(feature = "schema", schemars(range(max = 1000)))]
    pub hourly: u16,
    /// The same for days.
    #[cfg_attr(feature = "schema", schemars(range(max = 1000)))]
    pub daily: u16,
    /// The same for weeks, which begin on Monday.
    #[cfg_attr(feature = "schema", schemars(range(max = 1000)))]
    pub weekly: u16,
    /// The same for months.
    #[cfg_attr(feature = "schema", schemars(range(max = 1000)))]
    pub monthly: u16,
}

impl Keep {
    /// How many of the newest stay where no rule is given.
    pub const USUAL: u16 = 24;
}

/// A time, for programs and as the wall clock of a schedule's zone shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct LocalTime {
    /// In ms since 1970.
    pub at_ms: u64,
    /// RFC 3339, with the zone's offset at that time.
    pub local: String,
}

/// The outcome of one due time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ScheduleRun {
    /// The due time; for several missed ones, the last.
    pub due: LocalTime,
    /// The run's state.
    pub state: RunState,
    /// The number of due times that this entry covers; more than 1 only for missed ones.
    pub count: u64,
    /// The snapshot that it began, which may have been deleted since.
    pub snapshot: Option<String>,
    /// Why it failed or was missed, or what it left out; else empty.
    pub reason: String,
}

/// The state of a schedule's run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum RunState {
    /// The run has started.
    Running,
    /// The run succeeded.
    Succeeded,
    /// The run failed.
    Failed,
    /// The run was never started.
    Missed,
}

/// All schedules.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ScheduleList {
    /// In the order of their names.
    pub items: Vec<Schedule>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// One schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ObservedSchedule {
    /// The schedule.
    #[serde(flatten)]
    pub schedule: Schedule,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// Creates a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct CreateSchedule {
    /// 1 to 46 of `a-z 0-9 . _ -`, beginning with a letter or digit.
    pub name: String,
    /// Its settings.
    pub plan: SchedulePlan,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// Replaces a schedule's plan, or creates the schedule if it does not exist.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ReplaceSchedule {
    /// The whole plan. Its keep rules apply to the snapshots that the schedule has taken so far, too.
    pub plan: SchedulePlan,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// Suspends or resumes a schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct SwitchSchedule {
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// A schedule was deleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ScheduleDeleted {
    /// Its name.
    pub name: String,
}
