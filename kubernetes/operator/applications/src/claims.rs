//! An application's claims on Isthmus volumes, and the pods that use them.

use crate::inventory::Inventory;
use crate::kinds::{Kind, VOLUME};
use crate::object::Object;
use crate::portable::RECLAIM_POLICY;
use crate::selection::Selection;
use crate::{collect, references, scale, store, workload};
use isthmus_resources::{Cluster, Error, cluster};
use k8s_openapi::api::storage::v1::VolumeAttachment;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

pub(crate) const POLICY: &[&str] = &["spec", "persistentVolumeReclaimPolicy"];

/// A claim that is bound to a volume of our driver.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Claim {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// The name of its PersistentVolume.
    pub persistent_volume: String,
    /// The name of the Isthmus volume.
    pub handle: String,
}

/// The selected claims, sorted. Kinds that the selection excludes play no part: the application uses them all the same.
///
/// # Errors
/// If claims or volumes can't be listed.
pub async fn list(cluster: &Cluster, selection: &Selection) -> Result<Vec<Claim>, Error> {
    let kinds = [Kind::claim(), Kind::volume()];
    let mut inventory = Inventory::read(cluster, &kinds, &selection.namespaces).await?;
    if !selection.spec.selectors.is_empty() {
        inventory.absorb(scale::workloads(cluster, selection).await?);
        references::follow(&mut inventory, selection);
    }
    Ok(among(&inventory, selection))
}

pub(crate) fn among(inventory: &Inventory, selection: &Selection) -> Vec<Claim> {
    let claims = collect::claims(inventory, selection).into_iter();
    let bound = claims.filter_map(|(claim, volume)| {
        let volume = volume.ok()?;
        Some(Claim {
            namespace: claim.namespace().to_owned(),
            name: claim.name().to_owned(),
            persistent_volume: volume.name().to_owned(),
            handle: collect::handle(volume, &selection.driver)?.to_owned(),
        })
    });
    bound.collect()
}

/// The pods that use one of the claims and have not ended, as `NAMESPACE/NAME`, sorted.
///
/// # Errors
/// If pods can't be listed.
pub async fn pods(cluster: &Cluster, claims: &[Claim]) -> Result<Vec<String>, Error> {
    let mut names = BTreeSet::new();
    for claim in claims {
        names.insert((claim.namespace.as_str(), claim.name.as_str()));
    }
    users(cluster, &names).await
}

/// The claims' volumes that Kubernetes still counts as attached to a node, in words.
///
/// # Errors
/// If VolumeAttachments can't be listed.
pub async fn attachments(cluster: &Cluster, claims: &[Claim]) -> Result<Vec<String>, Error> {
    let volumes = BTreeSet::from_iter(claims.iter().map(|claim| &claim.persistent_volume));
    let all = cluster::list(&cluster.all::<VolumeAttachment>()).await?;
    let described = all.iter().filter_map(|VolumeAttachment { spec, .. }| {
        let volume = volumes.get(spec.source.persistent_volume_name.as_ref()?)?;
        Some(format!(
            "Kubernetes has not detached {volume} from {}",
            spec.node_name
        ))
    });
    Ok(described.collect())
}

/// Gives the claims' volumes the reclaim policy Retain, so that deleting a claim in one cluster can't destroy what the
/// other one uses. An annotation keeps the old policy.
///
/// # Errors
/// If a volume can't be read or written. Those before it are done.
pub async fn retain(cluster: &Cluster, claims: &[Claim]) -> Result<(), Error> {
    let volumes = Inventory::read(cluster, &[Kind::volume()], &[]).await?;
    let keep = |volume: &mut Object| {
        retain_volume(volume);
        Ok(())
    };
    for claim in claims {
        match volumes.get(VOLUME, "", &claim.persistent_volume) {
            Some(volume) if !is_retained(volume) => store::edit(cluster, volume, &keep).await?,
            _ => None,
        };
    }
    Ok(())
}

/// Has the driver delete each claim's volume when the claim is deleted.
///
/// # Errors
/// If a volume can't be read or written. Those before it are done.
pub async fn make_disposable(
    cluster: &Cluster,
    claims: &[Claim],
    driver: &str,
) -> Result<(), Error> {
    let dispose = |volume: &mut Object| {
        volume.set(POLICY, "Delete");
        volume.remove_annotation(RECLAIM_POLICY);
        volume.annotate("pv.kubernetes.io/provisioned-by", driver);
        Ok(())
    };
    for claim in claims {
        let named = serde_json::json!({"metadata": {"name": claim.persistent_volume}});
        store::edit(cluster, &Object::new(&Kind::volume(), named), &dispose).await?;
    }
    Ok(())
}

pub(crate) fn is_retained(volume: &Object) -> bool {
    matches!(volume.text(POLICY), "Retain" | "")
}

pub(crate) fn has_ended(pod: &Object) -> bool {
    matches!(pod.text(&["status", "phase"]), "Succeeded" | "Failed")
}

fn retain_volume(volume: &mut Object) {
    if !is_retained(volume) {
        let old = volume.text(POLICY).to_owned();
        volume.annotate(RECLAIM_POLICY, &old);
        volume.set(POLICY, "Retain");
    }
}

/// [`pods`] for claims given by namespace and name.
pub(crate) async fn users(
    cluster: &Cluster,
    claims: &BTreeSet<(&str, &str)>,
) -> Result<Vec<String>, Error> {
    let mut namespaces: Vec<String> = claims.iter().map(|claim| claim.0.to_owned()).collect();
    namespaces.dedup();
    let pods = Inventory::read(cluster, &[Kind::pod()], &namespaces).await?;
    let users = pods.all().filter(|pod| {
        let mut used = workload::claims(pod.at(&["spec"])).into_iter();
        !has_ended(pod) && used.any(|name| claims.contains(&(pod.namespace(), name)))
    });
    let names = users.map(|pod| format!("{}/{}", pod.namespace(), pod.name()));
    Ok(names.collect())
}
