//! The arguments of the commands. Every command's help ends with examples; a test parses them.

mod access;
pub mod applications;
pub mod backups;
pub mod cluster;
mod deletion;
mod drill;
mod flatten;
mod jobs;
mod labels;
pub mod mount;
pub mod peers;
pub mod protections;
mod recovery;
mod rotation;
mod schedules;
mod snapshots;
mod times;
mod upgrade;
mod upkeep;
mod volumes;

pub use access::{ContextAction, CreateCertificate, CreateJoinToken, CreateToken, Login, Revoke};
pub use deletion::{Deletion, Names};
pub use drill::Drill;
pub use flatten::Flatten;
pub use jobs::{JobManner, NamedJob};
pub use labels::Label;
pub use recovery::{Fence, Kvdb, Recover, Snapshot, Word};
pub use rotation::{Rotate, RotateAuthority};
pub use schedules::{CreateSchedule, NamedSchedule, SetSchedule};
pub use snapshots::{
    ChangedBlocks, CreateSnapshot, DeleteSnapshot, Restore, RestoreManner, Snapshots,
};
pub use times::{Time, time_ms};
pub use upgrade::Upgrade;
pub use upkeep::{Evacuate, EvacuateFlags, SupportBundle};
pub use volumes::{
    Add, AddReplica, CreateVolume, DeleteVolume, Detach, Durability, Expand, Mend, Move,
    OnPeerLoss, Publish, Remove, RemoveReplica, Set, Undelete, Unpublish, Volumes,
};

use clap::{Args, Subcommand, ValueEnum};
use std::path::PathBuf;
use std::time::Duration;

/// Where quickstart's nodes have their admin API.
pub const API_DEFAULT: &str = "http://127.0.0.1:9440,http://127.0.0.1:9441,http://127.0.0.1:9442";

/// The options that every command takes.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Admin API addresses of the cluster's nodes, tried in this order until one answers.
    #[arg(long, global = true, env = "ISTHMUS_API", default_value = API_DEFAULT, value_delimiter = ',', value_name = "URL")]
    pub api: Vec<String>,
    /// Whether `api` goes before a context's addresses.
    #[arg(skip)]
    pub is_api_given: bool,
    /// Use this saved login instead of the current one
    #[arg(long, global = true, value_name = "NAME")]
    pub context: Option<String>,
    /// Output format
    #[arg(short, long, global = true, value_enum, default_value_t)]
    pub output: Format,
    /// `--context` of a command that goes to Kubernetes, where it names no login.
    #[arg(skip)]
    pub kubernetes_context: Option<String>,
    /// Only for commands that go to Kubernetes, whose help shows it
    #[arg(long, global = true, value_name = "FILE", hide = true)]
    pub kubeconfig: Option<PathBuf>,
    /// Only for commands that go to Kubernetes; the others ignore it
    #[arg(
        short = 'n',
        long = "namespace",
        value_name = "NAME",
        global = true,
        hide = true
    )]
    pub namespace: Option<String>,
}

/// How to print.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable text
    #[default]
    Table,
    /// The same, with more columns where a table has them
    Wide,
    /// JSON, as the admin API describes it
    Json,
    /// The same data in YAML
    Yaml,
}

/// What to explain.
#[derive(Debug, Subcommand)]
pub enum Explain {
    /// A volume: why its I/O waits, or is at risk
    #[command(
        alias = "volumes",
        after_help = "Example:\n  domain-ctl explain volume vm1"
    )]
    Volume {
        /// The volume's name
        name: String,
    },
    /// A cluster domain
    #[command(name = "clusterdomain", visible_aliases = ["cd", "domain", "site"], aliases = ["clusterdomains", "domains", "sites"])]
    #[command(after_help = "Example:\n  domain-ctl explain clusterdomain site-a")]
    ClusterDomain {
        /// The cluster domain's name
        name: String,
    },
}

/// A selection of things to show.
#[derive(Debug, Args)]
pub struct Selection {
    /// Show only these
    #[arg(value_name = "NAME")]
    pub names: Vec<String>,
}

/// Things to show, once or as they change.
#[derive(Debug, Args)]
pub struct Wanted {
    /// Which.
    #[command(flatten)]
    pub selection: Selection,
    /// Keep printing changes, one per line, until interrupted
    #[arg(short, long)]
    pub watch: bool,
}

/// Things with labels to show.
#[derive(Debug, Args)]
pub struct Labelled {
    /// Which.
    #[command(flatten)]
    pub wanted: Wanted,
    /// Show the labels as the last column
    #[arg(long)]
    pub show_labels: bool,
}

/// Which events to show.
#[derive(Debug, Args)]
pub struct Events {
    /// Only events from this time on, e.g. 1h (ago), '2027-01-31 17:00' (UTC) or 2027-01-31T18:00:00+01:00
    #[arg(long, alias = "since-time", value_name = "TIME", value_parser = Time::parse)]
    pub since: Option<Time>,
    /// Keep printing new events, one per line, until interrupted
    #[arg(short, long, visible_alias = "watch", visible_short_alias = 'w')]
    pub follow: bool,
}

/// How a cluster domain is changed.
#[derive(Debug, Args)]
pub struct Change {
    /// Wait until it is done; exit code 1 if it fails or takes longer than --timeout
    #[arg(short, long)]
    pub wait: bool,
    /// How long --wait waits, e.g. 60s or 5m
    #[arg(long, value_parser = duration, default_value = "60s")]
    pub timeout: Duration,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
    /// The update's name in `get clusterdomainupdate`; generated if omitted
    #[arg(long, value_name = "UPDATE")]
    pub name: Option<String>,
}

/// What to activate.
#[derive(Debug, Subcommand)]
pub enum Activate {
    /// Let a cluster domain serve again
    #[command(name = "clusterdomain", visible_aliases = ["cd", "domain", "site"])]
    #[command(
        after_help = "Examples:\n  domain-ctl activate clusterdomain site-a --wait\n  domain-ctl activate clusterdomain --all\nWith --kubeconfig FILE, this goes through the operator of that Kubernetes cluster."
    )]
    ClusterDomain {
        /// The cluster domain's name
        #[arg(value_name = "DOMAIN")]
        domain: Option<String>,
        /// Activate all inactive cluster domains
        #[arg(short, long)]
        all: bool,
        /// How.
        #[command(flatten)]
        change: Change,
    },
    /// Start the applications that were migrated to this Kubernetes cluster, without a fence
    #[command(
        visible_alias = "migration",
        after_help = "Example:\n  domain-ctl activate migrations -n blue\nThis does not stop the source. Deactivate its cluster domain first, or use `perform failover`, which does both."
    )]
    Migrations(applications::Migrated),
    /// Activate a standby: take its backups over, restore the newest one, and start the workloads
    #[command(name = "applicationrestore", aliases = ["applicationrestores", "apprestore", "apprestores"])]
    #[command(
        after_help = "Example:\n  domain-ctl activate applicationrestore standby -n blue --wait\nThis stops the old cluster's backups, but not its workloads."
    )]
    ApplicationRestore(applications::backups::Awaited),
}

/// What to deactivate.
#[derive(Debug, Subcommand)]
pub enum Deactivate {
    /// Stop a cluster domain from serving
    #[command(name = "clusterdomain", visible_aliases = ["cd", "domain", "site"])]
    #[command(
        after_help = "Examples:\n  domain-ctl deactivate clusterdomain site-a --dry-run\n  domain-ctl deactivate clusterdomain site-a --wait --reason 'power cut'\nWith --kubeconfig FILE, this goes through the operator of that Kubernetes cluster."
    )]
    ClusterDomain {
        /// The cluster domain's name
        #[arg(value_name = "DOMAIN")]
        domain: Option<String>,
        /// Show what would happen and what would be lost, without changing anything
        #[arg(long)]
        dry_run: bool,
        /// Proceed even if a volume's only in-sync replica is in this cluster domain: its latest writes may
        /// be lost
        #[arg(long)]
        accept_data_loss: bool,
        /// How.
        #[command(flatten)]
        change: Change,
    },
    /// Stop the applications that were migrated to this Kubernetes cluster
    #[command(
        visible_alias = "migration",
        after_help = "Example:\n  domain-ctl deactivate migrations -n blue"
    )]
    Migrations(applications::Migrated),
    /// Pause a HyperShift cluster, and stop its control plane in this Kubernetes cluster
    #[command(
        name = "hostedcluster",
        after_help = "Example:\n  domain-ctl deactivate hostedcluster shop -n clusters\nTo undo it, run `activate migrations` in both of its namespaces."
    )]
    HostedCluster(applications::Hosted),
}

/// What to report.
#[derive(Debug, Subcommand)]
pub enum Report {
    /// Recent failovers, or the named ones (see `get clusterdomainupdate`)
    #[command(
        alias = "failovers",
        after_help = "Examples:\n  domain-ctl report failover\n  domain-ctl report failover site-a-deactivate-17"
    )]
    Failover(Selection),
}

pub fn duration(text: &str) -> Result<Duration, String> {
    let seconds = isthmus_notation::duration::timeout_seconds(text)
        .ok_or_else(|| format!("'{text}' is not a duration: use e.g. 60s or 5m"))?;
    Some(seconds)
        .filter(|seconds| (1..=86_400).contains(seconds))
        .map(Duration::from_secs)
        .ok_or_else(|| format!("'{text}' is not a duration between 1s and 24h"))
}
