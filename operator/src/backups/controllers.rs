//! Starts the backup controllers once their definitions and the operator's rights are installed.

use super::{schedule, sweeper, upkeep, worker};
use crate::site::Site;
use crate::workers::{self, Complaint};
use isthmus_resources::{BackupLocation, cluster};
use std::sync::Arc;

/// Never returns.
pub async fn keep(site: Arc<Site>) {
    let (kubernetes, mut complaint) = (&site.cluster, Complaint::default());
    let subject = "application backups need this version's definitions and RBAC manifests";
    while complaint
        .note(
            subject,
            cluster::list(&kubernetes.all::<BackupLocation>()).await,
        )
        .is_none()
    {
        tokio::time::sleep(site.options.check_interval).await;
    }
    let own = || Arc::clone(&site);
    tokio::join!(
        workers::keep(kubernetes.all(), |it| upkeep::keep(own(), it)),
        workers::keep(kubernetes.all(), |it| worker::keep(own(), it)),
        workers::keep(kubernetes.all(), |it| schedule::keep(own(), it)),
        sweeper::keep(&site),
    );
}
