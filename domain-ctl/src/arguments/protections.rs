//! The arguments of protections.

use super::access::lifetime_seconds;
use super::{JobManner, Names, duration};
use clap::{ArgGroup, Args, Subcommand, value_parser};
use isthmus_api::ProtectionPlan;
use std::time::Duration;

/// A protection to make.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("when").required(true)), group(ArgGroup::new("which").required(true)))]
#[command(
    after_help = "Examples:\n  domain-ctl create protection shop --peer america --volume db --volume wal --every 30s --keep-hourly 24 --keep-daily 7\n  domain-ctl create protection files --peer america --selector app=files --cron '0 * * * *' --keep 12 --keep-remote 48\nEach point is one snapshot over all its volumes. The protection and its volumes appear at the peer under the same names."
)]
pub struct CreateProtection {
    /// 1 to 46 characters from a-z 0-9 . _ -; its snapshots are called NAME-DATE-TIME
    pub name: String,
    /// The peer that receives the copies, from `get peers`
    #[arg(long, value_name = "NAME")]
    pub peer: String,
    /// Its volumes, pace and keep rules.
    #[command(flatten)]
    pub settings: ProtectionSettings,
}

/// A protection's settings to change.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  domain-ctl set protection shop --every 10s --rpo 1m\n  domain-ctl set protection shop --volume db,wal,logs\nRun it at the source; --keep-hourly to --keep-monthly also work at the receiver. --volume replaces the whole list."
)]
pub struct SetProtection {
    /// The protection's name
    pub name: String,
    /// What to change.
    #[command(flatten)]
    pub settings: ProtectionSettings,
}

/// The settings of a protection.
#[derive(Debug, Args)]
pub struct ProtectionSettings {
    /// A volume to protect; repeat it for a group
    #[arg(long = "volume", value_name = "NAME", num_args = 1.., value_delimiter = ',', group = "which")]
    volumes: Vec<String>,
    /// Protect the volumes that have these labels at each point: KEY=VALUE, KEY!=VALUE, KEY, !KEY or 'KEY in (A,B)'
    #[arg(short = 'l', long, value_name = "LABELS", group = "which")]
    selector: Vec<String>,
    /// Cut a point at this interval, e.g. 30s, 15m or 6h
    #[arg(long, value_name = "TIME", value_parser = lifetime_seconds, group = "when")]
    every: Option<u64>,
    /// Cut a point at these minutes, hours, days, months and weekdays, e.g. '30 2 * * mon-fri'
    #[arg(long, value_name = "EXPRESSION", group = "when")]
    cron: Option<String>,
    /// The time zone for --cron and the keep rules, e.g. Europe/Berlin; a new protection uses UTC
    #[arg(long, alias = "timezone", value_name = "ZONE")]
    time_zone: Option<String>,
    /// Keep the last N points at the source; a new protection keeps 2
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=256))]
    keep: Option<u16>,
    /// Keep the last N points at the receiver; a new protection keeps 24
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=256))]
    keep_remote: Option<u16>,
    /// At the receiver, also keep the newest point of each of the last N hours that have one
    #[arg(long, alias = "keep-remote-hourly", value_name = "N", value_parser = value_parser!(u16).range(..=256))]
    keep_hourly: Option<u16>,
    /// At the receiver, also keep the newest point of each of the last N days that have one
    #[arg(long, alias = "keep-remote-daily", value_name = "N", value_parser = value_parser!(u16).range(..=256))]
    keep_daily: Option<u16>,
    /// At the receiver, also keep the newest point of each of the last N weeks that have one
    #[arg(long, alias = "keep-remote-weekly", value_name = "N", value_parser = value_parser!(u16).range(..=256))]
    keep_weekly: Option<u16>,
    /// At the receiver, also keep the newest point of each of the last N months that have one
    #[arg(long, alias = "keep-remote-monthly", value_name = "N", value_parser = value_parser!(u16).range(..=256))]
    keep_monthly: Option<u16>,
    /// Warn if the receiver's newest point is older than this; a new protection uses twice the interval, and at least 1m
    #[arg(long, value_name = "TIME", value_parser = lifetime_seconds)]
    rpo: Option<u64>,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
}

impl ProtectionSettings {
    /// The given settings, and the reason.
    pub fn wire(self) -> (ProtectionPlan, String) {
        let plan = ProtectionPlan {
            every_seconds: self.every,
            cron: self.cron,
            time_zone: self.time_zone,
            volumes: self.volumes,
            selector: (!self.selector.is_empty()).then(|| self.selector.join(",")),
            keep: self.keep,
            keep_remote: self.keep_remote,
            keep_hourly: self.keep_hourly,
            keep_daily: self.keep_daily,
            keep_weekly: self.keep_weekly,
            keep_monthly: self.keep_monthly,
            rpo_target_seconds: self.rpo,
        };
        (plan, self.reason)
    }
}

/// A protection to suspend or resume.
#[derive(Debug, Args)]
pub struct NamedProtection {
    /// The protection's name
    pub name: String,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// A protection to delete.
#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  domain-ctl delete protection shop\nTo end it at both ends, run this at the source first, then at the receiver."
)]
pub struct DeleteProtection {
    /// Which.
    #[command(flatten)]
    pub which: Names,
    /// Delete it even if both clusters then serve its volumes
    #[arg(long)]
    pub force: bool,
    /// At the source: also delete the protection and its copies at the receiver, where they can be undeleted for a day
    #[arg(long, conflicts_with = "force")]
    pub delete_copies: bool,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// A protection whose roles are to swap.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  domain-ctl relocate protection shop --to america\n  domain-ctl relocate protection shop --cancel\nRun it at either end. The source closes its clients and sends a last point; then the other end serves."
)]
pub struct RelocateProtection {
    /// The protection's name
    pub name: String,
    /// The end that is to serve: the peer's name, or this cluster's name or `here`; safe to repeat
    #[arg(long, value_name = "CLUSTER", conflicts_with = "cancel")]
    pub to: Option<String>,
    /// Also detach and unpublish the volumes at the source
    #[arg(long)]
    pub force: bool,
    /// Cancel a relocation, if the source has not handed over yet
    #[arg(long, conflicts_with = "force")]
    pub cancel: bool,
    /// How.
    #[command(flatten)]
    pub manner: JobManner,
}

/// What to sync.
#[derive(Debug, Subcommand)]
pub enum Synchronize {
    /// A protection, at its source: cut a point now, and send it
    #[command(after_help = "Example:\n  domain-ctl sync protection shop --wait")]
    Protection {
        /// The protection's name
        name: String,
        /// Wait until all earlier writes are at the peer; exit code 1 if they don't arrive
        #[arg(short, long)]
        wait: bool,
        /// How long --wait waits without progress, e.g. 60s or 5m
        #[arg(long, value_parser = duration, default_value = "5m")]
        timeout: Duration,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
}

/// What to fail over.
#[derive(Debug, Subcommand)]
pub enum Failover {
    /// A protection, at its receiver: serve its volumes from a point; later writes are lost here
    #[command(
        after_help = "Examples:\n  domain-ctl failover protection shop --dry-run\n  domain-ctl failover protection shop --yes --reason 'region lost'\n  domain-ctl failover protection shop --to-point 14:59:57\nA source that can't be reached is not fenced. If it is up, `relocate protection` loses nothing."
    )]
    Protection {
        /// The protection's name
        name: String,
        /// A point's number or snapshot, or the newest point up to a time: 14:59:57 or '2027-01-31 17:00' (UTC), or 6h (ago); `present` keeps the volumes as they are
        #[arg(long, value_name = "POINT")]
        to_point: Option<String>,
        /// Fail over even if the point has bad blocks; those that have to be restored are filled with zeroes
        #[arg(long)]
        accept_damage: bool,
        /// How.
        #[command(flatten)]
        manner: RoleManner,
    },
}

/// What to reverse.
#[derive(Debug, Subcommand)]
pub enum Reverse {
    /// A protection, at its old source: become the receiver; only the differences are transferred
    #[command(
        after_help = "Examples:\n  domain-ctl reverse protection shop --dry-run\n  domain-ctl reverse protection shop --yes\nWrites that only this cluster has are kept as a snapshot."
    )]
    Protection {
        /// The protection's name
        name: String,
        /// How.
        #[command(flatten)]
        manner: RoleManner,
    },
}

/// How a failover or a reverse is begun and followed.
#[derive(Debug, Args)]
pub struct RoleManner {
    /// Show what would happen, without changing anything
    #[arg(long)]
    pub dry_run: bool,
    /// Do not ask for confirmation; required without a terminal
    #[arg(short, long)]
    pub yes: bool,
    /// How to follow it.
    #[command(flatten)]
    pub job: JobManner,
}

/// What to confirm.
#[derive(Debug, Subcommand)]
pub enum Confirm {
    /// This cluster's role in a protection, if the peer can't confirm it
    #[command(
        after_help = "Example:\n  domain-ctl confirm protection shop --reason 'the peer is lost'\nMake sure first that the peer has not taken over: otherwise both ends serve the volumes."
    )]
    Protection {
        /// The protection's name
        name: String,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
}

/// What to verify.
#[derive(Debug, Subcommand)]
pub enum Verify {
    /// A protection's newest point that both ends have; exit code 1 if they differ
    #[command(after_help = "Example:\n  domain-ctl verify protection shop")]
    Protection {
        /// The protection's name
        name: String,
    },
}
