//! A controller that has lost the cluster makes way for another one.
//!
//! In Kubernetes the sidecars hold the leases, and they probe the driver only when they start. They end when they lose its socket, and ask
//! for a lease again only when it is ready. So the driver ends, and the next process is not ready until it reaches a majority.

use crate::cluster::{Cluster, Trouble};
use crate::identity::Driver;
use parking_lot::Mutex;
use std::sync::Arc;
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

    fn why_lost(&self, cluster: &Cluster) -> Option<anyhow::Error> {
        let trouble = self.check(cluster).err()?;
        let silence = self.reached.lock().as_ref()?.elapsed();
        (silence >= self.limit).then(|| {
            anyhow::anyhow!("this controller ends so that another one takes over, after {} s without the cluster: {trouble}", silence.as_secs())
        })
    }
}

/// Waits until the driver has lost the cluster, and says why; for ever if it is not to make way.
pub async fn lost(driver: &Arc<Driver>) -> anyhow::Error {
    let Some(contact) = &driver.contact else {
        return std::future::pending().await;
    };
    loop {
        let driver = Arc::clone(driver);
        let check = move || driver.contact.as_ref()?.why_lost(&driver.cluster);
        match tokio::task::spawn_blocking(check).await {
            Ok(None) => tokio::time::sleep(contact.limit / CHECKS_PER_LIMIT).await,
            Ok(Some(why)) => return why,
            Err(error) => return error.into(),
        }
    }
}
