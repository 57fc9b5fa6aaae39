//! Stopping a hosted cluster, and removing its old copy after a move.
//!
//! Both copies describe the same machines, networks and, with a synchronous pair, volumes. HyperShift destroys those when
//! it sees a deletion, even if the object is paused. So no controller may see one.

use crate::claims::{self, Claim};
use crate::finalizers::{Ban, FINALIZERS};
use crate::hypershift::{self, CONTROL_PLANE, HOSTED_CLUSTER};
use crate::inventory::{self, Inventory};
use crate::kinds::{CLAIM, Kind, Origin, VOLUME};
use crate::object::{Object, ObjectName, text};
use crate::scale::{self, Scope, Step, Wish};
use crate::selection::Selection;
use crate::{DRIVER, collect, store, workload};
use isthmus_resources::{Cluster, Error, Migration, MigrationSchedule, cluster};
use kube::ResourceExt;
use kube::api::PropagationPolicy;
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Owners may form a circle.
const OWNERS_DEEP_MAX: usize = 8;

/// One HostedCluster, with its NodePools and the namespace of its control plane.
pub struct HostedCluster<'a> {
    cluster: &'a Cluster,
    namespace: &'a str,
    name: &'a str,
    control_plane: String,
}

/// What removing a hosted cluster does.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Removal {
    /// The PersistentVolumes that stay, with the reclaim policy Retain.
    pub kept_volumes: Vec<String>,
    /// The objects that are deleted without their finalizers, in order.
    pub objects: Vec<ObjectName>,
    /// The namespace that is deleted with all its other objects.
    pub namespace: String,
}

/// A stopped hosted cluster, as it was read.
struct Remains {
    root: Object,
    /// Those whose deletion a controller could act on. Each comes before its owners, or the garbage collector would delete it.
    dependents: Vec<Object>,
    claims: Vec<Claim>,
}

impl<'a> HostedCluster<'a> {
    /// Names one. Nothing is read yet.
    #[must_use]
    pub fn new(cluster: &'a Cluster, namespace: &'a str, name: &'a str) -> HostedCluster<'a> {
        HostedCluster {
            cluster,
            namespace,
            name,
            control_plane: hypershift::control_plane_namespace(namespace, name),
        }
    }

    /// The steps that pause it and stop its workloads. A copy or backup made afterwards starts as it ran before.
    ///
    /// # Errors
    /// If it does not exist, or a read fails.
    pub async fn plan_stop(&self) -> Result<Vec<Step>, Error> {
        let selection = Selection::everything(self.namespaces());
        self.root(&scale::workloads(self.cluster, &selection).await?)?;
        let stop = Wish::Stop { by: None };
        let mut steps = scale::plan(self.cluster, &selection, &stop, Scope::All).await?;
        steps.retain(|it| {
            it.object.namespace == self.control_plane || it.is_hosted_cluster() || it.is_node_pool()
        });
        Ok(steps)
    }

    /// What [`Self::remove`] would do. It writes nothing.
    ///
    /// # Errors
    /// If the hosted cluster still runs here, a migration could purge the other copy, or a read fails.
    pub async fn plan_removal(&self) -> Result<Removal, Error> {
        let remains = self.remains().await?;
        let objects = remains.dependents.iter().chain([&remains.root]);
        Ok(Removal {
            objects: objects.map(Object::full_name).collect(),
            kept_volumes: Vec::from_iter(remains.claims.into_iter().map(|it| it.persistent_volume)),
            namespace: self.control_plane.clone(),
        })
    }

    /// Removes its objects, and keeps its volumes and infrastructure. The HostedCluster goes last, so a failed run can be repeated.
    ///
    /// # Errors
    /// As for [`Self::plan_removal`], or if a write fails.
    pub async fn remove(&self) -> Result<(), Error> {
        let remains = self.remains().await?;
        claims::retain(self.cluster, &remains.claims).await?;
        let ban = Ban {
            cluster: self.cluster,
            name: &self.control_plane,
        };
        let outcome = self.delete(&ban, &remains).await;
        outcome.and(ban.lift().await)
    }

    async fn delete(&self, ban: &Ban<'_>, remains: &Remains) -> Result<(), Error> {
        let delete = async |object: &Object| {
            let deleted = ban.delete_newest(object, |now| now.uid() == object.uid() && !runs(now));
            deleted.await.map_err(|it| it.about(object.full_name()))
        };
        ban.impose().await?;
        for object in &remains.dependents {
            delete(object).await?;
        }
        if let Some(new) = self.remains().await?.dependents.first() {
            return Err(Error::Refused(format!(
                "{} appeared during the removal; stop the controller that creates it, and try again",
                new.full_name()
            )));
        }
        let found = store::get(self.cluster, &Kind::namespace(), "", &self.control_plane).await?;
        if let Some(namespace) = found.filter(|it| !it.is_being_deleted()) {
            store::delete(self.cluster, &namespace, PropagationPolicy::Background).await?;
        }
        delete(&remains.root).await
    }

    async fn remains(&self) -> Result<Remains, Error> {
        let inventory = self.read().await?;
        let root = self.root(&inventory)?;
        let members = Vec::from_iter(inventory.all().filter(|it| {
            it.namespace() == self.control_plane
                || hypershift::cluster_name(it) == Some(self.name)
                || (it.is_owned_by(root) && it.owners().len() == 1)
        }));
        if let Some(running) = members.iter().find(|it| runs(it)) {
            return Err(Error::Refused(format!(
                "{} still runs in this cluster; if this is the old copy, run `domain-ctl deactivate hostedcluster {} -n {}` and wait for its pods to end",
                running.full_name(),
                self.name,
                self.namespace
            )));
        }
        self.refuse_purges().await?;
        let by_uid = BTreeMap::from_iter(members.iter().map(|it| (it.uid(), *it)));
        let mut dependents = members;
        dependents.retain(|it| it.uid() != root.uid() && may_clean_up(it));
        dependents.sort_by_cached_key(|it| Reverse(depth(it, &by_uid)));
        Ok(Remains {
            root: root.clone(),
            dependents: dependents.into_iter().cloned().collect(),
            claims: self.claims(&inventory),
        })
    }

    /// The objects of every kind in both namespaces, and all PersistentVolumes.
    async fn read(&self) -> Result<Inventory, Error> {
        let mut known = Kind::all(&inventory::registrations(self.cluster).await?);
        known.retain(|it| it.namespaced || it.id == VOLUME);
        let mut kinds = inventory::served(self.cluster, known).await?;
        let served = Vec::from_iter(kinds.iter().map(|it| Kind::clone(it)));
        let others = inventory::others(self.cluster, &served).await?;
        kinds.extend(others.into_iter().map(Arc::new));
        let inventory = Inventory::read(self.cluster, &kinds, &self.namespaces()).await?;
        match inventory.unreadable.first() {
            None => Ok(inventory),
            Some((kind, why)) => Err(Error::Refused(format!(
                "{} can't be listed, so their finalizers might run; fix that and try again: {why}",
                kind.plural
            ))),
        }
    }

    fn root<'i>(&self, inventory: &'i Inventory) -> Result<&'i Object, Error> {
        let is_foreign = |it: &&Object| {
            it.namespace() == self.control_plane
                && (it.id() == HOSTED_CLUSTER
                    || (it.id() == CONTROL_PLANE && it.name() != self.name))
        };
        if let Some(other) = inventory.all().find(is_foreign) {
            return Err(Error::Refused(format!(
                "{} is in the control plane's namespace, but belongs to another hosted cluster; check the name",
                other.full_name()
            )));
        }
        (inventory.get(HOSTED_CLUSTER, self.namespace, self.name)).ok_or_else(|| {
            Error::Refused(format!(
                "there is no HostedCluster {}/{}; check -n and --context",
                self.namespace, self.name
            ))
        })
    }

    /// Of any driver. Only a volume's own reference makes Kubernetes reclaim it.
    fn claims(&self, inventory: &Inventory) -> Vec<Claim> {
        let claims = inventory.of(VOLUME).into_iter().filter_map(|volume| {
            let (namespace, name) = collect::holder(volume);
            (namespace == self.control_plane).then(|| Claim {
                namespace: namespace.to_owned(),
                name: name.to_owned(),
                persistent_volume: volume.name().to_owned(),
                handle: volume.text(&["spec", "csi", "volumeHandle"]).to_owned(),
            })
        });
        claims.collect()
    }

    /// A suspended schedule counts, since it can be resumed. So does an activated static copy, whose failback purges.
    async fn refuse_purges(&self) -> Result<(), Error> {
        let mut specs = Vec::new();
        for it in cluster::list(&self.cluster.all::<MigrationSchedule>()).await? {
            if !it.is_static_copy() || it.status.application_activated {
                specs.push((
                    "MigrationSchedule",
                    it.namespace(),
                    it.name_any(),
                    it.spec.template.spec,
                ));
            }
        }
        for it in cluster::list(&self.cluster.all::<Migration>()).await? {
            if !it.status.status.is_over() {
                specs.push(("Migration", it.namespace(), it.name_any(), it.spec));
            }
        }
        specs.retain(|(.., spec)| spec.purge_deleted_resources);
        for (kind, namespace, name, mut spec) in specs {
            spec.skip_deleted_namespaces = true;
            let selection = Selection::resolve(self.cluster, &spec, DRIVER).await?;
            if self
                .namespaces()
                .iter()
                .any(|it| selection.has_namespace(it))
            {
                return Err(Error::Refused(format!(
                    "{kind} {}/{name} could purge the other cluster's copy once this one is gone; delete it, or turn its purgeDeletedResources off",
                    namespace.unwrap_or_default()
                )));
            }
        }
        Ok(())
    }

    fn namespaces(&self) -> Vec<String> {
        vec![self.namespace.to_owned(), self.control_plane.clone()]
    }
}

fn runs(object: &Object) -> bool {
    match object.id() {
        "Pod" => !claims::has_ended(object),
        _ => workload::runs(object),
    }
}

/// The finalizers of Services, claims, pods and snapshots release only this cluster's own resources, so they do run.
fn may_clean_up(object: &Object) -> bool {
    let is_local = matches!(object.id(), "Service" | CLAIM) || object.kind.origin == Origin::Local;
    hypershift::has_kind(&object.kind) || !(is_local || object.items(FINALIZERS).is_empty())
}

/// The length of its longest chain of owners.
fn depth(object: &Object, by_uid: &BTreeMap<&str, &Object>) -> usize {
    let mut level = BTreeMap::from([(object.uid(), object)]);
    for depth in 0..OWNERS_DEEP_MAX {
        let links = level.into_values().flat_map(Object::owners);
        let owners = links.filter_map(|link| by_uid.get(text(&link["uid"])));
        level = owners.map(|it| (it.uid(), *it)).collect();
        if level.is_empty() {
            return depth;
        }
    }
    OWNERS_DEEP_MAX
}
