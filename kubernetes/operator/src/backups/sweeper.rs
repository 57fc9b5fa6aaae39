//! Removes this cluster's repository entries and snapshots once no object needs them.
//!
//! It lists the storage first and the objects afterwards, so nothing new is taken for garbage.

use super::{location, names};
use crate::site::{Site, namespace_of};
use crate::workers::repeat;
use crate::{repositories, snapshots};
use isthmus_resources::cluster::list;
use isthmus_resources::migration::MigrationStage;
use isthmus_resources::{ApplicationBackup, BackupLocation, Error};
use kube::ResourceExt;
use std::collections::BTreeSet;

/// Never returns.
pub async fn keep(site: &Site) {
    let sweep = || async {
        let own = names::own(site).await?;
        sweep_snapshots(site, &own)
            .await
            .and(sweep_entries(site, &own).await)
    };
    let pause = site.options.check_interval * 3;
    repeat("cleaning up after application backups", pause, sweep).await;
}

async fn sweep_snapshots(site: &Site, own: &str) -> Result<(), Error> {
    let mut left = snapshots::all(&site.storage).await?;
    left.retain(|it| {
        it.name.starts_with(own)
            && (it.holds.is_empty() || it.holds.iter().any(|it| it.tag == names::HOLD_TAG))
    });
    if left.is_empty() {
        return Ok(());
    }
    for backup in list(&site.cluster.all::<ApplicationBackup>()).await? {
        if backup.status.stage != MigrationStage::Final {
            left.retain(|it| !it.name.starts_with(&names::snapshots_of(own, &backup)));
        }
    }
    for snapshot in left {
        snapshots::release(&site.storage, &snapshot, names::HOLD_TAG).await?;
        snapshots::delete_unheld(
            &site.storage,
            &snapshot.name,
            "its ApplicationBackup has ended",
        )
        .await?;
    }
    Ok(())
}

/// If another Kubernetes cluster uses a removed entry, it adds its own.
async fn sweep_entries(site: &Site, own: &str) -> Result<(), Error> {
    let entries = location::entries(site).await?;
    let mut gone = BTreeSet::from_iter(site.locations.lock().await.keys().cloned());
    let mut used = BTreeSet::new();
    for location in list(&site.cluster.all::<BackupLocation>()).await? {
        gone.remove(&(namespace_of(&location), location.name_any()));
        used.insert(location.status.repository);
    }
    let mut opened = site.locations.lock().await;
    opened.retain(|key, _| !gone.contains(key));
    used.extend(opened.values().map(|it| it.repository.clone()));
    drop(opened);
    for entry in entries {
        if entry.name.starts_with(own) && !used.contains(&entry.name) {
            repositories::remove_if_idle(&site.storage, &entry.name, "no BackupLocation uses it")
                .await?;
        }
    }
    Ok(())
}
