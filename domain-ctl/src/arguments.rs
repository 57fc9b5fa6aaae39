//! The command line's grammar. Every command's help ends with examples; a test parses them.

mod recovery;
mod upgrade;
mod volumes;

#[cfg(test)]
mod tests;

pub use recovery::{Fence, Kvdb, Recover, Snapshot, Word};
pub use upgrade::Upgrade;
pub use volumes::{
    Add, AddReplica, Create, Delete, Describe, Durability, Expand, Mend, Move, OnPeerLoss, Publish,
    Remove, RemoveReplica, Set, Unpublish,
};

use clap::{Args, Parser, Subcommand, ValueEnum};
use std::path::PathBuf;
use std::time::Duration;

/// Where quickstart's nodes have their admin API.
const API_DEFAULT: &str = "http://127.0.0.1:9440,http://127.0.0.1:9441,http://127.0.0.1:9442";

/// Operates an Isthmus cluster: cluster domains, volumes, nodes.
#[derive(Debug, Parser)]
#[command(
    name = "domain-ctl",
    version,
    propagate_version = true,
    after_help = "Examples:\n  domain-ctl status\n  domain-ctl get clusterdomainsstatus\n  domain-ctl deactivate clusterdomain site-a --wait"
)]
pub struct Arguments {
    /// Admin API addresses of the cluster's nodes, tried in this order until one answers.
    #[arg(long, global = true, env = "ISTHMUS_API", default_value = API_DEFAULT, value_delimiter = ',', value_name = "URL")]
    pub api: Vec<String>,
    /// How to print the answer
    #[arg(short, long, global = true, value_enum, default_value_t)]
    pub output: Format,
    /// Ignored: storkctl's manuals type it, and nothing here has a namespace
    #[arg(
        short = 'n',
        long = "namespace",
        value_name = "NAME",
        global = true,
        hide = true
    )]
    _namespace: Option<String>,
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// How to print.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For people
    #[default]
    Table,
    /// JSON, as the admin API describes it
    Json,
    /// The same as YAML
    Yaml,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Show cluster domains, their updates, volumes, nodes, links or events
    Get {
        /// What to show.
        #[command(subcommand)]
        what: Get,
    },
    /// Let a cluster domain serve again
    Activate {
        /// What to activate.
        #[command(subcommand)]
        what: Activate,
    },
    /// Make a cluster domain serve nothing: the switch for a failover
    Deactivate {
        /// What to deactivate.
        #[command(subcommand)]
        what: Deactivate,
    },
    /// Create a volume
    Create {
        /// What to create.
        #[command(subcommand)]
        what: Create,
    },
    /// Show everything about a volume
    Describe {
        /// What to describe.
        #[command(subcommand)]
        what: Describe,
    },
    /// Let a node hold a replica of a volume, too: a second one in a site, or one that replaces another
    Add {
        /// What to add.
        #[command(subcommand)]
        what: Add,
    },
    /// Take a replica of a volume, or a node, out of the cluster
    Remove {
        /// What to remove.
        #[command(subcommand)]
        what: Remove,
    },
    /// Delete a volume
    Delete {
        /// What to delete.
        #[command(subcommand)]
        what: Delete,
    },
    /// Make a volume larger, on both sites in one step, while it is in use
    Expand {
        /// What to expand.
        #[command(subcommand)]
        what: Expand,
    },
    /// Say which replica is right, where the scrub has found that they differ
    Mend {
        /// What to mend.
        #[command(subcommand)]
        what: Mend,
    },
    /// Change what was chosen for a volume
    Set {
        /// What to change.
        #[command(subcommand)]
        what: Set,
    },
    /// Move primaries to another site by plan: without data loss, and with a pause of some milliseconds
    Relocate {
        /// What to move.
        #[command(subcommand)]
        what: Move,
    },
    /// Say that an orchestrator uses a volume on a node: clients are let in there only
    Publish {
        /// What to publish.
        #[command(subcommand)]
        what: Publish,
    },
    /// Say that an orchestrator uses a volume on a node no more
    Unpublish {
        /// What to unpublish.
        #[command(subcommand)]
        what: Unpublish,
    },
    /// What a failover meant for each volume: who was in sync, and whether anything was lost
    Report {
        /// What to report.
        #[command(subcommand)]
        what: Report,
    },
    /// kvdb, which agrees on who may serve: saving it, and going on where it has lost its majority for good
    Kvdb {
        /// What to do.
        #[command(subcommand)]
        what: Kvdb,
    },
    /// Name the replica of a volume that counts, where nobody else can say it
    Recover {
        /// What to recover.
        #[command(subcommand)]
        what: Recover,
    },
    /// Say that a node is off for good or until it is started again, where nothing but an operator's word can prove it
    Fence {
        /// What is off.
        #[command(subcommand)]
        what: Fence,
    },
    /// Change the cluster to a new version, node by node
    Upgrade {
        /// What to do about it.
        #[command(subcommand)]
        what: Upgrade,
    },
    /// The cluster at one glance: would any data be lost if a site failed now?
    #[command(after_help = "Examples:\n  domain-ctl status\n  domain-ctl status --watch")]
    Status {
        /// Show it again every second, until interrupted
        #[arg(short, long)]
        watch: bool,
    },
    /// Why a volume or a cluster domain is in its state, which rule holds it, and what would change it
    Explain {
        /// What to explain.
        #[command(subcommand)]
        what: Explain,
    },
    /// Write what a shell needs to complete this program's command lines
    #[command(
        after_help = "Example:\n  domain-ctl completion bash > /etc/bash_completion.d/domain-ctl"
    )]
    Completion {
        /// Which shell
        #[arg(value_enum)]
        shell: isthmus_manual::Shell,
    },
    /// Write the manual page of this program, or of one of its commands, in roff
    #[command(
        after_help = "Examples:\n  domain-ctl manual deactivate clusterdomain | man -l -\n  domain-ctl manual --all /usr/share/man/man1"
    )]
    Manual {
        /// The words of a command
        command: Vec<String>,
        /// Write all pages into this folder, which is made where it is missing
        #[arg(long, value_name = "FOLDER", conflicts_with = "command")]
        all: Option<PathBuf>,
    },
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
    #[command(name = "clusterdomain", visible_aliases = ["cd", "domain"], aliases = ["clusterdomains", "domains"])]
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
    /// Go on with each that changes, one a line, until interrupted
    #[arg(short, long)]
    pub watch: bool,
}

/// What to show.
#[derive(Debug, Subcommand)]
pub enum Get {
    /// Which domains are active, and whether their replicas are in sync
    #[command(name = "clusterdomainsstatus", visible_aliases = ["cds", "domainsstatus"])]
    #[command(
        after_help = "Examples:\n  domain-ctl get clusterdomainsstatus\n  domain-ctl get cds -o json"
    )]
    ClusterDomainsStatus(Wanted),
    /// Activations and deactivations
    #[command(
        name = "clusterdomainupdate",
        visible_aliases = ["cdu", "domainupdates"],
        aliases = ["clusterdomainupdates", "domainupdate"]
    )]
    #[command(
        after_help = "Examples:\n  domain-ctl get clusterdomainupdate\n  domain-ctl get cdu site-a-deactivate-17 -o yaml"
    )]
    ClusterDomainUpdate(Wanted),
    /// Cluster domains one a line, the witness too
    #[command(name = "clusterdomains", visible_aliases = ["cd", "domains"], aliases = ["clusterdomain", "domain"])]
    #[command(
        after_help = "Examples:\n  domain-ctl get clusterdomains\n  domain-ctl get clusterdomains --watch"
    )]
    ClusterDomains(Wanted),
    /// Volumes
    #[command(alias = "volume")]
    #[command(
        after_help = "Examples:\n  domain-ctl get volumes\n  domain-ctl get volumes vm1 vm2 -o json\n  domain-ctl get volumes --watch"
    )]
    Volumes(Wanted),
    /// Nodes
    #[command(alias = "node", after_help = "Example:\n  domain-ctl get nodes")]
    Nodes(Wanted),
    /// The links between the data domains: round trips, losses, and what is done about one that is too slow
    #[command(alias = "link", after_help = "Example:\n  domain-ctl get links")]
    Links,
    /// Who changed what, when and why
    #[command(
        alias = "event",
        after_help = "Examples:\n  domain-ctl get events\n  domain-ctl get events --follow -o json"
    )]
    Events {
        /// Go on with those that come, one a line, until interrupted
        #[arg(short, long)]
        follow: bool,
    },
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
    /// Why, for the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
    /// How the update is called in `get clusterdomainupdate`; a name is made where none is given
    #[arg(long, value_name = "UPDATE")]
    pub name: Option<String>,
}

/// What to activate.
#[derive(Debug, Subcommand)]
pub enum Activate {
    /// Let a cluster domain serve again
    #[command(name = "clusterdomain", visible_aliases = ["cd", "domain"])]
    #[command(
        after_help = "Examples:\n  domain-ctl activate clusterdomain site-a --wait\n  domain-ctl activate clusterdomain --all"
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
}

/// What to deactivate.
#[derive(Debug, Subcommand)]
pub enum Deactivate {
    /// Make a cluster domain serve nothing
    #[command(name = "clusterdomain", visible_aliases = ["cd", "domain"])]
    #[command(
        after_help = "Examples:\n  domain-ctl deactivate clusterdomain site-a --dry-run\n  domain-ctl deactivate clusterdomain site-a --wait --reason 'power cut'"
    )]
    ClusterDomain {
        /// The cluster domain's name
        #[arg(value_name = "DOMAIN")]
        domain: Option<String>,
        /// Change nothing; say what would happen, and what would be lost
        #[arg(long)]
        dry_run: bool,
        /// Go on even where a volume's only in-sync replica is in this domain: its latest writes may be lost
        #[arg(long)]
        accept_data_loss: bool,
        /// How.
        #[command(flatten)]
        change: Change,
    },
}

/// What to report.
#[derive(Debug, Subcommand)]
pub enum Report {
    /// Failovers: the last ones, or those of these names (see `get clusterdomainupdate`)
    #[command(
        alias = "failovers",
        after_help = "Examples:\n  domain-ctl report failover\n  domain-ctl report failover site-a-deactivate-17"
    )]
    Failover(Selection),
}

fn duration(text: &str) -> Result<Duration, String> {
    let digits = text.chars().take_while(char::is_ascii_digit).count();
    let (number, unit) = text.split_at(digits);
    let scale = match unit {
        "" | "s" => 1,
        "m" => 60,
        "h" => 3600,
        _ => return Err(format!("'{text}' is no duration: write e.g. 60s or 5m")),
    };
    let seconds = number
        .parse::<u64>()
        .ok()
        .and_then(|count| count.checked_mul(scale))
        .filter(|seconds| (1..=86_400).contains(seconds));
    seconds
        .map(Duration::from_secs)
        .ok_or_else(|| format!("'{text}' is no duration between 1s and 24h"))
}
