//! What `kubectl` can't be made to show: resumed watches, their bounds, and answers without a majority.

use super::*;
use crate::context::STREAMS_MAX;
use axum::response::Response;
use futures_util::StreamExt;
use isthmus_catalog::{DomainCommand, UpdateEnd};

const UPDATES: &str = "/apis/stork.libopenstorage.org/v1alpha1/clusterdomainupdates";
const DOMAINS: &str = "/apis/stork.libopenstorage.org/v1alpha1/clusterdomainsstatuses";
const SITE_A: DomainId = DomainId(1);

fn manifest(name: &str, active: bool) -> Value {
    json!({
        "apiVersion": "stork.libopenstorage.org/v1alpha1",
        "kind": "ClusterDomainUpdate",
        "metadata": {"name": name},
        "spec": {"clusterdomain": "site-a", "active": active},
    })
}

/// Applies a command, and returns the new revision.
fn commit(memory: &Memory, command: DomainCommand) -> u64 {
    let mut catalog = memory.catalog.lock();
    let number = 100 + catalog.revision;
    let answer = apply(&mut catalog, number, Command::Domain(command));
    assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
    catalog.revision
}

fn begin(memory: &Memory, name: &str, active: bool) -> u64 {
    let (domain, name) = (SITE_A, Some(name.to_owned()));
    let command = match active {
        true => DomainCommand::Activate { domain, name },
        false => DomainCommand::Deactivate {
            domain,
            answering: [1, 2, 3].map(NodeId).into(),
            accepted_loss: None,
            name,
        },
    };
    commit(memory, command)
}

fn end(memory: &Memory, name: &str, end: UpdateEnd) -> u64 {
    let update = name.to_owned();
    commit(memory, DomainCommand::EndUpdate { update, end })
}

fn fenced() -> UpdateEnd {
    let proof = "it said so".to_owned();
    UpdateEnd::Deactivated { proof }
}

async fn open(router: &axum::Router, path: &str) -> Response {
    let request = Request::get(path).header("host", "localhost");
    let request = request.body(Body::empty()).unwrap();
    router.clone().oneshot(request).await.unwrap()
}

async fn watch(memory: &Arc<Memory>, after: u64) -> Response {
    let path = format!("{UPDATES}?watch=true&timeoutSeconds=5&resourceVersion={after}");
    open(&router(Arc::clone(memory), 1), &path).await
}

/// The first piece of a watch, an event a line.
async fn events(watch: Response) -> Vec<String> {
    let piece = watch.into_body().into_data_stream().next().await;
    let piece = piece.unwrap().unwrap();
    let events = serde_json::Deserializer::from_slice(&piece).into_iter::<Value>();
    let lines = events.map(Result::unwrap).map(|event| {
        let parts = [
            "/type",
            "/object/reason",
            "/object/metadata/name",
            "/object/status/status",
            "/object/metadata/resourceVersion",
        ];
        let words = parts.iter().filter_map(|it| event.pointer(it)?.as_str());
        words.collect::<Vec<_>>().join(" ")
    });
    lines.collect()
}

#[tokio::test]
async fn a_watch_resumes_from_any_version_without_gaps_or_repeats() {
    let memory = Memory::new();
    let start = memory.local().revision;
    let live = watch(&memory, start).await;
    let reason = "no proof".to_owned();
    let all = [
        ("ADDED one Pending", begin(&memory, "one", false)),
        (
            "MODIFIED one Failed",
            end(&memory, "one", UpdateEnd::Failed { reason }),
        ),
        ("ADDED two Pending", begin(&memory, "two", false)),
        ("MODIFIED two Successful", end(&memory, "two", fenced())),
        ("ADDED three Pending", begin(&memory, "three", true)),
        (
            "MODIFIED three Successful",
            end(&memory, "three", UpdateEnd::Activated),
        ),
    ];
    let lines = all.map(|(words, revision)| format!("{words} {revision}"));
    assert_eq!(events(live).await, lines);
    for (seen, (_, revision)) in all.iter().enumerate().take(5) {
        let resumed = events(watch(&memory, *revision).await).await;
        assert_eq!(resumed, lines[seen + 1..]);
    }
    let now = lines.iter().skip(1).step_by(2);
    let now: Vec<String> = now.map(|it| it.replace("MODIFIED", "ADDED")).collect();
    assert_eq!(events(watch(&memory, 0).await).await, now);
    assert_eq!(events(watch(&memory, 1000).await).await, ["ERROR Expired"]);
}

#[tokio::test]
async fn an_update_that_is_pushed_out_is_deleted_or_the_version_has_expired() {
    let memory = Memory::new();
    let mut full = 0;
    for round in 0..Catalog::UPDATES_MAX / 2 {
        let (off, on) = (format!("off-{round}"), format!("on-{round}"));
        begin(&memory, &off, false);
        end(&memory, &off, fenced());
        begin(&memory, &on, true);
        full = end(&memory, &on, UpdateEnd::Activated);
    }
    let live = watch(&memory, full).await;
    let last = begin(&memory, "last", false);
    let expected = [
        format!("ADDED last Pending {last}"),
        format!("DELETED off-0 Successful {last}"),
    ];
    assert_eq!(events(live).await, expected);
    assert_eq!(events(watch(&memory, full).await).await, ["ERROR Expired"]);
}

#[tokio::test]
async fn watches_are_bounded_in_number_and_time() {
    let router = router(Memory::new(), 1);
    let path = format!("{DOMAINS}?watch=1&timeoutSeconds=1");
    let mut watches = Vec::new();
    for _ in 0..STREAMS_MAX {
        watches.push(open(&router, &path).await);
    }
    assert_eq!(open(&router, &path).await.status(), 429);
    let whole = to_bytes(watches.pop().unwrap().into_body(), 1 << 20).await;
    let only: Value = serde_json::from_slice(&whole.unwrap()).unwrap();
    assert_eq!(only["type"], "ADDED");
    assert_eq!(open(&router, &path).await.status(), 200);
}

#[tokio::test]
async fn without_a_majority_answers_warn_and_prove_no_absence() {
    let memory = Memory::new();
    let (status, made) = post(&memory, UPDATES, &id(1), manifest("off", false)).await;
    assert_eq!(
        (status.as_u16(), &made["status"]["status"]),
        (201, &json!("Pending"))
    );
    assert_eq!(get(&memory, &format!("{UPDATES}/other")).await.0, 404);
    let router = router(Arc::clone(&memory), 1);
    for has_majority in [true, false] {
        *memory.quorum.lock() = has_majority;
        for path in [DOMAINS, UPDATES, &format!("{UPDATES}/off")] {
            let answer = open(&router, path).await;
            assert_eq!(answer.status(), 200);
            assert_eq!(answer.headers().contains_key("warning"), !has_majority);
        }
        let domains = get(&memory, &format!("{DOMAINS}/test")).await.1;
        assert_eq!(domains["status"]["reason"].is_null(), has_majority);
    }
    assert_eq!(get(&memory, &format!("{UPDATES}/other")).await.0, 503);
    assert_eq!(
        post(&memory, UPDATES, &id(2), manifest("on", true)).await.0,
        503
    );
}

#[tokio::test]
async fn a_manifest_with_anything_wrong_changes_nothing() {
    let memory = Memory::new();
    let before = memory.local();
    for (part, value, code) in [
        ("kind", json!("Migration"), 400),
        ("accept_data_loss", json!(true), 400),
        (
            "spec",
            json!({"clusterdomain": "site-a", "activ": true}),
            400,
        ),
        ("spec", json!({"clusterdomain": "site-a"}), 422),
        (
            "spec",
            json!({"clusterdomain": "site-a", "active": "true"}),
            422,
        ),
        (
            "spec",
            json!({"clusterdomain": "site-x", "active": false}),
            422,
        ),
        ("spec", json!(["site-a", false]), 422),
        ("metadata", json!(7), 422),
        ("metadata", json!({"name": "Off"}), 422),
        ("metadata", json!({"generateName": "é".repeat(99)}), 422),
    ] {
        let mut wrong = manifest("off", false);
        wrong[part] = value;
        assert_eq!(
            post(&memory, UPDATES, &id(1), wrong.clone()).await.0,
            code,
            "{wrong}"
        );
    }
    for (query, code) in [("dryRun=All", 201), ("dryRun=true", 400), ("dryRun=", 400)] {
        let path = format!("{UPDATES}?{query}");
        assert_eq!(
            post(&memory, &path, &id(1), manifest("off", false)).await.0,
            code
        );
    }
    assert_eq!(memory.local(), before);
}

#[tokio::test]
async fn taking_over_from_the_failover_policy_is_one_event() {
    let memory = Memory::new();
    let (domain, answering) = (SITE_A, [2, 3].map(NodeId).into());
    let begun = commit(&memory, DomainCommand::FailOver { domain, answering });
    let automatic = format!("site-a-deactivate-{begun}");
    let ended = end(&memory, &automatic, fenced());
    for path in [&format!("{UPDATES}?dryRun=All"), UPDATES] {
        let (status, said) = post(&memory, path, &id(1), manifest("stay", false)).await;
        assert_eq!(status, 201, "{said}");
    }
    let expected = [
        format!("MODIFIED {automatic} Successful {ended}"),
        format!("ADDED stay Successful {}", ended + 1),
    ];
    assert_eq!(events(watch(&memory, begun).await).await, expected);
}
