//! Compares a backup with the cluster, and decides what a restore does with each object. This writes nothing.

use super::limits;
use crate::claims::Claim;
use crate::copy::archive::{Archive, path};
use crate::copy::change::{Direction, Route, Stamp};
use crate::copy::mapping::Mapping;
use crate::copy::ownership::Owner;
use crate::copy::survey::{Restore, Task};
use crate::inventory::{self, Inventory};
use crate::kinds::{CLAIM, Kind, VOLUME};
use crate::object::{Object, ObjectName};
use crate::portable::portable;
use crate::selection::{Selection, is_skipped};
use crate::{passive, workload};
use isthmus_resources::backup::{Disposal, ObjectOutcome, Outcome};
use isthmus_resources::restore::RestoreSpec;
use isthmus_resources::{Cluster, Error, times};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// A restore of one backup.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// The cluster to write.
    pub cluster: &'a Cluster,
    /// The backup's objects.
    pub archive: &'a Archive,
    /// The mappings, filters and policies.
    pub spec: &'a RestoreSpec,
    /// The restore's marks.
    pub owner: &'a Owner,
    /// The name of our CSI driver.
    pub driver: &'a str,
    /// The only namespace that it may write; none for an administrator's restore.
    pub tenant: Option<&'a str>,
    /// Holds back the activation data, and the objects that can't be stopped.
    pub is_passive: bool,
    /// Whether the restore has the annotation that allows `CleanupAll`.
    pub may_clean_all: bool,
}

/// A claim of the backup, and the volume that is to hold its data.
#[derive(Clone, Debug)]
pub struct NewVolume {
    /// As it was.
    pub source: Claim,
    /// As it will be.
    pub target: Claim,
    /// Its storage class, if the mapping has chosen that.
    pub mapped_class: Option<String>,
    /// The claim exists and is kept, so the volume is not needed.
    pub is_retained: bool,
}

/// The work of a restore.
pub struct Plan<'a> {
    /// The backup's volumes.
    pub volumes: Vec<NewVolume>,
    /// Whether the restore covers activation data.
    pub has_activation_data: bool,
    /// The objects that a standby holds back, but that exist in the cluster already.
    pub live: Vec<String>,
    /// Whether the cluster has the very objects that were backed up, under the names that the restore writes.
    pub has_originals: bool,
    pub(super) request: Request<'a>,
    pub(super) mapping: Mapping,
    pub(super) selection: Selection,
    pub(super) kinds: Vec<Arc<Kind>>,
    pub(super) existing: Inventory,
    /// The objects to write, under their new names.
    pub(super) wanted: Inventory,
    /// The objects that are not written.
    pub(super) settled: Vec<ObjectOutcome>,
    /// The objects whose kinds the cluster does not serve.
    pub(super) unserved: Vec<ObjectName>,
    /// See [`limits::location_secrets`].
    pub(super) location_secrets: BTreeSet<(String, String)>,
    route: Route,
    stamp: Stamp,
}

impl<'a> Plan<'a> {
    /// Reads the cluster.
    ///
    /// # Errors
    /// If the request is wrong or not allowed, or the cluster can't be read.
    pub async fn make(request: Request<'a>) -> Result<Plan<'a>, Error> {
        let Request {
            cluster,
            archive,
            spec,
            ..
        } = request;
        let mapping = Mapping::new(spec, archive.namespaces())?;
        check(request, &mapping).await?;
        super::cleanup::check(request, &mapping)?;
        let mut selection = Selection::everything(mapping.namespaces.values().cloned().collect());
        request.driver.clone_into(&mut selection.driver);
        selection.spec.skip_service_update = archive.index.skip_service_update;
        selection.spec.ignore_owner_references_check = true;
        selection.spec.include_custom_resources = true;
        let mut plan = Plan {
            volumes: Vec::new(),
            has_activation_data: false,
            live: Vec::new(),
            has_originals: false,
            request,
            mapping,
            selection,
            kinds: inventory::restorable(cluster).await?,
            existing: Inventory::default(),
            wanted: Inventory::default(),
            settled: Vec::new(),
            unserved: Vec::new(),
            location_secrets: limits::location_secrets(cluster).await?,
            route: Route {
                from: cluster.clone(),
                to: cluster.clone(),
                to_admin: None,
                direction: Direction::Forward,
            },
            stamp: Stamp {
                migration: String::new(),
                namespace: String::new(),
                time: times::now(),
            },
        };
        let objects = Vec::from_iter(
            archive
                .bodies
                .iter()
                .filter_map(|(path, body)| Some((path, plan.map(path, body)?))),
        );
        let kinds = objects.iter().map(|it| Arc::clone(&it.1.kind)).chain([
            Kind::claim(),
            Kind::volume(),
            Kind::storage_class(),
        ]);
        let kinds =
            Vec::from_iter(BTreeMap::from_iter(kinds.map(|it| (it.id.clone(), it))).into_values());
        plan.existing = Inventory::read(cluster, &kinds, &plan.selection.namespaces).await?;
        for (path, object) in objects {
            match plan.danger(path, &object).await? {
                Some(why) => {
                    plan.settled
                        .push(outcome(object.full_name(), Outcome::Retained, &why))
                }
                None => plan.decide(path, object)?,
            }
        }
        Ok(plan)
    }

    /// The namespaces that it writes.
    #[must_use]
    pub fn namespaces(&self) -> &[String] {
        &self.selection.namespaces
    }

    /// Whether it would write over the originals, if this is their cluster.
    #[must_use]
    pub fn overlaps_source(&self) -> bool {
        !self.mapping.renames()
            || self
                .namespaces()
                .iter()
                .any(|it| self.request.archive.namespaces().contains(it))
    }

    pub(super) fn task(&self) -> Task<'_> {
        Task {
            route: &self.route,
            selection: &self.selection,
            stamp: (!self.request.spec.dry_run).then_some(&self.stamp),
            capture: None,
            restore: Some(Restore {
                owner: self.request.owner,
                existing: &self.existing,
            }),
        }
    }

    /// The cluster's claim that must make way for this one.
    pub(super) fn displaced(&self, claim: &Object) -> Option<&Object> {
        let volume = ["spec", "volumeName"];
        self.existing
            .twin(claim)
            .filter(|it| it.at(&volume) != claim.at(&volume))
    }

    /// The object under its new name, if the restore covers it and the cluster serves its kind.
    fn map(&mut self, path: &str, body: &Value) -> Option<Object> {
        let Request { archive, spec, .. } = self.request;
        let original = ObjectName::of(body);
        let is_named = spec.include_resources.iter().any(|it| original.is(it));
        let name = self.mapping.name(original)?;
        // The scope is the cluster's, whatever the backup says.
        let kind = self.kinds.iter().find(|it| {
            (&it.name, &it.group, &it.version) == (&name.kind, &name.group, &name.version)
                && it.namespaced != name.namespace.is_empty()
        });
        let is_covered = is_named
            || spec.include_resources.is_empty()
            || kind.is_some_and(|it| is_groundwork(it));
        if !is_covered || kind.is_some_and(|it| it.id == VOLUME) {
            return None;
        }
        self.has_activation_data |= archive.index.activation.contains(path);
        let Some(kind) = kind else {
            self.unserved.push(name);
            return None;
        };
        let object = Object::new(kind, body.clone());
        let is_asked_for =
            is_named || crate::selection::names(&spec.include_optional_resource_types, kind);
        if kind.id == "Job" && (!is_asked_for || workload::has_ended(&object)) {
            let why = "a Job is restored only if it had not ended, and includeOptionalResourceTypes has Job";
            self.settled.push(outcome(name, Outcome::Initial, why));
            return None;
        }
        self.mapping.apply(object, &name, archive.namespaces())
    }

    fn decide(&mut self, path: &str, mut object: Object) -> Result<(), Error> {
        let Request {
            archive,
            tenant,
            is_passive,
            ..
        } = self.request;
        if is_groundwork(&object.kind) {
            if tenant.is_none() {
                self.wanted.insert(object);
            }
            return Ok(());
        }
        let existing = self.existing.twin(&object);
        let exists = existing.is_some();
        self.has_originals |=
            object.kind.namespaced && existing.is_some_and(|it| it.uid() == object.uid());
        let mut verdict = self.obstacle(&object);
        let volume = match object.id() {
            CLAIM => Some(self.bind(&mut object, verdict.is_some())?),
            _ => None,
        };
        let is_held = archive.index.activation.contains(path)
            || archive.index.unstoppable.contains(path)
            || passive::is_unstoppable_writer(&object);
        if is_passive && is_held && verdict.is_none() {
            self.live
                .extend(exists.then(|| object.full_name().to_string()));
            verdict = Some((
                Outcome::Pending,
                "held back until the activation".to_owned(),
            ));
        }
        match verdict {
            Some((status, why)) => self.settled.push(outcome(object.full_name(), status, &why)),
            None => volume
                .into_iter()
                .chain([object])
                .for_each(|it| self.wanted.insert(it)),
        }
        Ok(())
    }

    /// The outcome of an object that must not be written, or need not be.
    fn obstacle(&self, object: &Object) -> Option<(Outcome, String)> {
        let Request {
            spec,
            owner,
            tenant,
            ..
        } = self.request;
        if let Some(why) = object
            .kind
            .flaw
            .as_deref()
            .or(self.existing.failure(&object.kind))
        {
            return Some((Outcome::Failed, why.to_owned()));
        }
        let existing = self.existing.twin(object);
        let barred = limits::beyond_tenant(object, existing.is_some())
            .filter(|_| tenant.is_some())
            .map(|why| (Outcome::Failed, why.to_owned()));
        let Some(existing) = existing else {
            return barred;
        };
        if self.holds_keys(existing) {
            let why = "a BackupLocation uses it, so it keeps today's keys";
            return Some((Outcome::Initial, why.to_owned()));
        }
        // The application under its old name may still need a cluster-scoped object as it is.
        let is_shared = !object.kind.namespaced && self.mapping.renames();
        let is_merged = (object.id() == "ClusterRoleBinding"
            && !(is_shared && self.mapping.is_second_copy))
            || (object.id(), object.name()) == ("ServiceAccount", "default");
        let may_write = owner.owns(existing)
            || is_merged
            || (spec.replace_policy == Disposal::Delete && !is_shared);
        if may_write && barred.is_none() && !is_skipped(existing) {
            return None;
        }
        let form = |it| portable(it, &self.selection).0.body;
        let why =
            if object.id() != CLAIM && !object.kind.is_workload() && form(object) == form(existing)
            {
                return Some((Outcome::Successful, "unchanged".to_owned()));
            } else if barred.is_some() {
                return barred;
            } else if is_skipped(existing) {
                "it exists, and is marked skip-resource"
            } else if is_shared {
                "it exists, and a restore under other names replaces no cluster-scoped object"
            } else {
                "it exists; set replacePolicy to Delete to replace it"
            };
        Some((Outcome::Retained, why.to_owned()))
    }

    /// Points a claim at its new volume, and returns that volume's PersistentVolume.
    fn bind(&mut self, claim: &mut Object, is_retained: bool) -> Result<Object, Error> {
        let Request {
            archive,
            owner,
            driver,
            tenant,
            ..
        } = self.request;
        let original = self.mapping.original(claim.full_name());
        let lacking = || Error::Refused(format!("the backup lacks the volume of {original}"));
        let source = archive
            .index
            .claims
            .iter()
            .find(|it| (&it.namespace, &it.name) == (&original.namespace, &original.name));
        let source = source.ok_or_else(lacking)?;
        let named = Object::new(
            &Kind::volume(),
            json!({"metadata": {"name": source.persistent_volume}}),
        );
        let stored = archive
            .bodies
            .get(&path(&named.full_name()))
            .ok_or_else(lacking)?;
        // A claim that was created again may have another size or block size, so it gets another volume.
        let hash = blake3::hash(format!("{} {}", claim.full_name(), source.handle).as_bytes());
        let name = format!(
            "{}{:.20}",
            Owner::volume_prefix(&owner.uid),
            hash.to_hex().as_str()
        );
        claim.set(&["spec", "volumeName"], name.as_str());
        let mut volume = self.mapping.volume(stored, claim, driver, tenant.is_none());
        let class = volume.text(&["spec", "storageClassName"]).to_owned();
        let is_mapped = self.mapping.classes.values().any(|it| *it == class)
            && stored["spec"]["storageClassName"] != class;
        if let Some(class) = self
            .existing
            .get("StorageClass", "", &class)
            .filter(|_| is_mapped || tenant.is_some())
        {
            volume.set_items(
                &["spec", "mountOptions"],
                class.items(&["mountOptions"]).to_vec(),
            );
            // Any claim of this class gets its fixed Secret, wherever that is.
            for (field, call) in [
                ("nodeStageSecretRef", "stage"),
                ("nodePublishSecretRef", "publish"),
            ] {
                let [name, namespace] = ["name", "namespace"].map(|it| {
                    class.text(&[
                        "parameters",
                        &format!("csi.storage.k8s.io/node-{call}-secret-{it}"),
                    ])
                });
                let is_fixed = [name, namespace]
                    .iter()
                    .all(|it| !it.is_empty() && !it.contains('$'));
                if is_fixed && !volume.at(&["spec", "csi", field]).is_null() {
                    volume.set(
                        &["spec", "csi", field],
                        json!({"name": name, "namespace": namespace}),
                    );
                }
            }
        }
        self.volumes.push(NewVolume {
            source: source.clone(),
            target: Claim {
                namespace: claim.namespace().to_owned(),
                name: claim.name().to_owned(),
                persistent_volume: name.clone(),
                handle: name,
            },
            mapped_class: is_mapped.then_some(class),
            is_retained,
        });
        Ok(volume)
    }
}

pub(super) fn is_groundwork(kind: &Kind) -> bool {
    !kind.namespaced && Kind::groundwork().iter().any(|it| it.is_same(kind))
}

pub(super) fn outcome(name: ObjectName, status: Outcome, reason: &str) -> ObjectOutcome {
    ObjectOutcome {
        object: name.into(),
        status,
        reason: format!("{reason:.500}"),
    }
}

async fn check(request: Request<'_>, mapping: &Mapping) -> Result<(), Error> {
    if let Some(own) = request.tenant
        && let Some(other) = mapping.namespaces.values().find(|it| *it != own)
    {
        return Err(Error::Refused(format!(
            "a restore in namespace {own} may not write namespace {other}; map it to {own} in namespaceMapping, or restore from the admin namespace"
        )));
    }
    let stored = request.archive.objects();
    if let Some(it) = request
        .spec
        .include_resources
        .iter()
        .find(|entry| !stored.iter().any(|it| it.is(entry)))
    {
        return Err(Error::Refused(format!(
            "includeResources: the backup has no {:.70} {:.70}/{:.260}",
            it.kind, it.namespace, it.name
        )));
    }
    for name in mapping.classes.values() {
        let class = crate::store::get(request.cluster, &Kind::storage_class(), "", name).await?;
        if class.is_none_or(|it| it.text(&["provisioner"]) != request.driver) {
            return Err(Error::Refused(format!(
                "storageClassMapping: this cluster has no StorageClass {name:.260} of {}; create it first",
                request.driver
            )));
        }
    }
    Ok(())
}
