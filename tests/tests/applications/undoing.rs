//! An action that fails leaves the application running where it was.

use crate::applications::sites::{PATIENT, SCHEDULE, SHELL, Site, Sites, Storage, until};
use isthmus_api::{DomainState, SyncStatus};
use serde_json::{Value, json};
use test_kubernetes::Request;
use tests::Node;

/// Only for a pod that is known to stay.
const HASTY: [&str; 2] = ["--stop-timeout", "3"];

#[test]
fn a_failover_that_fails_is_undone() {
    let mut sites = Sites::start(Storage::on_loopback());
    let status = with_a_pod_that_stays(&mut sites, "failover");
    assert_eq!(
        status["summary"]["failoverSummary"][0]["status"],
        "RollbackSuccessful"
    );
    assert_eq!(status["progress"]["deactivated"], false);
    sites.until_home();
    let table = sites.destination.done("get failover");
    assert!(
        table.contains("Failed   Rolled back Apps in : 1/1 namespaces ; "),
        "{table}"
    );

    let status = with_a_refused_start(&sites, "failover", &sites.destination);
    assert_eq!(status["progress"]["deactivated"], true);
    sites.until_home();

    deleting_an_action_turns_it_round(&sites);
    a_destination_that_is_behind_refuses_before_anything_changes(&mut sites);
    sites.finish();
}

#[test]
fn a_failback_that_fails_is_undone_but_not_for_its_hook() {
    let mut sites = Sites::start(Storage::on_loopback());
    sites.destination.done(&format!(
        "perform failover -m {SCHEDULE} --skip-source-operations --wait"
    ));
    sites.until_running_at(Node::B1);
    sites.ledger.lock().is_undoing_failback = true;
    let status = with_a_pod_that_stays(&mut sites, "failback");
    assert_eq!(
        status["summary"]["failbackSummary"][0]["status"],
        "RollbackSuccessful"
    );
    sites.until_running_at(Node::B1);

    with_a_refused_start(&sites, "failback", &sites.source);
    sites.until_running_at(Node::B1);
    assert_eq!(
        sites.source.get("MigrationSchedule", SCHEDULE)["spec"]["suspend"],
        true
    );

    let hook = json!({"spec": {"postFailover": {"command": [SHELL, "-c", "exit 3"]}}});
    sites.source.patch("MigrationSchedule", SCHEDULE, &hook);
    // A failback may also be asked for at the source.
    sites
        .source
        .done(&format!("perform failback -m {SCHEDULE} --wait"));
    sites.source.until_event("Warning Successful Action: Completed: the applications have started, but the postFailover hook failed");
    sites.until_home();
    sites.finish();
}

fn with_a_pod_that_stays(sites: &mut Sites, verb: &str) -> Value {
    sites.source.restart_operator(&HASTY);
    sites.ledger.lock().stuck.insert("db-0".to_owned());
    let status = sites.end(&sites.begin(verb), "Failed");
    has_reason(&status, "pod blue/db-0 has not ended");
    sites
        .destination
        .until_event("Warning Failed Action: Completed: gave up after 3s");
    sites.ledger.lock().stuck.clear();
    sites.source.restart_operator(&PATIENT);
    status
}

/// The machine may not start at `site`. The database has started by then, and what it wrote must not be lost.
fn with_a_refused_start(sites: &Sites, verb: &str, site: &Site) -> Value {
    let starts_machine =
        |request: &Request| request.is_write() && request.body["spec"]["runStrategy"] == "Always";
    let held = site.cluster.hang(starts_machine);
    let _refused = site.cluster.fail(403, starts_machine);
    let action = sites.begin(verb);
    sites.until_written(site.access.node, "data");
    drop(held);
    let status = sites.end(&action, "Failed");
    has_reason(
        &status,
        "virtualmachine blue/vm: the test refuses this request",
    );
    status
}

fn deleting_an_action_turns_it_round(sites: &Sites) {
    sites.ledger.lock().stuck.insert("db-0".to_owned());
    let action = sites.begin("failover");
    sites
        .destination
        .until("Action", &action, "/status/stage", "WaitAfterScaleDown");
    sites
        .destination
        .cluster
        .delete("Action", "blue", &action)
        .unwrap();
    sites
        .destination
        .until("Action", &action, "/metadata", Value::Null);
    sites.ledger.lock().stuck.clear();
    sites.until_home();
}

fn a_destination_that_is_behind_refuses_before_anything_changes(sites: &mut Sites) {
    sites.storage.kill(Node::B1);
    until(|| {
        let domains = sites.source.access.domains().ok_or("no majority")?.domains;
        let is_behind = domains
            .iter()
            .any(|domain| domain.sync_status == Some(SyncStatus::NotInSync));
        is_behind.then_some(()).ok_or(format!("{domains:#?}"))
    });
    let workloads =
        || [&sites.source, &sites.destination].map(|site| site.get("StatefulSet", "db"));
    let before = workloads();
    let status = sites.end(&sites.begin("failover"), "Failed");
    has_reason(
        &status,
        "`domain-ctl deactivate clusterdomain site-a` would be refused",
    );
    assert_eq!(workloads(), before);
    assert_eq!(sites.source_state(), DomainState::Active);
    sites.storage.restart(Node::B1);
    sites.until_home();
}

#[track_caller]
fn has_reason(status: &Value, words: &str) {
    assert!(
        status["reason"].as_str().unwrap().contains(words),
        "{status:#}"
    );
}
