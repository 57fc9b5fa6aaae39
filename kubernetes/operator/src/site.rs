//! What all controllers share: this site's Kubernetes cluster, the storage, and the options.

use crate::controller::{self, Reconciler};
use crate::options::Options;
use crate::repositories::Opened;
use crate::storage::Storage;
use isthmus_applications::Selection;
use isthmus_resources::{Cluster, Error, MigrationSchedule};
use kube::ResourceExt;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::{Mutex, watch};

/// This site.
#[derive(Debug)]
pub struct Site {
    /// Its Kubernetes cluster.
    pub cluster: Cluster,
    /// Its storage cluster, which a synchronous pair shares.
    pub storage: Storage,
    /// How the operator runs.
    pub options: Options,
    /// Its domain by `--domain` or the first node, which may be dead later. Held during a report.
    pub local_domain: Mutex<Option<String>>,
    /// Where it is; none until the storage has answered once.
    pub place: watch::Sender<Option<Place>>,
    /// Held while a failover's leftovers are stopped here, and while a failback ends that failover.
    pub handover: Mutex<()>,
    /// The BackupLocations in use, by namespace and name. It only saves opening their repositories again.
    pub locations: Mutex<BTreeMap<(String, String), Opened>>,
}

/// Where a Kubernetes cluster is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    /// The name of its storage cluster, and the millisecond in which that was formed.
    pub storage: String,
    /// The ID by which peers know that cluster; empty if it has not told.
    pub storage_id: String,
    /// Its cluster domain.
    pub domain: String,
    /// Whether that domain was active when the storage last answered.
    pub is_active: bool,
}

impl Place {
    /// Whether both use one storage cluster. A script may form two at once, so their IDs decide where both are known.
    pub fn shares_storage_with(&self, other: &Place) -> bool {
        match self.storage_id.is_empty() || other.storage_id.is_empty() {
            true => self.storage == other.storage,
            false => self.storage_id == other.storage_id,
        }
    }
}

impl Site {
    /// Reconciles all objects of a kind in this site's cluster. It never returns.
    pub async fn control<R: Reconciler>(self: &Arc<Site>, new: fn(Arc<Site>, &R::Object) -> R) {
        let site = Arc::clone(self);
        controller::run(&self.cluster, None, move |it| new(Arc::clone(&site), it)).await;
    }

    /// Where this site is, if that is known.
    pub fn place(&self) -> Option<Place> {
        self.place.borrow().clone()
    }

    /// Whether this site's domain is known not to serve.
    pub fn is_inactive(&self) -> bool {
        self.place().is_some_and(|place| !place.is_active)
    }

    /// Checks that an object in namespace `own` may move these namespaces.
    pub fn check_namespaces(&self, own: &str, namespaces: &[String]) -> Result<(), Error> {
        if own == self.options.admin_namespace || namespaces.iter().all(|name| name == own) {
            return Ok(());
        }
        Err(Error::Refused(
            "migration namespaces should only contain the current namespace".to_owned(),
        ))
    }

    /// A schedule's objects in these namespaces.
    pub fn selection(
        &self,
        schedule: &MigrationSchedule,
        namespaces: &[String],
    ) -> Result<Selection, Error> {
        self.check_namespaces(&namespace_of(schedule), namespaces)?;
        Ok(Selection {
            namespaces: namespaces.to_vec(),
            spec: schedule.spec.template.spec.clone(),
            driver: self.options.driver_name.clone(),
        })
    }

    /// The cluster that a schedule of this site copies to.
    pub async fn destination(&self, schedule: &MigrationSchedule) -> Result<Cluster, Error> {
        let pair = &schedule.spec.template.spec.cluster_pair;
        self.cluster.paired(&namespace_of(schedule), pair).await
    }
}

/// The namespace of a namespaced object.
pub fn namespace_of(object: &impl ResourceExt) -> String {
    object.namespace().unwrap_or_default()
}

/// The static copy that a cluster holds of a schedule, if any.
pub async fn static_copy(
    cluster: &Cluster,
    schedule: &MigrationSchedule,
) -> Result<Option<MigrationSchedule>, Error> {
    let schedules = cluster.within::<MigrationSchedule>(&namespace_of(schedule));
    let found = schedules.get_opt(&schedule.name_any()).await?;
    Ok(found.filter(MigrationSchedule::is_static_copy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn storage_clusters_of_one_name_and_millisecond_differ_by_their_ids() {
        let place = |storage: &str, id: &str| Place {
            storage: storage.to_owned(),
            storage_id: id.to_owned(),
            domain: "site-a".to_owned(),
            is_active: true,
        };
        let here = place("isthmus/5", "aa");
        assert!(here.shares_storage_with(&place("isthmus/5", "aa")));
        assert!(!here.shares_storage_with(&place("isthmus/5", "bb")));
        // An older operator reports no ID.
        assert!(here.shares_storage_with(&place("isthmus/5", "")));
        assert!(!here.shares_storage_with(&place("isthmus/6", "")));
    }
}
