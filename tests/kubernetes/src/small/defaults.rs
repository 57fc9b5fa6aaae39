//! What the server fills into objects of built-in kinds.

use crate::json::{drop_nulls, entries, fill, is_unset, items, items_mut, text};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

/// At every write.
pub fn always(kind: &str, object: &mut Value) {
    let spec = match kind {
        "Deployment" => json!({
            "replicas": 1, "revisionHistoryLimit": 10, "progressDeadlineSeconds": 600, "strategy": {"type": "RollingUpdate"},
        }),
        "StatefulSet" => json!({
            "replicas": 1, "revisionHistoryLimit": 10, "podManagementPolicy": "OrderedReady", "updateStrategy": {"type": "RollingUpdate"},
        }),
        "ReplicaSet" => json!({"replicas": 1}),
        "Job" => json!({"suspend": false, "parallelism": 1, "backoffLimit": 6}),
        "CronJob" => json!({"suspend": false, "concurrencyPolicy": "Allow"}),
        "Service" => json!({"type": "ClusterIP", "sessionAffinity": "None"}),
        "PersistentVolume" => {
            json!({"volumeMode": "Filesystem", "persistentVolumeReclaimPolicy": "Retain"})
        }
        "PersistentVolumeClaim" => json!({"volumeMode": "Filesystem"}),
        _ => Value::Null,
    };
    fill(&mut object["spec"], &spec);
    for place in [
        "/spec",
        "/spec/template/spec",
        "/spec/jobTemplate/spec/template/spec",
    ] {
        if let Some(pod) = object
            .pointer_mut(place)
            .filter(|pod| pod["containers"].is_array())
        {
            of_pod(pod);
        }
    }
    match kind {
        "Namespace" => {
            object["metadata"]["labels"]["kubernetes.io/metadata.name"] =
                object["metadata"]["name"].clone()
        }
        "PersistentVolume" if is_unset(&object["spec"]["storageClassName"]) => {
            object["spec"]["storageClassName"] = Value::Null
        }
        "StorageClass" => fill(
            object,
            &json!({"reclaimPolicy": "Delete", "volumeBindingMode": "Immediate"}),
        ),
        "Service" => {
            for port in items_mut(&mut object["spec"]["ports"]) {
                fill(
                    port,
                    &json!({"protocol": "TCP", "targetPort": port["port"]}),
                );
            }
        }
        "Secret" => {
            fill(object, &json!({"type": "Opaque"}));
            for (key, plain) in entries(&object["stringData"].take()) {
                object["data"][key] = json!(STANDARD.encode(text(plain)));
            }
        }
        _ => {}
    }
    drop_nulls(object);
}

fn of_pod(pod: &mut Value) {
    fill(
        pod,
        &json!({
            "restartPolicy": "Always", "dnsPolicy": "ClusterFirst", "schedulerName": "default-scheduler",
            "terminationGracePeriodSeconds": 30, "securityContext": {},
        }),
    );
    for container in items_mut(&mut pod["containers"]) {
        let is_pinned = text(&container["image"])
            .split_once(':')
            .is_some_and(|(_, tag)| tag != "latest");
        let pull = if is_pinned { "IfNotPresent" } else { "Always" };
        fill(
            container,
            &json!({"imagePullPolicy": pull, "resources": {}, "terminationMessagePath": "/dev/termination-log"}),
        );
        for port in items_mut(&mut container["ports"]) {
            fill(port, &json!({"protocol": "TCP"}));
        }
    }
}

/// Once, when the object has got its uid.
pub fn at_creation(kind: &str, object: &mut Value) -> Result<(), String> {
    match kind {
        "Namespace" => {
            object["spec"]["finalizers"] = json!(["kubernetes"]);
            object["status"] = json!({"phase": "Active"});
        }
        "Pod" => object["status"] = json!({"phase": "Pending"}),
        "PersistentVolume" => protect(object, "kubernetes.io/pv-protection"),
        "PersistentVolumeClaim" => protect(object, "kubernetes.io/pvc-protection"),
        "Deployment" | "Service" | "CronJob" => object["status"] = json!({}),
        "Job" if object["spec"]["manualSelector"] != true => {
            if object["spec"]["selector"].is_object() {
                return Err(
                    "spec.selector: Invalid value: `selector` not auto-generated".to_owned(),
                );
            }
            let (uid, name) = (
                object["metadata"]["uid"].clone(),
                object["metadata"]["name"].clone(),
            );
            object["spec"]["selector"] =
                json!({"matchLabels": {"batch.kubernetes.io/controller-uid": uid}});
            fill(
                &mut object["spec"]["template"]["metadata"]["labels"],
                &json!({
                    "batch.kubernetes.io/controller-uid": uid, "controller-uid": uid, "batch.kubernetes.io/job-name": name, "job-name": name,
                }),
            );
        }
        "CustomResourceDefinition" => {
            let conditions = ["NamesAccepted", "Established"]
                .map(|condition| json!({"type": condition, "status": "True"}));
            object["status"] =
                json!({"acceptedNames": object["spec"]["names"], "conditions": conditions});
        }
        _ => {}
    }
    Ok(())
}

fn protect(object: &mut Value, finalizer: &str) {
    let mut finalizers = items(&object["metadata"]["finalizers"]).to_vec();
    if !finalizers.contains(&json!(finalizer)) {
        finalizers.push(json!(finalizer));
    }
    object["metadata"]["finalizers"] = json!(finalizers);
    object["status"] = json!({"phase": "Pending"});
}
