//! The arguments of the commands about one job.

use super::duration;
use clap::Args;
use std::time::Duration;

/// A job, and whether to wait for its end.
#[derive(Debug, Args)]
pub struct NamedJob {
    /// The job's ID, from `get jobs`
    pub id: String,
    /// Show its progress until it ends; exit code 1 if the job, or its cancellation, does not succeed
    #[arg(short, long)]
    pub wait: bool,
    /// How long --wait waits without progress, e.g. 60s or 5m
    #[arg(long, value_parser = duration, default_value = "5m")]
    pub timeout: Duration,
}

/// How a job is begun and followed.
#[derive(Debug, Args)]
pub struct JobManner {
    /// Return as soon as the job has started
    #[arg(long)]
    pub no_wait: bool,
    /// How long to wait without progress, e.g. 60s or 5m
    #[arg(long, value_parser = duration, default_value = "5m")]
    pub timeout: Duration,
    /// Reason to record in the audit trail
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub reason: String,
}

impl JobManner {
    /// How long to wait without progress; none for not at all.
    pub fn patience(&self) -> Option<Duration> {
        (!self.no_wait).then_some(self.timeout)
    }
}
