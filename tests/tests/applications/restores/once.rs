//! A single restore in the cluster that wrote the backup.

use super::rig::{
    ADMIN, Bucket, RESTORE, Site, create, ctl, ended, state, until_status, volume, volume_count,
};
use crate::applications::sites::until;
use isthmus_api::{OnPeerLoss, VolumeList};
use serde_json::{Value, json};
use tests::cluster::{Cluster, Options};

pub fn back_up(site: &Site<'_>, name: &str, outcome: &str) {
    let spec = json!({"backupLocation": "hub", "namespaces": ["blue"]});
    create(
        site,
        "ApplicationBackup",
        "blue",
        name,
        json!({"spec": spec}),
    );
    ended(site, "ApplicationBackup", "blue", name, outcome);
}

pub fn begin(site: &Site<'_>, namespace: &str, name: &str, mut spec: Value) {
    spec["backupLocation"] = "hub".into();
    spec["backupName"] = spec["backupName"].as_str().unwrap_or("first").into();
    create(site, RESTORE, namespace, name, json!({"spec": spec}));
}

/// Returns the reason.
#[track_caller]
pub fn restore(site: &Site<'_>, namespace: &str, name: &str, spec: Value, outcome: &str) -> String {
    begin(site, namespace, name, spec);
    ended(site, RESTORE, namespace, name, outcome)["reason"].to_string()
}

#[test]
fn a_restore_follows_its_mappings_and_policy_and_calls_no_partial_result_a_success() {
    let (storage, bucket) = (
        Cluster::start(&Options::with_volume(8 << 20)),
        Bucket::start(),
    );
    let site = Site::start(&storage);
    site.kubernetes.apply(include_str!("shop.yaml")).unwrap();
    bucket.locate(&site, "blue");
    bucket.locate(&site, ADMIN);
    site.fill("demo", 1);
    back_up(&site, "first", "Successful");
    site.fill("demo", 2);
    into_another_namespace(&site);
    over_the_original(&site);

    site.claim("red", "unused");
    let mut unbound = site.get("PersistentVolumeClaim", "red", "data");
    unbound["metadata"] = json!({"namespace": "blue", "name": "stolen"});
    site.kubernetes.create(&unbound).unwrap();
    back_up(&site, "second", "PartialSuccess");
    let spec = json!({"backupName": "latest", "namespaceMapping": {"blue": "grey"}});
    let reason = restore(&site, ADMIN, "partial", spec, "PartialSuccess");
    assert!(
        reason.contains("the backup lacks PersistentVolumeClaim stolen"),
        "{reason}"
    );
}

fn into_another_namespace(site: &Site<'_>) {
    let spec = json!({"namespaceMapping": {"blue": "green"}, "storageClassMapping": {"isthmus": "safe"}, "dryRun": true});
    assert!(
        restore(site, "blue", "foreign", spec.clone(), "Failed")
            .contains("may not write namespace green")
    );
    assert!(restore(site, ADMIN, "classless", spec, "Failed").contains("no StorageClass safe"));
    let class = "{apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {name: safe}, provisioner: csi.isthmus.dev, parameters: {onPeerLoss: suspend}}";
    site.kubernetes.apply(class).unwrap();
    let command = "create applicationrestore mapped -l hub -b first --namespaceMapping blue:green --storageClassMapping isthmus:safe";
    assert!(ctl(site, &format!("{command} --dry-run")).contains("would restore"));
    assert_eq!(
        (site.get("Namespace", "", "green"), volume_count(site)),
        (Value::Null, 1)
    );

    ctl(site, &format!("{command} --wait"));
    assert_eq!(
        [state(site, "blue"), state(site, "green")],
        [(2, 2), (2, 1)]
    );
    for (kind, name, field) in [("ConfigMap", "settings", "data"), ("Widget", "one", "spec")] {
        assert_eq!(
            site.get(kind, "green", name)[field],
            site.get(kind, "blue", name)[field]
        );
    }
    assert_eq!(site.get("ConfigMap", "green", "cache"), Value::Null);
    assert_eq!(
        site.get("RoleBinding", "green", "shop:view")["subjects"][0]["namespace"],
        "green"
    );
    let name = volume(site, "green");
    let persistent = &site.get("PersistentVolume", "", &name)["spec"];
    assert_eq!(
        [
            &persistent["storageClassName"],
            &persistent["persistentVolumeReclaimPolicy"]
        ],
        ["safe", "Delete"]
    );
    let volumes = site
        .storage
        .get::<VolumeList>(&["get", "volumes"])
        .unwrap()
        .items;
    assert!(
        volumes
            .iter()
            .any(|it| it.name == name && it.on_peer_loss == OnPeerLoss::Suspend)
    );
}

fn over_the_original(site: &Site<'_>) {
    site.kubernetes
        .delete("ConfigMap", "blue", "settings")
        .unwrap();
    assert!(
        restore(site, "blue", "retain", json!({}), "PartialSuccess").contains("set replacePolicy")
    );
    assert_eq!(state(site, "blue"), (2, 2));
    assert_eq!(
        site.get("ConfigMap", "blue", "settings")["data"]["on"],
        "yes"
    );

    // A pod holds the claim, so the restore waits. Deleting it then leaves everything as it was.
    let pod = site.get("Deployment", "blue", "db")["spec"]["template"]["spec"].take();
    site.kubernetes.create(&json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"namespace": "blue", "name": "db-0"}, "spec": pod})).unwrap();
    begin(site, "blue", "blocked", json!({"replacePolicy": "Delete"}));
    until_status(site, RESTORE, "blue", "blocked", |it| {
        it["reason"].to_string().contains("blue/db-0")
    });
    assert_eq!((state(site, "blue"), volume_count(site)), ((0, 2), 3));
    site.kubernetes.delete(RESTORE, "blue", "blocked").unwrap();
    until(|| {
        site.get(RESTORE, "blue", "blocked")
            .as_null()
            .ok_or("it is still there".to_owned())
    });
    assert_eq!((state(site, "blue"), volume_count(site)), ((2, 2), 2));

    site.kubernetes.delete("Pod", "blue", "db-0").unwrap();
    restore(
        site,
        "blue",
        "replace",
        json!({"replacePolicy": "Delete"}),
        "Successful",
    );
    assert_eq!((state(site, "blue"), site.filling("demo")), ((2, 1), 2));
    assert_eq!(
        site.get("PersistentVolume", "", "demo")["spec"]["persistentVolumeReclaimPolicy"],
        "Retain"
    );
}
