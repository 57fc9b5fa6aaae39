//! A controller that has lost the cluster makes way for another one.
//!
//! In Kubernetes the sidecars hold the leases, and they probe the driver only when they start. They end when they lose its socket, and ask
//! for a lease again only when it is ready. So the driver ends, and the next process is not ready until it reaches a majority.

use crate::cluster::{Cluster, Trouble};
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// Few, for each makes a node ask all the others; more than one, so that an election ends nothing.
const CHECKS_PER_LIMIT: u32 = 3;

/// Whether this process can have anything changed in the cluster.
#[derive(Debug)]
pub struct Contact {
    limit: Duration,
    /// When a majority was reached last. None: it was never ready, so it is in nobody's way, and waits.
    reached: Mutex<Option<Instant>>,
}

impl Contact {
    /// One that counts as lost after so long without a majority.
    pub fn new(limit: Duration) -> Contact {
        Contact {
            limit,
            reached: Mutex::new(None),
        }
    }

    /// Asks the cluster, and notes a success.
    ///
    /// # Errors
    /// When no node answers, or none reaches a majority.
    pub fn check(&self, cluster: &Cluster) -> Result<(), Trouble> {
        cluster.check_majority()?;
        *self.reached.lock() = Some(Instant::now());
        Ok(())
    }

    /// The time between two checks.
    pub fn period(&self) -> Duration {
        self.limit / CHECKS_PER_LIMIT
    }

    /// Checks, and says why this controller has to end, if it has to.
    pub fn why_lost(&self, cluster: &Cluster) -> Option<anyhow::Error> {
        let trouble = self.check(cluster).err()?;
        let silence = self.reached.lock().as_ref()?.elapsed();
        (silence >= self.limit).then(|| {
            anyhow::anyhow!("this controller is exiting so that another can take over, after {} s without the cluster: {trouble}", silence.as_secs())
        })
    }
}
