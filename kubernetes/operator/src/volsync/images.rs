//! A destination's images: VolumeSnapshots, each with a pre-provisioned content and a hold on its snapshot in the storage.
//!
//! The content's policy is `Retain`, or else the CSI driver would delete a point that the keep rules still name. The sweeper frees it.

use super::object::Image;
use super::step::{Halt, Step};
use super::{names, snapshots};
use isthmus_resources::{Cluster, Error, cluster, times};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, PostParams,
    Preconditions,
};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

/// The API group of VolumeSnapshots.
pub const GROUP: &str = "snapshot.storage.k8s.io";
/// Labels an image and its content with the destination's UID.
pub const DESTINATION: &str = "isthmus.dev/volsync-destination";
/// Annotates the content of a received point with its protection.
pub const PROTECTION: &str = "isthmus.dev/protection";
/// The key in `status.external` of the point or backup that is becoming an image.
pub const CHOSEN: &str = "syncChoice";
/// The key of its time.
pub const CHOSEN_TIME: &str = "syncChoiceTime";

const DO_NOT_DELETE: &str = "volsync.backube/do-not-delete";
/// VolSync's populator sets a label with this prefix while it fills a claim from the image.
const POPULATING: &str = "volsync.backube/volpop-pvc-";
/// An image that takes longer to become ready is an error.
const READY_WITHIN_SECONDS: i64 = 60;

/// The VolumeSnapshots of one namespace, or of all.
pub fn volume_snapshots(cluster: &Cluster, namespace: Option<&str>) -> Api<DynamicObject> {
    let kind = resource("VolumeSnapshot");
    match namespace {
        Some(namespace) => Api::namespaced_with(cluster.client(), namespace, &kind),
        None => Api::all_with(cluster.client(), &kind),
    }
}

/// The VolumeSnapshotContents.
pub fn contents(cluster: &Cluster) -> Api<DynamicObject> {
    Api::all_with(cluster.client(), &resource("VolumeSnapshotContent"))
}

/// Makes an image of the snapshot unless there is one. Halts until it is ready, and then makes it the latest.
pub async fn publish(
    step: &mut Step<'_>,
    volume: &str,
    snapshot: &str,
    protection: Option<&str>,
) -> Result<(), Halt> {
    let _making = step.shared.images.lock().await;
    let handle = format!("{volume}@{snapshot}");
    let image = find_or_create(step, &handle).await?;
    let name = image.name_any();
    let content = names::content(&step.owner.uid, &name, &handle);
    let api = contents(&step.site.cluster);
    if api.get_opt(&content).await?.is_none() {
        let wanted = json!({
            "apiVersion": format!("{GROUP}/v1"),
            "kind": "VolumeSnapshotContent",
            "metadata": {
                "name": content,
                "labels": {DESTINATION: step.owner.uid},
                "annotations": protection.map(|it| json!({PROTECTION: it})),
            },
            "spec": {
                "driver": step.site.options.driver_name,
                "deletionPolicy": "Retain",
                "source": {"snapshotHandle": handle},
                "volumeSnapshotRef": {"namespace": step.namespace, "name": name, "uid": image.uid()},
            },
        });
        api.create(&PostParams::default(), &object(wanted)).await?;
    }
    snapshots::hold(&step.site.storage, snapshot, &content, &step.work_owner()).await?;
    if image.data["status"]["readyToUse"] != true {
        let why = image.data["status"]["error"]["message"].as_str();
        let why = why
            .unwrap_or("it needs the snapshot controller, and the CSI driver's option snapshots");
        let text = format!("VolumeSnapshot {name} is not ready: {why}");
        let created = image.creation_timestamp().map_or(step.now, |it| it.0);
        return Err(
            match step.now.duration_since(created).as_secs() > READY_WITHIN_SECONDS {
                true => Halt::refused(text),
                false => Halt::Waiting(text),
            },
        );
    }
    step.status.latest_image = Some(Image {
        api_group: GROUP.to_owned(),
        kind: "VolumeSnapshot".to_owned(),
        name,
    });
    Ok(())
}

/// Disowns the images that are marked to stay. Deletes the others unless they are in use, or `spare` returns true for their name.
pub async fn clean_up(step: &Step<'_>, spare: impl Fn(&str) -> bool) -> Result<(), Error> {
    let api = volume_snapshots(&step.site.cluster, Some(&step.namespace));
    let images = match own(step).await {
        Err(error) if error.code() == Some(404) => return Ok(()),
        images => images?,
    };
    for mut image in images {
        let (name, uid) = (image.name_any(), &step.owner.uid);
        if !image.owner_references().iter().any(|it| it.uid == *uid) {
            continue;
        }
        if image.labels().contains_key(DO_NOT_DELETE) {
            image.owner_references_mut().retain(|it| it.uid != *uid);
            api.replace(&name, &PostParams::default(), &image).await?;
        } else if !spare(&name) && !is_in_use(step, &image).await? {
            // Somebody may label it in this moment.
            let unchanged = DeleteParams::default().preconditions(Preconditions {
                resource_version: image.resource_version(),
                uid: image.uid(),
            });
            api.delete(&name, &unchanged).await?;
        }
    }
    Ok(())
}

async fn own(step: &Step<'_>) -> Result<Vec<DynamicObject>, Error> {
    let api = volume_snapshots(&step.site.cluster, Some(&step.namespace));
    let labelled = ListParams::default().labels(&format!("{DESTINATION}={}", step.owner.uid));
    let mut images = api.list(&labelled).await?.items;
    images.retain(|it| it.metadata.deletion_timestamp.is_none());
    Ok(images)
}

async fn find_or_create(step: &Step<'_>, handle: &str) -> Result<DynamicObject, Halt> {
    let images = own(step).await.map_err(|error| match error.code() {
        Some(404) => Error::Refused(
            "this cluster has no VolumeSnapshots; install the definitions and the controller of external-snapshotter".to_owned(),
        ),
        _ => error,
    })?;
    let content = |name: &str| names::content(&step.owner.uid, name, handle);
    let is_it = |it: &DynamicObject| {
        it.data["spec"]["source"]["volumeSnapshotContentName"] == content(&it.name_any())
    };
    if let Some(image) = images.into_iter().find(is_it) {
        return Ok(image);
    }
    let tail = format!("dest-{}", names::stamp(step.now));
    let name = times::name(&format!("{}{}", names::PREFIX, step.owner.name), &tail);
    let wanted = json!({
        "apiVersion": format!("{GROUP}/v1"),
        "kind": "VolumeSnapshot",
        // VolSync's populator adds a temporary owner. Without this one, the image would be collected with that.
        "metadata": {"name": name, "labels": {DESTINATION: step.owner.uid}, "ownerReferences": [step.owner]},
        "spec": {"source": {"volumeSnapshotContentName": content(&name)}},
    });
    let api = volume_snapshots(&step.site.cluster, Some(&step.namespace));
    match api
        .create(&PostParams::default(), &object(wanted))
        .await
        .map_err(Error::from)
    {
        Err(error) if error.code() == Some(409) => {
            Err(Halt::Waiting(format!("the name {name} is taken")))
        }
        created => Ok(created?),
    }
}

/// Whether a claim is still to be filled from it.
async fn is_in_use(step: &Step<'_>, image: &DynamicObject) -> Result<bool, Error> {
    if image.labels().keys().any(|it| it.starts_with(POPULATING)) {
        return Ok(true);
    }
    let claims = step
        .site
        .cluster
        .within::<PersistentVolumeClaim>(&step.namespace);
    let claims = cluster::list(&claims).await?;
    Ok(claims.into_iter().filter_map(|it| it.spec).any(|claim| {
        let source = claim.data_source.filter(|it| it.kind == "VolumeSnapshot");
        claim.volume_name.is_none() && source.is_some_and(|it| it.name == image.name_any())
    }))
}

fn resource(kind: &str) -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk(GROUP, "v1", kind))
}

fn object(value: Value) -> DynamicObject {
    serde_json::from_value(value).expect("this is an object")
}
