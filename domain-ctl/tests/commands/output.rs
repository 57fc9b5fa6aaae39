//! What `domain-ctl` prints and how it exits, over a stand-in for the admin API that answers with fixed texts.

use crate::stand_in::{expect, observed, run, stand_in};
use serde_json::{Value, json};
use std::io::Read;
use std::net::TcpListener;

fn domain(name: &str, role: &str, state: &str, sync: Value) -> Value {
    json!({"name": name, "role": role, "state": state, "since_ms": 1_795_341_840_000_u64, "sync_status": sync,
           "nodes": [format!("{name}-1")], "reason": "", "next": ""})
}

fn status(confirmed: bool) -> Value {
    json!({"name": "px", "local_domain": "zone1", "created_ms": 1_795_341_840_000_u64, "observed": observed(confirmed),
           "domains": [domain("zone1", "data", "Active", json!("SyncInProgress")), domain("zone2", "data", "Active", json!("InSync")),
                       domain("zone3", "data", "Inactive", json!("NotInSync")), domain("w", "witness", "Active", Value::Null)]})
}

fn updates(states: &[(&str, &str)]) -> Value {
    let items: Vec<Value> = states
        .iter()
        .map(|(status, reason)| {
            json!({"name": "zone2-deactivate-7", "cluster_domain": "zone2", "action": "Deactivate", "status": status,
                   "reason": reason, "detail": "", "created_ms": 1_795_341_840_000_u64})
        })
        .collect();
    json!({"items": items, "observed": observed(true)})
}

const DOMAINS: &str = "GET /v1/clusterdomains";
const UPDATES: &str = "GET /v1/clusterdomainupdates";
const DEACTIVATE: &str = "POST /v1/clusterdomains/zone2/deactivate";

fn begun() -> Value {
    json!({"cluster_domain": "zone2", "update": "zone2-deactivate-7", "plan": [], "refusal": ""})
}

#[test]
fn clusterdomainsstatus_has_storkctls_columns() {
    let api = stand_in(&[(DOMAINS, 200, status(true))]);
    let table = "NAME   LOCAL-DOMAIN   ACTIVE                                   INACTIVE            CREATED\n\
                 px     zone1          zone1 (SyncInProgress), zone2 (InSync)   zone3 (NotInSync)   22 Nov 26 10:04 UTC\n";
    for alias in ["clusterdomainsstatus", "cds"] {
        expect(&run(&api.address, &["get", alias]), 0, table, "");
    }
    expect(
        &run(&api.address, &["get", "cds", "other"]),
        1,
        "",
        "Error from server (NotFound): clusterdomainsstatuses.stork.libopenstorage.org \"other\" not found\n",
    );
}

#[test]
fn the_witness_is_among_the_cluster_domains() {
    let api = stand_in(&[(DOMAINS, 200, status(true))]);
    let output = run(&api.address, &["get", "cd", "w"]);
    expect(
        &output,
        0,
        "NAME   ROLE      STATE    SYNC   NODES   SINCE\nw      witness   Active   -      w-1     2026-11-22 10:04:00 UTC\n",
        "",
    );
}

#[test]
fn clusterdomainupdate_has_storkctls_columns_and_texts() {
    let api = stand_in(&[(UPDATES, 200, updates(&[("Successful", "")]))]);
    let table = "NAME                 CLUSTER-DOMAIN   ACTION       STATUS       CREATED\n\
                 zone2-deactivate-7   zone2            Deactivate   Successful   22 Nov 26 10:04 UTC\n";
    expect(
        &run(&api.address, &["get", "clusterdomainupdate"]),
        0,
        table,
        "",
    );
    expect(
        &run(&api.address, &["get", "cdu", "zone2-deactivate-7"]),
        0,
        table,
        "",
    );
    let empty = stand_in(&[(UPDATES, 200, updates(&[]))]);
    expect(
        &run(&empty.address, &["get", "cdu"]),
        0,
        "No resources found.\n",
        "",
    );
}

#[test]
fn json_and_yaml_hold_the_same() {
    let api = stand_in(&[(UPDATES, 200, updates(&[("Failed", "it said: no")]))]);
    let json: Value =
        serde_json::from_slice(&run(&api.address, &["get", "cdu", "-o", "json"]).stdout).unwrap();
    assert_eq!(json, updates(&[("Failed", "it said: no")]));
    let yaml = String::from_utf8(run(&api.address, &["get", "cdu", "-o", "yaml"]).stdout).unwrap();
    for line in [
        "items:",
        "cluster_domain: zone2",
        "status: Failed",
        "confirmed: true",
    ] {
        assert!(yaml.contains(line), "{yaml}");
    }
    assert!(
        yaml.contains("'it said: no'") || yaml.contains("\"it said: no\""),
        "a colon needs quotes: {yaml}"
    );
}

#[test]
fn a_deactivation_that_is_waited_for_ends_with_the_truth() {
    let started = "Cluster Domain deactivate operation started successfully for zone2\n";
    let api = stand_in(&[(DEACTIVATE, 202, begun())]);
    expect(
        &run(&api.address, &["deactivate", "clusterdomain", "zone2"]),
        0,
        started,
        "",
    );
    let progress = updates(&[("InProgress", "")]);
    let good = stand_in(&[
        (DEACTIVATE, 202, begun()),
        (UPDATES, 200, progress.clone()),
        (UPDATES, 200, updates(&[("Successful", "")])),
    ]);
    let text = format!(
        "{started}Deactivating....InProgress..Successful\nCluster Domain zone2 updated successfully\n\
         Cluster Domain zone2 deactivated successfully\n"
    );
    expect(
        &run(&good.address, &["deactivate", "cd", "zone2", "--wait"]),
        0,
        &text,
        "",
    );
    let bad = stand_in(&[
        (DEACTIVATE, 202, begun()),
        (UPDATES, 200, updates(&[("Failed", "given up")])),
    ]);
    let text = format!("{started}Deactivating....Failed\n");
    let failed = "Failed to update ClusterDomain, Reason : given up\n";
    expect(
        &run(&bad.address, &["deactivate", "domain", "zone2", "--wait"]),
        1,
        &text,
        failed,
    );
    let slow = stand_in(&[(DEACTIVATE, 202, begun()), (UPDATES, 200, progress)]);
    let output = run(
        &slow.address,
        &["deactivate", "cd", "zone2", "--wait", "--timeout", "1s"],
    );
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).contains("Timed out performing task"));
}

#[test]
fn all_inactive_domains_can_be_activated_at_once() {
    let answer =
        json!({"cluster_domain": "zone3", "update": "zone3-activate-9", "plan": [], "refusal": ""});
    let api = stand_in(&[
        (DOMAINS, 200, status(true)),
        ("POST /v1/clusterdomains/zone3/activate", 202, answer),
    ]);
    let text = "Cluster Domain activate operation started successfully for zone3\n";
    expect(
        &run(&api.address, &["activate", "clusterdomain", "--all"]),
        0,
        text,
        "",
    );
}

#[test]
fn refusals_and_wrong_usage_have_their_exit_codes() {
    let refusal =
        json!({"error": "provided cluster domain zone9 not found", "reason": "", "next": ""});
    let api = stand_in(&[("POST /v1/clusterdomains/zone9/activate", 404, refusal)]);
    expect(
        &run(&api.address, &["activate", "cd", "zone9"]),
        1,
        "",
        "error: provided cluster domain zone9 not found\n",
    );
    for verb in ["activate", "deactivate"] {
        let text = format!(
            "error: exactly one cluster domain name needs to be provided to the {verb} command\n"
        );
        expect(&run(&api.address, &[verb, "clusterdomain"]), 2, "", &text);
    }
    let output = run(&api.address, &["create", "volume", "x", "--size", "10GB"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&output.stderr).contains("use KiB, MiB, GiB or TiB"));
    assert_eq!(
        run("https://127.0.0.1:1", &["status"]).status.code(),
        Some(2)
    );
}

#[test]
fn a_dry_run_prints_the_plan_and_fails_where_it_would_be_refused() {
    let plan = json!({"cluster_domain": "zone2", "update": null, "plan": ["first", "second"], "refusal": "demo would be lost"});
    let api = stand_in(&[(DEACTIVATE, 200, plan)]);
    let text = "Deactivating cluster domain zone2 would do this (nothing was changed):\n  1. first\n  2. second\n";
    let output = run(&api.address, &["deactivate", "cd", "zone2", "--dry-run"]);
    expect(
        &output,
        1,
        text,
        "error: it would be refused now: demo would be lost\n",
    );
    assert!(api.seen.lock().unwrap()[0].2.contains("\"dry_run\":true"));
}

#[test]
fn a_change_says_who_asks_and_why() {
    let gone = json!({"name": "vm1"});
    let made = json!({"name": "vm1", "id": 1});
    let delete = "DELETE /v1/volumes/vm1?reason=no%20longer%20used";
    let api = stand_in(&[("POST /v1/volumes", 201, made), (delete, 200, gone)]);
    for line in [
        &[
            "create", "volume", "vm1", "--size", "1GiB", "--reason", "for anna",
        ][..],
        &["delete", "volume", "vm1", "--reason", "no longer used"],
    ] {
        let output = std::process::Command::new(env!("CARGO_BIN_EXE_domain-ctl"))
            .args(["--api", &api.address])
            .args(line)
            .env_remove("SUDO_USER")
            .env("USER", "anna (root)")
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    assert!(
        api.seen.lock().unwrap()[0]
            .2
            .contains("\"reason\":\"for anna\"")
    );
    let callers = api.callers.lock().unwrap();
    assert_eq!(callers.len(), 2);
    for caller in callers.iter() {
        assert!(caller.starts_with("anna__root_@"), "{caller}");
    }
}

#[test]
fn the_status_of_a_cluster_of_any_size_fits_on_one_screen() {
    let answers = std::fs::read_to_string("tests/transcripts/answers.json").unwrap();
    let mut answers: Value = serde_json::from_str(&answers).unwrap();
    let status = &mut answers["GET /v1/status"]["body"];
    let resync = json!({"volume": "demo", "node": "b1", "done_bytes": 1, "total_bytes": 4, "bytes_per_second": 1, "seconds_left": 3});
    status["resyncs"] = json!(vec![resync; 100]);
    for many in ["links", "volume_problems_shared", "bad_blocks"] {
        let one = status[many][0].clone();
        assert!(one.is_object(), "{many}");
        status[many] = json!(vec![one; 100]);
    }
    let names = ["vm1", "vm2", "vm3", "vm4", "vm5"];
    status["volume_problems_shared"][0]["names"] = json!(names);
    status["volume_problems_shared"][0]["volumes"] = json!(61);
    let api = stand_in(&[("GET /v1/status", 200, status.clone())]);
    let shown = String::from_utf8(run(&api.address, &["status"]).stdout).unwrap();
    assert!(shown.lines().count() <= 40, "{shown}");
    assert!(
        shown.contains("  61 volumes: vm1, vm2, vm3, vm4, vm5 and 56 more (Serving): "),
        "{shown}"
    );
    assert!(shown.contains("and 94 more resyncs"), "{shown}");
    let whole = run(&api.address, &["status", "-o", "json"]).stdout;
    let whole: Value = serde_json::from_slice(&whole).unwrap();
    assert_eq!(whole["resyncs"].as_array().unwrap().len(), 100);
}

#[test]
fn a_node_that_gives_no_verdict_is_judged_by_its_status() {
    let kvdb = json!({"leader": "a1", "voters": ["a1"], "voters_answering": ["a1"], "quorum_margin": 1, "next": ""});
    for (state, confirmed, code, beginning) in [
        ("Idle", true, 0, "OK\n"),
        ("Serving", false, 1, "WARNING: no majority"),
        ("Idle", false, 2, "DOWN: no majority"),
        ("Frozen", true, 2, "DOWN: 1 volume is frozen"),
    ] {
        let status = json!({"cluster": "prod", "site_loss": [], "domains": [], "kvdb": kvdb, "volumes": 1, "volumes_by_state": {state: 1},
            "volumes_in_sync": 1, "volume_problems": [], "resyncs": [], "nodes_silent": [], "observed": observed(confirmed)});
        let api = stand_in(&[("GET /v1/status", 200, status)]);
        let said = run(&api.address, &["status", "--check"]);
        assert_eq!(said.status.code(), Some(code), "{said:?}");
        assert!(said.stdout.starts_with(beginning.as_bytes()), "{said:?}");
    }
}

/// An address where nobody listens.
fn nobody() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    format!("http://{}", listener.local_addr().unwrap())
}

fn changes(api: &crate::stand_in::StandIn) -> Vec<(String, String, String)> {
    let mut seen = api.seen.lock().unwrap().clone();
    seen.retain(|(request, ..)| !request.starts_with("GET"));
    seen
}

/// Like the socket of a stopped process: the kernel takes requests, and nobody reads them.
fn stopped() -> (TcpListener, String) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}", listener.local_addr().unwrap());
    (listener, address)
}

#[test]
fn a_change_is_sent_once_and_not_to_a_stopped_node() {
    let (listener, address) = stopped();
    let made = [("POST /v1/volumes", 201, json!({"name": "demo", "id": 1}))];
    let (second, third) = (stand_in(&made), stand_in(&made));
    let api = format!("{address},{},{}", second.address, third.address);
    let output = run(&api, &["create", "volume", "demo", "--size", "1GiB"]);
    expect(&output, 0, "Volume demo created successfully\n", "");
    assert_eq!(changes(&second).len() + changes(&third).len(), 1);
    listener.set_nonblocking(true).unwrap();
    while let Ok((mut stream, _)) = listener.accept() {
        let mut request = String::new();
        stream.read_to_string(&mut request).unwrap();
        assert!(!request.starts_with("POST"), "{request}");
    }
}

#[test]
fn the_next_node_is_asked_while_the_first_is_waited_for_and_its_refusal_waits_its_turn() {
    let ((slow, first), (quick, second)) = (stopped(), stopped());
    std::thread::spawn(move || {
        for (listener, code, body) in [
            (quick, 404, json!({"error": "no"})),
            (slow, 200, status(true)),
        ] {
            let mut answers = vec![(DOMAINS.to_owned(), code, body.to_string())];
            crate::stand_in::answer(
                listener.accept().unwrap().0,
                &mut answers,
                &Default::default(),
            );
        }
    });
    let output = run(&format!("{first},{second}"), &["get", "cds"]);
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_namespace_is_accepted_anywhere_and_changes_nothing() {
    let api = stand_in(&[(DOMAINS, 200, status(true))]);
    let plain = run(&api.address, &["get", "cds"]);
    for line in [
        ["get", "cds", "-n", "kube-system"],
        ["--namespace", "portworx", "get", "cds"],
    ] {
        assert_eq!(run(&api.address, &line), plain);
    }
}

#[test]
fn a_change_is_tried_at_all_nodes_under_one_request_id() {
    let unable = json!({"error": "no quorum", "reason": "", "next": ""});
    let first = stand_in(&[("POST /v1/volumes", 503, unable)]);
    let second = stand_in(&[("POST /v1/volumes", 201, json!({"name": "demo", "id": 1}))]);
    let api = format!("{},{},{}", nobody(), first.address, second.address);
    let output = run(&api, &["create", "volume", "demo", "--size", "10GiB"]);
    expect(&output, 0, "Volume demo created successfully\n", "");
    let (first, second) = (changes(&first), changes(&second));
    assert_eq!(first.len(), 1);
    assert_eq!(first[0].1, second[0].1, "the same request id");
    assert!(!first[0].1.is_empty());
    assert!(second[0].2.contains(&format!("\"bytes\":{}", 10_u64 << 30)));
}

#[test]
fn a_confirmed_answer_is_preferred_and_an_unconfirmed_one_is_marked() {
    let cut_off = stand_in(&[(DOMAINS, 200, status(false))]);
    let good = stand_in(&[(DOMAINS, 200, status(true))]);
    let output = run(
        &format!("{},{}", cut_off.address, good.address),
        &["get", "cds"],
    );
    assert_eq!((output.status.code(), output.stderr.len()), (Some(0), 0));
    let output = run(&cut_off.address, &["get", "cds"]);
    assert_eq!(output.status.code(), Some(0));
    assert!(
        String::from_utf8_lossy(&output.stderr).starts_with("warning: no node reaches a majority")
    );
}

#[test]
fn an_error_from_a_node_does_not_steer_the_terminal() {
    for code in [409, 503] {
        let api = stand_in(&[(DOMAINS, code, json!({"error": "a\u{1b}[2J\nb"}))]);
        expect(
            &run(&api.address, &["get", "cds"]),
            1,
            "",
            "error: a\\u{1b}[2J\\nb\n",
        );
    }
}

#[test]
fn nobody_there_is_an_error_that_names_who_was_tried() {
    let address = nobody();
    let output = run(&address, &["get", "volumes"]);
    assert_eq!(output.status.code(), Some(1));
    let text = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(
        text.contains(&address) && text.contains("ISTHMUS_API"),
        "{text}"
    );
}

#[test]
fn a_volume_is_described_with_its_replicas_and_the_next_step() {
    let volume = json!({
        "name": "demo", "id": 1, "bytes": 1_073_741_824_u64, "block_bytes": 4096, "created_ms": 1_795_341_840_000_u64,
        "on_peer_loss": "degrade", "durability": "acknowledged", "preferred_domain": null, "epoch": "3", "service": "Serving",
        "sync_status": "SyncInProgress", "primary": "a1", "in_sync": ["a1"], "unprotected_since_ms": 1_795_341_780_000_u64,
        "nbd": ["nbd://127.0.0.1:10809/demo"], "reason": "", "next": "wait", "observed": observed(true),
        "replicas": [
            {"node": "a1", "domain": "site-a", "primary": true, "state": "InSync", "observed_at_ms": 1_795_341_840_000_u64, "reason": ""},
            {"node": "b1", "domain": "site-b", "primary": false, "state": "Resyncing", "done_bytes": 10_485_760, "total_bytes": 41_943_040,
             "bytes_per_second": 5_242_880, "seconds_left": 6, "observed_at_ms": null, "reason": "it is being brought back"}]
    });
    let api = stand_in(&[("GET /v1/volumes/demo", 200, volume)]);
    let text =
        String::from_utf8(run(&api.address, &["describe", "volume", "demo"]).stdout).unwrap();
    for words in [
        "Size:              1 GiB (1073741824 bytes, thin)\n",
        "Unprotected:       for 60s, since 2026-11-22 10:03:00 UTC\n",
        "Next step:         wait\n",
        "  b1     site-b   secondary   SyncInProgress (10 MiB of 40 MiB, 5 MiB/s, 6s left)   never    it is being brought back\n",
    ] {
        assert!(text.contains(words), "{words}\n{text}");
    }
}

#[test]
fn wide_backups_have_more_columns_and_their_labels_last() {
    let answers: serde_json::Value =
        serde_json::from_str(include_str!("../transcripts/answers.json")).unwrap();
    let request = "GET /v1/backups?volume=db&brief=true";
    let api = stand_in(&[(request, 200, answers[request]["body"].clone())]);
    // No transcript: the ages of backups come from this machine's clock.
    let line = "get backups --volume db -o wide --show-labels";
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_domain-ctl"));
    command.args(["--api", &api.address]).args(line.split(' '));
    let output = command.env("TZ", "CET-1").output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    let words = Vec::from_iter(text.split_whitespace()).join(" ");
    assert!(
        words.contains(" ADDED READ METADATA SNAPSHOT CLUSTER-ID LOCAL-TIME LABELS "),
        "{text}"
    );
    assert!(words.ends_with("T07:35:44+01:00 app=shop"), "{text}");
}
