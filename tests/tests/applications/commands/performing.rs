//! `perform failover` and `perform failback`.

use super::Site;
use serde_json::{Value, json};

fn only_action(site: &Site, namespace: &str) -> (String, Value) {
    let mut actions = site.kubernetes.list("Action", namespace).unwrap();
    assert_eq!(actions.len(), 1, "{actions:?}");
    let name = actions[0]["metadata"]["name"].as_str().unwrap().to_owned();
    (name, actions[0]["spec"].take())
}

#[test]
fn an_action_is_created_only_for_a_static_copy_and_its_namespaces() {
    let site = Site::start();
    site.put_static_copy("kube-system/all", &["blue", "green"]);
    site.put(
        "MigrationSchedule",
        "kube-system/own",
        json!({"spec": {"template": {"spec": {"namespaces": ["blue"]}}}}),
    );
    for (flags, text) in [
        (
            "",
            "reference MigrationSchedule name needs to be provided for failover",
        ),
        (
            "-m x",
            "unable to find the reference MigrationSchedule x in the kube-system namespace",
        ),
        (
            "-m own",
            "ensure that `domain-ctl perform failover` is run in the cluster you want to failover to",
        ),
        (
            "-m all --include-namespaces blue --exclude-namespaces green",
            "can provide only one of --include-namespaces or --exclude-namespaces values at once",
        ),
        (
            "-m all --include-namespaces blue,red,pink",
            "provided namespaces [red pink] are not a subset of the namespaces being migrated by the given MigrationSchedule",
        ),
        (
            "-m all --exclude-namespaces blue,green",
            "no namespace of MigrationSchedule kube-system/all is left for the failover",
        ),
    ] {
        site.refuses(
            &format!("perform failover -n kube-system {flags}"),
            &format!("error: {text}"),
        );
    }
    let said = site.out("perform failover -m all -n kube-system --exclude-namespaces green --skip-source-operations");
    let (name, spec) = only_action(&site, "kube-system");
    assert_eq!(
        name.replace(|it: char| it.is_ascii_digit(), "0"),
        "failover-all-0000-00-00-000000"
    );
    assert_eq!(
        said,
        format!(
            "Started failover for MigrationSchedule kube-system/all\n\
             To check failover status use the command : `domain-ctl get failover {name} -n kube-system`\n"
        )
    );
    assert_eq!(
        spec["actionParameter"]["failoverParameter"],
        json!({"failoverNamespaces": ["blue"], "migrationScheduleReference": "all", "skipSourceOperations": true})
    );
    site.refuses(
        "perform failback -m all -n kube-system",
        &format!(
            "error: failover {name} of this schedule has not ended: follow it with `domain-ctl get failover {name} -n kube-system --watch`"
        ),
    );
    site.kubernetes
        .delete("Action", "kube-system", &name)
        .unwrap();
    assert!(
        site.out("perform failback -m own -n kube-system")
            .starts_with("Started failback for MigrationSchedule kube-system/own\n")
    );
    let (_, spec) = only_action(&site, "kube-system");
    assert_eq!(spec["actionType"], "failback");
    assert_eq!(
        spec["actionParameter"]["failbackParameter"],
        json!({"failbackNamespaces": [], "migrationScheduleReference": "own"})
    );
}

#[test]
fn waiting_shows_each_stage_and_ends_as_the_action_does() {
    let site = Site::start();
    site.put_static_copy("blue/often", &["blue"]);
    let perform = "perform failover -m often -n blue --wait";
    for outcome in ["Successful", "Failed", "deleted"] {
        let mut running = site.spawn(perform);
        while !running.line().ends_with("s   Validations") {}
        let (name, _) = only_action(&site, "blue");
        let set = |status: Value| {
            site.kubernetes
                .patch_status("Action", "blue", &name, &status)
                .unwrap()
        };
        for reason in ["2 pods", "1 pod"] {
            set(json!({"stage": "WaitAfterScaleDown", "status": "In-Progress", "reason": reason}));
            let line = running.line();
            assert!(
                line.ends_with(&format!(
                    "s   Waiting for Apps to Scale Down (on source): {reason}"
                )),
                "{line}"
            );
        }
        if outcome != "deleted" {
            set(
                json!({"stage": "Final", "status": outcome, "reason": "why", "progress": {"fence": "its lease is over"}}),
            );
        }
        site.kubernetes.delete("Action", "blue", &name).unwrap();
        let ended = running.end();
        let (code, text, part) = match outcome {
            "Successful" => (
                0,
                &ended.out,
                "Completed\nFence: its lease is over\nwhy\nThe failover completed successfully in ",
            ),
            "Failed" => (1, &ended.err, "s: why\n"),
            _ => (1, &ended.err, "was deleted before it ended"),
        };
        assert!(ended.code == code && text.contains(part), "{ended:?}");
    }
    let ended = site.run(&format!("{perform} --timeout 1s"));
    assert!(
        ended.code == 1 && ended.err.contains("Timed out performing task"),
        "{ended:?}"
    );
}
