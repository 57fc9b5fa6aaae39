//! The arguments of the commands about one job.

use super::duration;
use clap::Args;
use std::time::Duration;

/// A job, and whether to wait for its end.
#[derive(Debug, Args)]
pub struct NamedJob {
    /// The job's ID, from `get jobs`
    pub id: String,
    /// Show its progress until it ends; exit code 1 unless it ends as wanted
    #[arg(short, long)]
    pub wait: bool,
    /// How long --wait waits without progress, e.g. 60s or 5m
    #[arg(long, value_parser = duration, default_value = "5m")]
    pub timeout: Duration,
}
