//! Rules of single kinds.

use crate::steps::{JSON, eventually, refused};
use serde_json::{Value, json};
use test_kubernetes::Kubernetes;

pub fn workloads_have_generations_and_fixed_fields(cluster: &Kubernetes) {
    let workload = |kind: &str, containers: &str| {
        let applied = cluster.apply(&format!(
            "{{apiVersion: apps/v1, kind: {kind}, metadata: {{name: web, namespace: blue}}, spec: {{selector: {{matchLabels: {{app: web}}}},
              template: {{metadata: {{labels: {{app: web, more: x}}}}, spec: {{containers: [{containers}]}}}}}}}}"
        ));
        applied.unwrap().remove(0)
    };
    let first = workload("Deployment", "{name: a, image: 'a:1'}, {name: b, image: b}");
    assert_eq!(
        (&first["metadata"]["generation"], &first["spec"]["replicas"]),
        (&json!(1), &json!(1))
    );
    let second = workload("Deployment", "{name: a, image: 'a:2'}");
    let containers = second["spec"]["template"]["spec"]["containers"]
        .as_array()
        .unwrap();
    assert_eq!(
        (containers.len(), &containers[0]["imagePullPolicy"]),
        (1, &json!("IfNotPresent"))
    );
    let patch = |kind: &str, patch: Value| cluster.patch(kind, "blue", "web", &patch);
    let labelled = patch(
        "Deployment",
        json!({"metadata": {"labels": {"a": "b"}}, "status": {"replicas": 7}}),
    )
    .unwrap();
    assert_eq!(
        (&labelled["metadata"]["generation"], &labelled["status"]),
        (&json!(2), &json!({}))
    );
    let path = cluster.path("Deployment", "blue", "web").unwrap();
    let merge = |part: &str, patch: Value| {
        cluster
            .send(
                "PATCH",
                &format!("{path}/{part}"),
                "application/merge-patch+json",
                &patch,
            )
            .unwrap()
    };
    let reported = merge(
        "status",
        json!({"spec": {"replicas": 9}, "status": {"replicas": 7}}),
    );
    assert_eq!(
        (&reported["spec"], &reported["status"]["replicas"]),
        (&second["spec"], &json!(7))
    );
    merge("scale", json!({"spec": {"replicas": 3}}));
    let scaled = cluster.read(&path).unwrap();
    assert_eq!(
        (
            &scaled["metadata"]["generation"],
            &scaled["spec"]["replicas"]
        ),
        (&json!(3), &json!(3))
    );
    refused(
        patch(
            "Deployment",
            json!({"spec": {"selector": {"matchLabels": {"more": "x"}}}}),
        ),
        422,
        "field is immutable",
    );
    workload("StatefulSet", "{name: a, image: a}");
    refused(
        patch("StatefulSet", json!({"spec": {"serviceName": "other"}})),
        422,
        r#"StatefulSet.apps "web" is invalid"#,
    );

    let mut job = cluster
        .apply(
            "{apiVersion: batch/v1, kind: Job, metadata: {name: once, namespace: blue},
        spec: {template: {spec: {restartPolicy: Never, containers: [{name: a, image: a}]}}}}",
        )
        .unwrap()
        .remove(0);
    assert_eq!(
        job["spec"]["template"]["metadata"]["labels"]["controller-uid"],
        job["metadata"]["uid"]
    );
    job["metadata"] = json!({"name": "copy", "namespace": "blue"});
    refused(cluster.create(&job), 422, "spec.selector");
}

pub fn services_get_addresses_and_ports(cluster: &Kubernetes) {
    let service = |name: &str, spec: Value| json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "blue"}, "spec": spec});
    let plain = service("web", json!({"type": "NodePort", "ports": [{"port": 80}]}));
    let made = cluster.create(&plain).unwrap()["spec"].take();
    assert_eq!(
        made["clusterIPs"],
        json!([made["clusterIP"].as_str().unwrap()])
    );
    assert!(made["ports"][0]["nodePort"].as_u64().unwrap() >= 30000);
    assert_eq!(
        cluster.replace(&plain).unwrap()["spec"],
        made,
        "what was allocated stays"
    );
    for address in [&made["clusterIP"], &json!("192.0.2.1")] {
        refused(
            cluster.create(&service(
                "other",
                json!({"clusterIP": address, "ports": [{"port": 80}]}),
            )),
            422,
            "failed to allocate IP",
        );
    }
    refused(
        cluster.create(&service(
            "other",
            json!({"type": "NodePort", "ports": made["ports"]}),
        )),
        422,
        "provided port is already allocated",
    );
    cluster
        .create(&service("headless", json!({"clusterIP": "None"})))
        .unwrap();
    refused(
        cluster.replace(&service(
            "web",
            json!({"clusterIP": "None", "ports": [{"port": 80}]}),
        )),
        422,
        "spec.clusterIP",
    );
}

pub fn volumes_are_fixed_and_protected(cluster: &Kubernetes) {
    let made = cluster.apply("
{apiVersion: v1, kind: PersistentVolume, metadata: {name: data},
 spec: {accessModes: [ReadWriteOnce], capacity: {storage: 1Gi}, csi: {driver: example.com, volumeHandle: data}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data, namespace: blue},
 spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: user, namespace: blue},
 spec: {nodeName: node, containers: [{name: a, image: a}], volumes: [{name: v, persistentVolumeClaim: {claimName: data}}]}}
---
{apiVersion: v1, kind: Secret, metadata: {name: key, namespace: blue}, stringData: {a: b}}").unwrap();
    assert_eq!(made[0]["spec"]["persistentVolumeReclaimPolicy"], "Retain");
    assert_eq!(
        made[1]["metadata"]["finalizers"],
        json!(["kubernetes.io/pvc-protection"])
    );
    assert_eq!(
        (&made[3]["data"], &made[3]["type"]),
        (&json!({"a": "Yg=="}), &json!("Opaque"))
    );
    refused(
        cluster.patch("Secret", "blue", "key", &json!({"type": "other"})),
        422,
        "immutable",
    );
    refused(
        cluster.patch(
            "PersistentVolume",
            "",
            "data",
            &json!({"spec": {"csi": {"volumeHandle": "x"}}}),
        ),
        422,
        "immutable",
    );
    let claim = |spec: Value| {
        cluster.patch(
            "PersistentVolumeClaim",
            "blue",
            "data",
            &json!({"spec": spec}),
        )
    };
    let larger = json!({"resources": {"requests": {"storage": "2Gi"}}});
    claim(json!({"volumeName": "data"})).unwrap();
    for change in [
        json!({"volumeName": "other"}),
        json!({"accessModes": ["ReadWriteMany"]}),
        larger,
    ] {
        refused(claim(change), 422, "immutable");
    }

    cluster
        .delete("PersistentVolumeClaim", "blue", "data")
        .unwrap();
    let pod = cluster.path("Pod", "blue", "user").unwrap();
    cluster.send("DELETE", &pod, JSON, &json!({})).unwrap();
    assert_eq!(
        cluster.read(&pod).unwrap()["metadata"]["deletionGracePeriodSeconds"],
        30
    );
    assert_eq!(
        cluster
            .get("PersistentVolumeClaim", "blue", "data")
            .unwrap()["status"]["phase"],
        "Pending"
    );
    cluster.delete("Pod", "blue", "user").unwrap();
    eventually(|| {
        cluster
            .get("PersistentVolumeClaim", "blue", "data")
            .is_err()
    });
}

pub fn definitions_prune_default_and_check(cluster: &Kubernetes) {
    refused(cluster.read("/apis/example.com/v1/toys"), 404, "");
    cluster
        .apply(
            "
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: toys.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {kind: Toy, plural: toys}
  versions:
  - name: v1
    served: true
    storage: true
    subresources: {status: {}}
    schema:
      openAPIV3Schema:
        type: object
        properties:
          status: {type: object, x-kubernetes-preserve-unknown-fields: true}
          spec:
            type: object
            required: [color]
            properties:
              color: {type: string, enum: [red, blue]}
              soft: {type: boolean, default: true}
              size: {type: integer}",
        )
        .unwrap();
    assert_eq!(
        cluster.read("/apis/example.com").unwrap()["preferredVersion"]["version"],
        "v1"
    );
    assert_eq!(cluster.read("/version").unwrap()["major"], "1");
    let toy = |spec: Value| json!({"apiVersion": "example.com/v1", "kind": "Toy", "metadata": {"name": "bear", "namespace": "blue"}, "spec": spec, "status": {"a": 1}});
    refused(
        cluster.create(&toy(json!({}))),
        422,
        "spec.color: Required value",
    );
    refused(
        cluster.create(&toy(json!({"color": "green"}))),
        422,
        "spec.color: Unsupported value",
    );
    refused(
        cluster.create(&toy(json!({"color": "red", "size": "big"}))),
        422,
        "must be of type integer",
    );
    let made = cluster
        .create(&toy(json!({"color": "red", "size": null, "unknown": 1})))
        .unwrap();
    assert_eq!(
        (&made["spec"], made.get("status")),
        (&json!({"color": "red", "soft": true}), None)
    );
    refused(
        cluster.replace(&toy(json!({"color": "blue"}))),
        422,
        "must be specified for an update",
    );
    let reported = cluster
        .patch_status("Toy", "blue", "bear", &json!({"any": {"thing": 1}}))
        .unwrap();
    assert_eq!(
        (
            &reported["status"]["any"]["thing"],
            &reported["metadata"]["generation"]
        ),
        (&json!(1), &json!(1))
    );
    let changed = cluster
        .patch("Toy", "blue", "bear", &json!({"spec": {"soft": false}}))
        .unwrap();
    assert_eq!(changed["metadata"]["generation"], 2);
    assert_eq!(cluster.list("toys", "").unwrap(), [changed]);
    let path = cluster.path("Toy", "blue", "bear").unwrap();
    refused(
        cluster.send(
            "PATCH",
            &path,
            "application/strategic-merge-patch+json",
            &json!({}),
        ),
        415,
        "",
    );
}
