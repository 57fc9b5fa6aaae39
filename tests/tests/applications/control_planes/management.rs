//! A management cluster, and the objects of its hosted clusters.

use crate::applications::sites::{self, PAIR, PATIENT, Site, Storage};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use tests::Node;
use tests::cluster::Options;

pub const CLUSTERS: &str = "clusters";
pub const CONTROL_PLANE: &str = "clusters-shop";
pub const VOLUMES: [&str; 3] = ["data-etcd-0", "data-etcd-1", "data-etcd-2"];
pub const FAIL_OVER: &str = "perform failover -m shop --wait";
pub const DEACTIVATE: &str = "deactivate hostedcluster shop -n clusters";
pub const DELETE: &str = "delete hostedcluster shop -n clusters";

const KINDS: [(&str, &str, &str); 6] = [
    ("hypershift.openshift.io", "v1beta1", "HostedCluster"),
    ("hypershift.openshift.io", "v1beta1", "HostedControlPlane"),
    ("hypershift.openshift.io", "v1beta1", "NodePool"),
    ("cluster.x-k8s.io", "v1beta2", "Cluster"),
    ("cluster.x-k8s.io", "v1beta2", "Machine"),
    ("infrastructure.cluster.x-k8s.io", "v1beta2", "AWSMachine"),
];

pub fn storage_options() -> Options {
    let mut options = sites::options();
    options.volumes.clear();
    (VOLUMES.iter()).fold(options, |all, name| all.and_volume(name, 512 << 20, &[]))
}

pub fn start(storage: &Storage, node: Node) -> Site {
    let mut site = Site::new(storage, node);
    site.namespace = "kube-system";
    let rights = tests::binaries::workspace().join("deploy/kubernetes/backups-rbac.yaml");
    let rights = fs::read_to_string(rights).unwrap();
    site.cluster.apply(&rights).unwrap();
    for (group, version, kind) in KINDS {
        site.cluster
            .apply_object(&crate::applications::definitions::of(
                group,
                version,
                kind,
                "Namespaced",
            ))
            .unwrap();
    }
    site.restart_operator(&PATIENT);
    site
}

/// Creates a hosted cluster whose API server gets these files.
pub fn host(site: &Site, name: &str, keys: &Value) {
    let text = include_str!("hosted.yaml").replace("NAME", name);
    let mut links = BTreeMap::<String, Value>::new();
    for mut object in serde_saphyr::from_multiple::<Value>(&text).unwrap() {
        if let Some(owner) = object.as_object_mut().unwrap().remove("owner") {
            object["metadata"]["ownerReferences"] = json!([links[&owner.to_string()]]);
        }
        if object["metadata"]["name"] == "keys" {
            object["stringData"] = keys.clone();
        }
        let made = site.cluster.apply_object(&object).unwrap();
        let link = json!({"apiVersion": made["apiVersion"], "kind": made["kind"], "name": name, "uid": made["metadata"]["uid"]});
        links.insert(made["kind"].to_string(), link);
    }
}

/// Creates etcd's claims, bound to the volumes of the same names.
pub fn bind_claims(site: &Site) {
    for name in VOLUMES {
        let text = include_str!("claim.yaml").replace("NAME", name);
        site.cluster.apply(&text).unwrap();
    }
}

/// Pairs the clusters, and waits for the first migration of the schedule `shop`.
pub fn schedule(source: &Site, destination: &Site, mode: &str, hook: &Value) {
    source.pair_with(destination, PAIR, &format!("--mode {mode}"));
    let spec = json!({"clusterPair": PAIR, "namespaces": [CLUSTERS, CONTROL_PLANE], "purgeDeletedResources": true});
    create(
        source,
        "MigrationSchedule",
        json!({"spec": {"template": {"spec": spec}, "postFailover": hook}}),
    );
    source.until(
        "MigrationSchedule",
        "shop",
        "/status/items/Interval/0/status",
        "Successful",
    );
}

/// Creates one of the operator's resources, named `shop`.
pub fn create(site: &Site, kind: &str, mut object: Value) {
    object["apiVersion"] = "stork.libopenstorage.org/v1alpha1".into();
    object["kind"] = kind.into();
    object["metadata"] = json!({"name": "shop", "namespace": site.namespace});
    site.cluster.create(&object).unwrap();
}

/// The pause fields of a HostedCluster, its NodePool, HostedControlPlane and Cluster; then the replicas of etcd and the API server.
pub fn switches(site: &Site, name: &str) -> Value {
    let own = format!("{CLUSTERS}-{name}");
    let fields = [
        ("HostedCluster", CLUSTERS, name, "pausedUntil"),
        ("NodePool", CLUSTERS, name, "pausedUntil"),
        ("HostedControlPlane", &own, name, "pausedUntil"),
        ("Cluster", &own, name, "paused"),
        ("StatefulSet", &own, "etcd", "replicas"),
        ("Deployment", &own, "kube-apiserver", "replicas"),
    ];
    Value::from_iter(fields.map(|(kind, namespace, name, field)| {
        site.cluster.get(kind, namespace, name).unwrap()["spec"][field].take()
    }))
}

pub fn running() -> Value {
    json!([null, null, null, null, 3, 1])
}

pub fn stopped() -> Value {
    json!(["true", "true", "true", true, 0, 0])
}
