//! Updates the device pods without interrupting a mount.
//!
//! An outdated pod starts new devices with the driver's newest program, so it can stay until its machine is drained. Meanwhile it
//! carries the newest revision's label, since `helm upgrade --wait` would otherwise never end.

use super::release::{self, DEVICES, Release};
use super::revisions::{self, HASH_LABEL};
use isthmus_resources::Error;
use isthmus_resources::cluster::list;
use k8s_openapi::api::core::v1::{Node, Pod};
use k8s_openapi::api::storage::v1::VolumeAttachment;
use kube::ResourceExt;
use kube::api::{Patch, PatchParams};
use serde_json::json;
use std::collections::BTreeSet;

const OUTDATED: &str = "isthmus.dev/outdated";

/// Replaces the outdated pods that can go, and marks the others.
pub async fn update(release: &Release, machines: &[Node]) -> Result<(), Error> {
    let newest = revisions::newest(release, DEVICES).await?;
    for pod in release.pods(DEVICES).await? {
        if revisions::is_outdated(&pod, newest.as_ref()) {
            let patch = json!({"metadata": {"labels": {HASH_LABEL: newest}, "annotations": {OUTDATED: "true"}}});
            release
                .api::<Pod>()
                .patch(
                    &pod.name_any(),
                    &PatchParams::default(),
                    &Patch::Merge(patch),
                )
                .await?;
        } else if !pod.annotations().contains_key(OUTDATED) {
            continue;
        }
        let machine = release::machine_of(&pod);
        let is_cordoned = machines
            .iter()
            .any(|it| it.name_any() == machine && release::is_cordoned(it));
        if is_stuck(&pod) || (is_cordoned && !busy_machines(release).await?.contains(machine)) {
            release.delete(&pod).await?;
        }
    }
    Ok(())
}

/// The machines that have one of our volumes attached, or are about to.
pub async fn busy_machines(release: &Release) -> Result<BTreeSet<String>, Error> {
    let all = list(&release.cluster.all::<VolumeAttachment>())
        .await?
        .into_iter();
    let ours = all.filter(|it| it.spec.attacher == isthmus_applications::DRIVER);
    Ok(ours.map(|it| it.spec.node_name).collect())
}

/// Whether its container can't start, so that it has no devices and needs the update.
fn is_stuck(pod: &Pod) -> bool {
    let containers = pod
        .status
        .iter()
        .flat_map(|it| &it.container_statuses)
        .flatten();
    let mut reasons =
        containers.filter_map(|it| it.state.as_ref()?.waiting.as_ref()?.reason.as_deref());
    reasons
        .any(|it| it.ends_with("BackOff") || it.starts_with("ErrImage") || it == "InvalidImageName")
}
