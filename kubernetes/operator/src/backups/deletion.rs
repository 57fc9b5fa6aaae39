//! Deleting an ApplicationBackup, and with it the stored backup. In any doubt, the stored backup stays.

use super::{capture, location, names, retained, sets, stored};
use crate::controller::Next;
use crate::events::{self, Severity};
use crate::jobs;
use crate::site::{Site, namespace_of};
use crate::workers::RETRY_AFTER;
use isthmus_resources::backup::{Disposal, MIRROR_OF};
use isthmus_resources::kind::GROUP;
use isthmus_resources::migration::MigrationStage;
use isthmus_resources::{ApplicationBackup, Error, marks};
use k8s_openapi::api::core::v1::Namespace;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::ResourceExt;
use kube::api::{DeleteParams, Preconditions};
use std::time::Duration;

/// Deletes the object, unless it is gone.
pub async fn request(site: &Site, backup: &ApplicationBackup) -> Result<(), Error> {
    let api = site
        .cluster
        .within::<ApplicationBackup>(&namespace_of(backup));
    let only = DeleteParams::default().preconditions(Preconditions {
        uid: backup.uid(),
        resource_version: None,
    });
    match api
        .delete(&backup.name_any(), &only)
        .await
        .map_err(Error::from)
    {
        Err(error) if error.code() != Some(404) => Err(error),
        _ => Ok(()),
    }
}

/// Does the finalizer's work, or gives up after the operator's --sync-timeout. The sweeper releases the snapshot.
pub async fn finalize(
    site: &Site,
    backup: &mut ApplicationBackup,
    waited: Duration,
) -> Result<Next, Error> {
    let why = match attempt(site, backup).await {
        Ok(None) => return Ok(Next::Done),
        Ok(Some(why)) => why,
        Err(error) => {
            let trouble = location::redacted(site, &namespace_of(backup), &error.to_string()).await;
            if waited <= site.options.sync_timeout {
                backup.status.reason = format!("not deleted yet: {trouble}");
                capture::save(site, backup).await?;
                return Ok(Next::after(
                    (waited / 2).clamp(RETRY_AFTER, RETRY_AFTER * 30),
                ));
            }
            trouble
        }
    };
    let text = format!("The stored backup was not deleted: {why}");
    events::record(&site.cluster, backup, Severity::Warning, "Retained", &text).await;
    Ok(Next::Done)
}

/// Returns why the stored backup stays despite the reclaim policy, if it does.
async fn attempt(site: &Site, backup: &mut ApplicationBackup) -> Result<Option<String>, Error> {
    let namespace = namespace_of(backup);
    // The rule may have been deleted too.
    if let Err(error) = capture::recover(site, backup).await
        && error.is_passing()
    {
        return Err(error);
    }
    let recorded = retained::record(site, backup).await;
    // This is the disaster that backups are for, so a running job goes on too.
    if is_collateral(site, &namespace).await? {
        return Ok(Some(
            "its namespace or its definition is being deleted".to_owned(),
        ));
    }
    let (owner, mirrored) = (names::owner(backup), marks::get(backup, MIRROR_OF));
    if backup.status.stage == MigrationStage::Final && backup.status.trigger_timestamp.is_none() {
        // It was refused before it read anything.
        return Ok(None);
    }
    if let Some(job) = jobs::find(&site.storage, &owner).await?
        && job.ended_ms.is_none()
    {
        jobs::cancel(
            &site.storage,
            &job,
            format!("{} was deleted", owner.reason()),
        )
        .await?;
        return Err(Error::Passing(jobs::described(&job)));
    }
    if backup.spec.reclaim_policy == Disposal::Retain {
        return match recorded {
            Err(error) if !error.is_passing() => {
                Ok(Some(format!("its schedule may still delete it: {error}")))
            }
            recorded => recorded.map(|()| None),
        };
    }
    let location = &backup.spec.backup_location;
    let repository = match location::open(site, &namespace, location).await {
        Err(error) if error.code() == Some(404) => return Ok(Some(error.to_string())),
        opened => opened?,
    };
    let mut own = stored::list(site, &repository).await?;
    own.retain(|it| {
        it.namespace == namespace && (it.is_from(backup) || mirrored == Some(&it.backup.id))
    });
    for found in own {
        if let Some(set) = &found.backup.set
            && let Some(other) = sets::other_writer(site, &repository, set).await?
        {
            return Ok(Some(format!("{other:.300} writes its backup set now")));
        }
        stored::delete(site, backup, location, &found).await?;
    }
    Ok(None)
}

/// Whether the object is deleted along with its namespace, or by uninstalling Isthmus.
async fn is_collateral(site: &Site, namespace: &str) -> Result<bool, Error> {
    let found = site.cluster.all::<Namespace>().get_opt(namespace).await?;
    if found.is_none_or(|it| it.metadata.deletion_timestamp.is_some()) {
        return Ok(true);
    }
    let definitions = site.cluster.all::<CustomResourceDefinition>();
    let definition = definitions
        .get_metadata(&format!("applicationbackups.{GROUP}"))
        .await?;
    Ok(definition.metadata.deletion_timestamp.is_some())
}
