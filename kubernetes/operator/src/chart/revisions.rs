//! Tells a DaemonSet's outdated pods from its current ones.

use super::release::Release;
use isthmus_resources::Error;
use k8s_openapi::api::apps::v1::{ControllerRevision, DaemonSet};
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::ListParams;

/// On a revision and its pods.
pub const HASH_LABEL: &str = "controller-revision-hash";

/// The hash of the newest revision; none while Kubernetes has not recorded that yet.
pub async fn newest(release: &Release, name: &str) -> Result<Option<String>, Error> {
    let Some(set) = release.api::<DaemonSet>().get_opt(name).await? else {
        return Ok(None);
    };
    if set.status.as_ref().and_then(|it| it.observed_generation) != set.metadata.generation {
        return Ok(None);
    }
    let wanted = ListParams::default().labels(&format!("app={name}"));
    let all = release
        .api::<ControllerRevision>()
        .list(&wanted)
        .await?
        .items;
    let is_owned = |it: &&ControllerRevision| {
        it.owner_references()
            .iter()
            .any(|it| Some(&it.uid) == set.metadata.uid.as_ref())
    };
    let newest = all.iter().filter(is_owned).max_by_key(|it| it.revision);
    Ok(newest.and_then(|it| it.labels().get(HASH_LABEL).cloned()))
}

/// Whether the pod is known to be of another revision.
pub fn is_outdated(pod: &Pod, newest: Option<&String>) -> bool {
    newest.is_some() && pod.labels().get(HASH_LABEL) != newest
}
