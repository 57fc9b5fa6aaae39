//! What a restore checks first, leaves out, and cleans up.

use super::once::{back_up, begin, restore};
use super::rig::{ADMIN, Bucket, RESTORE, Site, ctl, example, state, until_status, volume};
use crate::applications::definitions;
use serde_json::{Value, json};
use tests::cluster::{Cluster, Options};

fn put(site: &Site<'_>, kind: &str, name: &str, mut object: Value) -> Value {
    (object["apiVersion"], object["kind"]) = ("v1".into(), kind.into());
    object["metadata"]["name"] = name.into();
    object["metadata"]["namespace"] = "blue".into();
    site.kubernetes.create(&object).unwrap()
}

#[test]
fn a_restore_checks_before_it_breaks_and_writes_only_what_its_copy_may_have() {
    let (storage, bucket) = (
        Cluster::start(&Options::with_volume(8 << 20)),
        Bucket::start(),
    );
    let site = Site::start(&storage);
    site.install_definitions();
    let hosted = definitions::of(
        "hypershift.openshift.io",
        "v1beta1",
        "HostedCluster",
        "Namespaced",
    );
    let database = definitions::of("postgresql.cnpg.io", "v1", "Cluster", "Namespaced");
    for definition in [hosted, database] {
        site.kubernetes.apply_object(&definition).unwrap();
    }
    for text in [include_str!("shop.yaml"), include_str!("limits.yaml")] {
        site.kubernetes.apply(text).unwrap();
    }
    let uid = |namespace| site.get("Widget", namespace, "one")["metadata"]["uid"].take();
    let owner = json!({"apiVersion": "example.com/v1", "kind": "Widget", "name": "one", "uid": uid("blue")});
    put(
        &site,
        "Secret",
        "sealed",
        json!({"metadata": {"ownerReferences": [owner]}}),
    );
    let keys = |key: &str| json!({"stringData": {"secretAccessKey": key}});
    put(&site, "Secret", "keys", keys("old"));
    bucket.locate(&site, "blue");
    bucket.locate(&site, ADMIN);
    site.fill("demo", 1);
    back_up(&site, "first", "Successful");
    site.fill("demo", 2);

    let spec = json!({"namespaceMapping": {"blue": "green"}});
    let reason = restore(&site, ADMIN, "second-copy", spec, "PartialSuccess");
    for (kind, name) in [
        ("HostedCluster", "shop"),
        ("ReplicationSource", "db"),
        ("Ingress", "shop"),
    ] {
        assert_eq!(site.get(kind, "green", name), Value::Null, "{reason}");
    }
    let path = "/apis/postgresql.cnpg.io/v1/namespaces/green/clusters/pg";
    assert_eq!(
        site.kubernetes.read(path).unwrap()["spec"],
        json!({"instances": 1, "plugins": [{"name": "other"}]})
    );
    let subjects = site.get("ClusterRoleBinding", "", "readers")["subjects"].take();
    assert_eq!(subjects.as_array().unwrap().len(), 1);
    let links = site.get("Secret", "green", "sealed")["metadata"]["ownerReferences"].take();
    assert_eq!(
        (&links[0]["uid"], state(&site, "green")),
        (&uid("green"), (2, 1))
    );

    a_standby_pauses_volsync(&site);
    a_claim_that_would_be_refused_replaces_nothing(&site);

    site.kubernetes
        .delete("RoleBinding", "blue", "shop:view")
        .unwrap();
    let reason = restore(&site, "blue", "tenant", json!({}), "PartialSuccess");
    assert!(reason.contains("it grants rights"), "{reason}");
    assert_eq!(site.get("RoleBinding", "blue", "shop:view"), Value::Null);

    put(&site, "ConfigMap", "withdrawn", json!({}));
    let rotated = site
        .kubernetes
        .patch("Secret", "blue", "keys", &keys("new"));
    put(&site, "Secret", "later-keys", keys("new"));
    for name in ["keys", "later-keys"] {
        let mut location = bucket.location("blue");
        location["metadata"]["name"] = name.into();
        location["location"]["secretConfig"] = name.into();
        site.kubernetes.apply_object(&location).unwrap();
    }
    let spec = json!({"replacePolicy": "Delete", "cleanupBeforeRestore": "CleanupAll"});
    assert!(restore(&site, ADMIN, "unconfirmed", spec, "Failed").contains("cleanup-all-confirmed"));
    ctl(
        &site,
        "create applicationrestore all -l hub -b first -r Delete --cleanup-all --wait",
    );
    let exists = |kind, name| !site.get(kind, "blue", name).is_null();
    assert!(exists("RoleBinding", "shop:view") && exists("ConfigMap", "cache"));
    assert!(!exists("ConfigMap", "withdrawn"));
    let rotated = rotated.unwrap()["data"].take();
    for name in ["keys", "later-keys"] {
        assert_eq!(site.get("Secret", "blue", name)["data"], rotated, "{name}");
    }
    let marks = site.get("HostedCluster", "blue", "shop")["metadata"]["annotations"].take();
    assert_eq!(marks["hypershift.openshift.io/restored-from-backup"], "");

    // The Deployment is not restored, but must let go of its claim.
    let claim = json!([{"kind": "PersistentVolumeClaim", "namespace": "blue", "name": "data"}]);
    let generation = || site.get("Deployment", "blue", "db")["metadata"]["generation"].as_u64();
    let before = generation().unwrap();
    let spec = json!({"replacePolicy": "Delete", "includeResources": claim});
    restore(&site, "blue", "claim", spec, "Successful");
    assert_eq!(
        (generation(), state(&site, "blue")),
        (Some(before + 2), (2, 1))
    );
}

fn a_standby_pauses_volsync(site: &Site<'_>) {
    let spec = json!({"syncRestoreWithNewBackups": true, "namespaceMapping": {"blue": "red"}});
    begin(site, ADMIN, "standby", spec);
    until_status(site, RESTORE, ADMIN, "standby", |it| {
        it["status"] == "Enabled"
    });
    let paused = || site.get("ReplicationSource", "red", "db")["spec"]["paused"].take();
    assert_eq!(paused(), true);
    ctl(site, "activate applicationrestore standby --wait");
    assert_ne!(paused(), true);
}

fn a_claim_that_would_be_refused_replaces_nothing(site: &Site<'_>) {
    let limits = json!([{"type": "PersistentVolumeClaim", "min": {"storage": "1Gi"}}]);
    put(
        site,
        "LimitRange",
        "sizes",
        json!({"spec": {"limits": limits}}),
    );
    for (name, dry_run) in [("asked", true), ("refused", false)] {
        let spec = json!({"replacePolicy": "Delete", "dryRun": dry_run});
        assert!(restore(site, "blue", name, spec, "Failed").contains("minimum storage"));
    }
    site.kubernetes
        .delete("LimitRange", "blue", "sizes")
        .unwrap();
    let hard = json!({"requests.storage": "4Mi"});
    put(
        site,
        "ResourceQuota",
        "small",
        json!({"spec": {"hard": hard}}),
    );
    let status = json!({"hard": hard, "used": {"requests.storage": "8Mi"}});
    site.kubernetes
        .patch_status("ResourceQuota", "blue", "small", &status)
        .unwrap();
    let reason = restore(
        site,
        "blue",
        "quota",
        json!({"replacePolicy": "Delete"}),
        "Failed",
    );
    assert!(reason.contains("would exceed requests.storage"), "{reason}");
    site.kubernetes
        .delete("ResourceQuota", "blue", "small")
        .unwrap();
    assert_eq!(state(site, "blue"), (2, 2));
}

#[test]
fn a_tenants_restored_claim_gets_only_the_secrets_that_its_class_names() {
    let (storage, bucket) = (
        Cluster::start(&Options::with_volume(8 << 20)),
        Bucket::start(),
    );
    let site = Site::start(&storage);
    site.install_definitions();
    bucket.locate(&site, "blue");
    let mut class = example("encrypted-class");
    class["parameters"]["csi.storage.k8s.io/node-publish-secret-namespace"] =
        "${pvc.namespace}".into();
    site.kubernetes.create(&class).unwrap();
    let (modes, size) = (json!(["ReadWriteOnce"]), json!({"storage": "8Mi"}));
    let spec = json!({"accessModes": modes, "resources": {"requests": size}, "volumeName": "demo", "storageClassName": "isthmus-encrypted"});
    let claim = put(
        &site,
        "PersistentVolumeClaim",
        "data",
        json!({"spec": spec}),
    );
    let forged = json!({"name": "other-key", "namespace": "red"});
    site.kubernetes.create(&json!({
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "demo"},
        "spec": {
            "accessModes": modes, "capacity": size, "storageClassName": "isthmus-encrypted",
            "claimRef": {"namespace": "blue", "name": "data", "uid": claim["metadata"]["uid"]},
            "csi": {"driver": "csi.isthmus.dev", "volumeHandle": "demo", "nodeStageSecretRef": forged, "nodePublishSecretRef": forged},
        },
    })).unwrap();
    site.kubernetes
        .patch_status(
            "PersistentVolumeClaim",
            "blue",
            "data",
            &json!({"phase": "Bound"}),
        )
        .unwrap();
    back_up(&site, "first", "Successful");
    site.kubernetes
        .delete("PersistentVolumeClaim", "blue", "data")
        .unwrap();
    site.kubernetes
        .patch(
            "PersistentVolumeClaim",
            "blue",
            "data",
            &json!({"metadata": {"finalizers": null}}),
        )
        .unwrap();
    restore(&site, "blue", "own", json!({}), "Successful");
    let restored = site.get("PersistentVolume", "", &volume(&site, "blue"))["spec"]["csi"].take();
    assert_eq!(
        restored["nodeStageSecretRef"],
        json!({"name": "isthmus-volume-key", "namespace": "isthmus-system"})
    );
    assert_eq!(
        restored["nodePublishSecretRef"],
        json!({"name": "other-key", "namespace": "blue"})
    );
}
