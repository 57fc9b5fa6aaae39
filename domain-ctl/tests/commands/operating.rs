//! What tells an operator why and what: `explain`, `get events`, `status --watch`, and what is generated from the grammar.

use crate::stand_in::{expect, observed, run, stand_in};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};

fn explanation() -> Value {
    json!({"subject": "volume db", "state": "Frozen, InSync", "since_ms": Value::Null,
           "facts": ["its I/O waits at a1: waiting for b1", "its in-sync set, as kvdb has it: a1 and b1 (epoch 1.7)"],
           "rule": "a write is answered once every member holds it (I1)",
           "remedies": [{"command": "start b1", "consequence": "I/O goes on by itself"},
                        {"command": "domain-ctl deactivate clusterdomain site-b --wait", "consequence": "site-b is fenced"}],
           "observed": observed(true)})
}

fn event(revision: u64, what: &str) -> Value {
    json!({"revision": revision, "at_ms": 1_795_341_845_000_u64, "who": "operator", "why": "drill", "what": what})
}

fn events(items: &[Value]) -> Value {
    json!({"items": items, "complete_from": 0, "observed": observed(true)})
}

#[test]
fn an_explanation_says_what_is_so_which_rule_holds_it_and_what_changes_it() {
    let api = stand_in(&[
        ("GET /v1/volumes/db/explain", 200, explanation()),
        ("GET /v1/clusterdomains/site-b/explain", 200, {
            let mut domain = explanation();
            domain["since_ms"] = json!(1_795_341_835_000_u64);
            domain["remedies"] = json!([]);
            domain
        }),
    ]);
    let text = "volume db: Frozen, InSync\n\n\
                Facts:\n  - its I/O waits at a1: waiting for b1\n  - its in-sync set, as kvdb has it: a1 and b1 (epoch 1.7)\n\n\
                The rule: a write is answered once every member holds it (I1)\n\n\
                What would change it:\n  start b1\n      I/O goes on by itself\n  \
                domain-ctl deactivate clusterdomain site-b --wait\n      site-b is fenced\n";
    expect(
        &run(&api.address, &["explain", "volume", "db"]),
        0,
        text,
        "",
    );
    for alias in ["clusterdomain", "cd", "domain"] {
        let output = run(&api.address, &["explain", alias, "site-b"]);
        let said = String::from_utf8(output.stdout).unwrap();
        assert!(
            said.contains(", since 2026-11-22 10:03:55 UTC (5s)\n"),
            "{said}"
        );
        assert!(said.ends_with("\nThere is nothing to do.\n"), "{said}");
    }
    let output = run(&api.address, &["explain", "volume", "db", "-o", "json"]);
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(json, explanation());
    let nothing = run(&api.address, &["explain", "volume", "none"]);
    assert_eq!(nothing.status.code(), Some(1));
}

#[test]
fn events_are_listed_and_followed_without_gap_or_repeat() {
    let api = stand_in(&[
        (
            "GET /v1/events",
            200,
            events(&[event(4, "volume db created")]),
        ),
        (
            "GET /v1/events?after=4",
            200,
            events(&[event(6, "domain site-b deactivated")]),
        ),
        ("GET /v1/events?after=6", 200, events(&[])),
    ]);
    let table = "REVISION   TIME                      WHO        WHAT                REASON\n\
                 4          2026-11-22 10:04:05 UTC   operator   volume db created   drill\n";
    expect(&run(&api.address, &["get", "events"]), 0, table, "");
    let mut following = Command::new(env!("CARGO_BIN_EXE_domain-ctl"))
        .args([
            "--api",
            &api.address,
            "get",
            "events",
            "--follow",
            "-o",
            "json",
        ])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let out = BufReader::new(following.stdout.take().unwrap());
    let lines: Vec<Value> = out
        .lines()
        .take(2)
        .map(|line| serde_json::from_str(&line.unwrap()).unwrap())
        .collect();
    assert_eq!(lines[0]["revision"], 4);
    assert_eq!(lines[1], event(6, "domain site-b deactivated"));
    following.kill().unwrap();
    following.wait().unwrap();
}

/// What bash offers for the last of these words, by the script that the program writes.
fn completed(words: &[&str]) -> Vec<String> {
    const SCRIPT: &str = r#"
        source <("$PROGRAM" completion bash)
        COMP_WORDS=("$@") COMP_CWORD=$(($# - 1))
        found=$(complete -p "$1") && found=${found##*-F } && found=${found%% *}
        "$found" "$1" "${COMP_WORDS[COMP_CWORD]}" "${COMP_WORDS[COMP_CWORD - 1]}"
        printf '%s\n' "${COMPREPLY[@]}""#;
    let output = Command::new("bash")
        .args(["--norc", "-c", SCRIPT, "bash"])
        .args(words)
        .env("PROGRAM", env!("CARGO_BIN_EXE_domain-ctl"))
        .output()
        .unwrap();
    assert!(output.stderr.is_empty(), "{output:?}");
    let offered = String::from_utf8(output.stdout).unwrap();
    offered.lines().map(str::to_owned).collect()
}

#[test]
fn bash_completes_every_word_of_a_command() {
    for (words, offered) in [
        (&["domain-ctl", "deac"][..], "deactivate"),
        (&["domain-ctl", "deactivate", ""], "clusterdomain"),
        (&["domain-ctl", "deactivate", "d"], "domain"),
        (
            &["domain-ctl", "deactivate", "clusterdomain", "--w"],
            "--wait",
        ),
        (
            &["domain-ctl", "deactivate", "domain", "site-a", "--w"],
            "--wait",
        ),
        (
            &["domain-ctl", "deactivate", "domain", "site-a", ""],
            "--wait",
        ),
        (&["domain-ctl", "get", "domainsstatus", "-o", ""], "json"),
        (&["domain-ctl", "kvdb", "snapshot", "re"], "restore"),
        (
            &["domain-ctl", "set", "volume", "vm1", "--on-peer-loss", "s"],
            "suspend",
        ),
    ] {
        let found = completed(words);
        assert!(
            found.iter().any(|word| word == offered),
            "{words:?}: {found:?}"
        );
    }
}

#[test]
fn an_answer_that_is_lost_is_an_error_and_one_that_nobody_reads_is_none() {
    let api = stand_in(&[("GET /v1/volumes/db/explain", 200, explanation())]);
    let explain = |stdout: Stdio| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_domain-ctl"));
        command.args(["--api", &api.address, "explain", "volumes", "db"]);
        command.stdout(stdout).output().unwrap()
    };
    let full = std::fs::File::options()
        .write(true)
        .open("/dev/full")
        .unwrap();
    let lost = explain(full.into());
    assert_eq!(lost.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&lost.stderr).contains("can't write to standard output"));
    let (reader, writer) = std::io::pipe().unwrap();
    drop(reader);
    let unread = explain(writer.into());
    assert_eq!((unread.status.code(), unread.stderr.len()), (Some(0), 0));
}

#[test]
fn completions_and_manual_pages_come_from_the_grammar() {
    for shell in ["bash", "zsh", "fish"] {
        let output = run("http://127.0.0.1:1", &["completion", shell]);
        assert_eq!(output.status.code(), Some(0));
        let text = String::from_utf8(output.stdout).unwrap();
        for word in ["clusterdomain", "explain", "accept-data-loss"] {
            assert!(text.contains(word), "{shell}: {word}");
        }
    }
    let page = run(
        "http://127.0.0.1:1",
        &["manual", "deactivate", "clusterdomain"],
    );
    let text = String::from_utf8(page.stdout).unwrap();
    assert!(
        text.contains(".TH") && text.contains("accept\\-data\\-loss"),
        "{text}"
    );
    let wrong = run("http://127.0.0.1:1", &["manual", "explode"]);
    assert_eq!(wrong.status.code(), Some(2));
    let said = String::from_utf8(wrong.stderr).unwrap();
    assert!(
        said.contains("no command 'explode'") && said.contains("deactivate"),
        "{said}"
    );
}

#[test]
fn what_nodes_saw_is_followed_once_whatever_their_clocks_say() {
    let down = |from: &str, at_ms: u64| json!({"at_ms": at_ms, "from": from, "kind": "NodeDown", "subject": "b1", "since_ms": at_ms, "reason": ""});
    let (mut first, mut second) = (events(&[]), events(&[event(4, "one")]));
    first["seen"] = json!([down("a1", 9)]);
    second["seen"] = json!([down("w1", 5), down("a1", 9)]);
    let api = stand_in(&[
        ("GET /v1/events", 200, first),
        ("GET /v1/events?after=0", 200, second),
        ("GET /v1/events?after=4", 200, events(&[event(6, "two")])),
        ("GET /v1/events?after=6", 200, events(&[event(7, "three")])),
    ]);
    let mut following = Command::new(env!("CARGO_BIN_EXE_domain-ctl"))
        .args(["--api", &api.address, "get", "events", "-f", "-o", "json"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let out = BufReader::new(following.stdout.take().unwrap());
    let lines: Vec<Value> = out
        .lines()
        .take(4)
        .map(|line| serde_json::from_str(&line.unwrap()).unwrap())
        .collect();
    following.kill().unwrap();
    following.wait().unwrap();
    assert_eq!(
        lines,
        [
            down("a1", 9),
            event(4, "one"),
            down("w1", 5),
            event(6, "two")
        ]
    );
}

#[test]
fn since_warns_only_if_the_audit_trail_has_dropped_events_of_that_time() {
    let mut refusal = event(2, "refused");
    refusal["at_ms"] = json!(1);
    let young = events(&[event(4, "volume db created")]);
    let mut full = events(&[refusal, event(4, "volume db created")]);
    full["complete_from"] = json!(4);
    let warning = "warning: the audit trail only reaches back to 2026-11-22 10:04:05 UTC; it is full, and older events were dropped\n";
    for (list, since, wanted) in [
        (&full, "1h", warning),
        (&full, "2026-11-23", ""),
        (&young, "1h", ""),
    ] {
        let api = stand_in(&[("GET /v1/events", 200, list.clone())]);
        let output = run(&api.address, &["get", "events", "--since", since]);
        assert_eq!(String::from_utf8_lossy(&output.stderr), wanted, "{since}");
    }
}
