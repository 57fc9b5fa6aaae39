//! What may be done with volumes, their replicas, and the nodes that hold them.

use super::access::lifetime_seconds;
use super::{Labelled, Names, duration};
use clap::{Args, Subcommand, ValueEnum};
use isthmus_api::{IoLimit, LimitVolume, size};
use isthmus_notation::Selector;
use std::time::Duration;

/// A new volume.
#[derive(Debug, Args)]
pub struct CreateVolume {
    /// 1 to 63 characters from a-z 0-9 . _ -, beginning with a letter or digit
    pub name: String,
    /// Its size, e.g. 10GiB, 512MiB or plain bytes; a clone is at least as large as its snapshot
    #[arg(long, value_parser = size::parse, required_unless_present = "from_snapshot")]
    pub size: Option<u64>,
    /// Clone this snapshot; the clone gets the nodes and settings of the original volume
    #[arg(long, value_name = "SNAPSHOT", conflicts_with_all = ["block_size", "replicas"])]
    pub from_snapshot: Option<String>,
    /// The volume to clone, if the snapshot has several
    #[arg(long, value_name = "NAME", requires = "from_snapshot")]
    pub volume: Option<String>,
    /// Its logical block size in bytes
    #[arg(long, default_value = "512", value_parser = ["512", "4096"])]
    pub block_size: String,
    /// What happens when a replica is lost [default: degrade]
    #[arg(long, value_enum)]
    pub on_peer_loss: Option<OnPeerLoss>,
    /// What an acknowledged write survives [default: acknowledged]
    #[arg(long, value_enum)]
    pub durability: Option<Durability>,
    /// The cluster domain that keeps serving if only the link between the sites fails
    #[arg(long, alias = "preferred-site", value_name = "DOMAIN")]
    pub preferred_domain: Option<String>,
    /// A label, by which schedules and protections select it; repeat it for several
    #[arg(long = "label", value_name = "KEY=VALUE", value_delimiter = ',', value_parser = super::labels::label)]
    pub labels: Vec<(String, String)>,
    /// Its I/O limits.
    #[command(flatten)]
    pub limits: Limits,
    /// Replicas per site, each on a different machine
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=3), value_name = "1..3")]
    pub replicas: u8,
    /// Keep its replicas on nodes with these labels, e.g. tier=nvme
    #[arg(long, value_name = "SELECTOR", conflicts_with = "from_snapshot")]
    pub disk_selector: Option<String>,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// A volume's I/O limits.
#[derive(Debug, Args)]
pub struct Limits {
    /// Limit the total requests per second of its clients
    #[arg(long, value_name = "COUNT|none", value_parser = |it: &str| IoLimit::Iops.parse(it))]
    max_iops: Option<u64>,
    /// Limit the total read and write bandwidth of its clients, e.g. 50MiB/s
    #[arg(long, value_name = "RATE|none", value_parser = |it: &str| IoLimit::Bandwidth.parse(it))]
    max_bandwidth: Option<u64>,
    /// Allow bursts above the limits, using up to this many seconds of unused allowance
    #[arg(long, value_name = "SECONDS|none", value_parser = |it: &str| IoLimit::Burst.parse(it))]
    burst_seconds: Option<u64>,
}

impl Limits {
    /// As the API takes them.
    pub fn wire(&self, reason: &str) -> LimitVolume {
        LimitVolume {
            iops: self.max_iops,
            bytes_per_second: self.max_bandwidth,
            burst_seconds: self.burst_seconds,
            reason: reason.to_owned(),
        }
    }
}

/// What to add.
#[derive(Debug, Subcommand)]
pub enum Add {
    /// A replica
    Replica {
        /// Of what.
        #[command(subcommand)]
        of: AddReplica,
    },
}

/// Of what a replica is added.
#[derive(Debug, Subcommand)]
pub enum AddReplica {
    /// Of a volume
    #[command(
        after_help = "Example:\n  domain-ctl add replica volume vm1 --node a2 --wait\nTo move a replica to another node of its site: add the new one, wait until it is in sync, remove the old one."
    )]
    Volume {
        /// The volume's name
        name: String,
        /// The node for the new replica; it must be a data node
        #[arg(long)]
        node: String,
        /// Wait until it is in sync; exit code 1 if it takes longer than --timeout
        #[arg(short, long)]
        wait: bool,
        /// How long --wait waits, e.g. 60s or 5m
        #[arg(long, value_parser = duration, default_value = "10m")]
        timeout: Duration,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
}

/// What to remove.
#[derive(Debug, Subcommand)]
pub enum Remove {
    /// A replica and all its data; another replica in its site must be in sync
    Replica {
        /// Of what.
        #[command(subcommand)]
        of: RemoveReplica,
    },
    /// A node that holds no replicas; stop it first
    #[command(after_help = "Example:\n  domain-ctl remove node a1")]
    Node {
        /// The node's name
        name: String,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
}

/// Of what a replica is removed.
#[derive(Debug, Subcommand)]
pub enum RemoveReplica {
    /// Of a volume
    #[command(after_help = "Example:\n  domain-ctl remove replica volume vm1 --node a1")]
    Volume {
        /// The volume's name
        name: String,
        /// The node to remove it from
        #[arg(long)]
        node: String,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
}

/// How a volume is deleted.
#[derive(Debug, Args)]
pub struct DeleteVolume {
    /// Which.
    #[command(flatten)]
    pub which: Names,
    /// Erase its data now; if only a deleted volume has this name, erase that one
    #[arg(long)]
    pub now: bool,
    /// How long it can be undeleted, e.g. 12h or 7d [default: the node's deletion.keep_hours]
    #[arg(long, value_name = "TIME", value_parser = lifetime_seconds, conflicts_with = "now")]
    pub keep: Option<u64>,
    /// Erase the deleted volume with this id, from `get volumes --deleted`
    #[arg(long, requires = "now")]
    pub id: Option<u64>,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// What to bring back.
#[derive(Debug, Subcommand)]
pub enum Undelete {
    /// A deleted volume that is still kept
    #[command(
        after_help = "Examples:\n  domain-ctl undelete volume vm1\n  domain-ctl undelete volume vm1 --id 7 --as vm1-old"
    )]
    Volume {
        /// The deleted volume's name
        name: String,
        /// Bring it back under this name
        #[arg(long, value_name = "NEW")]
        r#as: Option<String>,
        /// The ID, if several deleted volumes have this name; see `get volumes --deleted`
        #[arg(long)]
        id: Option<u64>,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
}

/// Which volumes to show.
#[derive(Debug, Args)]
pub struct Volumes {
    /// By name.
    #[command(flatten)]
    pub shown: Labelled,
    /// Show only those with these labels: KEY=VALUE, KEY!=VALUE, KEY, !KEY or 'KEY in (A,B)'
    #[arg(short = 'l', long)]
    pub selector: Vec<Selector>,
    /// Show the deleted volumes that can still be undeleted
    #[arg(long, conflicts_with = "watch")]
    pub deleted: bool,
}

/// What to mend.
#[derive(Debug, Subcommand)]
pub enum Mend {
    /// A volume: blocks that are known to differ are overwritten from the replica you choose
    #[command(
        after_help = "Example:\n  domain-ctl mend volume vm1 --from a1\nTo see what differs: domain-ctl explain volume vm1"
    )]
    Volume {
        /// The volume's name
        name: String,
        /// The node with the correct replica
        #[arg(long, value_name = "NODE")]
        from: String,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
}

/// What to expand.
#[derive(Debug, Subcommand)]
pub enum Expand {
    /// A volume
    #[command(
        after_help = "Example:\n  domain-ctl expand volume vm1 --size 20GiB\nClients see the new size when they open the volume again."
    )]
    Volume {
        /// The volume's name
        name: String,
        /// The new size, e.g. 20GiB or plain bytes; at least the current size
        #[arg(long, value_parser = size::parse)]
        size: u64,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
}

/// What to change.
#[derive(Debug, Subcommand)]
pub enum Set {
    /// A repository's credentials, password, URL or rate limit; the new settings must open the same repository
    #[command(
        alias = "repo",
        display_order = 9,
        after_help = "Examples:\n  domain-ctl set repository offsite --credentials s3.env\n  domain-ctl set repository offsite --limit 50MiB/s"
    )]
    Repository {
        /// The repository's name
        name: String,
        /// What to change.
        #[command(flatten)]
        settings: Box<super::backups::RepositorySettings>,
    },
    /// A schedule's times, volumes or keep rules; its other settings stay
    #[command(display_order = 8)]
    Schedule(Box<super::SetSchedule>),
    /// When lost nodes are rebuilt, and how far sites may be overcommitted
    #[command(display_order = 12)]
    Cluster(super::cluster::SetCluster),
    /// A peer's rate limits, addresses or permissions
    #[command(display_order = 10)]
    Peer(Box<super::peers::SetPeer>),
    /// A protection's volumes, interval, keep rules or RPO target
    #[command(display_order = 11)]
    Protection(Box<super::protections::SetProtection>),
    /// A volume's policy or I/O limits
    #[command(group = clap::ArgGroup::new("change").required(true).multiple(true).args(["max_iops", "max_bandwidth", "burst_seconds"]))]
    #[command(
        after_help = "Examples:\n  domain-ctl set volume vm1 --on-peer-loss suspend\n  domain-ctl set volume vm1 --preferred-domain none\n  domain-ctl set volume vm1 --max-iops 2000 --max-bandwidth 50MiB/s --burst-seconds 30"
    )]
    Volume {
        /// The volume's name
        name: String,
        /// What happens when a replica is lost
        #[arg(long, value_enum, group = "change")]
        on_peer_loss: Option<OnPeerLoss>,
        /// What an acknowledged write survives; a change to flush can't be undone
        #[arg(long, value_enum, group = "change")]
        durability: Option<Durability>,
        /// The cluster domain that keeps serving if only the link between the sites fails; none clears it
        #[arg(
            long,
            alias = "preferred-site",
            value_name = "DOMAIN|none",
            group = "change"
        )]
        preferred_domain: Option<String>,
        /// Its I/O limits.
        #[command(flatten)]
        limits: Limits,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
}

/// What to move.
#[derive(Debug, Subcommand)]
pub enum Move {
    /// A volume's primary; its clients are disconnected, and can reconnect at any node
    #[command(after_help = "Example:\n  domain-ctl relocate volume vm1 --to site-b --wait")]
    Volume {
        /// The volume's name
        name: String,
        /// The cluster domain or node to move it to
        #[arg(long)]
        to: String,
        /// Wait until it is served there; exit code 1 if it takes longer than --timeout
        #[arg(short, long)]
        wait: bool,
        /// How long --wait waits, e.g. 60s or 5m
        #[arg(long, value_parser = duration, default_value = "60s")]
        timeout: Duration,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
    /// All primaries in a cluster domain, before planned downtime
    #[command(name = "clusterdomain", visible_aliases = ["cd", "domain", "site"])]
    #[command(
        after_help = "Example:\n  domain-ctl relocate clusterdomain site-a --reason 'new switches'"
    )]
    ClusterDomain {
        /// The cluster domain's name
        name: String,
        /// The cluster domain or node to move them to; by default, any with an in-sync replica
        #[arg(long)]
        to: Option<String>,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
    /// A protection, to its other cluster: the roles swap, and nothing is lost
    Protection(super::protections::RelocateProtection),
}

/// What to publish.
#[derive(Debug, Subcommand)]
pub enum Publish {
    /// A volume
    #[command(after_help = "Example:\n  domain-ctl publish volume vm1 --node a1")]
    Volume {
        /// The volume's name
        name: String,
        /// The node's name
        #[arg(long)]
        node: String,
        /// Publish it read-only
        #[arg(long)]
        read_only: bool,
    },
}

/// What to unpublish.
#[derive(Debug, Subcommand)]
pub enum Unpublish {
    /// A volume
    #[command(after_help = "Example:\n  domain-ctl unpublish volume vm1 --node a1")]
    Volume {
        /// The volume's name
        name: String,
        /// The node's name
        #[arg(long)]
        node: String,
    },
}

/// What to detach.
#[derive(Debug, Subcommand)]
pub enum Detach {
    /// A volume
    #[command(after_help = "Example:\n  domain-ctl detach volume vm1 --node a1 --force")]
    Volume {
        /// The volume's name
        name: String,
        /// The node whose machine has the volume
        #[arg(long)]
        node: String,
        /// End the attachment even if the volume is in use. The device's I/O fails, and what was not synced is lost
        #[arg(long)]
        force: bool,
    },
}

/// What happens when a replica is lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum OnPeerLoss {
    /// Continue without the replica once kvdb has agreed
    #[default]
    Degrade,
    /// Hold I/O until the replica is back or its cluster domain is deactivated
    Suspend,
}

impl OnPeerLoss {
    /// As the API says it.
    pub fn wire(self) -> isthmus_api::OnPeerLoss {
        match self {
            OnPeerLoss::Degrade => isthmus_api::OnPeerLoss::Degrade,
            OnPeerLoss::Suspend => isthmus_api::OnPeerLoss::Suspend,
        }
    }
}

/// What an acknowledged write survives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Durability {
    /// Power loss at all sites: the write is on stable storage at each
    #[default]
    Acknowledged,
    /// Power loss at either site, or at all sites once flushed, like a disk's write cache
    Flush,
}

impl Durability {
    /// As the API says it.
    pub fn wire(self) -> isthmus_api::Durability {
        match self {
            Durability::Acknowledged => isthmus_api::Durability::Acknowledged,
            Durability::Flush => isthmus_api::Durability::Flush,
        }
    }
}
