//! Copying back to the originals.

use crate::manifests::*;
use crate::sites::*;
use crate::volumes::{assert_bound, grow, sizes};
use isthmus_applications::copy::{self, Direction, Verb};
use serde_json::{Value, json};

/// The source and the destination after a failover.
pub fn failed_over(objects: &[Value]) -> (Site, Site) {
    let (source, destination) = (Site::with(objects), Site::empty());
    migrate(&source, &destination, &blue());
    source.scale(&STOP);
    destination.scale(&START);
    (source, destination)
}

fn application() -> Vec<Value> {
    vec![
        class(true),
        volume("data"),
        claim("data"),
        workload("Deployment", "web", 3),
        workload("Deployment", "idle", 0),
        cron("paused", true),
        daemons("writer", Some("data")),
        job("writer", Some("data")),
        settings("plain", "1"),
        service(
            "web",
            json!({"type": "LoadBalancer", "loadBalancerIP": "192.0.2.1"}),
        ),
        webhook("ValidatingWebhookConfiguration", "check", "blue"),
    ]
}

#[test]
fn originals_are_not_written_if_their_copies_did_not_change() {
    let (source, destination) = failed_over(&application());
    destination.scale(&STOP);
    let writes = source.writes();
    let changes = fail_back(
        &destination,
        &source,
        &selection(json!({"purgeDeletedResources": true})),
    );
    assert_eq!(named(&changes, Verb::Skip), ["job blue/writer"]);
    fail_back(&destination, &source, &blue());
    assert_eq!(source.writes(), writes);
}

#[test]
fn what_changed_comes_back_and_the_rest_of_an_original_stays() {
    let (source, destination) = failed_over(&application());
    let (service, stored) = (
        source.read("Service", "web"),
        source.read("PersistentVolumeClaim", "data"),
    );
    destination.change(
        "Service",
        "web",
        json!({"spec": {"selector": {"app": "web"}}}),
    );
    destination.change("Deployment", "web", json!({"spec": {"replicas": 5}}));
    grow(&destination, "2Gi");
    destination.add(&[
        settings("plain", "2"),
        workload("StatefulSet", "new", 2),
        volume("new"),
        claim("new"),
        global(
            RBAC,
            "ClusterRoleBinding",
            "root",
            grant("cluster-admin", &[account("blue", "app")]),
        ),
    ]);
    destination.scale(&STOP);
    let changes = fail_back(
        &destination,
        &source,
        &selection(json!({"startApplications": true})),
    );

    assert!(!source.has("ClusterRoleBinding", "root"));
    assert_eq!(source.read("ConfigMap", "plain")["data"]["key"], "2");
    assert_eq!(
        content(source.read("Service", "web")),
        content(with(service, json!({"spec": {"selector": {"app": "web"}}})))
    );
    assert_eq!(sizes(&source), ["2Gi", "2Gi"]);
    let granted = source.read("PersistentVolumeClaim", "data")["status"]["capacity"].take();
    assert_eq!(granted["storage"], "2Gi");
    assert_eq!(
        uid(&source.read("PersistentVolumeClaim", "data")),
        uid(&stored)
    );
    assert_eq!(
        source.read("PersistentVolume", "pv-data")["spec"]["persistentVolumeReclaimPolicy"],
        "Delete"
    );
    assert_bound(&source, "new", "pv-new");
    for change in changes.iter().filter(|change| change.verb != Verb::Skip) {
        let object = source
            .read(&change.object.kind, &change.object.name)
            .to_string();
        assert!(
            !object.contains("/migrated") && !object.contains("/migrationName"),
            "{object}"
        );
    }
    let replicas = || {
        [("Deployment", "web"), ("StatefulSet", "new")]
            .map(|(kind, name)| source.read(kind, name)["spec"]["replicas"].take())
    };
    assert_eq!(replicas(), [0, 0]);
    source.scale(&START);
    assert_eq!(replicas(), [5, 2]);

    // The schedule goes on, and takes over what was made at the destination.
    migrate(&source, &destination, &blue());
    assert_bound(&destination, "new", "pv-new");
    assert_eq!(
        mark(&destination.read("StatefulSet", "new"), "migrated"),
        "true"
    );
}

#[test]
fn only_originals_whose_copies_were_deleted_are_purged() {
    let (source, destination) = failed_over(&application());
    source.add(&[settings("never-copied", "")]);
    for (kind, name) in [
        ("Deployment", "web"),
        ("ConfigMap", "plain"),
        ("PersistentVolumeClaim", "data"),
        ("PersistentVolume", "pv-data"),
    ] {
        destination.erase(kind, name);
    }
    destination.scale(&STOP);
    let changes = fail_back(&destination, &source, &blue());
    assert!(said(&changes, "deployment blue/web").contains("stays here"));
    let changes = fail_back(
        &destination,
        &source,
        &selection(json!({"purgeDeletedResources": true})),
    );
    assert_eq!(
        named(&changes, Verb::Purge),
        ["configmap blue/plain", "deployment blue/web"]
    );
    assert!(said(&changes, "persistentvolumeclaim blue/data").contains("deletes no claim"));
    assert!(source.has("ConfigMap", "never-copied") && !source.has("ConfigMap", "plain"));
    assert!(
        source.read("PersistentVolumeClaim", "data")["metadata"]["deletionTimestamp"].is_null()
    );
}

#[test]
fn an_owner_of_claims_is_deleted_without_them() {
    let source = Site::with(&[volume("data")]);
    let owner = source.add(&[workload("StatefulSet", "db", 0)]);
    source.add(&[owned(claim("data"), &owner)]);
    let destination = Site::empty();
    migrate(&source, &destination, &blue());
    destination.erase("StatefulSet", "db");
    fail_back(
        &destination,
        &source,
        &selection(json!({"purgeDeletedResources": true})),
    );
    assert!(!source.has("StatefulSet", "db"));
    assert!(source.read("PersistentVolumeClaim", "data")["metadata"]["ownerReferences"].is_null());
}

#[test]
fn an_owner_of_claims_that_is_made_again_gets_them_back() {
    let source = Site::with(&[volume("data")]);
    let old = source.add(&[workload("StatefulSet", "db", 0)]);
    source.add(&[owned(claim("data"), &old)]);
    let destination = Site::empty();
    migrate(&source, &destination, &blue());
    destination.erase("StatefulSet", "db");
    let renamed = json!({"spec": {"serviceName": "other"}});
    destination.add(&[with(workload("StatefulSet", "db", 0), renamed)]);
    fail_back(&destination, &source, &blue());
    let new = source.read("StatefulSet", "db");
    assert_ne!(uid(&new), uid(&old));
    assert_eq!(
        source.read("PersistentVolumeClaim", "data")["metadata"]["ownerReferences"],
        owned(claim("data"), &new)["metadata"]["ownerReferences"]
    );
}

#[test]
fn an_unchanged_copy_does_not_overwrite_a_newer_original() {
    let source = Site::with(&[settings("plain", "1"), workload("Deployment", "web", 3)]);
    let destination = Site::empty();
    migrate(&source, &destination, &blue());
    source.add(&[settings("plain", "2"), workload("Deployment", "web", 4)]);
    destination.scale(&START);
    destination.scale(&STOP);
    fail_back(&destination, &source, &blue());
    let value = || source.read("ConfigMap", "plain")["data"]["key"].take();
    assert_eq!(value(), "2");
    assert_eq!(source.read("Deployment", "web")["spec"]["replicas"], 0);
    assert_eq!(
        source.scale(&START),
        ["Updated replicas for deployment blue/web to 4"]
    );

    // A change comes back, even one to what an earlier migration wrote.
    for changed in ["3", "1"] {
        destination.change("ConfigMap", "plain", json!({"data": {"key": changed}}));
        fail_back(&destination, &source, &blue());
        assert_eq!(value(), changed);
        migrate(&source, &destination, &blue());
    }
}

#[test]
fn what_is_marked_or_not_selected_is_not_written() {
    let (source, destination) = failed_over(&[
        settings("marked", "1"),
        settings("excluded", "1"),
        volume("data"),
        claim("data"),
    ]);
    let skip = annotated(json!({}), "stork.libopenstorage.org/skip-resource", "true");
    let marked = [("ConfigMap", "marked"), ("PersistentVolumeClaim", "data")];
    let skipped = ["configmap blue/marked", "persistentvolumeclaim blue/data"];
    for (from, to, direction) in [
        (&source, &destination, Direction::Forward),
        (&destination, &source, Direction::Back),
    ] {
        let before = marked.map(|(kind, name)| {
            let unmark = json!({"stork.libopenstorage.org/skip-resource": null});
            from.change(kind, name, json!({"metadata": {"annotations": unmark}}));
            from.change(
                kind,
                name,
                labelled(json!({}), json!({"way": format!("{direction:?}")})),
            );
            to.change(kind, name, skip.clone())
        });
        let changes = run(&route(from, to, direction), &blue()).unwrap();
        assert_eq!(named(&changes, Verb::Skip), skipped);
        assert_eq!(marked.map(|(kind, name)| to.read(kind, name)), before);
    }

    let local = json!({"site": "local"});
    let before = source.change("ConfigMap", "excluded", labelled(json!({}), local.clone()));
    destination.change("ConfigMap", "excluded", json!({"data": {"key": "2"}}));
    let changes = fail_back(
        &destination,
        &source,
        &selection(json!({"excludeSelectors": local})),
    );
    assert!(said(&changes, "configmap blue/excluded").contains("selectors"));
    assert_eq!(source.read("ConfigMap", "excluded"), before);
}

#[test]
fn a_rebuilt_source_gets_the_application_and_keeps_its_own_claims() {
    let (_, destination) = failed_over(&application());
    destination.scale(&STOP);
    let rebuilt = Site::empty();
    let changes = fail_back(&destination, &rebuilt, &blue());
    assert!(said(&changes, "storageclass isthmus").contains("by hand"));
    assert_bound(&rebuilt, "data", "pv-data");
    assert!(
        rebuilt
            .scale(&START)
            .contains(&"Updated replicas for deployment blue/web to 3".to_owned())
    );

    let waiting = Site::with(&[with(claim("data"), json!({"spec": {"volumeName": ""}}))]);
    fail_back(&destination, &waiting, &blue());
    assert_bound(&waiting, "data", "pv-data");

    let provisioned = Site::with(&[]);
    let own = provisioned.add(&[with(
        claim("data"),
        json!({"spec": {"volumeName": "empty"}}),
    )]);
    let changes = run(&route(&destination, &provisioned, Direction::Back), &blue()).unwrap();
    assert!(said(&changes, "persistentvolumeclaim blue/data").contains("bound to volume empty"));
    assert_eq!(provisioned.read("PersistentVolumeClaim", "data"), own);
}

#[test]
fn a_volume_comes_back_grown_even_if_its_claim_may_not_grow() {
    let (source, destination) = failed_over(&[class(false), volume("data"), claim("data")]);
    grow(&destination, "2Gi");
    let _admission = source.fail(403, |request| {
        request.body["spec"]["resources"]["requests"]["storage"] == "2Gi"
    });
    let changes = fail_back(&destination, &source, &blue());
    assert!(said(&changes, "persistentvolumeclaim blue/data").contains("does not allow expansion"));
    assert_eq!(sizes(&source), ["1Gi", "2Gi"]);
}

#[test]
fn a_claim_that_got_another_volume_at_the_destination_comes_back_with_it() {
    let retained = json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}});
    let (source, destination) = failed_over(&[with(volume("data"), retained), claim("data")]);
    destination.erase("PersistentVolumeClaim", "data");
    destination.add(&[
        with(
            volume("new"),
            json!({"spec": {"claimRef": {"name": "data"}}}),
        ),
        with(claim("data"), json!({"spec": {"volumeName": "pv-new"}})),
    ]);
    fail_back(&destination, &source, &blue());
    let claim = source.read("PersistentVolumeClaim", "data");
    assert_eq!(claim["spec"]["volumeName"], "pv-new");
    assert!(source.has("PersistentVolume", "pv-data"));
}

#[test]
fn an_object_that_was_created_at_the_destination_is_purged_after_its_original() {
    let (source, destination) = failed_over(&[]);
    destination.add(&[settings("born-there", "")]);
    fail_back(&destination, &source, &blue());
    wait(copy::mark_as_copies(&destination.cluster, &blue())).unwrap();
    source.erase("ConfigMap", "born-there");
    let purging = selection(json!({"purgeDeletedResources": true}));
    migrate(&source, &destination, &purging);
    assert!(!destination.has("ConfigMap", "born-there"));
}
