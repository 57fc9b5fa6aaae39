//! A schedule's backup set, and its one writer.

use crate::jobs;
use crate::site::Site;
use isthmus_api::{BackupSetQuery, TakeOverSet, WorkOwner, endpoints};
use isthmus_resources::{Cluster, Error};
use k8s_openapi::api::core::v1::Namespace;

/// This Kubernetes cluster's name as a writer. Two of them may share one storage cluster.
pub async fn writer(site: &Site) -> Result<String, Error> {
    writer_of(&site.cluster).await
}

/// The same for any cluster.
pub async fn writer_of(cluster: &Cluster) -> Result<String, Error> {
    let namespace = cluster.all::<Namespace>().get("kube-system").await?;
    Ok(format!(
        "Kubernetes cluster {}",
        namespace.metadata.uid.unwrap_or_default()
    ))
}

/// The set of a schedule.
pub fn name(namespace: &str, schedule: &str) -> String {
    format!("{namespace}/{schedule}")
}

/// The set's writer, if that is another cluster.
pub async fn other_writer(
    site: &Site,
    repository: &str,
    set: &str,
) -> Result<Option<String>, Error> {
    let query = BackupSetQuery {
        set: set.to_owned(),
        writer: Some(writer(site).await?),
    };
    let found = site
        .storage
        .call(endpoints::get_backup_set(repository, &query))
        .await?;
    Ok(found.writer.filter(|_| !found.is_ours))
}

/// Makes this cluster the set's writer.
pub async fn take_over(
    site: &Site,
    repository: &str,
    set: &str,
    owner: &WorkOwner,
) -> Result<(), Error> {
    let wanted = TakeOverSet {
        set: set.to_owned(),
        writer: Some(writer(site).await?),
        reason: owner.reason(),
    };
    let begun = site
        .storage
        .call(endpoints::take_over_set(repository, &wanted).owned_by(owner))
        .await?;
    jobs::finish(&site.storage, begun.job).await
}
