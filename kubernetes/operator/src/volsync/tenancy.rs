//! The limits of a namespace's user: that namespace's claims, and the peers and S3 servers that its annotations allow.

use super::step::Step;
pub use crate::names::check_name;
use isthmus_resources::Error;
use k8s_openapi::api::core::v1::{Namespace, PersistentVolume, PersistentVolumeClaim};
use kube::ResourceExt;

/// Lists `PEER` for copies between namespaces of the same name, and `PEER/NAMESPACE` for those from another one.
const PEERS: &str = "isthmus.dev/volsync-peers";
/// Lists `https://HOST[:PORT]`. The storage nodes make the requests, and they reach addresses that no pod does.
const SERVERS: &str = "isthmus.dev/volsync-servers";
/// Asks VolSync to wait until the application is quiet.
const COPY_TRIGGER: &str = "volsync.backube/use-copy-trigger";

/// Checks that the object may exchange copies with namespace `theirs` at this peer.
pub async fn check_peer(step: &Step<'_>, peer: &str, theirs: &str) -> Result<(), Error> {
    if peer.contains('/') {
        return Err(Error::Refused(
            "the parameter peer must be a peer's name".to_owned(),
        ));
    }
    match theirs == step.namespace {
        true => check(step, PEERS, peer).await,
        false => check(step, PEERS, &format!("{peer}/{theirs}")).await,
    }
}

/// Checks that the object may make the storage nodes contact this server.
pub async fn check_server(step: &Step<'_>, server: &str) -> Result<(), Error> {
    check(step, SERVERS, server).await
}

/// The Isthmus volume of a source's claim.
pub async fn volume(step: &Step<'_>) -> Result<String, Error> {
    volume_of(step, "spec.sourcePVC", &step.spec.claim).await
}

/// The Isthmus volume of the claim that this field names.
pub async fn volume_of(step: &Step<'_>, field: &str, name: &str) -> Result<String, Error> {
    let cluster = &step.site.cluster;
    check_name(field, name)?;
    let refused = |why: &str| Error::Refused(format!("claim {name} {why}"));
    let claims = cluster.within::<PersistentVolumeClaim>(&step.namespace);
    let claim = claims.get_opt(name).await?;
    let claim = claim.ok_or_else(|| refused("does not exist"))?;
    if claim.annotations().contains_key(COPY_TRIGGER) && name == step.spec.claim {
        return Err(refused(&format!(
            "has the annotation {COPY_TRIGGER}, which this provider does not support; remove it, and use spec.trigger.manual"
        )));
    }
    let bound = claim.spec.as_ref().and_then(|it| it.volume_name.clone());
    let bound = bound.filter(|it| !it.is_empty());
    let bound = bound.ok_or_else(|| refused("is not bound yet"))?;
    check_name("the claim's volumeName", &bound)?;
    // A user can write any volume's name into a claim. Only the volume's own reference proves the binding.
    let volume = cluster.all::<PersistentVolume>().get_opt(&bound).await?;
    let volume = volume.and_then(|it| it.spec).filter(|it| {
        it.claim_ref.as_ref().is_some_and(|it| {
            it.uid == claim.metadata.uid && it.namespace == claim.metadata.namespace
        })
    });
    let volume = volume.ok_or_else(|| refused("is not bound: its volume does not refer to it"))?;
    let driver = &step.site.options.driver_name;
    let csi = volume.csi.filter(|it| it.driver == *driver);
    csi.map(|it| it.volume_handle)
        .ok_or_else(|| refused(&format!("is not a volume of {driver}")))
}

async fn check(step: &Step<'_>, annotation: &str, wanted: &str) -> Result<(), Error> {
    let name = &step.namespace;
    let namespace = step.site.cluster.all::<Namespace>().get(name).await?;
    let allowed = namespace.annotations().get(annotation);
    let mut allowed = allowed.into_iter().flat_map(|it| it.split(','));
    match allowed.any(|it| it.trim().trim_end_matches('/') == wanted) {
        true => Ok(()),
        false => Err(Error::Refused(format!(
            "namespace {name} may not use {wanted:.300}; an administrator can add it to the namespace's annotation {annotation}"
        ))),
    }
}
