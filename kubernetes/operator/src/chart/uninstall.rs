//! `isthmus-operator uninstall`: prepares `helm uninstall`. It deletes no data, and can be repeated.
//!
//! It stops the operator, and removes the finalizers that only the operator would. The next operator puts them back. A device pod
//! that has volumes outlives the release: their I/O waits, and goes on after the next installation.

use super::devices;
use super::release::{self, DEVICES, Release};
use crate::volsync::object::{Destination, Source};
use isthmus_resources::cluster::list;
use isthmus_resources::{Action, ApplicationBackup, ApplicationRestore, Error};
use k8s_openapi::api::apps::v1::{DaemonSet, Deployment};
use kube::api::{ApiResource, DeleteParams, DynamicObject, Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::json;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const OPERATOR: &str = "isthmus-operator";
const OUR_FINALIZERS: &str = "isthmus.dev/";
/// A pod on a dead machine never goes.
const GONE_WITHIN: Duration = Duration::from_secs(45);
const PERIOD: Duration = Duration::from_millis(500);
/// How often a kind is gone through while others change its objects.
const PASSES_MAX: usize = 8;

/// Runs to its end, or until SIGTERM.
pub fn run(namespace: &str) -> anyhow::Result<()> {
    let done = release::until_terminated(async {
        let release = Release::open(namespace).await?;
        if let Some(operator) = release.api::<Deployment>().get_opt(OPERATOR).await? {
            release.delete(&operator).await?;
        }
        until_gone(async || Ok(release.pods(OPERATOR).await?.is_empty())).await?;
        for kind in [
            ApiResource::erase::<Action>(&()),
            ApiResource::erase::<ApplicationBackup>(&()),
            ApiResource::erase::<ApplicationRestore>(&()),
            ApiResource::erase::<Source>(&()),
            ApiResource::erase::<Destination>(&()),
        ] {
            remove_finalizers(&release, &kind).await?;
        }
        Ok(spare_busy_devices(&release).await?)
    })?;
    done.ok_or_else(|| anyhow::anyhow!("stopped before it had finished"))
}

async fn until_gone(is_gone: impl AsyncFn() -> Result<bool, Error>) -> Result<bool, Error> {
    let begun = Instant::now();
    while !is_gone().await? {
        if begun.elapsed() > GONE_WITHIN {
            return Ok(false);
        }
        sleep(PERIOD).await;
    }
    Ok(true)
}

async fn remove_finalizers(release: &Release, kind: &ApiResource) -> Result<(), Error> {
    let is_ours = |name: &String| name.starts_with(OUR_FINALIZERS);
    let client = || release.cluster.client();
    for _ in 0..PASSES_MAX {
        let mut objects: Vec<DynamicObject> = match list(&Api::all_with(client(), kind)).await {
            Err(error) if error.code() == Some(404) => Vec::new(),
            listed => listed?,
        };
        objects.retain(|it| it.finalizers().iter().any(is_ours));
        if objects.is_empty() {
            return Ok(());
        }
        for object in objects {
            let others = Vec::from_iter(object.finalizers().iter().filter(|it| !is_ours(it)));
            let patch = json!({"metadata": {"resourceVersion": object.resource_version(), "finalizers": others}});
            let api = Api::<DynamicObject>::namespaced_with(
                client(),
                &object.namespace().unwrap_or_default(),
                kind,
            );
            match api
                .patch(
                    &object.name_any(),
                    &PatchParams::default(),
                    &Patch::Merge(patch),
                )
                .await
                .map_err(Error::from)
            {
                Err(error) if !matches!(error.code(), Some(404 | 409)) => return Err(error),
                _ => {}
            }
        }
    }
    Err(Error::Refused(format!(
        "finalizers keep returning to {}: stop any other isthmus-operator",
        kind.plural
    )))
}

async fn spare_busy_devices(release: &Release) -> Result<(), Error> {
    let sets = release.api::<DaemonSet>();
    match sets
        .delete(DEVICES, &DeleteParams::orphan())
        .await
        .map_err(Error::from)
    {
        Err(error) if error.code() != Some(404) => return Err(error),
        _ => {}
    }
    if !until_gone(async || Ok(sets.get_opt(DEVICES).await?.is_none())).await? {
        return Err(Error::Passing(format!(
            "the DaemonSet {DEVICES} is still there"
        )));
    }
    let busy = devices::busy_machines(release).await?;
    for pod in release.pods(DEVICES).await? {
        match busy.contains(release::machine_of(&pod)) {
            true => tracing::warn!(
                pod = pod.name_any(),
                "this pod stays, because its machine has volumes attached: their I/O waits until the chart is installed again, or fails once you delete the pod"
            ),
            false => release.delete(&pod).await?,
        }
    }
    Ok(())
}
