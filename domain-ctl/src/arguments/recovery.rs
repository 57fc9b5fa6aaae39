//! What an operator may say where nothing can be agreed on, or proven, without a word.

use super::duration;
use clap::{Args, Subcommand};
use std::path::PathBuf;
use std::time::Duration;

/// What to do with kvdb.
#[derive(Debug, Subcommand)]
pub enum Kvdb {
    /// Show kvdb's members and leader, the losses it can tolerate, and the cluster's generation
    #[command(after_help = "Example:\n  domain-ctl kvdb status")]
    Status,
    /// Save, check or restore a snapshot of kvdb
    Snapshot {
        /// What to do with it.
        #[command(subcommand)]
        what: Snapshot,
    },
    /// Recover from a surviving data node after kvdb has permanently lost its majority
    #[command(after_help = "Examples:\n  \
            domain-ctl --api http://127.0.0.1:9441 kvdb recover --force-new-cluster \
            --dry-run\n  \
            domain-ctl --api http://127.0.0.1:9441 kvdb recover --force-new-cluster \
            --others-are-off --reason 'site-a and the witness burnt down'\n\
            The node restarts in a new generation. The other nodes follow when they connect to \
            it.\n\
            Then choose which replica of each volume to keep: domain-ctl recover volume --all \
            --from NODE")]
    Recover {
        /// Confirm that this node alone is to start a new generation of the cluster
        #[arg(long, required = true)]
        force_new_cluster: bool,
        /// How to go on.
        #[command(flatten)]
        word: Word,
    },
}

/// What to do with a copy of kvdb.
#[derive(Debug, Subcommand)]
pub enum Snapshot {
    /// Save a snapshot to a file
    #[command(after_help = "Example:\n  domain-ctl kvdb snapshot save /var/backups/kvdb.json")]
    Save {
        /// The file to create; it must not exist
        file: PathBuf,
    },
    /// Show what a snapshot contains and whether it is intact
    #[command(after_help = "Example:\n  domain-ctl kvdb snapshot status /var/backups/kvdb.json")]
    Status {
        /// The file
        file: PathBuf,
    },
    /// Restore a snapshot on a data node, in a new generation: all later changes to kvdb are
    /// discarded
    #[command(
        after_help = "Examples:\n  domain-ctl kvdb snapshot restore /var/backups/kvdb.json --dry-run\n  domain-ctl kvdb snapshot restore /var/backups/kvdb.json --others-are-off"
    )]
    Restore {
        /// The file
        file: PathBuf,
        /// How to go on.
        #[command(flatten)]
        word: Word,
    },
}

/// The operator's word for going on without others.
#[derive(Debug, Args)]
pub struct Word {
    /// Confirm that no other node is serving, or will serve before it has connected to this one
    #[arg(long)]
    pub others_are_off: bool,
    /// Show what would happen, without changing anything
    #[arg(long)]
    pub dry_run: bool,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
    /// How long to wait until the node is up again, e.g. 60s or 5m
    #[arg(long, value_parser = duration, default_value = "60s")]
    pub timeout: Duration,
}

/// What to recover.
#[derive(Debug, Subcommand)]
pub enum Recover {
    /// A volume: without --from, shows what its replicas hold
    #[command(
        after_help = "Examples:\n  domain-ctl recover volume vm1\n  domain-ctl recover volume vm1 --from b1\n  domain-ctl recover volume --all --from b1"
    )]
    Volume {
        /// The volume's name
        #[arg(required_unless_present = "all")]
        name: Option<String>,
        /// All volumes for which no replica has been chosen yet
        #[arg(short, long, conflicts_with = "name", requires = "from")]
        all: bool,
        /// The node whose replica to keep
        #[arg(long, value_name = "NODE")]
        from: Option<String>,
        /// Proceed even if other replicas may hold acknowledged writes that this one lacks
        #[arg(long)]
        accept_data_loss: bool,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
}

/// What is off.
#[derive(Debug, Subcommand)]
pub enum Fence {
    /// A node that does not answer
    #[command(
        long_about = "Mark a node as off when the cluster can't prove that it is.\n\n\
            Its grants to other nodes and its right to serve end, and its replicas leave every \
            in-sync set. It rejoins after its next start, and its replicas then copy what \
            changed. If it held a volume's only in-sync replica, that volume is unavailable \
            until the node restarts or you choose another replica: domain-ctl recover volume \
            NAME.\n\n\
            IF IT IS NOT OFF but only unreachable, it may keep serving its clients, along with \
            any nodes that are cut off with it. A volume then has two versions, and the writes \
            that this node acknowledged are discarded when it returns. First cut its power, or \
            disconnect it from both the cluster and its clients.\n\n\
            You don't need this command when a site is lost. Deactivate its cluster domain \
            instead: the cluster proves that fence by itself.",
        after_help = "Example:\n  domain-ctl fence node b1 --i-know-it-is-off --reason 'scrapped on Tuesday'"
    )]
    Node {
        /// The node's name
        name: String,
        /// Confirm that the node serves nothing, and won't until it is restarted
        #[arg(long)]
        i_know_it_is_off: bool,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
}
