//! Pausing, moving and removing a hosted cluster's objects. No pod runs.

use super::management::{
    self, CLUSTERS, CONTROL_PLANE, DEACTIVATE, DELETE, FAIL_OVER, VOLUMES, running, stopped,
    switches,
};
use crate::applications::sites::{Site, Storage};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread;
use tests::Node;
use tests::cluster::Cluster;

const DATE: &str = "2999-01-01T00:00:00Z";

/// A management cluster with the hosted clusters `shop` and `other`.
fn start() -> (Storage, Site) {
    let storage = Storage::from(Cluster::start(&management::storage_options()));
    let site = management::start(&storage, Node::A1);
    for name in ["shop", "other"] {
        management::host(&site, name, &json!({"key": "secret"}));
    }
    management::bind_claims(&site);
    (storage, site)
}

#[track_caller]
fn assert_refused(site: &Site, command: &str, why: &str) {
    let said = site.domain_ctl(command);
    assert!(
        said.code == Some(1) && format!("{said:?}").contains(why),
        "{said:#?}"
    );
}

#[track_caller]
fn assert_order(site: &Site, verb: &str, resources: &[&str]) {
    let requests = site.cluster.requests();
    let first = |resource: &&str| {
        let found = (requests.iter()).position(|it| it.verb == verb && it.resource == *resource);
        found.unwrap_or_else(|| panic!("no {verb} of {resource}"))
    };
    assert!(
        resources.iter().map(first).is_sorted(),
        "{verb} {resources:?}"
    );
}

#[test]
fn a_hosted_cluster_arrives_paused_and_starts_as_its_user_left_it() {
    let (storage, source) = start();
    let destination = management::start(&storage, Node::B1);
    for (kind, until) in [("HostedCluster", DATE), ("NodePool", "true")] {
        let pause = json!({"spec": {"pausedUntil": until}});
        source
            .cluster
            .patch(kind, CLUSTERS, "shop", &pause)
            .unwrap();
    }
    management::schedule(&source, &destination, "sync-dr", &Value::Null);
    assert_eq!(switches(&destination, "shop"), stopped());
    for (kind, name) in [
        ("Machine", "shop"),
        ("AWSMachine", "shop"),
        ("Service", "kube-apiserver"),
        ("Secret", "keys"),
    ] {
        destination.cluster.get(kind, CONTROL_PLANE, name).unwrap();
    }
    let half = "perform failover -m shop --include-namespaces clusters --dry-run";
    assert_refused(&destination, half, "an empty control plane");

    destination.done(FAIL_OVER);
    assert_eq!(
        switches(&destination, "shop"),
        json!([DATE, "true", null, null, 3, 1])
    );
    assert_eq!(switches(&source, "shop"), stopped());
    for paused in ["hostedcontrolplanes", "clusters"] {
        assert_order(
            &source,
            "update",
            &["hostedclusters", paused, "deployments", "statefulsets"],
        );
    }
    assert_eq!(switches(&source, "other"), running());
    for kind in ["HostedCluster", "NodePool"] {
        assert_eq!(destination.cluster.list(kind, CLUSTERS).unwrap().len(), 1);
    }
    assert_refused(
        &source,
        &format!("{DELETE} --yes"),
        "kube-system/shop could purge",
    );
}

#[test]
fn removing_the_old_copy_runs_no_finalizer_and_spares_volumes_and_neighbours() {
    let (_storage, site) = start();
    let (cluster, delete) = (&site.cluster, format!("{DELETE} --yes"));
    assert_refused(
        &site,
        "delete hostedcluster none -n clusters",
        "there is no HostedCluster",
    );
    site.done(&format!("{DEACTIVATE} --dry-run"));
    assert_refused(&site, &delete, "still runs");
    site.done(DEACTIVATE);
    let pod = "{apiVersion: v1, kind: Pod, metadata: {name: late, namespace: clusters-shop}, spec: {containers: [{name: a, image: a}]}}";
    cluster.apply(pod).unwrap();
    assert_refused(&site, &delete, "pod clusters-shop/late still runs");
    cluster.delete("Pod", CONTROL_PLANE, "late").unwrap();

    let before = cluster.requests().len();
    let plan = site.done(&format!("{DELETE} --dry-run"));
    assert!(
        plan.contains("delete awsmachine clusters-shop/shop"),
        "{plan}"
    );
    assert_refused(&site, DELETE, "--yes");
    assert!(
        !cluster.requests()[before..]
            .iter()
            .any(|it| it.user == "admin" && it.is_write())
    );

    let fault = cluster.fail(403, |it| it.verb == "delete" && it.resource == "namespaces");
    assert_eq!(site.domain_ctl(&delete).code, Some(1));
    assert_eq!(fault.hits(), 1);
    drop(fault);
    against_a_controller(&site, &delete);

    // Nothing here finishes a finalizer, so an object that was deleted with one would still exist.
    for kind in [
        "HostedCluster",
        "NodePool",
        "HostedControlPlane",
        "Cluster",
        "Machine",
        "AWSMachine",
        "Deployment",
    ] {
        let left = cluster.list(kind, "").unwrap();
        assert_eq!(left.len(), 1, "{left:#?}");
        assert!(left[0]["metadata"]["deletionTimestamp"].is_null());
        assert!(left[0]["metadata"]["finalizers"].is_array());
    }
    assert_order(
        &site,
        "delete",
        &["awsmachines", "machines", "clusters", "namespaces"],
    );
    assert_order(&site, "delete", &["nodepools", "hostedclusters"]);
    assert_ne!(
        site.get("Namespace", CONTROL_PLANE)["status"]["phase"],
        "Active"
    );
    assert_eq!(switches(&site, "other"), running());
    cluster.get("Secret", CLUSTERS, "pull-secret").unwrap();
    for name in VOLUMES {
        assert_eq!(
            site.get("PersistentVolume", name)["spec"]["persistentVolumeReclaimPolicy"],
            "Retain"
        );
    }
    for plural in [
        "validatingadmissionpolicies",
        "validatingadmissionpolicybindings",
    ] {
        let path = format!("/apis/admissionregistration.k8s.io/v1/{plural}");
        assert_eq!(cluster.read(&path).unwrap()["items"], json!([]));
    }
}

/// Runs a command while a controller puts the HostedCluster's finalizer back, and wins every race until it is denied.
fn against_a_controller(site: &Site, command: &str) {
    let is_denied = Arc::new(AtomicBool::new(false));
    let seen = is_denied.clone();
    let _races = site.cluster.fail(409, move |it| {
        it.verb == "delete" && it.resource == "hostedclusters" && !seen.load(SeqCst)
    });
    let (client, is_over) = ((*site.cluster).clone(), AtomicBool::new(false));
    let finalizer = json!({"metadata": {"finalizers": ["hypershift.openshift.io/finalizer"]}});
    let said = thread::scope(|scope| {
        scope.spawn(|| {
            while !is_over.load(SeqCst) {
                let answer = client.patch("HostedCluster", CLUSTERS, "shop", &finalizer);
                is_denied.fetch_or(answer.is_err_and(|it| it.code == 422), SeqCst);
            }
        });
        let said = site.domain_ctl(command);
        is_over.store(true, SeqCst);
        said
    });
    assert_eq!(said.code, Some(0), "{said:#?}");
}
