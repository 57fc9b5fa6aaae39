//! A restore's volumes in the storage cluster. One job fills them all, so they always hold the same backup.

use super::record::{Halt, Record};
use isthmus_api::{
    Backup, BackupChoice, ChangePolicy, DeleteVolumeQuery, Job, JobKind, JobState, RestoreBackup,
    RestoredVolume, endpoints,
};
use isthmus_applications::restore::{NewVolume, Owner};
use isthmus_resources::{Error, cluster};
use k8s_openapi::api::core::v1::PersistentVolume;
use k8s_openapi::api::storage::v1::StorageClass;
use serde_json::json;
use std::collections::BTreeSet;

/// Halts until the volumes hold this backup. `jobs` have all ended.
pub async fn fill(
    record: &mut Record<'_>,
    backup: &Backup,
    volumes: &[NewVolume],
    jobs: &[Job],
) -> Result<(), Halt> {
    let (storage, owner) = (&record.site.storage, record.owner().with_task(&backup.id));
    let mut wanted = Vec::from_iter(volumes.iter().filter(|it| !it.is_retained));
    let existing = storage.volumes().await?;
    let last = jobs.iter().rfind(|it| it.kind == JobKind::Restore);
    let status = &mut record.restore.status;
    let is_current = status.volumes_from == backup.id
        || last.is_some_and(|it| it.is_for(&owner) && it.state == JobState::Succeeded);
    let is_whole = |it: &&NewVolume| {
        existing
            .get(&it.target.handle)
            .is_some_and(|it| it.restore.is_none() && !it.half_restored)
    };
    if wanted.is_empty() || (is_current && wanted.iter().all(is_whole)) {
        status.volumes_from.clone_from(&backup.id);
        return Ok(());
    }
    let in_place = !status.committed;
    match in_place {
        true => status.volumes_from.clear(),
        false => wanted.retain(|it| !is_whole(it)),
    }
    record.save().await?;
    let volumes = wanted.iter().map(|it| {
        let mut labels = backup
            .volume(&it.source.handle)
            .map(|it| it.labels.clone())
            .unwrap_or_default();
        // The administrator's schedules select by label, and the driver keeps its state in some.
        labels.retain(|key, _| record.tenant().is_none() && !key.contains("isthmus.dev/"));
        RestoredVolume {
            name: it.target.handle.clone(),
            from: Some(it.source.handle.clone()),
            labels: Some(labels),
        }
    });
    let request = RestoreBackup {
        backup: BackupChoice {
            id: Some(backup.id.clone()),
            ..BackupChoice::default()
        },
        volumes: volumes.collect(),
        in_place,
        discard_previous: in_place,
        reason: owner.reason(),
        ..RestoreBackup::default()
    };
    let begun = storage
        .call(endpoints::restore_backup(&backup.repository, &request).owned_by(&owner))
        .await?;
    Err(Halt::Waiting(format!(
        "job {} has begun to restore the volumes",
        begun.job
    )))
}

/// Gives each volume the policy of its mapped storage class. Returns what could not be changed.
pub async fn apply_classes(
    record: &Record<'_>,
    volumes: &[NewVolume],
) -> Result<Vec<String>, Error> {
    let (site, mut failures) = (record.site, Vec::new());
    for volume in volumes {
        let Some(class) = volume.mapped_class.as_ref().filter(|_| !volume.is_retained) else {
            continue;
        };
        let parameters = site
            .cluster
            .all::<StorageClass>()
            .get(class)
            .await?
            .parameters
            .unwrap_or_default();
        let given = |key: &str| {
            parameters
                .get(key)
                .map(String::as_str)
                .filter(|it| !it.is_empty())
        };
        let policy = serde_json::from_value::<ChangePolicy>(json!({
            "on_peer_loss": given("onPeerLoss").unwrap_or("degrade"),
            "durability": given("durability").unwrap_or("acknowledged"),
            "preferred_domain": given("preferredDomain"),
            "reason": record.reason("storageClassMapping"),
        }));
        let changed = match policy {
            Ok(policy) => site
                .storage
                .call(endpoints::change_policy(&volume.target.handle, &policy))
                .await
                .map(drop),
            Err(error) => Err(Error::Refused(error.to_string())),
        };
        match changed {
            Err(Error::Refused(why)) => failures.push(format!(
                "claim {} keeps its policy instead of that of class {class}: {why}",
                volume.target.name
            )),
            changed => changed?,
        }
    }
    Ok(failures)
}

/// Deletes the restore's volumes that are neither `needed` nor named by a PersistentVolume.
pub async fn sweep(record: &Record<'_>, needed: &[NewVolume]) -> Result<(), Error> {
    let (site, prefix) = (record.site, Owner::volume_prefix(&record.uid()));
    let persistent = cluster::list(&site.cluster.all::<PersistentVolume>()).await?;
    let mut used = BTreeSet::from_iter(
        persistent
            .into_iter()
            .filter_map(|it| Some(it.spec?.csi?.volume_handle)),
    );
    used.extend(
        needed
            .iter()
            .filter(|it| !it.is_retained)
            .map(|it| it.target.handle.clone()),
    );
    let query = DeleteVolumeQuery {
        reason: record.reason("no claim needs it"),
        keep_seconds: None,
    };
    for name in site.storage.volumes().await?.into_keys() {
        if name.starts_with(&prefix) && !used.contains(&name) {
            site.storage
                .call(endpoints::delete_volume(&name, &query))
                .await?;
        }
    }
    Ok(())
}
