//! The commands of peers and protections that take several requests: what they send, and when their waits end.

use crate::stand_in::{StandIn, observed, stand_in};
use isthmus_api::{PeerToken, Secret};
use serde_json::{Value, json};
use std::process::Output;

const LIST: &str = "GET /v1/protections";
type Answer = (&'static str, u16, Value);

/// The answer that the transcripts get, with these fields replaced.
fn answer(request: &'static str, changes: &Value) -> Answer {
    let all: Value = serde_json::from_str(include_str!("../transcripts/answers.json")).unwrap();
    let mut body = all[request]["body"].clone();
    body.as_object_mut()
        .unwrap()
        .extend(changes.as_object().unwrap().clone());
    (request, 200, body)
}

fn usual(request: &'static str) -> Answer {
    answer(request, &json!({}))
}

/// A list with one protection.
fn listed(changes: &Value) -> Answer {
    let (.., protection) = answer("GET /v1/protections/shop", changes);
    (
        LIST,
        200,
        json!({"items": [protection], "observed": observed(true)}),
    )
}

fn run(api: &StandIn, line: &str) -> Output {
    crate::stand_in::run(&api.address, &Vec::from_iter(line.split(' ')))
}

fn sent(api: &StandIn) -> Vec<Value> {
    let seen = api.seen.lock().unwrap();
    let posts = seen.iter().filter(|it| it.0.starts_with("POST"));
    posts
        .map(|it| serde_json::from_str(&it.2).unwrap())
        .collect()
}

#[track_caller]
fn expect_words(output: &Output, code: i32, words: &str) {
    let text = String::from_utf8([&output.stdout[..], &output.stderr].concat()).unwrap();
    assert!(text.contains(words), "{text}");
    assert_eq!(output.status.code(), Some(code), "{text}");
}

#[test]
fn a_token_is_printed_alone_and_read_as_powershell_saves_it() {
    let token = PeerToken {
        cluster_id: 1,
        addresses: Vec::new(),
        addresses_are_chosen: false,
        authority: String::new(),
        secret: Secret("secret".to_owned()),
    };
    let token = token.encode();
    let api = stand_in(&[
        answer("POST /v1/peertokens", &json!({"token": token})),
        usual("POST /v1/peers"),
    ]);
    let printed = String::from_utf8(run(&api, "create peer-token").stdout).unwrap();
    assert_eq!(printed, format!("{token}\n"));

    let file = std::env::temp_dir().join(format!("domain-ctl-token-{}", std::process::id()));
    let pair = |content: &[u8]| {
        std::fs::write(&file, content).unwrap();
        crate::stand_in::run(
            &api.address,
            &[
                "create",
                "peer",
                "america",
                "--token-file",
                file.to_str().unwrap(),
            ],
        )
    };
    let wide = format!("\u{feff}{token}\r\n");
    let good = pair(&Vec::from_iter(
        wide.encode_utf16().flat_map(u16::to_le_bytes),
    ));
    let wrong = pair(b"a password");
    std::fs::remove_file(&file).unwrap();
    expect_words(&good, 0, "Peer america created successfully");
    expect_words(&wrong, 1, "this is no peer token");
    assert_eq!(sent(&api).pop().unwrap()["token"], token);
}

#[test]
fn none_empties_a_peers_list_and_other_settings_stay() {
    let api = stand_in(&[usual("POST /v1/peers/america/settings")]);
    run(
        &api,
        "set peer america --limit none --volumes none --address none",
    );
    run(&api, "set peer america --min-retention 1h");
    let sent = sent(&api);
    for field in ["limits", "volumes", "addresses"] {
        assert_eq!(
            [&sent[0][field], &sent[1][field]],
            [&json!([]), &Value::Null]
        );
    }
}

#[test]
fn a_failover_needs_consent_and_names_the_point_that_was_shown() {
    let mut stale = listed(&json!({"name": "mail", "role": "receiver"}));
    stale.2["observed"] = observed(false);
    let api = stand_in(&[
        usual("POST /v1/protections/mail/failover"),
        stale,
        listed(&json!({"name": "mail", "role": "failing-over"})),
        listed(&json!({"name": "mail", "role": "source"})),
    ]);
    expect_words(&run(&api, "failover protection mail"), 1, "add --yes");
    expect_words(
        &run(&api, "failover protection mail --yes"),
        0,
        "failed over successfully",
    );
    let asked = sent(&api)
        .into_iter()
        .map(|it| json!([it["dry_run"], it["point"]]));
    assert_eq!(
        Value::from_iter(asked),
        json!([[true, null], [true, null], [false, 8]])
    );
}

#[test]
fn a_newer_point_with_the_same_number_never_replaces_the_chosen_one() {
    let point = |name, at_ms| json!({"number": 8, "at_ms": at_ms, "snapshot": name, "volumes": 2});
    // With the same time, it is the same point, fetched again.
    for (at_ms, code, words) in [
        (2000, 1, "the newer point new also has number 8"),
        (1000, 0, "This was a dry run"),
    ] {
        let points = [point("old", 1000), point("new", at_ms)];
        let api = stand_in(&[
            usual("POST /v1/protections/mail/failover"),
            listed(&json!({"name": "mail", "role": "receiver", "points": points})),
        ]);
        let output = run(&api, "failover protection mail --to-point old --dry-run");
        expect_words(&output, code, words);
    }
}

#[test]
fn a_reverse_asks_unless_nothing_has_diverged() {
    for (diverged, code, words) in [
        (json!(0), 0, "kept as snapshot logs-diverged-3"),
        (json!(4096), 1, "has: 4 KiB"),
        (Value::Null, 1, "has: unknown"),
    ] {
        let api = stand_in(&[
            answer(
                "POST /v1/protections/logs/reverse",
                &json!({"diverged_bytes": diverged}),
            ),
            listed(
                &json!({"name": "logs", "role": "receiver", "kept_snapshot": "logs-diverged-3"}),
            ),
        ]);
        expect_words(&run(&api, "reverse protection logs"), code, words);
        if diverged == 0 {
            expect_words(
                &run(&api, "reverse protection logs --dry-run"),
                0,
                "some seconds old",
            );
        }
    }
}

#[test]
fn a_relocation_is_followed_to_its_end_from_either_side() {
    let state = |role, peer_role| json!({"role": role, "peer_role": peer_role});
    let mut asking = state("receiver", "source");
    asking["relocation_requested"] = json!(true);
    for (first, then, last, code, words) in [
        (
            "source",
            state("handed-over", "receiver"),
            state("receiver", "source"),
            0,
            "america is the source",
        ),
        (
            "source",
            state("relocating", "receiver"),
            state("source", "receiver"),
            1,
            "it was cancelled",
        ),
        (
            "receiver",
            state("receiver", "relocating"),
            state("source", "handed-over"),
            0,
            "this cluster is the source",
        ),
        (
            "receiver",
            asking.clone(),
            state("source", "handed-over"),
            0,
            "this cluster is the source",
        ),
        (
            "receiver",
            asking,
            state("receiver", "source"),
            1,
            "declined",
        ),
    ] {
        let api = stand_in(&[
            answer("GET /v1/protections/shop", &json!({"role": first})),
            usual("POST /v1/protections/shop/relocate"),
            listed(&then),
            listed(&last),
        ]);
        expect_words(&run(&api, "relocate protection shop"), code, words);
    }
}

#[test]
fn a_sync_succeeds_only_once_its_own_point_has_arrived() {
    let arrived = json!({"number": 43, "at_ms": 1});
    let points = json!([{"number": 43, "at_ms": 1, "snapshot": "shop-43", "volumes": 1}]);
    let problems = json!([{"critical": false, "reason": "the far disk is full", "next": ""}]);
    for (then, timeout, code, words) in [
        (json!({"far_point": arrived}), "1s", 1, "is still running"),
        (
            json!({"far_point": arrived, "points": points}),
            "5m",
            0,
            "synced successfully",
        ),
        (
            json!({"far_point": arrived, "role": "superseded"}),
            "5m",
            1,
            "the peer has failed over",
        ),
        (json!({"name": "other"}), "5m", 1, "was deleted"),
        (
            json!({"problems": problems}),
            "1s",
            1,
            "is still running: the far disk is full",
        ),
    ] {
        let before = listed(&json!({"problems": problems}));
        let api = stand_in(&[
            usual("POST /v1/protections/shop/sync"),
            before,
            listed(&then),
        ]);
        expect_words(
            &run(
                &api,
                &format!("sync protection shop --wait --timeout {timeout}"),
            ),
            code,
            words,
        );
    }
}

#[test]
fn a_verification_follows_the_cursor_and_joins_adjacent_ranges() {
    let cursor =
        |volume: u32, offset: u64| json!({"point": 41, "volume": volume, "offset": offset});
    let part = |volume: &str, range: [u64; 2], next: Value| {
        answer(
            "POST /v1/protections/shop/verify",
            &json!({"volume": volume, "differing": [range], "next": next}),
        )
    };
    let api = stand_in(&[
        part("db", [0, 4096], cursor(0, 4096)),
        part("db", [4096, 4096], cursor(1, 0)),
        part("wal", [8192, 4096], Value::Null),
    ]);
    let output = run(&api, "verify protection shop");
    let table = "VOLUME   OFFSET   LENGTH\ndb       0        8192\nwal      8192     4096\n";
    assert_eq!(String::from_utf8_lossy(&output.stdout), table);
    expect_words(&output, 1, "differs between the two ends, within 12 KiB");
    assert_eq!(sent(&api)[2]["cursor"], cursor(1, 0));

    let api = stand_in(&[part("db", [0, 4096], cursor(0, 4096))]);
    expect_words(&run(&api, "verify protection shop"), 1, "makes no progress");
}
