//! Application backups and restores, with storkctl's flags in storkctl's spellings.

use super::creation::label;
use super::{KubernetesOptions, Objects};
use crate::arguments::duration;
use clap::{Args, Subcommand};
use isthmus_resources::backup::ObjectInfo;
use std::path::PathBuf;
use std::time::Duration;

/// What to create.
#[derive(Debug, Subcommand)]
pub enum Create {
    /// Kubernetes: a bucket or a share for application backups, and a Secret with its password and keys
    #[command(
        name = "backuplocation",
        visible_alias = "bl",
        alias = "backuplocations"
    )]
    #[command(
        after_help = "Example:\n  domain-ctl create backuplocation offsite -n blue --path backups/blue --endpoint s3.example.com --credentials s3.env --password-file password --wait"
    )]
    Location(NewLocation),
    /// Kubernetes: back up applications' objects and volumes, once
    #[command(name = "applicationbackups", visible_alias = "applicationbackup")]
    #[command(
        after_help = "Example:\n  domain-ctl create applicationbackup once -n blue -b offsite --namespaces blue --wait"
    )]
    Backup(NewBackup),
    /// Kubernetes: back up applications at set times
    #[command(
        name = "applicationbackupschedules",
        visible_alias = "applicationbackupschedule"
    )]
    #[command(
        after_help = "Example:\n  domain-ctl create applicationbackupschedule nightly -n blue -b offsite --namespaces blue -s default-daily-policy"
    )]
    Schedule(NewBackupSchedule),
    /// Kubernetes: restore an application backup, or follow a schedule's backups as a standby
    #[command(name = "applicationrestores", visible_alias = "applicationrestore", aliases = ["apprestore", "apprestores"])]
    #[command(
        after_help = "Examples:\n  domain-ctl create applicationrestore back -n blue -l offsite -b latest --dry-run\n  domain-ctl create applicationrestore standby -n blue -l offsite --standby --schedule nightly --wait"
    )]
    Restore(NewRestore),
}

/// What to show.
#[derive(Debug, Subcommand)]
pub enum Get {
    /// Kubernetes: where application backups are kept; secrets are hidden
    #[command(
        name = "backuplocation",
        visible_alias = "bl",
        alias = "backuplocations"
    )]
    #[command(after_help = "Example:\n  domain-ctl get backuplocation -n blue")]
    Locations(Objects),
    /// Kubernetes: backups of applications
    #[command(name = "applicationbackups", visible_alias = "applicationbackup")]
    #[command(after_help = "Example:\n  domain-ctl get applicationbackups -n blue")]
    Backups(Objects),
    /// Kubernetes: schedules of application backups
    #[command(
        name = "applicationbackupschedules",
        visible_alias = "applicationbackupschedule"
    )]
    #[command(
        after_help = "Example:\n  domain-ctl get applicationbackupschedules --all-namespaces"
    )]
    Schedules {
        /// Only those that use this BackupLocation
        #[arg(short = 'b', long = "backupLocation", value_name = "NAME")]
        location: Option<String>,
        /// Which.
        #[command(flatten)]
        objects: Objects,
    },
    /// Kubernetes: restores of applications, and standbys
    #[command(name = "applicationrestores", visible_alias = "applicationrestore", aliases = ["apprestore", "apprestores"])]
    #[command(after_help = "Example:\n  domain-ctl get applicationrestores -n blue")]
    Restores(Objects),
}

/// What to delete.
#[derive(Debug, Subcommand)]
pub enum Delete {
    /// Kubernetes: backup locations; the stored backups stay, so keep the password
    #[command(
        name = "backuplocation",
        visible_alias = "bl",
        alias = "backuplocations"
    )]
    #[command(after_help = "Example:\n  domain-ctl delete backuplocation offsite -n blue")]
    Locations(Named),
    /// Kubernetes: application backups, permanently unless their reclaimPolicy is Retain
    #[command(name = "applicationbackups", visible_alias = "applicationbackup")]
    #[command(after_help = "Example:\n  domain-ctl delete applicationbackup once -n blue")]
    Backups(Named),
    /// Kubernetes: backup schedules; their backups stay unless the schedule's reclaimPolicy is Delete
    #[command(
        name = "applicationbackupschedules",
        visible_alias = "applicationbackupschedule"
    )]
    #[command(
        after_help = "Example:\n  domain-ctl delete applicationbackupschedule nightly -n blue"
    )]
    Schedules(ChosenSchedules),
    /// Kubernetes: restores and standbys
    #[command(name = "applicationrestores", visible_alias = "applicationrestore", aliases = ["apprestore", "apprestores"])]
    #[command(after_help = "Example:\n  domain-ctl delete applicationrestore back -n blue")]
    Restores(Named),
}

/// Objects by name.
#[derive(Debug, Args)]
pub struct Named {
    /// The object's name
    #[arg(value_name = "NAME")]
    pub names: Vec<String>,
    #[command(flatten)]
    _kubernetes: KubernetesOptions,
}

/// Schedules by name, or all of one location.
#[derive(Debug, Args)]
pub struct ChosenSchedules {
    /// Which.
    #[command(flatten)]
    pub named: Named,
    /// Only those that use this BackupLocation; without names, all of them in the namespace
    #[arg(short = 'b', long = "backupLocation", value_name = "NAME")]
    pub location: Option<String>,
}

/// One object, and whether to wait for it.
#[derive(Debug, Args)]
pub struct Awaited {
    /// Which.
    #[command(flatten)]
    pub named: Named,
    /// Show the progress until it is done; exit code 1 unless it succeeds in full
    #[arg(short, long)]
    pub wait: bool,
    /// How long to wait, e.g. 60s or 5m
    #[arg(long, value_parser = duration, default_value = "6h")]
    pub timeout: Duration,
}

/// A location.
#[derive(Debug, Args)]
pub struct NewLocation {
    /// BUCKET or BUCKET/PREFIX; with --nfs, a folder in the share
    #[arg(long)]
    pub path: String,
    /// The password that the backups are encrypted with; keep it outside the cluster too
    #[arg(long, value_name = "FILE")]
    pub password_file: PathBuf,
    /// The S3 keys, as for `create repository`
    #[arg(long, value_name = "FILE", required_unless_present = "nfs")]
    pub credentials: Option<PathBuf>,
    /// The S3 server's host or URL [default: Amazon's]
    #[arg(long)]
    pub endpoint: Option<String>,
    /// The S3 region
    #[arg(long)]
    pub region: Option<String>,
    /// The private authority that signed the server's certificate
    #[arg(long, value_name = "FILE")]
    pub ca_file: Option<PathBuf>,
    /// Server-side encryption: AES256 or aws:kms
    #[arg(long)]
    pub sse: Option<String>,
    /// The S3 storage class
    #[arg(long, value_name = "CLASS")]
    pub storage_class: Option<String>,
    /// A share that the operator's --nfs-share names, instead of S3
    #[arg(long, value_name = "SERVER:/EXPORT", value_parser = pair, conflicts_with_all = ["credentials", "endpoint", "region", "ca_file", "sse", "storage_class"])]
    pub nfs: Option<(String, String)>,
    /// Show the backups that are stored there as ApplicationBackups
    #[arg(long)]
    pub sync: bool,
    /// Its name.
    #[command(flatten)]
    pub object: Awaited,
}

/// The content of a backup.
#[derive(Debug, Args)]
pub struct Content {
    /// The BackupLocation to write to
    #[arg(short = 'b', long = "backupLocation", value_name = "NAME")]
    pub location: Option<String>,
    /// The namespaces to back up, or '*'
    #[arg(long, value_delimiter = ',', value_name = "NAME,..")]
    pub namespaces: Vec<String>,
    /// Only objects with all of these labels
    #[arg(long, value_delimiter = ',', value_parser = label, value_name = "KEY=VALUE,..")]
    pub selectors: Vec<(String, String)>,
    /// Only objects of these kinds
    #[arg(long = "resourceTypes", value_delimiter = ',', value_name = "KIND,..")]
    pub resource_types: Vec<String>,
    /// A Rule to run before the snapshot
    #[arg(long = "preExecRule", value_name = "RULE")]
    pub pre_exec_rule: Option<String>,
    /// A Rule to run after the snapshot
    #[arg(long = "postExecRule", value_name = "RULE")]
    pub post_exec_rule: Option<String>,
}

/// A backup.
#[derive(Debug, Args)]
pub struct NewBackup {
    /// Its content.
    #[command(flatten)]
    pub content: Content,
    /// Its name.
    #[command(flatten)]
    pub object: Awaited,
}

/// A schedule.
#[derive(Debug, Args)]
pub struct NewBackupSchedule {
    /// The content of each backup.
    #[command(flatten)]
    pub content: Content,
    /// The policy that says when it runs, and how many backups it keeps
    #[arg(
        short = 's',
        long = "schedulePolicyName",
        value_name = "POLICY",
        default_value = "default-applicationbackup-policy"
    )]
    pub policy: String,
    /// Instead of a policy: a cron expression, such as '0 */2 * * *' or '@every 1h'
    #[arg(long, value_name = "EXPRESSION", conflicts_with = "policy")]
    pub cron: Option<String>,
    /// Delete backups older than this, such as 120h [default with --cron: 720h]
    #[arg(long, value_name = "DURATION")]
    pub ttl: Option<String>,
    /// Create it suspended
    #[arg(long)]
    pub suspend: bool,
    /// Its name.
    #[command(flatten)]
    pub named: Named,
}

/// A restore.
#[derive(Debug, Args)]
pub struct NewRestore {
    /// The BackupLocation to read from
    #[arg(short = 'l', long = "backupLocation", value_name = "NAME")]
    pub location: Option<String>,
    /// The backup's name, its ID, or latest [default with --standby or --schedule: latest]
    #[arg(short = 'b', long = "backupName", value_name = "NAME")]
    pub backup: Option<String>,
    /// Choose the latest backup among this schedule's backups only
    #[arg(long, value_name = "NAME")]
    pub schedule: Option<String>,
    /// Whether objects and claims that exist are kept or replaced [default: Retain]
    #[arg(short = 'r', long = "replacePolicy", value_parser = ["Retain", "Delete"], value_name = "POLICY")]
    pub replace_policy: Option<String>,
    /// Restore only these namespaces, each under the given name
    #[arg(long = "namespaceMapping", value_delimiter = ',', value_parser = pair, value_name = "OLD:NEW,..")]
    pub namespace_mapping: Vec<(String, String)>,
    /// Use other storage classes than those in the backup
    #[arg(long = "storageClassMapping", value_delimiter = ',', value_parser = pair, value_name = "OLD:NEW,..")]
    pub storage_class_mapping: Vec<(String, String)>,
    /// Only these objects; write KIND/NAME for a cluster-scoped one
    #[arg(long, value_delimiter = ',', value_parser = object, value_name = "KIND/NAMESPACE/NAME,..")]
    pub resources: Vec<ObjectInfo>,
    /// Restore each new backup, with the workloads stopped, until `activate applicationrestore`
    #[arg(long)]
    pub standby: bool,
    /// Delete the objects of earlier restores that the backup lacks [default: true for a standby]
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    pub cleanup: Option<bool>,
    /// Delete every object that the backup would have selected but lacks, also those that users have created
    #[arg(long, conflicts_with = "cleanup")]
    pub cleanup_all: bool,
    /// Take the schedule's backups over from the cluster that wrote them, and start the workloads
    #[arg(long)]
    pub activate: bool,
    /// List every object and volume, without restoring anything; exit code 1 unless all could be restored
    #[arg(long)]
    pub dry_run: bool,
    /// Its name.
    #[command(flatten)]
    pub object: Awaited,
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    match Vec::from_iter(text.split(':'))[..] {
        [left, right] if !left.is_empty() && !right.is_empty() => {
            Ok((left.to_owned(), right.to_owned()))
        }
        _ => Err("write two parts with a colon between them"),
    }
}

fn object(text: &str) -> Result<ObjectInfo, &'static str> {
    let (kind, namespace, name) = match Vec::from_iter(text.split('/'))[..] {
        [kind, namespace, name] => (kind, namespace, name),
        [kind, name] => (kind, "", name),
        _ => return Err("write KIND/NAMESPACE/NAME or KIND/NAME"),
    };
    Ok(ObjectInfo {
        kind: kind.to_owned(),
        namespace: namespace.to_owned(),
        name: name.to_owned(),
        ..ObjectInfo::default()
    })
}
