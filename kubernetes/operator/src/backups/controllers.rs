//! Starts the backup controllers once their definitions and the operator's rights are installed.

use super::{schedule, sweeper, upkeep, worker};
use crate::site::Site;
use crate::workers::retry;
use isthmus_resources::BackupLocation;
use kube::api::WatchParams;
use std::sync::Arc;

/// Never returns. `restores` needs the same rights, so it starts with them.
pub async fn keep(site: &Arc<Site>, restores: impl Future<Output = ()>) {
    let subject = "application backups need this version's definitions and RBAC manifests";
    let (locations, wanted) = (site.cluster.all::<BackupLocation>(), WatchParams::default());
    // Older rights allow a list, but no watch.
    let watch = || async { Ok(locations.watch(&wanted, "0").await.map(drop)?) };
    retry(subject, site.options.check_interval, watch).await;
    tokio::join!(
        site.control(upkeep::Worker::new),
        site.control(worker::Worker::new),
        site.control(schedule::Worker::new),
        restores,
        sweeper::keep(site),
    );
}
