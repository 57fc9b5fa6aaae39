//! The tree of commands.

mod guesses;
mod tasks;
mod waiting;

use super::{export, holds, import, scrub};
use crate::arguments::backups::{
    BackUp, Backups, Check, CreateRepository, DeleteBackup, NamedBackup, Prune, TakeOver,
};
use crate::arguments::peers::{CreatePeer, CreatePeerToken};
use crate::arguments::protections::{
    Confirm, CreateProtection, DeleteProtection, Failover, Reverse, Synchronize, Verify,
};
use crate::arguments::{self, *};
use clap::parser::ValueSource;
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use std::path::PathBuf;

/// Operates an Isthmus cluster: cluster domains, volumes, nodes.
#[derive(Debug, Parser)]
#[command(
    name = "domain-ctl",
    version,
    propagate_version = true,
    after_help = "Examples:\n  domain-ctl status\n  domain-ctl get clusterdomainsstatus\n  domain-ctl deactivate clusterdomain site-a --wait"
)]
pub struct CommandLine {
    #[command(flatten)]
    pub(super) arguments: Arguments,
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

impl CommandLine {
    /// All commands, with their help.
    pub fn grammar() -> clap::Command {
        tasks::with_grouped_help(waiting::with_both_flags(CommandLine::command()))
    }

    /// Those of this process, which ends if they are wrong.
    pub fn read() -> CommandLine {
        let matches = CommandLine::grammar().try_get_matches();
        let matches = matches.unwrap_or_else(|error| guesses::with_tip(error).exit());
        let mut line = CommandLine::from_arg_matches(&matches).unwrap_or_else(|it| it.exit());
        if line.is_for_kubernetes() {
            line.arguments.kubernetes_context = line.arguments.context.take();
        }
        let arguments = &mut line.arguments;
        match (matches.value_source("api"), &arguments.context) {
            (Some(ValueSource::CommandLine), _) | (Some(ValueSource::EnvVariable), None) => {
                arguments.is_api_given = true;
            }
            _ => arguments.api = API_DEFAULT.split(',').map(str::to_owned).collect(),
        }
        line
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
            } => self.arguments.kubeconfig.is_some(),
            Command::Get { what } => matches!(what, Get::Applications(_)),
            Command::Create { what } => matches!(what, Create::Applications(_)),
            Command::Delete { what } => matches!(what, Delete::Applications(_)),
            Command::Applications(command) => {
                command.schedule().is_none() && command.protection().is_none()
            }
            Command::Activate { .. } | Command::Deactivate { .. } => true,
            _ => false,
        }
    }
}

/// What to do.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// List cluster domains, volumes, snapshots, backups, nodes, jobs, events and more
    Get {
        /// What to show.
        #[command(subcommand)]
        what: Get,
    },
    /// Let a site (cluster domain) serve again, or start migrated applications
    Activate {
        /// What to activate.
        #[command(subcommand)]
        what: Activate,
    },
    /// Stop a site from serving, to fail over to the other one; or stop migrated applications
    Deactivate {
        /// What to deactivate.
        #[command(subcommand)]
        what: Deactivate,
    },
    /// Create a volume, snapshot, schedule, repository, peer, protection, credential or Kubernetes object
    Create {
        /// What to create.
        #[command(subcommand)]
        what: Create,
    },
    /// Show the details of a volume, node, snapshot, schedule, repository, backup, job, peer or protection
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
    /// Move all replicas off a node or a machine, without losing redundancy
    Evacuate {
        /// What to evacuate.
        #[command(subcommand)]
        what: Evacuate,
    },
    /// Move replicas from the fuller disks of each site to the emptier ones
    Rebalance(cluster::Rebalance),
    /// Confirm that you have dealt with lost writes, so that status can be OK again
    Acknowledge {
        /// What to acknowledge.
        #[command(subcommand)]
        what: cluster::Acknowledge,
    },
    /// Prepare for a planned stop: move primaries away, and suppress rebuilds and alerts
    Maintenance {
        /// What to maintain.
        #[command(subcommand)]
        what: cluster::Maintain,
    },
    /// Delete volumes, snapshots, schedules, backups, repositories, peers, protections or Kubernetes objects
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
    /// Keep a snapshot from being deleted, by schedules or by hand
    Hold {
        /// What to hold.
        #[command(subcommand)]
        what: holds::Hold,
    },
    /// End a hold on a snapshot
    Release {
        /// What to release.
        #[command(subcommand)]
        what: holds::Release,
    },
    /// Restore volumes from a snapshot or a backup
    Restore {
        /// What to restore.
        #[command(subcommand)]
        what: Restore,
    },
    /// Back up volumes to a repository
    Backup {
        /// What to back up.
        #[command(subcommand)]
        what: BackUp,
    },
    /// Verify a repository of backups
    Check {
        /// What to check.
        #[command(subcommand)]
        what: Check,
    },
    /// Free the space of deleted backups
    Prune {
        /// What to prune.
        #[command(subcommand)]
        what: Prune,
    },
    /// Take over a backup set from another cluster
    TakeOver {
        /// What to take over.
        #[command(subcommand)]
        what: TakeOver,
    },
    /// Bring a far copy up to date now
    Sync {
        /// What to sync.
        #[command(subcommand)]
        what: Synchronize,
    },
    /// Serve far copies in this cluster after their source is lost
    Failover {
        /// What to fail over.
        #[command(subcommand)]
        what: Failover,
    },
    /// After a failover, make the old source the receiver
    Reverse {
        /// What to reverse.
        #[command(subcommand)]
        what: Reverse,
    },
    /// Let protected volumes serve again after a forced recovery or a restore of kvdb
    Confirm {
        /// What to confirm.
        #[command(subcommand)]
        what: Confirm,
    },
    /// Compare the content of a far copy with its source
    Verify {
        /// What to verify.
        #[command(subcommand)]
        what: Verify,
    },
    /// Write a snapshot, or its changes since an older one, to standard output
    Export {
        /// What to export.
        #[command(subcommand)]
        what: export::Export,
    },
    /// Create or update a volume from an exported stream on standard input
    Import {
        /// What to import.
        #[command(subcommand)]
        what: import::Import,
    },
    /// Make a clone independent of its origin
    Flatten {
        /// What to flatten.
        #[command(subcommand)]
        what: Flatten,
    },
    /// Cancel a job
    Cancel {
        /// What to cancel.
        #[command(subcommand)]
        what: Cancel,
    },
    /// Set or remove the labels of a volume or a node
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
    /// Check the replicas of volumes for bad blocks and differences now
    Scrub {
        /// What to scrub.
        #[command(subcommand)]
        what: scrub::Scrub,
    },
    /// Choose the correct replica after the scrub has found differences
    Mend {
        /// What to mend.
        #[command(subcommand)]
        what: Mend,
    },
    /// Change the settings of the cluster, a volume, a schedule, a repository, a peer or a protection
    Set {
        /// What to change.
        #[command(subcommand)]
        what: Set,
    },
    /// Move primaries to another site, with no data loss and only a brief I/O pause; or a protection to its other cluster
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
    /// Unpublish a volume from a node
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
    /// Get files back: mount a snapshot, a far point or a backup read-only
    Mount {
        /// What to mount.
        #[command(subcommand)]
        what: crate::arguments::mount::Mount,
    },
    /// End such a mount
    #[command(alias = "umount")]
    Unmount(crate::arguments::mount::Unmount),
    /// Prove that a site, a far copy or a backup can be read, without disturbing production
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
    Applications(arguments::applications::Command),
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

/// What to show.
#[derive(Debug, Subcommand)]
pub enum Get {
    /// Which cluster domains are active, and whether their replicas are in sync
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
    #[command(name = "clusterdomains", visible_aliases = ["cd", "domains", "sites"], aliases = ["clusterdomain", "domain", "site"])]
    #[command(
        after_help = "Examples:\n  domain-ctl get clusterdomains\n  domain-ctl get clusterdomains --watch"
    )]
    ClusterDomains(Wanted),
    /// Volumes
    #[command(alias = "volume")]
    #[command(
        after_help = "Examples:\n  domain-ctl get volumes\n  domain-ctl get volumes vm1 vm2 -o json\n  domain-ctl get volumes --watch\n  domain-ctl get volumes -l app=shop --show-labels\n  domain-ctl get volumes -o wide\n  domain-ctl get volumes --deleted"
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
    Nodes(Labelled),
    /// Provisioned, used and free space of each site, its growth, and the days left
    #[command(after_help = "Example:\n  domain-ctl get capacity")]
    Capacity,
    /// When each copy of each volume was last proven by a drill
    #[command(alias = "drill", after_help = "Example:\n  domain-ctl get drills")]
    Drills,
    /// The settings of the whole cluster
    #[command(after_help = "Example:\n  domain-ctl get settings")]
    Settings,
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
    /// Schedules of snapshots and backups, with their next and past runs
    #[command(
        alias = "schedule",
        after_help = "Examples:\n  domain-ctl get schedules\n  domain-ctl get schedules nightly -o json"
    )]
    Schedules(Wanted),
    /// Running and recent jobs, such as evacuations, restores and backups
    #[command(
        alias = "job",
        after_help = "Examples:\n  domain-ctl get jobs\n  domain-ctl get jobs 7 -o json"
    )]
    Jobs(Wanted),
    /// Repositories of backups
    #[command(aliases = ["repository", "repos", "repo"], after_help = "Example:\n  domain-ctl get repositories")]
    Repositories(Selection),
    /// Backups, the oldest first
    #[command(
        alias = "backup",
        after_help = "Examples:\n  domain-ctl get backups\n  domain-ctl get backups --repository offsite --volume db -o json"
    )]
    Backups(Backups),
    /// Other clusters that this one exchanges far copies with
    #[command(alias = "peer", after_help = "Example:\n  domain-ctl get peers")]
    Peers(Selection),
    /// Groups of volumes that are copied to or from a peer, with their newest point and current transfer
    #[command(
        alias = "protection",
        after_help = "Examples:\n  domain-ctl get protections\n  domain-ctl get protections shop --watch\nTimes are in UTC."
    )]
    Protections(Wanted),
    /// Links between the sites: round trips, losses, and the action taken on a slow link
    #[command(alias = "link", after_help = "Example:\n  domain-ctl get links")]
    Links,
    /// Mean latencies of up to a week: writes, reads, journals and round trips
    #[command(
        alias = "latency",
        after_help = "Examples:\n  domain-ctl get latencies\n  domain-ctl get latencies --volume vm1 --since 7d -o json"
    )]
    Latencies {
        /// Show this volume's latencies instead of those of nodes and links
        #[arg(long, value_name = "NAME")]
        volume: Option<String>,
        /// From this time on, e.g. 7d (ago) or '2027-01-31 17:00' (UTC) [default: 6h]
        #[arg(long, value_name = "TIME", value_parser = Time::parse)]
        since: Option<Time>,
    },
    /// Who changed what, when and why
    #[command(
        alias = "event",
        after_help = "Examples:\n  domain-ctl get events\n  domain-ctl get events --since 1h\n  domain-ctl get events --follow -o json"
    )]
    Events(Events),
    /// Certificates of nodes, authorities and clients: when they expire, and who renews them
    #[command(aliases = ["certificate", "certs"], after_help = "Example:\n  domain-ctl get certificates")]
    Certificates(Selection),
    /// Tokens and client certificates, with their roles and expiry
    #[command(aliases = ["credential", "tokens"], after_help = "Example:\n  domain-ctl get credentials")]
    Credentials(Selection),
    /// What Kubernetes holds.
    #[command(flatten)]
    Applications(arguments::applications::Get),
}

/// What to create.
#[derive(Debug, Subcommand)]
pub enum Create {
    /// A thin volume with a replica at each site: empty, or a clone of a snapshot
    #[command(
        after_help = "Examples:\n  domain-ctl create volume vm1 --size 10GiB --label app=shop\n  domain-ctl create volume db --size 512MiB --on-peer-loss suspend --replicas 2\n  domain-ctl create volume db-test --from-snapshot monday"
    )]
    Volume(CreateVolume),
    /// A snapshot of one volume, or of several at one point in time
    #[command(
        after_help = "Examples:\n  domain-ctl create snapshot monday --volume vm1\n  domain-ctl create snapshot before-upgrade --volume db --volume db-wal\n  domain-ctl create snapshot shop-1 -l app=shop"
    )]
    Snapshot(CreateSnapshot),
    /// A token for the admin API over HTTPS; prints it once
    Token(CreateToken),
    /// A token with which machines join the cluster as nodes; prints it once
    JoinToken(crate::arguments::CreateJoinToken),
    /// A client certificate, for NBD over TLS or the admin API
    Certificate(CreateCertificate),
    /// A schedule that takes snapshots or backups at set times and deletes the old ones, or runs drills
    Schedule(CreateSchedule),
    /// A repository for backups, in restic's format: a new one, or one that exists at the URL
    #[command(alias = "repo")]
    Repository(Box<CreateRepository>),
    /// A token that lets one other cluster become a peer; prints it once
    PeerToken(CreatePeerToken),
    /// A peer for far copies, using a token from the other cluster
    Peer(CreatePeer),
    /// A protection, which copies a group of volumes to a peer at set times
    Protection(Box<CreateProtection>),
    /// What Kubernetes holds.
    #[command(flatten)]
    Applications(Box<arguments::applications::Create>),
}

/// What to describe.
#[derive(Debug, Subcommand)]
pub enum Describe {
    /// A schedule of snapshots or backups, and its last runs
    #[command(
        alias = "schedules",
        display_order = 9,
        after_help = "Example:\n  domain-ctl describe schedule nightly"
    )]
    Schedule {
        /// The schedule's name
        name: String,
    },
    /// A volume: its settings, replicas and problems
    #[command(
        alias = "volumes",
        after_help = "Example:\n  domain-ctl describe volume vm1"
    )]
    Volume {
        /// The volume's name
        name: String,
    },
    /// A node: its state, addresses, space, replicas, problems and recent events
    #[command(
        alias = "nodes",
        after_help = "Example:\n  domain-ctl describe node a1"
    )]
    Node {
        /// The node's name
        name: String,
    },
    /// A snapshot: its volumes, which replicas hold it, and where to read it
    #[command(
        alias = "snapshots",
        after_help = "Example:\n  domain-ctl describe snapshot monday"
    )]
    Snapshot {
        /// The snapshot's name
        name: String,
    },
    /// A job: its stage and progress, or what it waits for
    #[command(
        alias = "jobs",
        after_help = "Examples:\n  domain-ctl describe job 7\n  domain-ctl describe job 7 --wait"
    )]
    Job(NamedJob),
    /// A repository: where it is, its checks, and the schedules that write to it
    #[command(
        aliases = ["repo", "repositories"],
        after_help = "Example:\n  domain-ctl describe repository offsite"
    )]
    Repository {
        /// The repository's name
        name: String,
    },
    /// A backup: its time, its source, and its volumes with their settings
    #[command(
        alias = "backups",
        after_help = "Example:\n  domain-ctl describe backup 3f9c01ab"
    )]
    Backup(NamedBackup),
    /// A peer: its addresses, rate limits and permissions
    #[command(
        alias = "peers",
        after_help = "Example:\n  domain-ctl describe peer america"
    )]
    Peer {
        /// The peer's name
        name: String,
    },
    /// A protection: both roles, its problems, and its points in this cluster
    #[command(
        alias = "protections",
        after_help = "Example:\n  domain-ctl describe protection shop"
    )]
    Protection {
        /// The protection's name
        name: String,
    },
}

/// What to cancel.
#[derive(Debug, Subcommand)]
pub enum Cancel {
    /// A running job; an evacuation or flatten job removes its unfinished copies, and a restore is rolled back
    #[command(
        alias = "jobs",
        after_help = "Examples:\n  domain-ctl cancel job 7\n  domain-ctl cancel job 7 --wait --reason 'wrong node'"
    )]
    Job {
        /// Which job.
        #[command(flatten)]
        job: NamedJob,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
}

/// What to delete.
#[derive(Debug, Subcommand)]
pub enum Delete {
    /// Volumes that no client uses; they can be undeleted for a day, unless their space is needed
    #[command(
        alias = "volumes",
        after_help = "Examples:\n  domain-ctl delete volume vm1 vm2\n  domain-ctl delete volume vm1 --keep 7d\n  domain-ctl delete volume vm1 --now"
    )]
    Volume(DeleteVolume),
    /// Snapshots, permanently; their space is freed in the background
    #[command(
        alias = "snapshots",
        after_help = "Examples:\n  domain-ctl delete snapshot monday tuesday\n  domain-ctl delete snapshot monday --wait"
    )]
    Snapshot(DeleteSnapshot),
    /// What Kubernetes holds.
    #[command(flatten)]
    Applications(arguments::applications::Delete),
    /// Schedules; their snapshots and backups are kept
    #[command(
        alias = "schedules",
        after_help = "Example:\n  domain-ctl delete schedule nightly"
    )]
    Schedule(Deletion),
    /// Backups, permanently; `prune repository` frees their space
    #[command(
        alias = "backups",
        after_help = "Examples:\n  domain-ctl delete backup 3f9c01ab\n  domain-ctl delete backup missing --repository offsite"
    )]
    Backup(DeleteBackup),
    /// Repositories, from this cluster only; their backups are kept
    #[command(
        aliases = ["repo", "repositories"],
        after_help = "Example:\n  domain-ctl delete repository offsite"
    )]
    Repository(Deletion),
    /// Peers; their credentials are revoked, and protections, volumes and points are kept
    #[command(
        alias = "peers",
        after_help = "Example:\n  domain-ctl delete peer america"
    )]
    Peer(Deletion),
    /// Protections, in this cluster only; far copies become ordinary volumes
    #[command(alias = "protections")]
    Protection(DeleteProtection),
}
