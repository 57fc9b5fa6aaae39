//! Wrong guesses, and the requests of commands that save their user a step.

use crate::stand_in::{StandIn, observed, run, stand_in};
use serde_json::{Value, json};

fn words(line: &str) -> Vec<&str> {
    line.split(' ').collect()
}

/// The bodies of the requests that change something.
fn posted(api: &StandIn) -> Vec<Value> {
    let seen = api.seen.lock().unwrap();
    let posts = seen.iter().filter(|it| it.0.starts_with("POST"));
    posts
        .map(|it| serde_json::from_str(&it.2).unwrap())
        .collect()
}

#[test]
fn a_wrong_guess_is_answered_with_the_right_command() {
    let api = stand_in(&[]);
    for (line, tip) in [
        ("failover site-a", "deactivate site SITE"),
        ("drill site site-b", "drill SITE"),
        ("drill repository offsite", "--repository NAME"),
        ("attach volume db", "isthmusd attach NAME"),
        ("create backup db", "backup volume NAME"),
        ("-o json delete token oncall", "revoke NAME"),
        ("rename volume a b", "--as NEW"),
        ("resize volume db", "expand volume NAME"),
        ("apply -f all.yaml", "kubectl apply"),
        ("check volume db", "scrub volume NAME"),
        (
            "restore volume db --repository r --as-of yesterday",
            "1d (ago)",
        ),
    ] {
        let output = run(&api.address, &words(line));
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(said.contains(tip), "{line}: {said}");
        assert_eq!(output.status.code(), Some(2), "{line}");
    }
    let output = run(&api.address, &["get", "attach"]);
    assert!(!String::from_utf8_lossy(&output.stderr).contains("isthmusd"));
    assert!(api.seen.lock().unwrap().is_empty());
}

#[test]
fn a_misspelled_label_creates_no_volume() {
    let api = stand_in(&[]);
    for label in ["app", "=shop", "app=a b", "app!=shop", "app==shop", "app=é"] {
        let output = run(
            &api.address,
            &["create", "volume", "db", "--size", "1MiB", "--label", label],
        );
        assert_eq!(output.status.code(), Some(2), "{label}");
    }
    assert!(api.seen.lock().unwrap().is_empty());
}

fn schedule(is_confirmed: bool) -> Value {
    json!({
        "name": "s", "created_ms": 1, "suspended": false, "matched": ["db"], "next": null, "snapshots": 0,
        "succeeded": 0, "failed": 0, "missed": 0, "runs": [], "observed": observed(is_confirmed),
        "plan": {
            "action": "backup", "repository": "offsite", "every_seconds": null, "cron": "@daily", "time_zone": "Europe/Berlin",
            "volumes": ["db"], "selector": null, "bytes_per_second_max": 1_000_000,
            "keep": {"last": 3, "hourly": 0, "daily": 7, "weekly": 0, "monthly": 0},
        },
    })
}

#[test]
fn set_schedule_changes_only_the_given_settings_of_a_confirmed_plan() {
    let set = |flags: &str, is_confirmed| {
        let api = stand_in(&[
            ("GET /v1/schedules/s", 200, schedule(is_confirmed)),
            ("POST /v1/schedules/s/replace", 200, schedule(true)),
        ]);
        let output = run(&api.address, &words(&format!("set schedule s {flags}")));
        let plan = posted(&api).pop().map(|it| it["plan"].clone());
        assert_eq!(output.status.success(), plan.is_some(), "{output:?}");
        plan
    };
    let mut plan = schedule(true)["plan"].clone();
    plan["keep"]["last"] = json!(0);
    plan["keep"]["weekly"] = json!(4);
    assert_eq!(set("--keep 0 --keep-weekly 4", true), Some(plan));

    let mut plan = schedule(true)["plan"].clone();
    (plan["every_seconds"], plan["cron"]) = (json!(3600), json!(null));
    (plan["selector"], plan["volumes"]) = (json!("app=shop"), json!([]));
    assert_eq!(set("--every 1h -l app=shop", true), Some(plan));

    assert_eq!(set("--keep 0 --keep-daily 0", true), None);
    assert_eq!(set("--keep 9", false), None);
}

#[test]
fn a_backup_or_a_restore_never_guesses_among_repositories() {
    let repository =
        |name| json!({"name": name, "url": "", "id": "", "created_ms": 0, "volumes": 0});
    let list = json!({"items": [repository("one"), repository("two")], "observed": observed(true)});
    let api = stand_in(&[("GET /v1/repositories", 200, list)]);
    for (line, tip) in [
        ("backup volume db", "one of one, two"),
        ("restore volume db --backup latest", "one of one, two"),
        ("restore volumes --all", "--repository <NAME>|--backup"),
    ] {
        let output = run(&api.address, &words(line));
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(said.contains(tip) && !said.contains("--snapshot"), "{said}");
    }
    assert_eq!(posted(&api), Vec::<Value>::new());
}
