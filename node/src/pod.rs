//! When a node in a pod ends (decision 93).

use crate::certificates::removed::Removals;
use std::fs::{File, TryLockError};
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tokio::signal::unix::Signal;
use tokio::time::sleep;

/// The device pod may get its signal a little later.
const LOCKED_WITHIN: Duration = Duration::from_secs(2);
/// The device pod gives up after 85 s, and systemd kills a container after 90 s.
const WAIT_MAX: Duration = Duration::from_secs(86);
const PERIOD: Duration = Duration::from_millis(250);

// The flags that only the Helm chart sets.
#[derive(Debug, clap::Args)]
pub struct PodFlags {
    /// After SIGTERM, keep serving while this file is locked
    #[arg(long, value_name = "FILE", hide = true)]
    outlast: Option<PathBuf>,
    /// Exit if the cluster has removed this node, so that the pod joins anew
    #[arg(long, hide = true)]
    exit_if_removed: bool,
}

impl PodFlags {
    /// Returns after SIGTERM. At a shutdown, all containers get that at once, and the device pod holds a lock while it needs the node.
    pub async fn terminated(&self, terminate: &mut Signal) {
        terminate.recv().await;
        let Some(lock) = &self.outlast else { return };
        sleep(LOCKED_WITHIN).await;
        let is_held = || {
            File::open(lock)
                .is_ok_and(|it| matches!(it.try_lock_shared(), Err(TryLockError::WouldBlock)))
        };
        if is_held() {
            tracing::info!("stopping once this machine's devices are flushed");
        }
        let begun = Instant::now();
        while is_held() && begun.elapsed() < WAIT_MAX {
            sleep(PERIOD).await;
        }
    }

    /// Returns once the node is to exit because it was removed.
    pub async fn removed(&self, removals: &Removals) -> anyhow::Error {
        if !self.exit_if_removed {
            return std::future::pending().await;
        }
        while removals.problem().is_none() {
            sleep(PERIOD * 4).await;
        }
        anyhow::anyhow!("this node was removed from the cluster")
    }
}
