//! Collects a backup's objects: those that a migration of its namespaces would take, and a hub's from the whole cluster.

use super::content::{Archive, FORMAT, Index, path};
use crate::copy::change::{Direction, Route};
use crate::copy::survey::{Task, read_origins, unstoppable};
use crate::copy::{groundwork, hub};
use crate::inventory::{self, Inventory};
use crate::kinds::{CLAIM, Kind, VOLUME};
use crate::object::{Object, ObjectName};
use crate::selection::{Selection, is_skipped, names};
use crate::{claims, collect, portable, references, store, workload};
use futures_util::FutureExt;
use isthmus_resources::backup::{BackupSpec, ObjectInfo};
use isthmus_resources::migration::Omission;
use isthmus_resources::{Cluster, Error};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// `*` leaves these out: each cluster has its own.
const SYSTEM: [&str; 4] = [
    "kube-system",
    "kube-public",
    "kube-node-lease",
    "isthmus-system",
];

/// The namespaces that a backup names or selects, sorted.
///
/// # Errors
/// If a named one is missing, or the backup would be empty.
pub async fn namespaces(cluster: &Cluster, spec: &BackupSpec) -> Result<Vec<String>, Error> {
    let selector = hub::selector("namespaceSelector", &spec.namespace_selector)?;
    let is_named = |name: &str| spec.namespaces.iter().any(|it| it == name);
    let mut found = Vec::new();
    for it in Inventory::read(cluster, &[Kind::namespace()], &[])
        .await?
        .all()
    {
        let is_selected = (is_named("*") && !SYSTEM.contains(&it.name()))
            || selector
                .as_ref()
                .is_some_and(|selector| selector.selects(&it.labels()));
        if !it.is_being_deleted() && (is_named(it.name()) || (is_selected && !is_excluded(it))) {
            found.push(it.name().to_owned());
        }
    }
    if let Some(name) = spec
        .namespaces
        .iter()
        .find(|it| *it != "*" && !found.contains(it))
    {
        return Err(missing(name));
    }
    if found.is_empty() && spec.cluster_resources.is_none() {
        return Err(Error::Refused("the backup selects no namespace; set namespaces, namespaceSelector or clusterResources".to_owned()));
    }
    Ok(found)
}

impl Archive {
    /// Reads a backup's objects. `is_admin` says that the backup is in the admin namespace.
    ///
    /// # Errors
    /// If the spec is wrong, or the cluster can't be read.
    pub async fn read(
        cluster: &Cluster,
        spec: &BackupSpec,
        namespaces: &[String],
        driver: &str,
        is_admin: bool,
    ) -> Result<Archive, Error> {
        if spec.cluster_resources.is_some() && !is_admin {
            return Err(Error::Refused(
                "only a backup in the admin namespace may set clusterResources".to_owned(),
            ));
        }
        let activation = hub::Rules::parse(
            spec.cluster_resources
                .as_ref()
                .map_or(&[], |it| &it.activation),
        )?;
        let mut selection = Selection::everything(namespaces.to_vec());
        driver.clone_into(&mut selection.driver);
        let mut draft = Draft {
            cluster,
            spec,
            selection,
            objects: Inventory::default(),
            existing: BTreeSet::new(),
            index: Index::default(),
        };
        draft.note_silent_groups().boxed().await?;
        if !namespaces.is_empty() {
            draft.add_applications().boxed().await?;
        }
        if let Some(wanted) = &spec.cluster_resources {
            draft
                .objects
                .absorb(hub::read(cluster, wanted).boxed().await?);
        }
        draft.filter().boxed().await?;
        draft.note_missing();
        draft.add_volumes().boxed().await?;
        let groundwork = groundwork::read_for(cluster, &Vec::from_iter(draft.objects.all()))
            .boxed()
            .await?;
        draft.objects.absorb(groundwork);
        hub::add_import_secrets(&mut draft.objects);
        Ok(draft.finish(&activation))
    }
}

struct Draft<'a> {
    cluster: &'a Cluster,
    spec: &'a BackupSpec,
    /// Without filters.
    selection: Selection,
    objects: Inventory,
    /// The objects of its namespaces that exist, and that no filter of the spec has dropped.
    existing: BTreeSet<ObjectName>,
    index: Index,
}

impl Draft<'_> {
    /// Most such groups only serve views or metrics, so only those with known kinds make the backup partial.
    async fn note_silent_groups(&mut self) -> Result<(), Error> {
        for group in inventory::silent_groups(self.cluster).await? {
            self.index.is_partial |= Kind::all(&[]).iter().any(|it| it.group == group);
            let reason = format!("the server of {group} does not answer");
            self.index.left_out.push(Omission {
                name: "*".to_owned(),
                kind: "*".to_owned(),
                group,
                reason,
                ..Omission::default()
            });
        }
        Ok(())
    }

    async fn add_applications(&mut self) -> Result<(), Error> {
        let mut selection = self.selection.clone();
        selection.spec.selectors.clone_from(&self.spec.selectors);
        selection.spec.include_custom_resources = true;
        selection.spec.include_network_policy_with_cidr = true;
        // These filters may drop the owner that would create an object again.
        selection.spec.ignore_owner_references_check =
            !self.spec.include_resources.is_empty() || !self.spec.resource_types.is_empty();
        let route = Route {
            from: self.cluster.clone(),
            to: self.cluster.clone(),
            to_admin: None,
            direction: Direction::Forward,
        };
        let task = Task {
            route: &route,
            selection: &selection,
            stamp: None,
            capture: None,
            restore: None,
        };
        let origins = read_origins(task).await?;
        let all = &origins.side.objects;
        let unstoppable = unstoppable(task, &origins.side).await?;
        self.existing.extend(all.all().map(Object::full_name));
        let claims = collect::claims(all, &selection).into_iter().map(|it| it.0);
        let stranded = collect::stranded(all, &selection);
        let taken = BTreeSet::from_iter(stranded.iter().map(|it| it.full_name()));
        for object in [collect::objects(all, &selection), stranded]
            .concat()
            .into_iter()
            .chain(claims)
        {
            if unstoppable.contains(object.uid()) {
                self.index.unstoppable.insert(path(&object.full_name()));
            }
            if object.id() != "Job" || object.owners().is_empty() {
                self.objects.insert(object.clone());
            }
        }
        self.objects.unreadable.clone_from(&all.unreadable);
        for change in origins
            .omissions
            .into_iter()
            .filter(|it| it.object.name != "*" && !taken.contains(&it.object))
        {
            self.index
                .left_out
                .push(omission(change.object.into(), change.notes.join("; ")));
        }
        Ok(())
    }

    /// Drops the excluded objects, and adds the namespaces of the rest.
    async fn filter(&mut self) -> Result<(), Error> {
        // Last, so that a namespace whose deletion emptied the lists is noticed.
        let mut namespaces = store::list(self.cluster, &Kind::namespace(), &[]).await?;
        namespaces.retain(|it| {
            !it.is_being_deleted() && (self.selection.has_namespace(it.name()) || !is_excluded(it))
        });
        let namespaces = BTreeMap::from_iter(namespaces.iter().map(|it| (it.name(), it)));
        let (kinds, named) = (&self.spec.resource_types, &self.spec.include_resources);
        let takes = |kind: &Kind| kinds.is_empty() || names(kinds, kind);
        let mut used = BTreeSet::from_iter(self.selection.namespaces.clone());
        self.objects.rewrite(|object| {
            let name = object.full_name();
            let is_chosen =
                takes(&object.kind) && (named.is_empty() || named.iter().any(|it| name.is(it)));
            if !is_chosen {
                self.existing.remove(&name);
            }
            let is_wanted = is_chosen
                && (!object.kind.namespaced || namespaces.contains_key(object.namespace()))
                && !is_excluded(&object)
                && !is_skipped(&object)
                && (!object.is_being_deleted() || object.id() == CLAIM);
            let home = if object.id() == "Namespace" {
                name.name
            } else {
                name.namespace
            };
            used.extend(Some(home).filter(|it| is_wanted && !it.is_empty()));
            is_wanted.then_some(object)
        });
        for name in &used {
            self.objects.insert(Object::clone(
                namespaces.get(name.as_str()).ok_or_else(|| missing(name))?,
            ));
        }
        self.index.namespaces = used.into_iter().collect();
        for (kind, why) in std::mem::take(&mut self.objects.unreadable)
            .iter()
            .filter(|it| takes(&it.0))
        {
            let all = Object::new(kind, json!({"metadata": {"name": "*"}}));
            self.lack(
                all.full_name().into(),
                format!("its objects can't be listed: {why}"),
            );
        }
        Ok(())
    }

    /// Names what its workloads need and it lacks, unless that is marked to be left out. A claim makes it partial, unless a filter chose so.
    fn note_missing(&mut self) {
        let has_filters =
            !self.spec.resource_types.is_empty() || !self.spec.include_resources.is_empty();
        let mut missing = BTreeMap::new();
        for user in self.objects.all() {
            for reference in references::missing(user, &self.objects) {
                let name =
                    json!({"metadata": {"namespace": user.namespace(), "name": reference.name}});
                let named = Kind::named(reference.id).map(|it| Object::new(&it, name).full_name());
                missing.extend(named.map(|it| (it, user.full_name())));
            }
        }
        missing.retain(|name, _| !self.existing.contains(name));
        for (name, user) in missing {
            let why = format!("it does not exist or is not selected, but {user} needs it");
            let (is_claim, it) = (name.kind == CLAIM, omission(name.into(), why));
            let left_out = &mut self.index.left_out;
            left_out.retain(|old| {
                (&old.kind, &old.namespace, &old.name) != (&it.kind, &it.namespace, &it.name)
            });
            left_out.insert(if is_claim { 0 } else { left_out.len() }, it);
            self.index.is_partial |= is_claim && !has_filters;
        }
    }

    /// Adds each claim's volume, and drops the claims that have none of our driver.
    async fn add_volumes(&mut self) -> Result<(), Error> {
        let mut storage = Inventory::read(self.cluster, &[Kind::volume()], &[]).await?;
        self.objects.rewrite(|object| {
            if object.id() != CLAIM {
                return Some(object);
            }
            storage.insert(object);
            None
        });
        for (claim, volume) in collect::claims(&storage, &self.selection) {
            match volume {
                Ok(volume) => [claim, volume]
                    .into_iter()
                    .for_each(|it| self.objects.insert(it.clone())),
                Err(_)
                    if !claim.is_being_deleted()
                        && storage
                            .get(VOLUME, "", claim.text(&["spec", "volumeName"]))
                            .is_some() =>
                {
                    self.lack(
                        claim.full_name().into(),
                        format!(
                            "it has no volume of {}, so its data can't be backed up",
                            self.selection.driver
                        ),
                    );
                }
                // Any user can label a claim for a hub's backup. One that was never bound has no data to lose.
                Err(why)
                    if !self.selection.has_namespace(claim.namespace())
                        && claim.text(&["spec", "volumeName"]).is_empty() =>
                {
                    let name = claim.full_name().into();
                    self.index.left_out.push(omission(name, why));
                }
                Err(why) => self.lack(claim.full_name().into(), why),
            }
        }
        self.index.claims = claims::among(&storage, &self.selection);
        Ok(())
    }

    fn finish(mut self, activation: &hub::Rules<'_>) -> Archive {
        let present = Vec::from_iter(self.objects.all().map(Object::full_name));
        for entry in self
            .spec
            .include_resources
            .iter()
            .filter(|entry| !present.iter().any(|it| it.is(entry)))
        {
            self.lack(
                entry.clone(),
                "includeResources names it, but it is missing or excluded".to_owned(),
            );
        }
        let mut bodies = BTreeMap::new();
        self.objects.rewrite(|mut object| {
            let path = path(&object.full_name());
            if hub::is_activation_data(&object) || activation.matches(&object) {
                self.index.activation.insert(path.clone());
            }
            if object.kind.is_workload() && workload::switches(&object).is_empty() {
                self.index.unstoppable.insert(path.clone());
            }
            object.remove(&["metadata", "managedFields"]);
            match object.id() {
                "Secret" => portable::secret(&mut object, &mut Vec::new()),
                "ClusterRoleBinding" => object = portable::portable(&object, &self.selection).0,
                _ => {}
            }
            bodies.insert(path, object.body);
            None
        });
        let index = Index {
            format: FORMAT,
            objects: bodies.len(),
            skip_service_update: self.spec.skip_service_update,
            selection: Some(BackupSpec {
                namespaces: self.selection.namespaces.clone(),
                selectors: self.spec.selectors.clone(),
                include_resources: self.spec.include_resources.clone(),
                resource_types: self.spec.resource_types.clone(),
                cluster_resources: self.spec.cluster_resources.clone(),
                ..BackupSpec::default()
            }),
            ..self.index
        };
        Archive { index, bodies }
    }

    /// Makes the backup partial. These omissions come first, because a message shows only a few.
    fn lack(&mut self, object: ObjectInfo, reason: String) {
        self.index.is_partial = true;
        self.index.left_out.insert(0, omission(object, reason));
    }
}

fn omission(
    ObjectInfo {
        name,
        namespace,
        group,
        kind,
        ..
    }: ObjectInfo,
    reason: String,
) -> Omission {
    Omission {
        name,
        namespace,
        group,
        kind,
        reason,
    }
}

fn is_excluded(object: &Object) -> bool {
    object.label("velero.io/exclude-from-backup") == Some("true")
}

fn missing(namespace: &str) -> Error {
    Error::Refused(format!(
        "namespace {namespace:.70} does not exist, or is being deleted; take it out of namespaces"
    ))
}
