//! What makes an object invalid, and which fields never change.

use super::store::is_being_deleted;
use crate::json::{entries, is_unset, items, text};
use serde_json::Value;

pub fn of_object(kind: &str, object: &Value) -> Result<(), String> {
    let (metadata, spec) = (&object["metadata"], &object["spec"]);
    let name = text(&metadata["name"]);
    if name.is_empty() {
        return Err("metadata.name: Required value: name or generateName is required".to_owned());
    }
    let is_plain = is_word(name, 253, "-.") && name == name.to_lowercase();
    if !is_plain && !kind.contains("Role") && kind != "Event" {
        return Err(format!(
            "metadata.name: Invalid value: {name:?}: not a lowercase RFC 1123 subdomain"
        ));
    }
    for field in ["labels", "annotations"] {
        for (key, value) in entries(&metadata[field]) {
            let is_key = is_word(key.split_once('/').map_or(key, |(_, name)| name), 63, "-_.");
            let is_value = value.as_str().is_some_and(|value| {
                field == "annotations" || value.is_empty() || is_word(value, 63, "-_.")
            });
            if !is_key || !is_value {
                return Err(format!("metadata.{field}: Invalid value: {key:?}: {value}"));
            }
        }
    }
    if matches!(
        kind,
        "Deployment" | "StatefulSet" | "ReplicaSet" | "DaemonSet"
    ) {
        let labels = &spec["template"]["metadata"]["labels"];
        if !spec["selector"].is_object() {
            return Err("spec.selector: Required value".to_owned());
        } else if entries(&spec["selector"]["matchLabels"])
            .any(|(key, value)| labels[key] != *value)
        {
            return Err("spec.template.metadata.labels: Invalid value: `selector` does not match template `labels`".to_owned());
        } else if items(&spec["template"]["spec"]["containers"]).is_empty() {
            return Err("spec.template.spec.containers: Required value".to_owned());
        }
    }
    Ok(())
}

fn is_word(word: &str, length_max: usize, inside: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric();
    (word.len() <= length_max && word.starts_with(is_plain) && word.ends_with(is_plain))
        && word
            .chars()
            .all(|letter| is_plain(letter) || inside.contains(letter))
}

pub fn of_change(kind: &str, old: &Value, new: &Value) -> Result<(), String> {
    let had = items(&old["metadata"]["finalizers"]);
    if is_being_deleted(old)
        && items(&new["metadata"]["finalizers"])
            .iter()
            .any(|one| !had.contains(one))
    {
        return Err("metadata.finalizers: Forbidden: no new finalizers can be added if the object is being deleted".to_owned());
    }
    let fixed = match kind {
        "Deployment" | "ReplicaSet" | "DaemonSet" => "/spec/selector",
        "StatefulSet" => {
            "/spec/selector /spec/serviceName /spec/volumeClaimTemplates /spec/podManagementPolicy"
        }
        "Job" => "/spec/selector /spec/template",
        "PersistentVolume" => {
            "/spec/csi /spec/hostPath /spec/local /spec/nfs /spec/volumeMode /spec/nodeAffinity?"
        }
        "PersistentVolumeClaim" if old["status"]["phase"] != "Bound" => {
            "/spec/accessModes /spec/selector /spec/volumeMode /spec/dataSource /spec/volumeName? /spec/storageClassName? /spec/resources"
        }
        "PersistentVolumeClaim" => {
            "/spec/accessModes /spec/selector /spec/volumeMode /spec/dataSource /spec/volumeName? /spec/storageClassName?"
        }
        "Service" if new["spec"]["type"] != "ExternalName" => "/spec/clusterIP?",
        "RoleBinding" | "ClusterRoleBinding" => "/roleRef",
        "StorageClass" => "/provisioner /parameters /reclaimPolicy /volumeBindingMode",
        "PriorityClass" => "/value",
        "ConfigMap" | "Secret" if old["immutable"] == true => "/immutable /data /binaryData /type",
        "Secret" => "/type",
        _ => "",
    };
    // "?" marks a field that may be set once.
    for marked in fixed.split_whitespace() {
        let place = marked.trim_end_matches('?');
        let [before, after] =
            [old, new].map(|object| object.pointer(place).unwrap_or(&Value::Null));
        let is_first = marked.ends_with('?')
            && (before.is_null() || (is_unset(before) && place == "/spec/volumeName"));
        if before != after && !is_first {
            return Err(format!(
                "{}: Invalid value: {after}: field is immutable",
                place[1..].replace('/', ".")
            ));
        }
    }
    Ok(())
}
