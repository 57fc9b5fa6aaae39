//! Frees the snapshot and the content of each deleted image. It needs no destination, because an image may outlive that.

use super::images::{self, DESTINATION, PROTECTION};
use super::snapshots;
use super::step::Shared;
use crate::storage::Storage;
use crate::workers::repeat;
use isthmus_api::endpoints;
use isthmus_resources::Error;
use kube::ResourceExt;
use kube::api::{DeleteParams, DynamicObject, ListParams};
use std::collections::BTreeSet;

/// Never returns.
pub async fn keep(shared: &Shared) {
    let pause = shared.site.options.check_interval;
    repeat("deleted VolSync images", pause, || sweep(shared)).await;
}

async fn sweep(shared: &Shared) -> Result<(), Error> {
    let (cluster, labelled) = (
        &shared.site.cluster,
        ListParams::default().labels(DESTINATION),
    );
    let contents = images::contents(cluster).list(&labelled).await?.items;
    if contents.is_empty() {
        return Ok(());
    }
    let images = images::volume_snapshots(cluster, None)
        .list(&labelled)
        .await?;
    let live = BTreeSet::from_iter(images.items.into_iter().filter_map(|it| it.metadata.uid));
    // One that can't be freed must not hold up the others.
    let mut outcome = Ok(());
    for content in contents {
        let is_ours = content.data["spec"]["driver"] == shared.site.options.driver_name;
        if is_ours && !live.contains(image_field(&content, "uid")) {
            outcome = outcome.and(free(shared, &content).await);
        }
    }
    outcome
}

async fn free(shared: &Shared, content: &DynamicObject) -> Result<(), Error> {
    let _sweeping = shared.images.lock().await;
    let (cluster, storage) = (&shared.site.cluster, &shared.site.storage);
    // The user may only have removed its label.
    let api = images::volume_snapshots(cluster, Some(image_field(content, "namespace")));
    let image = api.get_opt(image_field(content, "name")).await?;
    if image.is_some_and(|it| it.uid().as_deref() == Some(image_field(content, "uid"))) {
        return Ok(());
    }
    let (tag, handle) = (
        content.name_any(),
        &content.data["spec"]["source"]["snapshotHandle"],
    );
    let (_, name) = handle
        .as_str()
        .and_then(|it| it.split_once('@'))
        .unwrap_or_default();
    if let Some(snapshot) = snapshots::find(storage, name).await? {
        snapshots::release(storage, &snapshot, &tag).await?;
        let is_surplus = match content.annotations().get(PROTECTION) {
            Some(protection) => has_expired(storage, protection, name).await?,
            None => true,
        };
        if is_surplus {
            snapshots::delete_unheld(storage, name, "its VolSync image was deleted").await?;
        }
    }
    match images::contents(cluster)
        .delete(&tag, &DeleteParams::default())
        .await
        .map_err(Error::from)
    {
        Err(error) if error.code() != Some(404) => Err(error),
        _ => Ok(()),
    }
}

/// Whether the keep rules have dropped the point while it was held. The points of a deleted protection stay.
async fn has_expired(storage: &Storage, protection: &str, snapshot: &str) -> Result<bool, Error> {
    let all = storage
        .confirmed(endpoints::list_protections())
        .await?
        .items;
    let found = all.iter().find(|it| it.name == protection);
    Ok(found.is_some_and(|it| it.points.iter().all(|it| it.snapshot != snapshot)))
}

fn image_field<'a>(content: &'a DynamicObject, name: &str) -> &'a str {
    content.data["spec"]["volumeSnapshotRef"][name]
        .as_str()
        .unwrap_or_default()
}
