//! Names in the storage cluster. Each tells which Kubernetes cluster made it, and only that one removes it.

use super::sets;
use crate::names::hash;
use crate::site::Site;
use isthmus_api::WorkOwner;
use isthmus_resources::kind::Kind;
use isthmus_resources::{ApplicationBackup, Error};
use kube::ResourceExt;

/// The beginning of the names of all clusters' repository entries and snapshots.
pub const PREFIX: &str = "stork-";
/// The tag of the hold on a backup's snapshot.
pub const HOLD_TAG: &str = "application-backup";

/// The beginning of this cluster's names.
pub async fn own(site: &Site) -> Result<String, Error> {
    Ok(format!(
        "{PREFIX}{:.12}-",
        hash(&[&sets::writer(site).await?])
    ))
}

/// The beginning of the names of a backup's snapshots. Each attempt takes a new one.
pub fn snapshots_of(own: &str, backup: &ApplicationBackup) -> String {
    format!("{own}{:.24}-", hash(&[&backup.uid().unwrap_or_default()]))
}

/// An object as the owner of its jobs and holds.
pub fn owner<K: Kind>(object: &K) -> WorkOwner {
    let (namespace, uid) = (
        object.namespace().unwrap_or_default(),
        object.uid().unwrap_or_default(),
    );
    WorkOwner::object(&K::kind(&()), &namespace, &object.name_any(), &uid)
}
