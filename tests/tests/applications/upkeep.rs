//! What the operators do between failovers: they check pairs, run schedules, and show and change cluster domains.

use crate::applications::sites::{
    PAIR, SCHEDULE, SYSTEM, Site, Sites, Storage, next_second, until,
};
use isthmus_api::DomainState;
use serde_json::{Value, json};

#[test]
fn pairs_schedules_and_domains_are_kept_up() {
    let sites = Sites::start(Storage::on_loopback());
    a_pair_is_checked_again_and_again(&sites);
    a_schedule_keeps_its_newest_runs_and_its_last_success(&sites);
    domains_are_shown_and_changed(&sites);
    sites.finish();
}

fn a_pair_is_checked_again_and_again(sites: &Sites) {
    let (source, destination) = (&sites.source, &sites.destination.cluster);
    let until_state =
        |state: &str| source.until("ClusterPair", PAIR, "/status/schedulerStatus", state);
    source.until_event("Normal NotProvided ClusterPair: Skipping storage pairing since no storage options provided");
    source.until_event("Normal Ready ClusterPair: Scheduler successfully paired");
    destination.stop();
    until_state("Error");
    source.until_event("Warning Error ClusterPair: the Kubernetes API does not answer");
    destination.resume();
    assert_eq!(until_state("Ready")["status"].get("reason"), None);

    let revoked = destination.fail(401, |request| request.user.ends_with(":isthmus-pair"));
    source.until(
        "ClusterPair",
        PAIR,
        "/status/reason",
        "the other cluster refuses the credentials; generate the pair again there",
    );
    drop(revoked);
    until_state("Ready");

    let to_itself = source.done(&format!(
        "generate clusterpair itself --service-account {SYSTEM}/isthmus-pair"
    ));
    source.cluster.apply(&to_itself).unwrap();
    source.until(
        "ClusterPair",
        "itself",
        "/status/schedulerStatus",
        "Degraded",
    );
    source.patch(
        "ClusterPair",
        "itself",
        &json!({"spec": {"options": {"token": "t"}}}),
    );
    source.until("ClusterPair", "itself", "/status/storageStatus", "Error");
    source
        .cluster
        .delete("ClusterPair", "blue", "itself")
        .unwrap();
}

fn a_schedule_keeps_its_newest_runs_and_its_last_success(sites: &Sites) {
    let (source, destination) = (&sites.source, &sites.destination);
    let first = runs(source)[0]["name"].as_str().unwrap().to_owned();
    assert!(
        first.starts_with(&format!("{SCHEDULE}-interval-")),
        "{first}"
    );
    source.until_event(&format!(
        "Normal Successful MigrationSchedule: Scheduled migration ({first}) completed successfully"
    ));
    source.until_event("Normal Successful Migration: Migration completed successfully");

    source.cluster.delete("Secret", "blue", "password").unwrap();
    let second = run_now(source, "Successful");
    assert_eq!(
        destination.get("Secret", "password"),
        Value::Null,
        "what was deleted is purged"
    );

    source.patch("ConfigMap", "settings", &json!({"data": {"color": "navy"}}));
    let refused = destination.cluster.fail(403, |request| {
        request.is_write() && request.resource == "configmaps"
    });
    let [third, fourth] = [(); 2].map(|()| run_now(source, "PartialSuccess"));
    source.until_event(&format!("Warning PartialSuccess MigrationSchedule: Scheduled migration ({third}) status PartialSuccess"));
    until_kept(source, &[&second, &third, &fourth]);
    drop(refused);
    let fifth = run_now(source, "Successful");
    until_kept(source, &[&fourth, &fifth]);
    assert_eq!(
        destination.get("ConfigMap", "settings")["data"]["color"],
        "navy"
    );
}

fn runs(source: &Site) -> Vec<Value> {
    let schedule = source.get("MigrationSchedule", SCHEDULE);
    schedule["status"]["items"]["Interval"]
        .as_array()
        .unwrap()
        .clone()
}

/// Makes the last run look old, and waits for the end of the next one. Its name.
#[track_caller]
fn run_now(source: &Site, outcome: &str) -> String {
    next_second();
    let mut earlier = runs(source);
    let last = earlier.last_mut().unwrap();
    last["creationTimestamp"] = json!("2020-01-01T00:00:00Z");
    let last = last["name"].clone();
    let status = json!({"items": {"Interval": earlier}});
    source
        .cluster
        .patch_status("MigrationSchedule", "blue", SCHEDULE, &status)
        .unwrap();
    let run = until(|| match runs(source).pop().unwrap() {
        run if run["name"] != last && run["finishTimestamp"].is_string() => Ok(run),
        run => Err(format!("no new run has ended: {run}")),
    });
    assert_eq!(run["status"], outcome);
    run["name"].as_str().unwrap().to_owned()
}

#[track_caller]
fn until_kept(source: &Site, wanted: &[&str]) {
    until(|| {
        let migrations = source.cluster.list("Migration", "blue").unwrap();
        let kept: Vec<Value> = migrations
            .iter()
            .map(|it| it["metadata"]["name"].clone())
            .collect();
        let listed: Vec<Value> = runs(source).iter().map(|run| run["name"].clone()).collect();
        (kept == wanted && listed == wanted)
            .then_some(())
            .ok_or(format!("{kept:?} and {listed:?}, not {wanted:?}"))
    });
}

fn domains_are_shown_and_changed(sites: &Sites) {
    let (source, destination) = (&sites.source, &sites.destination);
    let reports = source.cluster.list("ClusterDomainsStatus", "").unwrap();
    let [report] = reports.as_slice() else {
        panic!("{reports:#?}");
    };
    let name = report["metadata"]["name"].as_str().unwrap();
    for site in [source, destination] {
        site.until(
            "ClusterDomainsStatus",
            name,
            "/status/localDomain",
            site.access.node.domain(),
        );
        site.until(
            "ClusterDomainsStatus",
            name,
            "/status/active",
            "site-a (InSync), site-b (InSync)",
        );
    }
    let update = |name: &str, domain: &str, is_active: bool, outcome: &str| {
        destination
            .cluster
            .create(&json!({
                "apiVersion": "stork.libopenstorage.org/v1alpha1",
                "kind": "ClusterDomainUpdate",
                "metadata": {"name": name},
                "spec": {"clusterdomain": domain, "active": is_active},
            }))
            .unwrap();
        destination.until("ClusterDomainUpdate", name, "/status/status", outcome)["status"].take()
    };
    assert_eq!(
        update("unknown", "site-x", false, "Failed")["reason"],
        "provided cluster domain site-x not found"
    );

    update("off", "site-a", false, "Successful");
    assert_eq!(sites.source_state(), DomainState::Inactive);
    destination.until(
        "ClusterDomainsStatus",
        name,
        "/status/clusterDomainInfos/0/state",
        "Inactive",
    );
    source.until_event("Warning Suspended MigrationSchedule: Suspending migration schedule since local clusterdomain is inactive");
    update("last", "site-b", false, "Failed");

    update("on", "site-a", true, "Successful");
    assert_eq!(sites.source_state(), DomainState::Active);
    destination.until("ClusterDomainsStatus", name, "/status/inactive", "");
}
