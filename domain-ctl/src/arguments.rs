//! The command line's grammar. Every command's help ends with examples; a test parses them.

mod access;
pub mod applications;
mod drill;
mod labels;
mod recovery;
mod rotation;
mod schedules;
mod snapshots;
mod upgrade;
mod upkeep;
mod volumes;

#[cfg(test)]
mod tests;

pub use access::{ContextAction, CreateCertificate, CreateToken, Login, Revoke};
pub use drill::Drill;
pub use labels::Label;
pub use recovery::{Fence, Kvdb, Recover, Snapshot, Word};
pub use rotation::{Rotate, RotateAuthority};
pub use schedules::{CreateSchedule, NamedSchedule};
pub use snapshots::{ChangedBlocks, CreateSnapshot, DeleteSnapshot, Restore, Snapshots};
pub use upgrade::Upgrade;
pub use upkeep::{Evacuate, SupportBundle};
pub use volumes::{
    Add, AddReplica, Create, CreateVolume, Delete, DeleteVolume, Describe, Detach, Durability,
    Expand, Mend, Move, OnPeerLoss, Publish, Remove, RemoveReplica, Set, Undelete, Unpublish,
    Volumes,
};

use clap::parser::ValueSource;
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueEnum};
use std::path::PathBuf;
use std::time::Duration;

/// Where quickstart's nodes have their admin API.
pub const API_DEFAULT: &str = "http://127.0.0.1:9440,http://127.0.0.1:9441,http://127.0.0.1:9442";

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
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

impl Arguments {
    /// Those of this process, which ends if they are wrong.
    pub fn read() -> Arguments {
        let matches = Arguments::command().get_matches();
        let mut arguments = Arguments::from_arg_matches(&matches).unwrap_or_else(|it| it.exit());
        if arguments.is_for_kubernetes() {
            arguments.kubernetes_context = arguments.context.take();
        }
        match (matches.value_source("api"), &arguments.context) {
            (Some(ValueSource::CommandLine), _) | (Some(ValueSource::EnvVariable), None) => {
                arguments.is_api_given = true;
            }
            _ => arguments.api = API_DEFAULT.split(',').map(str::to_owned).collect(),
        }
        arguments
    }

    /// Whether the command goes to a Kubernetes cluster instead of the admin API.
    pub fn is_for_kubernetes(&self) -> bool {
        match &self.command {
            Command::Get {
                what: Get::ClusterDomainsStatus(_) | Get::ClusterDomainUpdate(_),
            }
            | Command::Activate {
                what: Activate::ClusterDomain { .. },
            }
            | Command::Deactivate {
                what: Deactivate::ClusterDomain { .. },
            } => self.kubeconfig.is_some(),
            Command::Get { what } => matches!(what, Get::Applications(_)),
            Command::Create { what } => matches!(what, Create::Applications(_)),
            Command::Delete { what } => matches!(what, Delete::Applications(_)),
            Command::Applications(command) => command.schedule().is_none(),
            Command::Activate { .. } | Command::Deactivate { .. } => true,
            _ => false,
        }
    }
}

/// How to print.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable text
    #[default]
    Table,
    /// JSON, as the admin API describes it
    Json,
    /// The same data in YAML
    Yaml,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Show cluster domains, their updates, volumes, snapshots, nodes, links, events, or what fails applications over
    Get {
        /// What to show.
        #[command(subcommand)]
        what: Get,
    },
    /// Let a cluster domain serve again, or start migrated applications
    Activate {
        /// What to activate.
        #[command(subcommand)]
        what: Activate,
    },
    /// Stop a cluster domain from serving, to fail over to the other site; or stop migrated applications
    Deactivate {
        /// What to deactivate.
        #[command(subcommand)]
        what: Deactivate,
    },
    /// Create a volume, a snapshot, a credential, or a pair, policy, migration or schedule in Kubernetes
    Create {
        /// What to create.
        #[command(subcommand)]
        what: Create,
    },
    /// Show everything about a volume or a snapshot
    Describe {
        /// What to describe.
        #[command(subcommand)]
        what: Describe,
    },
    /// Add a replica of a volume: an extra one in a site, or a replacement
    Add {
        /// What to add.
        #[command(subcommand)]
        what: Add,
    },
    /// Remove a replica or a node from the cluster
    Remove {
        /// What to remove.
        #[command(subcommand)]
        what: Remove,
    },
    /// Move all replicas off a node, without losing redundancy
    Evacuate {
        /// What to evacuate.
        #[command(subcommand)]
        what: Evacuate,
    },
    /// Delete a volume, a snapshot, or a policy, migration or schedule in Kubernetes
    Delete {
        /// What to delete.
        #[command(subcommand)]
        what: Delete,
    },
    /// Bring a deleted volume back
    Undelete {
        /// What to bring back.
        #[command(subcommand)]
        what: Undelete,
    },
    /// Put a volume back to one of its snapshots
    Restore {
        /// What to restore.
        #[command(subcommand)]
        what: Restore,
    },
    /// Set or remove a volume's labels
    Label {
        /// What to label.
        #[command(subcommand)]
        what: Label,
    },
    /// Grow a volume at both sites in one step, even while it is in use
    Expand {
        /// What to expand.
        #[command(subcommand)]
        what: Expand,
    },
    /// Choose the correct replica after the scrub has found differences
    Mend {
        /// What to mend.
        #[command(subcommand)]
        what: Mend,
    },
    /// Change a volume's settings
    Set {
        /// What to change.
        #[command(subcommand)]
        what: Set,
    },
    /// Move primaries to another site, with no data loss and a pause of milliseconds
    Relocate {
        /// What to move.
        #[command(subcommand)]
        what: Move,
    },
    /// Publish a volume to a node for an orchestrator: clients can connect only there
    Publish {
        /// What to publish.
        #[command(subcommand)]
        what: Publish,
    },
    /// Release a volume from the node it was published to
    Unpublish {
        /// What to unpublish.
        #[command(subcommand)]
        what: Unpublish,
    },
    /// End a machine's attachment of a volume, for example because the machine is lost
    Detach {
        /// What to detach.
        #[command(subcommand)]
        what: Detach,
    },
    /// Prove that a site can serve your volumes, on clones, while production goes on
    Drill(Drill),
    /// Show a failover's outcome for each volume: which replicas were in sync, and whether anything
    /// was lost
    Report {
        /// What to report.
        #[command(subcommand)]
        what: Report,
    },
    /// Those that only Kubernetes has.
    #[command(flatten)]
    Applications(applications::Command),
    /// Inspect, back up or recover kvdb, which decides which nodes may serve
    Kvdb {
        /// What to do.
        #[command(subcommand)]
        what: Kvdb,
    },
    /// Choose which replica to keep after a forced recovery
    Recover {
        /// What to recover.
        #[command(subcommand)]
        what: Recover,
    },
    /// Mark an unreachable node as off until its next start
    Fence {
        /// What is off.
        #[command(subcommand)]
        what: Fence,
    },
    /// Upgrade the cluster to a new version, node by node
    Upgrade {
        /// What to do about it.
        #[command(subcommand)]
        what: Upgrade,
    },
    /// Show the cluster at a glance: OK, WARNING or DOWN, and what to do next
    #[command(
        after_help = "Examples:\n  domain-ctl status\n  domain-ctl status --watch\n  domain-ctl status --check"
    )]
    Status {
        /// Refresh every second until interrupted
        #[arg(short, long)]
        watch: bool,
        /// Print only the verdict, and exit with 0 for OK, 1 for WARNING, 2 for DOWN or no answer
        #[arg(long, conflicts_with = "watch")]
        check: bool,
    },
    /// Explain why a volume or cluster domain is in its state, and what would change it
    Explain {
        /// What to explain.
        #[command(subcommand)]
        what: Explain,
    },
    /// Collect the state, configuration and recent logs of all nodes in one archive, without secrets
    SupportBundle(SupportBundle),
    /// Connect to a cluster over HTTPS, and save the login as a context
    Login(Login),
    /// Forget the current context and its token
    #[command(after_help = "Example:\n  domain-ctl logout")]
    Logout,
    /// List saved logins, or switch between them
    #[command(alias = "contexts")]
    Context {
        /// What to do.
        #[command(subcommand)]
        action: Option<ContextAction>,
    },
    /// Show your name and role, and the fingerprint of the cluster's authority
    #[command(after_help = "Example:\n  domain-ctl whoami")]
    Whoami,
    /// Revoke a holder's tokens and client certificates
    Revoke(Revoke),
    /// Replace the certificate authority
    Rotate {
        /// What to rotate.
        #[command(subcommand)]
        what: Rotate,
    },
    /// Print a shell completion script
    #[command(
        after_help = "Example:\n  domain-ctl completion bash > /etc/bash_completion.d/domain-ctl"
    )]
    Completion {
        /// Which shell
        #[arg(value_enum)]
        shell: isthmus_manual::Shell,
    },
    /// Print the manual page for this program or one of its commands, in roff
    #[command(
        after_help = "Examples:\n  domain-ctl manual deactivate clusterdomain | man -l -\n  domain-ctl manual --all /usr/share/man/man1"
    )]
    Manual {
        /// The command whose page to print
        command: Vec<String>,
        /// Write all pages to this directory, creating it if needed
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
    /// Keep printing changes, one per line, until interrupted
    #[arg(short, long)]
    pub watch: bool,
}

/// What to show.
#[derive(Debug, Subcommand)]
pub enum Get {
    /// Which domains are active, and whether their replicas are in sync
    #[command(name = "clusterdomainsstatus", visible_aliases = ["cds", "domainsstatus"])]
    #[command(
        after_help = "Examples:\n  domain-ctl get clusterdomainsstatus\n  domain-ctl get cds -o json\nWith --kubeconfig FILE, this goes through the operator of that Kubernetes cluster."
    )]
    ClusterDomainsStatus(Wanted),
    /// Activations and deactivations
    #[command(
        name = "clusterdomainupdate",
        visible_aliases = ["cdu", "domainupdates"],
        aliases = ["clusterdomainupdates", "domainupdate"]
    )]
    #[command(
        after_help = "Examples:\n  domain-ctl get clusterdomainupdate\n  domain-ctl get cdu site-a-deactivate-17 -o yaml\nWith --kubeconfig FILE, this goes through the operator of that Kubernetes cluster."
    )]
    ClusterDomainUpdate(Wanted),
    /// Cluster domains, one per line, including the witness
    #[command(name = "clusterdomains", visible_aliases = ["cd", "domains"], aliases = ["clusterdomain", "domain"])]
    #[command(
        after_help = "Examples:\n  domain-ctl get clusterdomains\n  domain-ctl get clusterdomains --watch"
    )]
    ClusterDomains(Wanted),
    /// Volumes
    #[command(alias = "volume")]
    #[command(
        after_help = "Examples:\n  domain-ctl get volumes\n  domain-ctl get volumes vm1 vm2 -o json\n  domain-ctl get volumes --watch\n  domain-ctl get volumes -l app=shop\n  domain-ctl get volumes --deleted"
    )]
    Volumes(Volumes),
    /// Snapshots, the oldest first
    #[command(
        alias = "snapshot",
        after_help = "Examples:\n  domain-ctl get snapshots\n  domain-ctl get snapshots --volume db -o json"
    )]
    Snapshots(Snapshots),
    /// The ranges of a volume that were written, zeroed or trimmed between two snapshots
    #[command(
        after_help = "Examples:\n  domain-ctl get changed-blocks --volume db --from monday --to tuesday\n  domain-ctl get changed-blocks --volume db --to monday -o json"
    )]
    ChangedBlocks(ChangedBlocks),
    /// Nodes
    #[command(alias = "node", after_help = "Example:\n  domain-ctl get nodes")]
    Nodes(Wanted),
    /// NBD connections that have a volume open: who, from where, since when
    #[command(
        alias = "client",
        after_help = "Examples:\n  domain-ctl get clients\n  domain-ctl get clients --volume vm1 -o json"
    )]
    Clients {
        /// Only those of this volume
        #[arg(long, value_name = "NAME")]
        volume: Option<String>,
    },
    /// Schedules of snapshots: what is due, ran, failed or was missed
    #[command(
        alias = "schedule",
        after_help = "Examples:\n  domain-ctl get schedules\n  domain-ctl get schedules nightly -o json"
    )]
    Schedules(Wanted),
    /// Links between the data domains: round trips, losses, and the action taken on a slow link
    #[command(alias = "link", after_help = "Example:\n  domain-ctl get links")]
    Links,
    /// Mean latencies of the last six hours: writes, reads, journals and round trips
    #[command(
        alias = "latency",
        after_help = "Examples:\n  domain-ctl get latencies\n  domain-ctl get latencies --volume vm1 -o json"
    )]
    Latencies {
        /// Those of this volume, instead of the nodes' and the links'
        #[arg(long, value_name = "NAME")]
        volume: Option<String>,
    },
    /// Who changed what, when and why
    #[command(
        alias = "event",
        after_help = "Examples:\n  domain-ctl get events\n  domain-ctl get events --follow -o json"
    )]
    Events {
        /// Keep printing new events, one per line, until interrupted
        #[arg(short, long)]
        follow: bool,
    },
    /// Certificates of nodes, authorities and clients: when they expire, and who renews them
    #[command(aliases = ["certificate", "certs"], after_help = "Example:\n  domain-ctl get certificates")]
    Certificates(Selection),
    /// Tokens and client certificates, with their roles and expiry
    #[command(aliases = ["credential", "tokens"], after_help = "Example:\n  domain-ctl get credentials")]
    Credentials(Selection),
    /// What Kubernetes holds.
    #[command(flatten)]
    Applications(applications::Get),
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
    #[command(name = "clusterdomain", visible_aliases = ["cd", "domain"])]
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
}

/// What to deactivate.
#[derive(Debug, Subcommand)]
pub enum Deactivate {
    /// Stop a cluster domain from serving
    #[command(name = "clusterdomain", visible_aliases = ["cd", "domain"])]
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
        /// Proceed even if a volume's only in-sync replica is in this domain: its latest writes may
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

fn duration(text: &str) -> Result<Duration, String> {
    let seconds = isthmus_notation::duration::timeout_seconds(text)
        .ok_or_else(|| format!("'{text}' is not a duration: use e.g. 60s or 5m"))?;
    Some(seconds)
        .filter(|seconds| (1..=86_400).contains(seconds))
        .map(Duration::from_secs)
        .ok_or_else(|| format!("'{text}' is not a duration between 1s and 24h"))
}
