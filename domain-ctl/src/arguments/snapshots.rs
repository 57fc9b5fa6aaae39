//! What may be done with snapshots.

use super::backups::FromBackup;
use super::{Names, Wanted, duration};
use clap::{Args, Subcommand};
use isthmus_notation::Selector;
use std::time::Duration;

/// A new snapshot.
#[derive(Debug, Args)]
pub struct CreateSnapshot {
    /// 1 to 63 characters from a-z 0-9 . _ -, beginning with a letter or digit
    pub name: String,
    /// A volume; repeat it for one point in time over several
    #[arg(
        long,
        value_name = "NAME",
        value_delimiter = ',',
        required_unless_present = "selector"
    )]
    pub volume: Vec<String>,
    /// All volumes with these labels: KEY=VALUE, KEY!=VALUE, KEY, !KEY or 'KEY in (A,B)'
    #[arg(short = 'l', long, conflicts_with = "volume")]
    pub selector: Vec<Selector>,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// Which snapshots to show.
#[derive(Debug, Args)]
pub struct Snapshots {
    /// By name.
    #[command(flatten)]
    pub wanted: Wanted,
    /// Only those of this volume
    #[arg(long, value_name = "NAME")]
    pub volume: Option<String>,
}

/// How a snapshot is deleted.
#[derive(Debug, Args)]
pub struct DeleteSnapshot {
    /// Which.
    #[command(flatten)]
    pub which: Names,
    /// Delete it even if it is held
    #[arg(long)]
    pub force: bool,
    /// Wait until the nodes that answer have freed its space; exit code 1 if it takes longer than --timeout
    #[arg(short, long)]
    pub wait: bool,
    /// How long --wait waits without progress, e.g. 60s or 5m
    #[arg(long, value_parser = duration, default_value = "5m")]
    pub timeout: Duration,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// What to restore.
#[derive(Debug, Subcommand)]
pub enum Restore {
    /// A volume: in place to one of its snapshots, or from a backup
    #[command(
        alias = "volumes",
        after_help = "Examples:\n  domain-ctl restore volume db --snapshot monday\n  domain-ctl restore volume db --snapshot monday --force\n  domain-ctl restore volume db-copy --repository offsite --backup latest --volume db\n  domain-ctl restore volumes --all --repository offsite\nThe current content of an existing volume is kept as a new snapshot. The volume refuses clients until the restore is done. If you interrupt the command, the restore continues."
    )]
    Volume {
        /// The volume's name
        #[arg(required_unless_present = "all", conflicts_with = "all")]
        name: Option<String>,
        /// The snapshot to restore
        #[arg(long, value_name = "NAME", required_unless_present_any = ["keep_as_is", "repository", "of_backup"])]
        snapshot: Option<String>,
        /// Let clients use a volume that may be half restored, and change no data
        #[arg(long, conflicts_with_all = ["snapshot", "force", "no_wait"])]
        keep_as_is: bool,
        /// How.
        #[command(flatten)]
        manner: RestoreManner,
        /// From which backup.
        #[command(flatten)]
        from: Box<FromBackup>,
    },
    /// All volumes of a snapshot together; their current content is kept as a new snapshot
    #[command(
        visible_alias = "group",
        after_help = "Examples:\n  domain-ctl restore snapshot before-upgrade\n  domain-ctl restore snapshot before-upgrade --volume db --volume db-wal\nThe volumes refuse clients until all are restored. If one fails, all are rolled back."
    )]
    Snapshot {
        /// The snapshot to restore
        name: String,
        /// Only this volume; repeat it for several
        #[arg(long = "volume", value_name = "NAME", value_delimiter = ',')]
        volumes: Vec<String>,
        /// How.
        #[command(flatten)]
        manner: RestoreManner,
    },
}

/// How a restore is begun and followed.
#[derive(Debug, Args)]
pub struct RestoreManner {
    /// Disconnect the volume's clients, and detach and unpublish it
    #[arg(long)]
    pub force: bool,
    #[command(flatten)]
    pub job: super::JobManner,
}

/// Which difference to show.
#[derive(Debug, Args)]
pub struct ChangedBlocks {
    /// The volume's name
    #[arg(long, value_name = "NAME")]
    pub volume: String,
    /// The newer snapshot
    #[arg(long, value_name = "SNAPSHOT")]
    pub to: String,
    /// The older snapshot; without it, all data of the newer one is listed
    #[arg(long, value_name = "SNAPSHOT")]
    pub from: Option<String>,
}
