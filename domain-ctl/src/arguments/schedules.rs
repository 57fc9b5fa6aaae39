//! Schedules of snapshots.

use super::access::lifetime_seconds;
use clap::{ArgGroup, Args, value_parser};

/// A schedule to make.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("when").required(true)), group(ArgGroup::new("which")))]
#[command(group(ArgGroup::new("drill").conflicts_with_all(["repository", "keep", "keep_hourly", "keep_daily", "keep_weekly", "keep_monthly", "max_space", "limit"])))]
#[command(group(ArgGroup::new("scope").required(true).multiple(true).args(["volumes", "selector", "drill_site", "drill_protection", "drill_repository"])))]
#[command(
    after_help = "Examples:\n  domain-ctl create schedule often --every 15m --keep 24 --keep-daily 7 --volume db --volume wal\n  domain-ctl create schedule nightly --cron @daily --time-zone Europe/Berlin --selector app=shop\n  domain-ctl create schedule offsite --repository offsite --selector app=shop --cron '0 */2 * * *' --keep-daily 7\n  domain-ctl create schedule prove --cron @weekly --drill-repository offsite\nEach run is one snapshot, backup or drill over all its volumes. A snapshot is kept if any --keep flag selects it. Without these flags, the last 24 are kept."
)]
pub struct CreateSchedule {
    /// 1 to 46 characters from a-z 0-9 . _ -; its snapshots are called NAME-DATE-TIME
    pub name: String,
    /// Run at this interval, e.g. 30s, 15m, 6h or 1d, counted from midnight UTC
    #[arg(long, value_name = "TIME", value_parser = lifetime_seconds, group = "when")]
    pub every: Option<u64>,
    /// Run at these minutes, hours, days, months and weekdays, e.g. '30 2 * * mon-fri'
    #[arg(long, value_name = "EXPRESSION", group = "when")]
    pub cron: Option<String>,
    /// The time zone for --cron and the --keep flags, e.g. Europe/Berlin
    #[arg(long, alias = "timezone", value_name = "ZONE", default_value = "UTC")]
    pub time_zone: String,
    /// A volume to cover; repeat it for a group
    #[arg(
        long = "volume",
        value_name = "NAME",
        value_delimiter = ',',
        group = "which"
    )]
    pub volumes: Vec<String>,
    /// Cover the volumes that have these labels at each run: KEY=VALUE, KEY!=VALUE, KEY, !KEY or 'KEY in (A,B)'
    #[arg(short = 'l', long, value_name = "LABELS", group = "which")]
    pub selector: Vec<String>,
    /// Back up to this repository instead of keeping snapshots; the --keep flags then apply to the backups
    #[arg(long, value_name = "NAME", conflicts_with = "max_space")]
    pub repository: Option<String>,
    /// Drill instead: read a new snapshot at this site; by default, of all volumes
    #[arg(long, value_name = "SITE", group = "drill")]
    pub drill_site: Option<String>,
    /// Drill instead: at the receiver, read this protection's newest point
    #[arg(long, value_name = "NAME", group = "drill")]
    pub drill_protection: Option<String>,
    /// Drill instead: read each volume's newest backup in this repository
    #[arg(long, value_name = "NAME", group = "drill")]
    pub drill_repository: Option<String>,
    /// Keep the last N snapshots
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=1000))]
    pub keep: Option<u16>,
    /// Keep the newest snapshot of each of the last N hours that have one
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=1000))]
    pub keep_hourly: Option<u16>,
    /// Keep the newest snapshot of each of the last N days that have one
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=1000))]
    pub keep_daily: Option<u16>,
    /// Keep the newest snapshot of each of the last N weeks that have one; weeks begin on Monday
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=1000))]
    pub keep_weekly: Option<u16>,
    /// Keep the newest snapshot of each of the last N months that have one
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=1000))]
    pub keep_monthly: Option<u16>,
    /// Limit the space of its snapshots, e.g. 50GiB: the oldest are deleted, even if a --keep flag selects them
    #[arg(long, value_name = "SIZE", value_parser = isthmus_api::size::parse)]
    pub max_space: Option<u64>,
    /// Read each backup at most at this rate, e.g. 50MiB/s; by default, the repository's limit. With none, they also do not yield to clients
    #[arg(long, value_name = "RATE", value_parser = super::backups::rate, requires = "repository")]
    pub limit: Option<u64>,
    /// If the schedule exists, replace all its settings; the new --keep flags apply to its older snapshots, too
    #[arg(long)]
    pub replace: bool,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// The settings of a schedule to change.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("change").required(true).multiple(true)))]
#[command(
    after_help = "Examples:\n  domain-ctl set schedule nightly --keep-daily 14\n  domain-ctl set schedule often --every 5m --selector app=shop\nNew keep rules also apply to its older snapshots or backups, and may delete them."
)]
pub struct SetSchedule {
    /// The schedule's name
    pub name: String,
    /// Run at this interval, e.g. 30s, 15m, 6h or 1d, counted from midnight UTC
    #[arg(long, value_name = "TIME", value_parser = lifetime_seconds, group = "change", conflicts_with = "cron")]
    pub every: Option<u64>,
    /// Run at these minutes, hours, days, months and weekdays, e.g. '30 2 * * mon-fri'
    #[arg(long, value_name = "EXPRESSION", group = "change")]
    pub cron: Option<String>,
    /// The time zone for --cron and the --keep flags, e.g. Europe/Berlin
    #[arg(long, alias = "timezone", value_name = "ZONE", group = "change")]
    pub time_zone: Option<String>,
    /// Cover these volumes instead; repeat it for a group
    #[arg(
        long = "volume",
        value_name = "NAME",
        value_delimiter = ',',
        group = "change",
        conflicts_with = "selector"
    )]
    pub volumes: Vec<String>,
    /// Cover the volumes with these labels instead
    #[arg(short = 'l', long, value_name = "LABELS", group = "change")]
    pub selector: Vec<String>,
    /// Keep the last N; 0 removes this rule
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(0..=1000), group = "change")]
    pub keep: Option<u16>,
    /// Keep the newest of each of the last N hours; 0 removes this rule
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(0..=1000), group = "change")]
    pub keep_hourly: Option<u16>,
    /// Keep the newest of each of the last N days; 0 removes this rule
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(0..=1000), group = "change")]
    pub keep_daily: Option<u16>,
    /// Keep the newest of each of the last N weeks; 0 removes this rule
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(0..=1000), group = "change")]
    pub keep_weekly: Option<u16>,
    /// Keep the newest of each of the last N months; 0 removes this rule
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(0..=1000), group = "change")]
    pub keep_monthly: Option<u16>,
    /// Limit the space of its snapshots, e.g. 50GiB; none for no limit
    #[arg(long, value_name = "SIZE|none", value_parser = size_or_none, group = "change")]
    pub max_space: Option<u64>,
    /// Read each backup at most at this rate, e.g. 50MiB/s; none for full speed
    #[arg(long, value_name = "RATE", value_parser = super::backups::rate, group = "change")]
    pub limit: Option<u64>,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// A schedule to suspend or resume.
#[derive(Debug, Args)]
pub struct NamedSchedule {
    /// The schedule's name
    pub name: String,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// Zero for none.
fn size_or_none(text: &str) -> Result<u64, String> {
    match text {
        "none" => Ok(0),
        _ => isthmus_api::size::parse(text),
    }
}
