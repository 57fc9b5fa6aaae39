//! Starts the backup controllers once their definitions and the operator's rights are installed.

use super::{schedule, sweeper, upkeep, worker};
use crate::site::Site;
use crate::workers::{self, Complaint};
use isthmus_resources::{BackupLocation, Error};
use kube::api::WatchParams;
use std::sync::Arc;

/// Never returns. `restores` needs the same rights, so it starts with them.
pub async fn keep(site: Arc<Site>, restores: impl Future<Output = ()>) {
    let (kubernetes, mut complaint) = (&site.cluster, Complaint::default());
    let subject = "application backups need this version's definitions and RBAC manifests";
    let (locations, wanted) = (kubernetes.all::<BackupLocation>(), WatchParams::default());
    loop {
        // Older rights allow a list, but no watch.
        let watched = locations.watch(&wanted, "0").await.map(drop);
        if complaint
            .note(subject, watched.map_err(Error::from))
            .is_some()
        {
            break;
        }
        tokio::time::sleep(site.options.check_interval).await;
    }
    let own = || Arc::clone(&site);
    tokio::join!(
        workers::keep(kubernetes.all(), |it| upkeep::keep(own(), it)),
        workers::keep(kubernetes.all(), |it| worker::keep(own(), it)),
        workers::keep(kubernetes.all(), |it| schedule::keep(own(), it)),
        restores,
        sweeper::keep(&site),
    );
}
