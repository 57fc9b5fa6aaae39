//! Short ways to write the objects of the tests. All are in the namespace `blue`.

use serde_json::{Value, json};

pub const RBAC: &str = "rbac.authorization.k8s.io/v1";

pub fn object(version: &str, kind: &str, name: &str, fields: Value) -> Value {
    let metadata = json!({"name": name, "namespace": "blue"});
    with(
        json!({"apiVersion": version, "kind": kind, "metadata": metadata}),
        fields,
    )
}

pub fn global(version: &str, kind: &str, name: &str, fields: Value) -> Value {
    with(
        json!({"apiVersion": version, "kind": kind, "metadata": {"name": name}}),
        fields,
    )
}

/// `base` with these fields merged in.
pub fn with(mut base: Value, fields: Value) -> Value {
    match fields {
        Value::Object(fields) if base.is_object() => {
            for (key, value) in fields {
                base[&key] = with(base[&key].take(), value);
            }
            base
        }
        other => other,
    }
}

pub fn annotated(base: Value, key: &str, value: &str) -> Value {
    with(base, json!({"metadata": {"annotations": {key: value}}}))
}

pub fn labelled(base: Value, labels: Value) -> Value {
    with(base, json!({"metadata": {"labels": labels}}))
}

pub fn owned(base: Value, owner: &Value) -> Value {
    let link = json!({
        "apiVersion": owner["apiVersion"], "kind": owner["kind"],
        "name": owner["metadata"]["name"], "uid": owner["metadata"]["uid"],
    });
    with(base, json!({"metadata": {"ownerReferences": [link]}}))
}

pub fn namespace(name: &str) -> Value {
    global("v1", "Namespace", name, json!({}))
}

pub fn settings(name: &str, value: &str) -> Value {
    object("v1", "ConfigMap", name, json!({"data": {"key": value}}))
}

pub fn service(name: &str, spec: Value) -> Value {
    let spec = with(json!({"ports": [{"port": 80}]}), spec);
    object("v1", "Service", name, json!({"spec": spec}))
}

pub fn pod_spec(claim: Option<&str>) -> Value {
    let mut spec = json!({"containers": [{"name": "main", "image": "app:1"}]});
    if let Some(claim) = claim {
        spec["volumes"] = json!([{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]);
    }
    spec
}

pub fn pod(name: &str, claim: Option<&str>) -> Value {
    object("v1", "Pod", name, json!({"spec": pod_spec(claim)}))
}

pub fn daemons(name: &str, claim: Option<&str>) -> Value {
    let template = json!({"metadata": {"labels": {"app": name}}, "spec": pod_spec(claim)});
    let spec = json!({"selector": {"matchLabels": {"app": name}}, "template": template});
    object("apps/v1", "DaemonSet", name, json!({"spec": spec}))
}

/// A Deployment, StatefulSet or ReplicaSet.
pub fn workload(kind: &str, name: &str, replicas: u32) -> Value {
    with(
        daemons(name, None),
        json!({"kind": kind, "spec": {"replicas": replicas}}),
    )
}

pub fn job(name: &str, claim: Option<&str>) -> Value {
    let pods = with(pod_spec(claim), json!({"restartPolicy": "Never"}));
    object(
        "batch/v1",
        "Job",
        name,
        json!({"spec": {"template": {"spec": pods}}}),
    )
}

pub fn cron(name: &str, suspend: bool) -> Value {
    let template = json!({"spec": job(name, None)["spec"]});
    let spec = json!({"schedule": "0 * * * *", "suspend": suspend, "jobTemplate": template});
    object("batch/v1", "CronJob", name, json!({"spec": spec}))
}

pub fn class(expands: bool) -> Value {
    let fields = json!({"provisioner": "csi.isthmus.dev", "allowVolumeExpansion": expands});
    global("storage.k8s.io/v1", "StorageClass", "isthmus", fields)
}

/// `pv-NAME`, for the Isthmus volume NAME and reserved for the claim NAME.
pub fn volume(name: &str) -> Value {
    let spec = json!({
        "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"},
        "storageClassName": "isthmus", "persistentVolumeReclaimPolicy": "Delete",
        "csi": {"driver": "csi.isthmus.dev", "volumeHandle": name},
        "claimRef": {"namespace": "blue", "name": name},
    });
    global(
        "v1",
        "PersistentVolume",
        &format!("pv-{name}"),
        json!({"spec": spec}),
    )
}

pub fn claim(name: &str) -> Value {
    let spec = json!({
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}},
        "storageClassName": "isthmus", "volumeName": format!("pv-{name}"),
    });
    object("v1", "PersistentVolumeClaim", name, json!({"spec": spec}))
}

pub fn account(namespace: &str, name: &str) -> Value {
    json!({"kind": "ServiceAccount", "namespace": namespace, "name": name})
}

pub fn grant(role: &str, subjects: &[Value]) -> Value {
    let role =
        json!({"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": role});
    json!({"roleRef": role, "subjects": subjects})
}

pub fn webhook(kind: &str, name: &str, namespace: &str) -> Value {
    let webhook = json!({
        "name": "check.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None",
        "failurePolicy": "Fail", "clientConfig": {"service": {"namespace": namespace, "name": "check"}},
    });
    global(
        "admissionregistration.k8s.io/v1",
        kind,
        name,
        json!({"webhooks": [webhook]}),
    )
}

pub fn definition(group: &str, kind: &str) -> Value {
    let plural = format!("{}s", kind.to_lowercase());
    let schema = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    let version = json!({
        "name": "v1", "served": true, "storage": true,
        "subresources": {"status": {}}, "schema": {"openAPIV3Schema": schema},
    });
    let names = json!({"kind": kind, "plural": plural});
    let spec =
        json!({"group": group, "scope": "Namespaced", "names": names, "versions": [version]});
    let name = format!("{plural}.{group}");
    global(
        "apiextensions.k8s.io/v1",
        "CustomResourceDefinition",
        &name,
        json!({"spec": spec}),
    )
}
