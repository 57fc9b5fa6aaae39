//! storkctl's commands for applications on Kubernetes.

pub mod backups;
mod creation;

pub use creation::{Create, NewMigration, NewPair, NewPolicy, NewSchedule};

use super::{Labelled, duration};
use clap::{Args, Subcommand};
use std::path::PathBuf;
use std::time::Duration;

/// Puts the global options of these names into a command's help, with the meaning that they have there.
#[derive(Debug, Args)]
pub struct KubernetesOptions {
    /// The Kubernetes cluster's kubeconfig [default: $KUBECONFIG, or ~/.kube/config]
    #[arg(id = "kubeconfig", long = "kubeconfig", value_name = "FILE")]
    _kubeconfig: Option<PathBuf>,
    /// Use this context of the kubeconfig instead of the current one
    #[arg(id = "context", long = "context", value_name = "NAME")]
    _context: Option<String>,
    /// The Kubernetes namespace [default: default]
    #[arg(id = "namespace", short = 'n', long = "namespace", value_name = "NAME")]
    _namespace: Option<String>,
}

/// The verbs that are mostly for Kubernetes.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Fail applications over to the other Kubernetes cluster, or back
    Perform {
        /// Which way.
        #[command(subcommand)]
        what: Perform,
    },
    /// Print a manifest that pairs another Kubernetes cluster with this one
    Generate {
        /// What to print.
        #[command(subcommand)]
        what: Generate,
    },
    /// Suspend a protection, or a schedule of snapshots, backups or migrations
    Suspend {
        /// What to suspend.
        #[command(subcommand)]
        what: Suspend,
    },
    /// Let a suspended protection or schedule run again
    Resume {
        /// What to resume.
        #[command(subcommand)]
        what: Resume,
    },
}

impl Command {
    /// The schedule of snapshots that it is about, and whether that is to be suspended. Such a command goes to the admin API.
    pub fn schedule(&self) -> Option<(&super::NamedSchedule, bool)> {
        match self {
            Command::Suspend {
                what: Suspend::Schedule(it),
            } => Some((it, true)),
            Command::Resume {
                what: Resume::Schedule(it),
            } => Some((it, false)),
            _ => None,
        }
    }

    /// The same for a protection.
    pub fn protection(&self) -> Option<(&super::protections::NamedProtection, bool)> {
        match self {
            Command::Suspend {
                what: Suspend::Protection(it),
            } => Some((it, true)),
            Command::Resume {
                what: Resume::Protection(it),
            } => Some((it, false)),
            _ => None,
        }
    }
}

/// What to show of a Kubernetes cluster.
#[derive(Debug, Subcommand)]
pub enum Get {
    /// Kubernetes: pairs with other clusters, and their health
    #[command(name = "clusterpair", visible_alias = "cp", alias = "clusterpairs")]
    #[command(after_help = "Example:\n  domain-ctl get clusterpair -n blue")]
    ClusterPair(Objects),
    /// Kubernetes: policies that say when schedules run
    #[command(
        name = "schedulepolicy",
        visible_alias = "sp",
        alias = "schedulepolicies"
    )]
    #[command(after_help = "Example:\n  domain-ctl get schedulepolicy")]
    SchedulePolicy(Objects),
    /// Kubernetes: schedules that copy applications to a paired cluster
    #[command(name = "migrationschedules", visible_alias = "migrationschedule")]
    #[command(after_help = "Example:\n  domain-ctl get migrationschedules --all-namespaces")]
    MigrationSchedules(ObjectsOfPair),
    /// Kubernetes: single copies of applications to a paired cluster
    #[command(visible_alias = "migration")]
    #[command(after_help = "Example:\n  domain-ctl get migrations -n blue --watch")]
    Migrations(ObjectsOfPair),
    /// Kubernetes: failovers of applications
    #[command(
        alias = "failovers",
        after_help = "Example:\n  domain-ctl get failover -n blue\nFor what a failover meant for each volume, use `report failover`."
    )]
    Failover(Objects),
    /// Kubernetes: failbacks of applications
    #[command(
        alias = "failbacks",
        after_help = "Example:\n  domain-ctl get failback -n blue"
    )]
    Failback(Objects),
    /// Application backups.
    #[command(flatten)]
    Backups(backups::Get),
}

/// Objects to show.
#[derive(Debug, Args)]
pub struct Objects {
    /// Which, and for how long.
    #[command(flatten)]
    pub shown: Labelled,
    /// Look in all namespaces
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
    #[command(flatten)]
    _kubernetes: KubernetesOptions,
}

/// Objects to show that use a pair.
#[derive(Debug, Args)]
pub struct ObjectsOfPair {
    /// Only those that use this ClusterPair
    #[arg(short = 'c', long = "clusterpair", aliases = ["clusterPair", "cluster-pair"], value_name = "PAIR")]
    pub pair: Option<String>,
    /// Which.
    #[command(flatten)]
    pub objects: Objects,
}

/// Objects to change: by name, or all of one pair.
#[derive(Debug, Args)]
pub struct Chosen {
    /// Their names
    #[arg(value_name = "NAME")]
    pub names: Vec<String>,
    /// Only those that use this ClusterPair; without names, all of them in the namespace
    #[arg(short = 'c', long = "clusterPair", aliases = ["clusterpair", "cluster-pair"], value_name = "PAIR")]
    pub pair: Option<String>,
    #[command(flatten)]
    _kubernetes: KubernetesOptions,
}

/// What to delete in a Kubernetes cluster.
#[derive(Debug, Subcommand)]
pub enum Delete {
    /// Kubernetes: schedule policies that no schedule uses
    #[command(
        name = "schedulepolicy",
        visible_alias = "sp",
        alias = "schedulepolicies"
    )]
    #[command(after_help = "Example:\n  domain-ctl delete schedulepolicy nightly")]
    SchedulePolicy {
        /// Their names
        #[arg(value_name = "NAME")]
        names: Vec<String>,
        /// Where.
        #[command(flatten)]
        _kubernetes: KubernetesOptions,
    },
    /// Kubernetes: the old copy of a moved HyperShift cluster; its machines and volumes stay
    #[command(name = "hostedcluster")]
    #[command(
        after_help = "Examples:\n  domain-ctl delete hostedcluster shop -n clusters --context source --dry-run\n  domain-ctl delete hostedcluster shop -n clusters --context source --yes"
    )]
    HostedCluster {
        /// Which.
        #[command(flatten)]
        hosted: Hosted,
        /// Do not ask for confirmation
        #[arg(long)]
        yes: bool,
    },
    /// Kubernetes: migration schedules; the applications stay
    #[command(name = "migrationschedules", visible_alias = "migrationschedule")]
    #[command(after_help = "Example:\n  domain-ctl delete migrationschedules blueschedule -n blue")]
    MigrationSchedules(Chosen),
    /// Kubernetes: migrations; the copied objects are kept
    #[command(visible_alias = "migration")]
    #[command(after_help = "Example:\n  domain-ctl delete migrations once -n blue")]
    Migrations(Chosen),
    /// Application backups.
    #[command(flatten)]
    Backups(backups::Delete),
}

/// What to suspend.
#[derive(Debug, Subcommand)]
pub enum Suspend {
    /// A schedule of snapshots: it takes and deletes none until it is resumed
    #[command(
        alias = "schedules",
        after_help = "Example:\n  domain-ctl suspend schedule nightly"
    )]
    Schedule(super::NamedSchedule),
    /// A protection, at either end: no point is cut, sent or deleted until it is resumed; a running transfer finishes
    #[command(
        alias = "protections",
        after_help = "Example:\n  domain-ctl suspend protection shop"
    )]
    Protection(super::protections::NamedProtection),
    /// Migration schedules
    #[command(name = "migrationschedules", visible_alias = "migrationschedule")]
    #[command(
        after_help = "Example:\n  domain-ctl suspend migrationschedules blueschedule -n blue"
    )]
    MigrationSchedules(Chosen),
    /// Schedules of application backups
    #[command(
        name = "applicationbackupschedules",
        visible_alias = "applicationbackupschedule"
    )]
    #[command(
        after_help = "Example:\n  domain-ctl suspend applicationbackupschedule nightly -n blue"
    )]
    BackupSchedules(backups::ChosenSchedules),
}

/// What to resume.
#[derive(Debug, Subcommand)]
pub enum Resume {
    /// A schedule of snapshots
    #[command(
        alias = "schedules",
        after_help = "Example:\n  domain-ctl resume schedule nightly"
    )]
    Schedule(super::NamedSchedule),
    /// A protection, at the end that suspended it
    #[command(
        alias = "protections",
        after_help = "Example:\n  domain-ctl resume protection shop"
    )]
    Protection(super::protections::NamedProtection),
    /// Migration schedules
    #[command(name = "migrationschedules", visible_alias = "migrationschedule")]
    #[command(
        after_help = "Example:\n  domain-ctl resume migrationschedules -c remotecluster -n blue"
    )]
    MigrationSchedules(Chosen),
    /// Schedules of application backups
    #[command(
        name = "applicationbackupschedules",
        visible_alias = "applicationbackupschedule"
    )]
    #[command(
        after_help = "Example:\n  domain-ctl resume applicationbackupschedule nightly -n blue"
    )]
    BackupSchedules {
        /// Which.
        #[command(flatten)]
        chosen: backups::ChosenSchedules,
        /// End a BackupCollision: this cluster writes and expires the schedule's backups from now on, and the other one stops
        #[arg(long)]
        take_over: bool,
    },
}

/// Where migrated applications are started or stopped.
#[derive(Debug, Args)]
pub struct Migrated {
    /// In all namespaces
    #[arg(short, long, short_alias = 'A')]
    pub all_namespaces: bool,
    #[command(flatten)]
    _kubernetes: KubernetesOptions,
}

/// A hosted cluster to change.
#[derive(Debug, Args)]
pub struct Hosted {
    /// The HostedCluster's name; -n gives its namespace
    pub name: String,
    /// List the changes, without making them
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    _kubernetes: KubernetesOptions,
}

/// What to print.
#[derive(Debug, Subcommand)]
pub enum Generate {
    /// A ClusterPair with this cluster's address and credentials: generate it at the destination, apply it at the source
    #[command(name = "clusterpair", visible_alias = "cp")]
    #[command(
        after_help = "Examples:\n  domain-ctl generate clusterpair remotecluster -n blue > clusterpair.yaml\n  domain-ctl generate clusterpair remotecluster -n blue --service-account isthmus/isthmus-pair\nThe output holds credentials. Protect it like a kubeconfig."
    )]
    ClusterPair {
        /// The pair's name
        #[arg(value_name = "NAME")]
        names: Vec<String>,
        /// Use this account's token Secret instead of your own credentials
        #[arg(long, value_name = "NAMESPACE/NAME")]
        service_account: Option<String>,
        /// The address at which the other cluster reaches this one, if it differs from the kubeconfig's
        #[arg(long, value_name = "URL")]
        server: Option<String>,
        /// sync-dr, or async-dr if the source has another storage cluster: adds a peer token of the one at --api
        #[arg(long, default_value = "sync-dr")]
        mode: String,
        /// Where.
        #[command(flatten)]
        _kubernetes: KubernetesOptions,
    },
}

/// Which way applications move.
#[derive(Debug, Subcommand)]
pub enum Perform {
    /// Stop the applications at the source, deactivate its cluster domain, and start them here
    #[command(
        after_help = "Examples:\n  domain-ctl perform failover -m blueschedule -n blue --dry-run\n  domain-ctl perform failover -m blueschedule -n blue --wait\nRun it against the destination; --dry-run works against the source, too."
    )]
    Failover {
        /// What moves.
        #[command(flatten)]
        movement: Movement,
        /// Do not wait for the source to stop its applications; its cluster domain is still deactivated
        #[arg(long)]
        skip_source_operations: bool,
        /// For an asynchronous pair: go back to this point, even if the source is alive
        #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(i64).range(1..))]
        point: Option<i64>,
        /// For an asynchronous pair: only start the applications on clones, in this new namespace
        #[arg(long, value_name = "NAME", conflicts_with_all = ["skip_source_operations", "include_namespaces", "exclude_namespaces"])]
        test_namespace: Option<String>,
    },
    /// Activate the source's cluster domain, stop the applications at the destination, and start them at the source
    #[command(
        after_help = "Example:\n  domain-ctl perform failback -m blueschedule -n blue --wait\nRun it against either cluster, with the schedule that failed over."
    )]
    Failback(Movement),
}

/// What a failover or failback moves.
#[derive(Debug, Args)]
pub struct Movement {
    /// The MigrationSchedule of the applications; -n gives its namespace
    #[arg(short = 'm', long = "migration-reference", value_name = "SCHEDULE")]
    pub schedule: Option<String>,
    /// Only these of the schedule's namespaces
    #[arg(long, value_delimiter = ',', value_name = "NAME,..")]
    pub include_namespaces: Vec<String>,
    /// Skip these of the schedule's namespaces
    #[arg(long, value_delimiter = ',', value_name = "NAME,..")]
    pub exclude_namespaces: Vec<String>,
    /// List every object and change, without changing anything; exit code 1 if it would be refused
    #[arg(long)]
    pub dry_run: bool,
    /// Show each stage until it is done; exit code 1 if it fails or takes longer than --timeout
    #[arg(short, long)]
    pub wait: bool,
    /// How long --wait waits, e.g. 60s or 5m
    #[arg(long, value_parser = duration, default_value = "30m")]
    pub timeout: Duration,
    #[command(flatten)]
    _kubernetes: KubernetesOptions,
}
