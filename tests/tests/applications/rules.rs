//! A migration's rules, with the operator's real rights: the application is always resumed, and no failover waits for them.

use crate::applications::sites::{PAIR, PATIENT, SCHEDULE, Sites, Storage, next_second, until};
use serde_json::json;
use std::fs;
use std::path::Path;

/// The `preExecRule` waits while the file `hang` exists, and fails if the file `fail` does.
pub fn create_rules(sites: &Sites, folder: &Path) {
    let pre = "echo pre >>log; while [ -e hang ]; do sleep 0.1; done; ! cat fail 2>/dev/null";
    for (name, command) in [("pre", pre), ("post", "echo post >>log")] {
        let value = format!("cd {}; {command}", folder.display());
        let rule = json!({
            "apiVersion": "stork.libopenstorage.org/v1alpha1", "kind": "Rule",
            "metadata": {"name": name, "namespace": "blue"},
            "rules": [{"actions": [{"type": "command", "value": value, "runInSinglePod": true}]}],
        });
        sites.source.cluster.apply_object(&rule).unwrap();
    }
}

#[test]
fn the_post_rule_follows_every_pre_rule_and_a_failover_waits_for_neither() {
    let mut sites = Sites::start(Storage::on_loopback());
    let folder = tempfile::tempdir().unwrap();
    let [log, hang, fail] = ["log", "hang", "fail"].map(|name| folder.path().join(name));
    create_rules(&sites, folder.path());
    let until_logged = |wanted: &str| {
        until(|| {
            let found = fs::read_to_string(&log)
                .unwrap_or_default()
                .replace('\n', " ");
            (found.trim() == wanted).then_some(()).ok_or(found)
        });
        fs::remove_file(&log).unwrap();
    };
    let create = |name: &str| {
        format!(
            "create migrations {name} -c {PAIR} --namespaces blue -a=false --preExecRule pre --postExecRule post"
        )
    };

    sites.source.done(&create("plain --wait"));
    until_logged("pre post");
    assert_eq!(
        sites.destination.get("Rule", "pre")["rules"],
        sites.source.get("Rule", "pre")["rules"]
    );

    fs::write(&fail, "disk full").unwrap();
    sites.source.done(&create("failing"));
    let reason = "preExecRule pre, rules[0].actions[0] in pod blue/db-0: exit code 1: disk full";
    sites
        .source
        .until("Migration", "failing", "/status/reason", reason);
    until_logged("pre post");
    fs::remove_file(fail).unwrap();

    fs::write(&hang, "").unwrap();
    sites.source.done(&create("deleted"));
    until_logged("pre");
    sites.source.done("delete migrations deleted");
    fs::remove_file(&hang).unwrap();
    until_logged("post");

    fs::write(&hang, "").unwrap();
    sites.source.done(&create("killed"));
    until_logged("pre");
    sites.source.restart_operator(&PATIENT);
    until_logged("post pre");
    fs::remove_file(&hang).unwrap();
    sites
        .source
        .until("Migration", "killed", "/status/status", "Successful");
    until_logged("post");

    fs::write(&hang, "").unwrap();
    let rules = json!({"preExecRule": "pre", "postExecRule": "post"});
    sites.source.patch(
        "MigrationSchedule",
        SCHEDULE,
        &json!({"spec": {"template": {"spec": rules}}}),
    );
    next_second();
    let forget = json!({"items": null});
    sites
        .source
        .cluster
        .patch_status("MigrationSchedule", "blue", SCHEDULE, &forget)
        .unwrap();
    until_logged("pre");
    let status = sites.fail_over();
    assert_ne!(status["progress"]["withoutSource"], true, "{status:#}");
    fs::remove_file(&hang).unwrap();
    sites
        .source
        .until_event("Warning Failed Migration: the schedule was suspended during this migration");
    sites.fail_back();
    sites.finish();
}
