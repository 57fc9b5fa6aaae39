//! The portable form of an object: what its user wrote, as it is while it runs.
//!
//! It lacks what a cluster assigned and what we marked. So an original and its copy have the same portable form,
//! whether they are stopped or not.

use crate::collect::{is_selected_subject, is_stock_secret};
use crate::kinds::{CLAIM, MACHINE, VOLUME};
use crate::object::{Object, text};
use crate::selection::Selection;
use crate::{cloudnativepg, machines, webhooks, workload};
use isthmus_resources::marks::{ACTIVATED, MIGRATED, MIGRATION_REPLICAS, STOPPED_BY};
use serde_json::json;

pub(crate) const MIGRATION_NAME: &str = "stork.libopenstorage.org/migrationName";
pub(crate) const MIGRATION_NAMESPACE: &str = "stork.libopenstorage.org/migrationNamespace";
pub(crate) const MIGRATION_TIME: &str = "stork.libopenstorage.org/migrationTime";
pub(crate) const HASH: &str = "stork.libopenstorage.org/resource-hash";
/// On a volume: the reclaim policy that it had before it became Retain.
pub(crate) const RECLAIM_POLICY: &str = "stork.libopenstorage.org/reclaimPolicy";
pub(crate) const STORAGE_CLASS: &str = "stork.libopenstorage.org/current-storage-class-name";
/// On a namespace at the destination: which originals were copied into it.
pub(crate) const COPIED: &str = "isthmus.dev/copied";
/// On a namespace at the destination: the uid of the namespace that its copies came from.
pub(crate) const ORIGIN: &str = "isthmus.dev/origin";
/// The label of a restored object: the series of backups that it came from.
pub(crate) const RESTORED: &str = "isthmus.dev/restored";
/// On a restored object: the restore's uid, and the object's own name.
pub(crate) const RESTORED_BY: &str = "isthmus.dev/restored-by";
/// On a ClusterRoleBinding that was selected for itself, and not for the accounts of an application.
pub(crate) const ALL_SUBJECTS: &str = "isthmus.dev/all-subjects";
const SKIP_MODIFY: &str = "stork.libopenstorage.org/skip-modify-resource";

const LABELS: &[&str] = &["metadata", "labels"];
const ANNOTATIONS: &[&str] = &["metadata", "annotations"];

const MARKS: &[&str] = &[
    MIGRATED,
    MIGRATION_NAME,
    MIGRATION_NAMESPACE,
    MIGRATION_TIME,
    MIGRATION_REPLICAS,
    HASH,
    RECLAIM_POLICY,
    STORAGE_CLASS,
    COPIED,
    ORIGIN,
    RESTORED,
    RESTORED_BY,
    ACTIVATED,
    STOPPED_BY,
    webhooks::AWAITS_SERVER,
];

/// The starts of the labels and annotations in which a cluster's controllers keep their own state.
const ASSIGNED: &[&str] = &[
    "deployment.kubernetes.io/",
    "deprecated.daemonset.template.generation",
    "batch.kubernetes.io/job-tracking",
    "endpoints.kubernetes.io/",
    "kubernetes.io/service-account.uid",
    "kubernetes.io/legacy-token-",
    "pv.kubernetes.io/bind-completed",
    "pv.kubernetes.io/bound-by-controller",
    "volume.kubernetes.io/selected-node",
    "volume.kubernetes.io/storage-",
    "volume.beta.kubernetes.io/storage-provisioner",
    "volume.alpha.kubernetes.io/pre-resize-capacity",
    "storageclass.kubernetes.io/is-default-class",
    "storageclass.beta.kubernetes.io/is-default-class",
    "kubevirt.io/latest-observed-api-version",
    "kubevirt.io/storage-observed-api-version",
    "service.alpha.openshift.io/serving-cert-signed-by",
    "service.beta.openshift.io/serving-cert-signed-by",
    "cloud.google.com/neg-status",
    "metallb.io/ip-allocated-from-pool",
    "metallb.universe.tf/ip-allocated-from-pool",
];

/// The portable form, and in words what a person would miss in it.
pub(crate) fn portable(original: &Object, selection: &Selection) -> (Object, Vec<String>) {
    let mut object = original.clone();
    cloudnativepg::release(&mut object);
    if object.id() == MACHINE {
        machines::note_if_running(&mut object);
        object.remove(&["spec", "running"]);
    }
    for switch in &original.kind.switches {
        workload::turn(&mut object, switch, &workload::wanted(original, switch));
        object.remove_annotation(&switch.annotation);
    }
    if !object.kind.keep_status {
        object.remove(&["status"]);
    }
    object.retain_keys(&["metadata"], |key| {
        matches!(key, "name" | "namespace" | "labels" | "annotations")
    });
    for map in [LABELS, ANNOTATIONS] {
        object.retain_keys(map, |key| {
            !MARKS.contains(&key)
                && !key.contains("cattle.io")
                && !ASSIGNED.iter().any(|start| key.starts_with(start))
        });
    }
    let mut notes = Vec::new();
    match original.id() {
        "Service" if !selection.spec.skip_service_update && !object.is_marked(SKIP_MODIFY) => {
            service(&mut object, &mut notes);
        }
        "Secret" => secret(&mut object, &mut notes),
        "ServiceAccount" => account(&mut object),
        "Job" => job(&mut object),
        CLAIM => claim(&mut object),
        VOLUME => {
            object.remove(&["spec", "claimRef"]);
            object.remove(&["spec", "persistentVolumeReclaimPolicy"]);
        }
        MACHINE => machine(&mut object, &mut notes),
        "ClusterRoleBinding" if !object.is_marked(ALL_SUBJECTS) => {
            let mut subjects = object.items(&["subjects"]).to_vec();
            subjects.retain(|subject| is_selected_subject(subject, selection));
            object.set_items(&["subjects"], subjects);
        }
        "ClusterRole" if !object.at(&["aggregationRule"]).is_null() => {
            object.remove(&["rules"]);
        }
        // It would change the priority of every other pod in the cluster.
        "PriorityClass" => clear(&mut object, &["globalDefault"], &mut notes),
        "Route" if object.is_marked("openshift.io/host.generated") => {
            clear(&mut object, &["spec", "host"], &mut notes);
        }
        "Namespace" => {
            object.remove(&["spec"]);
        }
        _ => {}
    }
    (object, notes)
}

/// A portable form's hash: 64 bits, in decimal. Maps are written with sorted keys.
pub(crate) fn hash(portable: &Object) -> String {
    let digest = blake3::hash(portable.body.to_string().as_bytes());
    let head = digest.as_bytes().first_chunk().copied().unwrap_or_default();
    u64::from_le_bytes(head).to_string()
}

fn clear(object: &mut Object, path: &[&str], notes: &mut Vec<String>) {
    if object.remove(path).is_some_and(|value| value != "") {
        notes.push(format!("{} cleared", path.last().unwrap_or(&"")));
    }
}

fn service(service: &mut Object, notes: &mut Vec<String>) {
    if service.text(&["spec", "clusterIP"]) != "None" {
        clear(service, &["spec", "clusterIP"], notes);
    }
    service.remove(&["spec", "clusterIPs"]);
    clear(service, &["spec", "loadBalancerIP"], notes);
    if service.text(&["spec", "ipFamilyPolicy"]) == "PreferDualStack" {
        service.remove(&["spec", "ipFamilies"]);
    }
}

/// A token opens the cluster that signed it, and no other. The other cluster fills in its own.
pub(crate) fn secret(secret: &mut Object, notes: &mut Vec<String>) {
    if secret.text(&["type"]) == "kubernetes.io/service-account-token" {
        secret.retain_keys(&["data"], |key| {
            !matches!(key, "token" | "ca.crt" | "namespace" | "service-ca.crt")
        });
        notes.push("token left out: each cluster issues its own".to_owned());
    }
}

fn account(account: &mut Object) {
    let generated = format!("{}-dockercfg-", account.name());
    for list in ["secrets", "imagePullSecrets"] {
        let secrets = account.items(&[list]).iter();
        let names = secrets.map(|secret| text(&secret["name"]));
        let own = names.filter(|name| !is_stock_secret(name) && !name.starts_with(&generated));
        let own = own.map(|name| json!({ "name": name })).collect();
        account.set_items(&[list], own);
    }
}

fn job(job: &mut Object) {
    let is_own =
        |key: &str| !matches!(key, "controller-uid" | "batch.kubernetes.io/controller-uid");
    job.retain_keys(LABELS, is_own);
    job.retain_keys(&["spec", "template", "metadata", "labels"], is_own);
    job.retain_keys(&["spec", "selector", "matchLabels"], is_own);
    job.retain_keys(&["spec", "selector"], |_| true);
}

fn claim(claim: &mut Object) {
    // The volume is full already. What tells a populator to fill it would overwrite the data.
    claim.remove(&["spec", "dataSource"]);
    claim.remove(&["spec", "dataSourceRef"]);
    claim.retain_keys(ANNOTATIONS, |key| {
        key == "cdi.kubevirt.io/storage.contentType"
            || !(key.starts_with("cdi.kubevirt.io/") || key.starts_with("k8s.io/Clone"))
    });
    // A claim that names no class would get the other cluster's default, and then not match its volume.
    let old_style = claim.annotation("volume.beta.kubernetes.io/storage-class");
    if claim.at(&["spec", "storageClassName"]).is_null() && old_style.is_none() {
        claim.set(&["spec", "storageClassName"], "");
    }
}

fn machine(machine: &mut Object, notes: &mut Vec<String>) {
    // A template would import the disk again. Its claim has the DataVolume's name, and is copied.
    clear(machine, &["spec", "dataVolumeTemplates"], notes);
    for volume in machine.items_mut(&["spec", "template", "spec", "volumes"]) {
        if let Some(serde_json::Value::Object(mut source)) = volume.remove("dataVolume") {
            let name = source.remove("name").unwrap_or_default();
            notes.push(format!("dataVolume {} -> its claim", text(&name)));
            source.insert("claimName".to_owned(), name);
            volume.insert("persistentVolumeClaim".to_owned(), source.into());
        }
    }
    // KubeVirt makes new revisions from the names that stay.
    for matcher in ["instancetype", "preference"] {
        if machine.remove(&["spec", matcher, "revisionName"]).is_some() {
            notes.push(format!("{matcher} revision cleared"));
        }
    }
}
