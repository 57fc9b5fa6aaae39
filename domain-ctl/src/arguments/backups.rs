//! The arguments of repositories and backups.

use super::{JobManner, Names, duration, time_ms};
use clap::{ArgGroup, Args, Subcommand};
use isthmus_api::size;
use std::path::PathBuf;
use std::time::Duration;

/// A repository to add.
#[derive(Debug, Args)]
#[command(
    mut_arg("url", |it| it.required(true)),
    mut_arg("password_file", |it| it.required(true)),
    after_help = "Examples:\n  domain-ctl create repository offsite --url s3://backups/isthmus --credentials s3.env --password-file password\n  domain-ctl create repository nas --url file:///mnt/backups/isthmus --password-file password\nKeep the password outside the cluster: without it, nobody can read the backups."
)]
pub struct CreateRepository {
    /// 1 to 63 characters from a-z 0-9 . _ -, beginning with a letter or digit
    pub name: String,
    /// How to open it.
    #[command(flatten)]
    pub settings: RepositorySettings,
}

/// The settings of a repository.
#[derive(Debug, Args)]
pub struct RepositorySettings {
    /// s3://BUCKET/PREFIX, or file:///PATH for a folder that all data nodes have mounted
    #[arg(long)]
    pub url: Option<String>,
    /// The S3 server, unless it is Amazon's, e.g. https://s3.example.com
    #[allow(rustdoc::bare_urls, reason = "this is help text")]
    #[arg(long, value_name = "URL")]
    pub endpoint: Option<String>,
    /// The S3 region; by default us-east-1
    #[arg(long)]
    pub region: Option<String>,
    /// A file with the S3 keys: AWS_ACCESS_KEY_ID=… and AWS_SECRET_ACCESS_KEY=…, or AWS's credentials file
    #[arg(long, value_name = "FILE")]
    pub credentials: Option<PathBuf>,
    /// The section to use, if that file has several
    #[arg(long, value_name = "NAME", requires = "credentials")]
    pub profile: Option<String>,
    /// Let each node ask its cloud's metadata service for S3 keys
    #[arg(long, conflicts_with = "credentials")]
    pub instance_credentials: bool,
    /// A PEM file with the private authority that signed the S3 server's certificate
    #[arg(long, visible_alias = "cacert", value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Have S3 encrypt new objects too: AES256, aws:kms or aws:kms:dsse; '' for the bucket's default
    #[arg(long, value_name = "KIND")]
    pub server_side_encryption: Option<String>,
    /// The key for aws:kms and aws:kms:dsse; '' for the default key
    #[arg(long, value_name = "ID")]
    pub kms_key_id: Option<String>,
    /// The S3 storage class of new objects, e.g. STANDARD_IA; '' for the default
    #[arg(long, value_name = "CLASS")]
    pub storage_class: Option<String>,
    /// Address the bucket as BUCKET.HOST, for a server that refuses HOST/BUCKET
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub virtual_hosted: Option<bool>,
    /// Back up to a store that lacks conditional writes; two clusters may then write one backup set unnoticed
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub unconditional_writes: Option<bool>,
    /// Check the repository this often, e.g. 1d; by default 7d, and never turns that off
    #[arg(long, value_name = "TIME", value_parser = check_interval)]
    pub check_every: Option<u64>,
    /// The share of the data that each of these checks reads; by default 1%
    #[arg(long, value_name = "PERCENT", value_parser = per_mille)]
    pub check_read_data: Option<u16>,
    /// A file with the password that the backups are encrypted with
    #[arg(long, value_name = "FILE")]
    pub password_file: Option<PathBuf>,
    /// Limit each backup, check and prune to this rate, e.g. 50MiB/s; none for no limit
    #[arg(long, value_name = "RATE", value_parser = rate)]
    pub limit: Option<u64>,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// What to back up.
#[derive(Debug, Subcommand)]
pub enum BackUp {
    /// One volume, or several at one point in time
    #[command(
        alias = "volumes",
        after_help = "Examples:\n  domain-ctl backup volume vm1 --repository offsite --wait\n  domain-ctl backup volume db db-wal --repository offsite\n  domain-ctl backup volume -l app=shop --repository offsite --limit 50MiB/s"
    )]
    Volume {
        /// The volumes' names
        #[arg(value_name = "NAME", required_unless_present = "selector")]
        names: Vec<String>,
        /// All volumes with these labels: KEY=VALUE, KEY!=VALUE, KEY, !KEY or 'KEY in (A,B)'
        #[arg(short = 'l', long, value_name = "LABELS", conflicts_with = "names")]
        selector: Vec<String>,
        /// The repository to write to; by default, the only one
        #[arg(long, value_name = "NAME")]
        repository: Option<String>,
        /// Read at most at this rate, e.g. 50MiB/s; by default, the repository's limit. With none, the backup also does not yield to clients
        #[arg(long, value_name = "RATE", value_parser = rate)]
        limit: Option<u64>,
        /// Show its progress until it ends; exit code 1 unless it succeeds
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

/// Which backups to show.
#[derive(Debug, Args)]
pub struct Backups {
    /// Only those in this repository
    #[arg(long, value_name = "NAME")]
    pub repository: Option<String>,
    /// Only those of this volume
    #[arg(long, value_name = "NAME")]
    pub volume: Option<String>,
    /// Show the labels as the last column
    #[arg(long)]
    pub show_labels: bool,
}

/// Backups to delete.
#[derive(Debug, Args)]
#[command(mut_arg("names", |it| it.value_name("ID").help("One or more IDs, from `get backups`; if one fails, the others are still deleted, and the exit code is 1")))]
pub struct DeleteBackup {
    /// Which.
    #[command(flatten)]
    pub which: Names,
    /// Their repository; by default, all are searched
    #[arg(long, value_name = "NAME")]
    pub repository: Option<String>,
    /// How.
    #[command(flatten)]
    pub manner: JobManner,
}

/// One backup.
#[derive(Debug, Args)]
pub struct NamedBackup {
    /// The backup's ID, from `get backups`
    pub id: String,
    /// Its repository; by default, all are searched
    #[arg(long, value_name = "NAME")]
    pub repository: Option<String>,
}

/// What to check.
#[derive(Debug, Subcommand)]
pub enum Check {
    /// A repository: check that no backup lacks data, and with --read-data that the data is intact
    #[command(
        alias = "repo",
        after_help = "Examples:\n  domain-ctl check repository offsite\n  domain-ctl check repository offsite --read-data 5%"
    )]
    Repository {
        /// The repository's name
        name: String,
        /// Also read this share of the data, chosen at random; without a value, all
        #[arg(long, value_name = "PERCENT", value_parser = per_mille, num_args = 0..=1, default_missing_value = "100%")]
        read_data: Option<u16>,
        /// How.
        #[command(flatten)]
        manner: JobManner,
    },
}

/// What to prune.
#[derive(Debug, Subcommand)]
pub enum Prune {
    /// A repository: free the space of the data that no backup uses
    #[command(
        alias = "repo",
        after_help = "Example:\n  domain-ctl prune repository offsite"
    )]
    Repository {
        /// The repository's name
        name: String,
        /// How.
        #[command(flatten)]
        manner: JobManner,
    },
}

/// What to take over.
#[derive(Debug, Subcommand)]
pub enum TakeOver {
    /// A schedule's series of backups; the cluster that wrote it so far stops with BackupCollision
    #[command(
        alias = "schedule",
        after_help = "Example:\n  domain-ctl take-over backup-set nightly --repository offsite\nFrom then on, this cluster's keep rules apply to the older backups of the set, too."
    )]
    BackupSet {
        /// The backup set's name, which is the name of its schedule
        name: String,
        /// Its repository; by default, the one that this cluster's schedule uses
        #[arg(long, value_name = "NAME")]
        repository: Option<String>,
        /// How.
        #[command(flatten)]
        manner: JobManner,
    },
}

/// The arguments of `restore volume` for a restore from a backup.
#[derive(Debug, Args)]
#[command(next_help_heading = "From a backup", group(
    ArgGroup::new("of_backup").multiple(true).requires("origin").conflicts_with_all(["snapshot", "keep_as_is"])
), group(ArgGroup::new("origin").multiple(true).args(["repository", "backup"])))]
pub struct FromBackup {
    /// The repository to restore from; with --backup, by default the only one
    #[arg(long, value_name = "NAME", conflicts_with_all = ["snapshot", "keep_as_is"])]
    pub repository: Option<String>,
    /// The backup's ID, or latest, which is the default
    #[arg(long, value_name = "ID|latest", group = "of_backup")]
    pub backup: Option<String>,
    /// The volume's name in the backup; by default the same, or else the only one
    #[arg(long, value_name = "NAME", group = "of_backup", conflicts_with = "all")]
    pub volume: Option<String>,
    /// Restore every volume from its latest backup, or all volumes of one backup; and create the missing schedules
    #[arg(long, group = "of_backup")]
    pub all: bool,
    /// With --all: skip the volumes that already exist
    #[arg(
        long,
        group = "of_backup",
        requires = "all",
        conflicts_with = "in_place"
    )]
    pub skip_existing: bool,
    /// With --all: take each volume's newest backup, even if that separates volumes that were backed up together
    #[arg(long, group = "of_backup", requires = "all")]
    pub split_groups: bool,
    /// Use only the backups of this cluster
    #[arg(long, value_name = "NAME|ID", group = "of_backup")]
    pub cluster: Option<String>,
    /// Only show each volume's backup, with its cluster and time
    #[arg(long, group = "of_backup")]
    pub dry_run: bool,
    /// Use only backups up to this time, e.g. 2027-01-31T18:00:00+01:00, '2027-01-31 17:00' (UTC) or 6h (ago)
    #[arg(long, value_name = "TIME", value_parser = time_ms, group = "of_backup")]
    pub as_of: Option<u64>,
    /// Skip this many of the newest backups
    #[arg(long, value_name = "N", group = "of_backup")]
    pub previous: Option<u32>,
    /// Overwrite an existing volume; its current content is kept as a new snapshot
    #[arg(long, group = "of_backup")]
    pub in_place: bool,
    /// Restore a damaged backup anyway; the damaged ranges are listed, and filled with zeroes
    #[arg(long, group = "of_backup")]
    pub accept_damage: bool,
    /// Write at most at this rate, e.g. 50MiB/s
    #[arg(long, value_name = "RATE", value_parser = rate, group = "of_backup")]
    pub limit: Option<u64>,
}

/// Bytes a second; zero for no limit.
pub(super) fn rate(text: &str) -> Result<u64, String> {
    /// Below this, one chunk takes so long that the job looks blocked.
    const RATE_MIN: u64 = 128 << 10;
    if matches!(text, "none" | "0") {
        return Ok(0);
    }
    match size::parse(text.strip_suffix("/s").unwrap_or(text))? {
        rate @ RATE_MIN.. => Ok(rate),
        _ => Err("use at least 128KiB/s, or none".to_owned()),
    }
}

/// In seconds; zero for never.
fn check_interval(text: &str) -> Result<u64, String> {
    match text {
        "never" | "none" | "0" => Ok(0),
        _ => Ok(duration(text)?.as_secs().max(1)),
    }
}

fn per_mille(text: &str) -> Result<u16, String> {
    let percent = text.trim_end_matches('%').trim().parse::<f64>().ok();
    let percent = percent.filter(|it| (0.0..=100.0).contains(it));
    let percent = percent.ok_or("use a percentage from 0 to 100, such as 5%")?;
    Ok((percent * 10.0).ceil() as u16)
}
