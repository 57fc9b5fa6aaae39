//! Moves a backup's objects to the namespaces, storage classes and volumes of a restore. This reads no cluster.

use super::relocation::{any_domain, move_reference, unpublish};
use crate::kinds::{CLAIM, Kind};
use crate::object::{Object, ObjectName, text};
use crate::portable::{ALL_SUBJECTS, RECLAIM_POLICY};
use crate::{hypershift, passive};
use isthmus_resources::Error;
use isthmus_resources::restore::RestoreSpec;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const OLD_CLASS: &str = "/metadata/annotations/volume.beta.kubernetes.io~1storage-class";

/// The names in the backup, and those in the cluster.
pub(super) struct Mapping {
    pub namespaces: BTreeMap<String, String>,
    pub classes: BTreeMap<String, String>,
    /// Whether renamed objects stand beside their originals. An activation takes their place, and a standby is there to be activated.
    pub is_second_copy: bool,
}

impl Mapping {
    /// `stored` are the backup's namespaces.
    pub fn new(spec: &RestoreSpec, stored: &[String]) -> Result<Mapping, Error> {
        let mut namespaces = spec.namespace_mapping.clone();
        if namespaces.is_empty() {
            namespaces.extend(stored.iter().map(|it| (it.clone(), it.clone())));
        }
        let mut targets = BTreeSet::new();
        for (source, target) in &namespaces {
            let is_name = (1..=63).contains(&target.len())
                && target.trim_matches('-') == target
                && target
                    .bytes()
                    .all(|it| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-'));
            let why = if !stored.contains(source) {
                format!(
                    "the backup has no namespace {source:.70}, only {:.300}",
                    stored.join(", ")
                )
            } else if !is_name {
                format!("'{target:.70}' is not a valid namespace name; use up to 63 of a-z 0-9 -")
            } else if !targets.insert(target) {
                format!("two namespaces would become {target}; give each its own")
            } else {
                continue;
            };
            return Err(Error::Refused(format!("namespaceMapping: {why}")));
        }
        Ok(Mapping {
            namespaces,
            classes: spec.storage_class_mapping.clone(),
            is_second_copy: !spec.activate && !spec.sync_restore_with_new_backups,
        })
    }

    pub fn renames(&self) -> bool {
        self.namespaces
            .iter()
            .any(|(source, target)| source != target)
    }

    /// An object's name in the cluster; none if its namespace is not restored, or its class is replaced.
    pub fn name(&self, mut name: ObjectName) -> Option<ObjectName> {
        match (name.group.as_str(), name.kind.as_str()) {
            ("", "Namespace") => name.name = self.namespaces.get(&name.name)?.clone(),
            ("storage.k8s.io", "StorageClass") if self.classes.contains_key(&name.name) => {
                return None;
            }
            _ if name.namespace.is_empty() => {}
            _ => name.namespace = self.namespaces.get(&name.namespace)?.clone(),
        }
        Some(name)
    }

    /// The name that an object of the cluster would have in the backup.
    pub fn original(&self, mut name: ObjectName) -> ObjectName {
        if let Some((source, _)) = self.namespaces.iter().find(|it| *it.1 == name.namespace) {
            name.namespace.clone_from(source);
        }
        name
    }

    /// The object under its new name; none if it serves only namespaces that are not restored.
    pub fn apply(
        &self,
        mut object: Object,
        name: &ObjectName,
        stored: &[String],
    ) -> Option<Object> {
        let has_moved = object.namespace() != name.namespace;
        object.set(&["metadata", "name"], name.name.as_str());
        if has_moved {
            object.set(&["metadata", "namespace"], name.namespace.as_str());
        }
        match object.id() {
            "Namespace" => {
                object.remove_entry(&["metadata", "labels", "kubernetes.io/metadata.name"])
            }
            "RoleBinding" | "ClusterRoleBinding" => {
                let keeps_all = object.kind.namespaced || object.is_marked(ALL_SUBJECTS);
                let mut subjects = object.items(&["subjects"]).to_vec();
                subjects.retain_mut(|it| self.move_subject(it) || keeps_all);
                if subjects.is_empty() && !keeps_all {
                    return None;
                }
                object.set_items(&["subjects"], subjects);
            }
            "ValidatingWebhookConfiguration" | "MutatingWebhookConfiguration" => {
                for webhook in object.items_mut(&["webhooks"]) {
                    let service = webhook
                        .get_mut("clientConfig")
                        .and_then(|it| it.get_mut("service"));
                    if let Some(Value::Object(service)) = service {
                        let home = service.get("namespace").map_or("", text).to_owned();
                        if stored.contains(&home) && !self.namespaces.contains_key(&home) {
                            return None;
                        }
                        move_reference(service, &self.namespaces);
                    }
                }
            }
            // The original may hold them in the same cluster.
            "Service" if has_moved => {
                object.remove(&["spec", "healthCheckNodePort"]);
                if self.is_second_copy {
                    unpublish(&mut object);
                }
                for port in object.items_mut(&["spec", "ports"]) {
                    port.remove("nodePort");
                }
            }
            "StatefulSet" => {
                let templates = object
                    .at_mut(&["spec", "volumeClaimTemplates"])
                    .and_then(Value::as_array_mut);
                templates
                    .into_iter()
                    .flatten()
                    .for_each(|it| self.change_class(it));
            }
            CLAIM => self.change_class(&mut object.body),
            hypershift::HOSTED_CLUSTER => object.annotate(hypershift::RESTORED, ""),
            _ if has_moved && self.is_second_copy => passive::stop_backups(&mut object),
            _ => {}
        }
        Some(object)
    }

    /// The PersistentVolume that a mapped claim names. A namespace's user may have written the backup, so only known fields are taken.
    pub fn volume(&self, stored: &Value, claim: &Object, driver: &str, is_admin: bool) -> Object {
        let (name, spec) = (claim.text(&["spec", "volumeName"]), &stored["spec"]);
        let metadata =
            json!({"name": name, "annotations": {"pv.kubernetes.io/provisioned-by": driver}});
        let mut volume = Object::new(
            &Kind::volume(),
            json!({"metadata": metadata, "spec": {"csi": {"driver": driver, "volumeHandle": name}}}),
        );
        let mut set = |path: &[&str], value: &Value| {
            if !value.is_null() && value != "" {
                volume.set(path, value.clone());
            }
        };
        for field in [
            "accessModes",
            "capacity",
            "volumeMode",
            "volumeAttributesClassName",
            "persistentVolumeReclaimPolicy",
        ] {
            set(&["spec", field], &spec[field]);
        }
        set(
            &["metadata", "annotations", RECLAIM_POLICY],
            &stored["metadata"]["annotations"][RECLAIM_POLICY],
        );
        set(
            &["spec", "storageClassName"],
            claim
                .body
                .pointer(OLD_CLASS)
                .unwrap_or(claim.at(&["spec", "storageClassName"])),
        );
        for field in ["fsType", "readOnly", "volumeAttributes"] {
            set(&["spec", "csi", field], &spec["csi"][field]);
        }
        for field in [
            "nodeStageSecretRef",
            "nodePublishSecretRef",
            "nodeExpandSecretRef",
        ] {
            if let Value::Object(mut secret) = spec["csi"][field].clone() {
                move_reference(&mut secret, &self.namespaces);
                if !is_admin {
                    secret.insert("namespace".to_owned(), claim.namespace().into());
                }
                set(&["spec", "csi", field], &secret.into());
            }
        }
        if is_admin {
            set(&["spec", "mountOptions"], &spec["mountOptions"]);
        }
        if !spec["nodeAffinity"].is_null() {
            set(&["spec", "nodeAffinity"], &any_domain(driver));
        }
        volume
    }

    fn change_class(&self, claim: &mut Value) {
        for field in ["/spec/storageClassName", OLD_CLASS] {
            if let Some(class) = claim.pointer_mut(field)
                && let Some(mapped) = self.classes.get(text(class))
            {
                *class = json!(mapped);
            }
        }
    }

    /// Returns whether the subject is of a restored namespace.
    fn move_subject(&self, subject: &mut Value) -> bool {
        if let Some(target) = self.namespaces.get(text(&subject["namespace"])) {
            subject["namespace"] = json!(target);
            return true;
        }
        let mut parts = Vec::from_iter(text(&subject["name"]).split(':'));
        if let [
            "system",
            "serviceaccount" | "serviceaccounts",
            namespace,
            ..,
        ] = &mut parts[..]
            && let Some(target) = self.namespaces.get(*namespace)
        {
            *namespace = target;
            subject["name"] = json!(parts.join(":"));
            return true;
        }
        false
    }
}
