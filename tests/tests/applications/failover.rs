//! An application fails over and back, with its source alive, dead, and cut off.

use crate::applications::sites::{PAIR, PATIENT, SCHEDULE, Sites, Storage, until};
use serde_json::{Value, json};
use tests::Node;
use tests::link::Condition;

/// Only for a source that is known to be silent.
const HASTY: [&str; 2] = ["--source-timeout", "2"];

#[test]
fn an_application_fails_over_and_back_with_its_source_alive_and_dead() {
    let mut sites = Sites::start(Storage::quickstart());
    the_copy_waits_stopped(&sites);
    a_dry_run_changes_nothing(&sites);
    a_live_source_hands_over_its_last_changes(&sites);
    changes_at_the_destination_come_back(&sites);
    a_dead_source_is_fenced_and_stops_its_pods_when_it_returns(&mut sites);
    sites.finish();
}

fn the_copy_waits_stopped(sites: &Sites) {
    let (source, destination) = (&sites.source, &sites.destination);
    for (kind, name, replicas) in [("Deployment", "web", "2"), ("StatefulSet", "db", "1")] {
        let copy = destination.get(kind, name);
        assert_eq!(copy["spec"]["replicas"], 0, "{kind}");
        assert_eq!(
            copy["metadata"]["annotations"]["stork.libopenstorage.org/migrationReplicas"],
            replicas
        );
    }
    assert_eq!(
        destination.get("VirtualMachine", "vm")["spec"]["runStrategy"],
        "Halted"
    );
    for (kind, name, field) in [
        ("ConfigMap", "settings", "/data"),
        ("Secret", "password", "/data"),
        ("ServiceAccount", "robot", "/metadata/name"),
        ("Service", "web", "/spec/ports"),
        ("PersistentVolume", "pv-data", "/spec/csi"),
        ("PersistentVolumeClaim", "data", "/spec/volumeName"),
    ] {
        let original = source.get(kind, name);
        assert_eq!(
            destination.get(kind, name).pointer(field),
            Some(original.pointer(field).unwrap()),
            "{kind}"
        );
    }
    let copy = destination.get("MigrationSchedule", SCHEDULE);
    assert_eq!(
        copy["metadata"]["annotations"]["stork.libopenstorage.org/static-copy"],
        "true"
    );
    assert_eq!(copy["spec"]["suspend"], true);
    let pairs = source.done("get clusterpair");
    assert!(
        pairs.contains(&format!("{PAIR}   NotProvided      Ready ")),
        "{pairs}"
    );
    let refusal = source
        .domain_ctl(&format!("perform failover -m {SCHEDULE}"))
        .complaints;
    assert!(
        refusal.contains("is run in the cluster you want to failover to"),
        "{refusal}"
    );
}

fn a_dry_run_changes_nothing(sites: &Sites) {
    let writes = || {
        let requests = [&sites.source, &sites.destination].map(|site| site.cluster.requests());
        let by_users = requests
            .iter()
            .flatten()
            .filter(|request| request.user == "admin" && request.resource != "pods");
        by_users.filter(|request| request.is_write()).count()
    };
    let before = writes();
    let plan = sites
        .destination
        .done(&format!("perform failover -m {SCHEDULE} --dry-run"));
    for object in ["blue/web", "blue/db", "blue/vm", "site-a"] {
        assert!(plan.contains(object), "{object} in {plan}");
    }
    assert_eq!(writes(), before);
    sites.until_home();
}

fn a_live_source_hands_over_its_last_changes(sites: &Sites) {
    let (source, destination) = (&sites.source, &sites.destination);
    source.patch("ConfigMap", "settings", &json!({"data": {"color": "navy"}}));
    let status = sites.fail_over();
    sites.until_running_at(Node::B1);
    assert_eq!(status["progress"]["withoutSource"], false);
    assert_eq!(
        status["summary"]["failoverSummary"][0]["status"],
        "Successful"
    );
    assert_eq!(
        destination.get("ConfigMap", "settings")["data"]["color"],
        "navy"
    );
    assert_eq!(
        source.get("MigrationSchedule", SCHEDULE)["spec"]["suspend"],
        true
    );
    assert_eq!(
        destination.get("MigrationSchedule", SCHEDULE)["status"]["applicationActivated"],
        true
    );
    let table = destination.done("get failover");
    assert!(
        table.contains("Completed   Successful   Scaled up Apps in : 1/1 namespaces"),
        "{table}"
    );
    volumes_outlive_their_claims(sites);
}

fn changes_at_the_destination_come_back(sites: &Sites) {
    let (source, destination) = (&sites.source, &sites.destination);
    let address = source.get("Service", "web")["spec"]["clusterIP"].take();
    destination.patch("ConfigMap", "settings", &json!({"data": {"color": "teal"}}));
    destination.patch("Deployment", "web", &json!({"spec": {"replicas": 3}}));
    destination.cluster.apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: newer, namespace: blue}, data: {a: b}}").unwrap();
    let said = destination.done(&format!("perform failback -m {SCHEDULE} --wait"));
    assert!(
        said.contains("The failback completed successfully"),
        "{said}"
    );
    sites.until_home();
    assert_eq!(source.get("ConfigMap", "settings")["data"]["color"], "teal");
    assert_eq!(source.get("ConfigMap", "newer")["data"]["a"], "b");
    assert_eq!(source.get("Deployment", "web")["spec"]["replicas"], 3);
    assert_eq!(source.get("Service", "web")["spec"]["clusterIP"], address);
    volumes_outlive_their_claims(sites);
}

fn a_dead_source_is_fenced_and_stops_its_pods_when_it_returns(sites: &mut Sites) {
    sites.source.crash();
    // A shared attachment keeps the destination's pod from its volume, until the operator ends it.
    let source = sites.storage.access(Node::A1);
    until(|| {
        (source.ask("unpublish", "disk") && source.share("disk"))
            .then_some(())
            .ok_or("the disk is not shared".to_owned())
    });
    sites.storage.kill(Node::A1);
    sites.destination.restart_operator(&HASTY);
    went_without_source(&sites.fail_over());
    sites.until_running_at(Node::B1);
    assert_eq!(
        sites.destination.get("Deployment", "web")["spec"]["replicas"],
        3
    );

    sites.destination.restart_operator(&PATIENT);
    sites.storage.restart(Node::A1);
    sites.source.cluster.resume();
    sites.source.start_kubelet(sites.judge(), &sites.ledger);
    the_source_tries_in_vain(sites);
    sites.source.restart_operator(&[]);
    the_source_stops_by_itself(sites);
    sites.fail_back();
    assert_eq!(sites.source.get("Deployment", "web")["spec"]["replicas"], 3);
}

#[test]
fn a_source_that_is_cut_off_is_fenced_while_it_keeps_writing() {
    let mut sites = Sites::start(Storage::with_links());
    sites.destination.restart_operator(&HASTY);

    // Only the Kubernetes clusters have lost each other: the source's writes succeed until the fence.
    sites.line.set_cut(true);
    sites.until_written_at(Node::A1);
    went_without_source(&sites.fail_over());
    the_source_tries_in_vain(&sites);
    sites.destination.restart_operator(&PATIENT);
    sites.line.set_cut(false);
    the_source_stops_by_itself(&sites);
    sites.fail_back();

    // The whole site is cut off.
    sites.destination.restart_operator(&HASTY);
    sites.line.set_cut(true);
    sites.storage.set_source_links(Condition::CUT);
    went_without_source(&sites.fail_over());
    the_source_tries_in_vain(&sites);
    sites.destination.restart_operator(&PATIENT);
    sites.storage.set_source_links(Condition::GOOD);
    the_source_tries_in_vain(&sites);
    sites.line.set_cut(false);
    // It is asked for at once, whether or not the source has stopped its pods.
    sites.fail_back();
    sites.finish();
}

fn went_without_source(status: &Value) {
    assert_eq!(status["progress"]["withoutSource"], true, "{status:#}");
    assert_ne!(status["progress"]["fence"].as_str().unwrap(), "");
}

fn the_source_tries_in_vain(sites: &Sites) {
    let refusals = || sites.ledger.lock().refusals[Node::A1.index()];
    let before = refusals();
    until(|| {
        (refusals() > before)
            .then_some(())
            .ok_or("the source's pods do not try to write".to_owned())
    });
    sites.until_written_at(Node::B1);
}

fn the_source_stops_by_itself(sites: &Sites) {
    sites.until_running_at(Node::B1);
    sites
        .source
        .until("MigrationSchedule", SCHEDULE, "/spec/suspend", true);
    sites
        .source
        .until_event("Warning Suspended MigrationSchedule: Suspending migration schedule since ");
    volumes_outlive_their_claims(sites);
}

/// Cleaning up one cluster must not delete the volume that the other one uses.
fn volumes_outlive_their_claims(sites: &Sites) {
    for site in [&sites.source, &sites.destination] {
        for volume in ["pv-data", "pv-disk"] {
            assert_eq!(
                site.get("PersistentVolume", volume)["spec"]["persistentVolumeReclaimPolicy"],
                "Retain"
            );
        }
    }
}
