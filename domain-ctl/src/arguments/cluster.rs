//! The grammar of the cluster's settings, of maintenance and of rebalancing.

use super::duration;
use clap::{Args, Subcommand};
use std::time::Duration;

/// The settings to change.
#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("change").required(true).multiple(true))]
#[command(
    after_help = "Examples:\n  domain-ctl set cluster --rebuild-after 30m\n  domain-ctl set cluster --overcommit-limit 200%\n  domain-ctl set cluster --failover automatic --failover-after 30s"
)]
pub struct SetCluster {
    /// Rebuild a node's replicas on other nodes once it has been gone for this long
    #[arg(long, value_name = "DURATION|off", value_parser = seconds_or_off, group = "change")]
    pub rebuild_after: Option<u32>,
    /// Refuse to provision more than this share of a site's disks
    #[arg(long, value_name = "PERCENT|off", value_parser = percent_or_off, group = "change")]
    pub overcommit_limit: Option<u32>,
    /// The failover policy; configuration leaves it to [failover] in the nodes' files
    #[arg(long, value_name = "POLICY", value_parser = ["manual", "automatic", "configuration"], group = "change")]
    pub failover: Option<String>,
    /// Fail over automatically once a site has been silent for this long, 3s to 1h
    #[arg(long, value_name = "DURATION", value_parser = seconds, group = "change")]
    pub failover_after: Option<u32>,
    /// Whether a site that was deactivated automatically is activated again when it is back
    #[arg(long, value_name = "true|false", num_args = 0..=1, default_missing_value = "true", hide_possible_values = true, group = "change")]
    pub auto_activate: Option<bool>,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// What to maintain.
#[derive(Debug, Subcommand)]
pub enum Maintain {
    /// One node; exit code 1 if stopping it would interrupt a volume
    #[command(
        after_help = "Examples:\n  domain-ctl maintenance node a1 --for 2h\n  domain-ctl maintenance node a1 --end"
    )]
    Node(Maintenance),
    /// All nodes of a machine; exit code 1 if stopping them would interrupt a volume
    #[command(after_help = "Example:\n  domain-ctl maintenance machine a1 --reason 'new kernel'")]
    Machine(Maintenance),
}

/// A maintenance.
#[derive(Debug, Args)]
pub struct Maintenance {
    /// Its name
    pub name: String,
    /// The maintenance expires after this long, at most 7d
    #[arg(long = "for", value_name = "DURATION", value_parser = seconds, default_value = "1h")]
    pub seconds: u32,
    /// End the maintenance now
    #[arg(long, conflicts_with = "seconds")]
    pub end: bool,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// How to rebalance.
#[derive(Debug, Args)]
#[command(
    after_help = "Examples:\n  domain-ctl rebalance --dry-run\n  domain-ctl rebalance --no-wait"
)]
pub struct Rebalance {
    /// Show which replicas would move, without changing anything
    #[arg(long)]
    pub dry_run: bool,
    /// Return as soon as the job has started
    #[arg(long, conflicts_with = "dry_run")]
    pub no_wait: bool,
    /// Stop waiting after this long without progress, e.g. 60s or 5m
    #[arg(long, value_parser = duration, default_value = "5m")]
    pub timeout: Duration,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

/// The objects of `acknowledge`.
#[derive(Debug, clap::Subcommand)]
pub enum Acknowledge {
    /// Acknowledge that volumes have lost writes. Restart their plain NBD clients first
    #[command(
        alias = "losses",
        after_help = "Examples:\n  domain-ctl acknowledge loss db\n  domain-ctl acknowledge loss --all"
    )]
    Loss {
        /// Names of the volumes
        #[arg(value_name = "VOLUME", required_unless_present = "all")]
        volumes: Vec<String>,
        /// Acknowledge the losses of all volumes
        #[arg(long, conflicts_with = "volumes")]
        all: bool,
        /// Reason to record in the audit trail
        #[arg(long, value_name = "TEXT", default_value = "")]
        reason: String,
    },
}

fn seconds(text: &str) -> Result<u32, String> {
    let seconds = isthmus_notation::duration::seconds(text).filter(|it| *it > 0);
    let seconds = seconds.ok_or("use a duration above zero, such as 30m or 2h")?;
    Ok(seconds.try_into().unwrap_or(u32::MAX))
}

fn seconds_or_off(text: &str) -> Result<u32, String> {
    match text {
        "off" => Ok(0),
        _ => seconds(text).map_err(|why| format!("{why}, or off")),
    }
}

fn percent_or_off(text: &str) -> Result<u32, &'static str> {
    let percent = text.strip_suffix('%').and_then(|it| it.trim().parse().ok());
    match text {
        "off" => Ok(0),
        _ => percent
            .filter(|it| *it > 0)
            .ok_or("use a percentage above zero, such as 200%, or off"),
    }
}
