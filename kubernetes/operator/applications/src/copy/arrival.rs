//! What an object becomes in the other cluster. This reads no cluster.

use super::change::Stamp;
use super::merge::{differences, merge};
use super::quantity::exceeds;
use super::survey::{Restore, Task};
use crate::claims::POLICY;
use crate::collect::{holder, is_selected_subject};
use crate::kinds::{CLAIM, VOLUME};
use crate::object::Object;
use crate::portable::{self, RECLAIM_POLICY, STORAGE_CLASS, portable};
use crate::{cloudnativepg, webhooks, workload};
use isthmus_resources::marks::{MIGRATED, STOPPED_BY};
use isthmus_resources::times;
use serde_json::{Value, json};

pub(super) const REQUEST: &[&str] = &["spec", "resources", "requests", "storage"];
pub(super) const CAPACITY: &[&str] = &["spec", "capacity", "storage"];
pub(super) const HEALTH_PORT: &[&str] = &["spec", "healthCheckNodePort"];
/// Changed fields that a note names.
const FIELDS_NAMED_MAX: usize = 6;

/// An object as it is to be written.
pub(super) struct Arrival {
    pub object: Object,
    pub notes: Vec<String>,
    /// Of the source's portable form.
    pub hash: String,
}

impl Arrival {
    /// For a cluster that lacks the object.
    pub fn fresh(task: Task<'_>, source: &Object) -> Arrival {
        let (wanted, notes) = wanted(task, source);
        let mut arrival = Arrival {
            object: wanted.clone(),
            notes,
            hash: portable::hash(&wanted),
        };
        arrival.settle(task, &wanted, None);
        if source.kind.is_workload() && !workload::runs(&arrival.object) {
            cloudnativepg::hold(&mut arrival.object);
        }
        if source.id() == VOLUME {
            // Reserved from its first moment, so that no other claim can take it.
            let (namespace, name) = holder(source);
            let claim =
                json!({"apiVersion": "v1", "kind": CLAIM, "namespace": namespace, "name": name});
            arrival.object.set(&["spec", "claimRef"], claim);
            arrival.retain(source);
        }
        if let Some(Restore { owner, .. }) = task.restore {
            owner.mark(&mut arrival.object);
        } else if !task.is_back() {
            arrival.object.annotate(MIGRATED, "true");
        }
        arrival
    }

    /// For a cluster that has it. The result equals `existing` if nothing is to be written.
    pub fn onto(task: Task<'_>, source: &Object, existing: &Object) -> Arrival {
        let (mut wanted, _) = wanted(task, source);
        let hash = portable::hash(&wanted);
        let (before, _) = portable(existing, task.selection);
        yield_to_existing(task, &mut wanted, &before, existing);
        let mut arrival = Arrival {
            object: Object::new(
                &source.kind,
                merge(&existing.body, &before.body, &wanted.body),
            ),
            notes: changed_fields(&before, &wanted).into_iter().collect(),
            hash,
        };
        arrival.settle(task, &wanted, Some(&before));
        keep_foreign_entries(task, &mut arrival.object, existing);
        // What the other cluster's administrator made for all does not become ours to purge.
        let is_shared = !source.kind.namespaced && source.id() != VOLUME;
        if let Some(Restore { owner, .. }) = task
            .restore
            .filter(|_| !is_shared && source.id() != "ServiceAccount")
        {
            owner.mark(&mut arrival.object);
        }
        if task.makes_copies() && !existing.is_copy() && !is_shared {
            arrival.object.annotate(MIGRATED, "true");
            arrival
                .notes
                .push("takes over an object that no migration made".to_owned());
        }
        if source.id() == VOLUME && !task.is_back() {
            arrival.retain(source);
        }
        arrival
    }

    /// Says which migration wrote it. Originals, and what we only add to, get no marks.
    pub fn stamp(&mut self, task: Task<'_>, stamp: &Stamp) {
        if task.makes_copies() && self.object.is_copy() {
            let object = &mut self.object;
            object.annotate(portable::MIGRATION_NAME, &stamp.migration);
            object.annotate(portable::MIGRATION_NAMESPACE, &stamp.namespace);
            object.annotate(portable::MIGRATION_TIME, &times::stamp(stamp.time));
            object.annotate(portable::HASH, &self.hash);
        }
    }

    /// Puts the switches where they belong.
    fn settle(&mut self, task: Task<'_>, wanted: &Object, before: Option<&Object>) {
        let object = &mut self.object;
        let starts = task.selection.spec.start_applications && !task.is_back();
        let stopping = if starts {
            cloudnativepg::release(object);
            Vec::new()
        } else {
            workload::switches(wanted)
        };
        for switch in &wanted.kind.switches {
            let value = workload::position(wanted, switch);
            let was = before.map(|before| workload::position(before, switch));
            if task.is_back() && value == switch.off && was.as_ref() == Some(&value) {
                continue;
            }
            if stopping.contains(switch) {
                workload::turn_off(object, switch, &value);
                self.notes.push(switch.describe(&value, &switch.off));
                if switch.is_replicas() && task.makes_copies() {
                    object.set(&["metadata", "labels", MIGRATED], "true");
                }
            } else if object.annotation(&switch.annotation).is_some() {
                workload::turn(object, switch, &value);
                object.remove_annotation(&switch.annotation);
                object.remove_annotation(STOPPED_BY);
                object.remove_entry(&["metadata", "labels", MIGRATED]);
            }
        }
    }

    /// Both clusters' PersistentVolumes are one volume, so deleting a copied claim must not delete it.
    fn retain(&mut self, source: &Object) {
        let policy = match source.text(POLICY) {
            "Retain" | "" => source.annotation(RECLAIM_POLICY).unwrap_or("Retain"),
            policy => policy,
        };
        if policy != "Retain" && self.object.text(POLICY) != "Retain" {
            self.notes
                .push(format!("reclaim policy {policy} -> Retain"));
        }
        self.object.set(POLICY, "Retain");
        self.object.annotate(RECLAIM_POLICY, policy);
        let class = source.text(&["spec", "storageClassName"]);
        if !class.is_empty() {
            self.object.annotate(STORAGE_CLASS, class);
        }
    }
}

/// Whether nobody changed a copy since a migration wrote it. Starting and stopping it do not count.
pub(super) fn is_as_copied(task: Task<'_>, copy: &Object) -> bool {
    is_copy_of(task, copy, copy)
}

/// Whether the last migration found the original as it is now.
pub(super) fn is_copy_of(task: Task<'_>, copy: &Object, original: &Object) -> bool {
    copy.annotation(portable::HASH) == Some(&portable::hash(&wanted(task, original).0))
}

/// Whether the API server would refuse the change, or worse, ignore it.
pub(super) fn needs_replacement(source: &Object, existing: &Object) -> bool {
    let is_headless = |service: &Object| service.text(&["spec", "clusterIP"]) == "None";
    let has_address = |service: &Object| service.text(&["spec", "type"]) != "ExternalName";
    match source.id() {
        "Service" => {
            has_address(source)
                && has_address(existing)
                && is_headless(source) != is_headless(existing)
        }
        CLAIM => {
            let volume = existing.text(&["spec", "volumeName"]);
            !volume.is_empty() && volume != source.text(&["spec", "volumeName"])
        }
        _ => false,
    }
}

fn wanted(task: Task<'_>, source: &Object) -> (Object, Vec<String>) {
    let (mut wanted, mut notes) = portable(source, task.selection);
    if source.id().ends_with("WebhookConfiguration")
        && !task.selection.spec.start_applications
        && webhooks::relax_in(&mut wanted, task.selection)
    {
        notes.push("failurePolicy Fail -> Ignore, as its server is stopped".to_owned());
    }
    (wanted, notes)
}

/// Takes into `wanted` what the existing object keeps in any case.
fn yield_to_existing(task: Task<'_>, wanted: &mut Object, before: &Object, existing: &Object) {
    match before.id() {
        "ServiceAccount" => {
            for list in ["secrets", "imagePullSecrets"] {
                wanted.set_items(&[list], union(before.items(&[list]), wanted.items(&[list])));
            }
            for map in ["labels", "annotations"] {
                for (key, value) in before
                    .at(&["metadata", map])
                    .as_object()
                    .into_iter()
                    .flatten()
                {
                    if wanted.at(&["metadata", map, key]).is_null() {
                        wanted.set(&["metadata", map, key], value.clone());
                    }
                }
            }
        }
        // The field can't be changed, and each cluster may have had to choose its own port.
        "Service" if !wanted.at(HEALTH_PORT).is_null() && !before.at(HEALTH_PORT).is_null() => {
            wanted.set(HEALTH_PORT, before.at(HEALTH_PORT).clone());
        }
        "ClusterRoleBinding" if !task.has_written(existing) => {
            let subjects = union(before.items(&["subjects"]), wanted.items(&["subjects"]));
            wanted.body = before.body.clone();
            wanted.set_items(&["subjects"], subjects);
        }
        CLAIM | VOLUME if !needs_replacement(wanted, existing) => {
            let path = if before.id() == CLAIM {
                REQUEST
            } else {
                CAPACITY
            };
            let (size, old) = (wanted.at(path).clone(), before.at(path));
            if task.is_back() {
                let volume = wanted.remove(&["spec", "volumeName"]);
                wanted.set(&["spec"], before.at(&["spec"]).clone());
                // A claim that still waits must get this volume, not a new and empty one.
                if let Some(volume) = volume {
                    wanted.set(&["spec", "volumeName"], volume);
                }
            }
            // A volume never shrinks.
            if !old.is_null() {
                wanted.set(
                    path,
                    if exceeds(&size, old) {
                        size
                    } else {
                        old.clone()
                    },
                );
            }
        }
        _ => {}
    }
}

/// Puts back the entries of lists that the portable form leaves out.
fn keep_foreign_entries(task: Task<'_>, object: &mut Object, existing: &Object) {
    match existing.id() {
        "ServiceAccount" => {
            for list in ["secrets", "imagePullSecrets"] {
                let mut all = existing.items(&[list]).to_vec();
                for secret in object.items(&[list]) {
                    if all.iter().all(|old| old["name"] != secret["name"]) {
                        all.push(secret.clone());
                    }
                }
                object.set_items(&[list], all);
            }
        }
        "ClusterRoleBinding" if !existing.is_marked(portable::ALL_SUBJECTS) => {
            let mut foreign = existing.items(&["subjects"]).to_vec();
            foreign.retain(|subject| !is_selected_subject(subject, task.selection));
            object.set_items(&["subjects"], union(object.items(&["subjects"]), &foreign));
        }
        _ => {}
    }
}

fn union(first: &[Value], second: &[Value]) -> Vec<Value> {
    let more = second.iter().filter(|item| !first.contains(item));
    first.iter().chain(more).cloned().collect()
}

fn changed_fields(before: &Object, after: &Object) -> Option<String> {
    let mut paths = differences(&before.body, &after.body);
    let more = paths.len().saturating_sub(FIELDS_NAMED_MAX);
    paths.truncate(FIELDS_NAMED_MAX);
    match (paths.join(", "), more) {
        (named, _) if named.is_empty() => None,
        (named, 0) => Some(format!("changed: {named}")),
        (named, more) => Some(format!("changed: {named} and {more} more")),
    }
}
