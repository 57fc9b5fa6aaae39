//! Whether what is advised can work, and whoever needs advice gets some.

use super::explaining::{consequence, explained, serve, texts};
use super::links::link_to;
use super::*;
use isthmus_advice::problems::problem;
use isthmus_catalog::{ClusterCommand, DomainCommand};

const LAST_RESORT: &str = "domain-ctl kvdb recover --force-new-cluster --dry-run";

fn replica(node: u32) -> ReplicaId {
    ReplicaId {
        node: NodeId(node),
        incarnation: Incarnation(u64::from(node)),
    }
}

/// b1 is out of the set of the only volume, which a1 serves.
fn without_b1(memory: &Memory) {
    let mut catalog = memory.catalog.lock();
    let volume = *catalog.volumes.keys().next().unwrap();
    lose_b1(&mut catalog, volume, replica(1), replica(2));
    drop(catalog);
    serving_at_a1(memory);
}

#[tokio::test]
async fn a_domain_whose_loss_would_cost_writes_says_what_prevents_that() {
    let memory = with_volume().await;
    without_b1(&memory);
    let at_risk = "if it failed now, acknowledged writes could be lost";
    let shown = explained(&memory, "clusterdomains/site-a").await;
    assert!(texts(&shown["facts"]).contains(&at_risk), "{shown}");
    let how = consequence(&shown, "domain-ctl get volumes");
    assert!(how.contains("how to fix it"), "{how}");
    memory.silence(2);
    let shown = explained(&memory, "clusterdomains/site-a").await;
    let how = consequence(&shown, "start b1");
    assert!(how.contains("both sites"), "{how}");

    let memory = with_volume().await;
    let path = "/v1/clusterdomains/site-b/deactivate";
    assert_eq!(
        post(&memory, path, &id(3), json!({})).await.0,
        StatusCode::ACCEPTED
    );
    let inactive = Command::Domain(DomainCommand::Deactivated {
        domain: DomainId(2),
        proof: "test".to_owned(),
    });
    let answer = apply(&mut memory.catalog.lock(), 200, inactive);
    assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
    let shown = explained(&memory, "clusterdomains/site-a").await;
    let back = "domain-ctl activate clusterdomain site-b --wait";
    assert!(consequence(&shown, back).contains("both sites"), "{shown}");
}

#[tokio::test]
async fn a_replica_that_is_kept_out_for_its_link_has_something_to_be_done_about() {
    let memory = with_volume().await;
    without_b1(&memory);
    let kept_out = KeptOut {
        since_ms: 1,
        reason: "slow".to_owned(),
        good_since_ms: None,
        hold_down_seconds: 300,
    };
    {
        let mut observations = memory.observations.lock();
        let said = observations.get_mut(&NodeId(1)).unwrap();
        said.runtime.as_mut().unwrap().links = vec![LinkRuntime {
            kept_out: Some(kept_out),
            ..link_to(2, 14_200)
        }];
    }
    for what in ["volumes/demo", "clusterdomains/site-a"] {
        let shown = explained(&memory, what).await;
        let how = consequence(&shown, "domain-ctl get links");
        assert!(how.contains("healthy for long enough"), "{how}");
    }
}

#[tokio::test]
async fn a_deactivation_that_failed_can_be_tried_again_or_taken_back() {
    let memory = with_volume().await;
    let path = "/v1/clusterdomains/site-a/deactivate";
    assert_eq!(
        post(&memory, path, &id(3), json!({})).await.0,
        StatusCode::ACCEPTED
    );
    let failed = Command::Domain(DomainCommand::UpdateFailed {
        domain: DomainId(1),
        reason: "a1 does not say that it serves nothing".to_owned(),
    });
    let answer = apply(&mut memory.catalog.lock(), 200, failed);
    assert!(!matches!(answer, Answer::Refused(_)), "{answer:?}");
    let shown = explained(&memory, "clusterdomains/site-a").await;
    for (verb, words) in [("deactivate", "tries again"), ("activate", "undoes")] {
        let command = format!("domain-ctl {verb} clusterdomain site-a --wait");
        assert!(consequence(&shown, &command).contains(words), "{shown}");
    }
}

#[tokio::test]
async fn without_a_majority_nothing_is_advised_that_needs_one() {
    let memory = with_volume().await;
    serve(
        &memory,
        1,
        VolumeRole::Frozen,
        "waiting for the replica on n2",
    );
    memory.silence(2);
    memory.silence(3);
    *memory.quorum.lock() = false;
    for what in [
        "volumes/demo",
        "clusterdomains/site-a",
        "clusterdomains/site-b",
    ] {
        let shown = explained(&memory, what).await;
        assert!(consequence(&shown, "start b1 or w1").contains("majority"));
        assert!(consequence(&shown, LAST_RESORT).contains("last resort"));
        let remedies = shown["remedies"].to_string();
        assert!(!remedies.contains("deactivate clusterdomain"), "{remedies}");
        assert!(!remedies.contains("fence node"), "{remedies}");
    }
    let (_, status) = get(&memory, "/v1/status").await;
    let next = status["kvdb"]["next"].as_str().unwrap();
    assert!(
        next.starts_with("start b1 or w1") && next.ends_with(LAST_RESORT),
        "{next}"
    );
    assert!(
        !status.to_string().contains("deactivate clusterdomain"),
        "{status:#}"
    );
    *memory.quorum.lock() = true;
    let (_, status) = get(&memory, "/v1/status").await;
    assert_eq!(status["kvdb"]["next"], json!(""));
}

#[tokio::test]
async fn a_witness_that_is_started_votes_and_brings_no_replicas_back() {
    let memory = with_volume().await;
    memory.silence(3);
    let shown = explained(&memory, "clusterdomains/witness").await;
    let how = consequence(&shown, "start w1");
    assert!(
        how.contains("votes again") && !how.contains("resync"),
        "{how}"
    );
    let shown = explained(&memory, "clusterdomains/site-a").await;
    let how = consequence(&shown, "start w1");
    assert!(how.contains("majority without site-a"), "{how}");
}

#[tokio::test]
async fn a_volume_of_which_nobody_knows_the_replica_that_counts_is_not_in_sync() {
    let memory = with_volume().await;
    let forced = Command::Cluster(ClusterCommand::ForceGeneration { id: 5 });
    assert_eq!(apply(&mut memory.catalog.lock(), 900, forced), Answer::Done);
    let (_, volume) = get(&memory, "/v1/volumes/demo").await;
    assert_eq!(
        volume["sync_status"],
        json!("SyncStatusUnknown"),
        "{volume:#}"
    );
    assert_eq!(
        (&volume["in_sync"], &volume["nbd"]),
        (&json!([]), &json!([]))
    );
    assert!(
        volume["reason"]
            .as_str()
            .unwrap()
            .contains("no replica has been chosen")
    );
    assert!(
        volume["next"]
            .as_str()
            .unwrap()
            .contains("domain-ctl recover volume demo")
    );
    let (_, status) = get(&memory, "/v1/status").await;
    assert_eq!(status["volumes_in_sync"], json!(0));
    let domain = &status["domains"][0];
    assert_eq!(domain["sync_status"], json!("SyncStatusUnknown"));
    assert!(
        domain["next"]
            .as_str()
            .unwrap()
            .contains("recover volume --all")
    );
    let shown = explained(&memory, "clusterdomains/site-a").await;
    let how = consequence(&shown, "domain-ctl recover volume --all --from NODE");
    assert!(how.contains("needs a choice"), "{how}");
}

#[tokio::test]
async fn what_many_volumes_share_is_said_once_with_the_first_of_them() {
    let memory = Memory::new();
    for number in 10..70 {
        let body = json!({"name": format!("vm{number}"), "bytes": 4096});
        let made = post(&memory, "/v1/volumes", &id(number), body).await;
        assert_eq!(made.0, StatusCode::CREATED);
    }
    let forced = Command::Cluster(ClusterCommand::ForceGeneration { id: 5 });
    assert_eq!(apply(&mut memory.catalog.lock(), 900, forced), Answer::Done);
    let (_, status) = get(&memory, "/v1/status").await;
    assert_eq!(status["volume_problems"].as_array().unwrap().len(), 60);
    let shared = status["volume_problems_shared"].as_array().unwrap();
    assert_eq!(shared.len(), 1, "{shared:#?}");
    assert_eq!(shared[0]["volumes"], json!(60));
    assert_eq!(
        shared[0]["names"],
        json!(["vm10", "vm11", "vm12", "vm13", "vm14"])
    );
    let next = shared[0]["next"].as_str().unwrap();
    assert!(
        next.starts_with("domain-ctl recover volume NAME lists"),
        "{next}"
    );
}

#[tokio::test]
async fn bad_blocks_are_among_what_is_said_of_the_cluster_and_of_a_volume() {
    let memory = with_volume().await;
    serving_at_a1(&memory);
    {
        let mut observations = memory.observations.lock();
        let said = observations.get_mut(&NodeId(1)).unwrap();
        let disk = &mut said.runtime.as_mut().unwrap().volumes[0].disk;
        (disk.checksum_errors, disk.repaired_blocks, disk.bad_blocks) = (12, 11, 1);
    }
    let (_, status) = get(&memory, "/v1/status").await;
    let expected =
        json!([{"volume": "demo", "node": "a1", "found": 12, "repaired": 11, "still_bad": 1}]);
    assert_eq!(status["bad_blocks"], expected);
    let shown = explained(&memory, "volumes/demo").await;
    let facts = shown["facts"].to_string();
    assert!(facts.contains("a1 found 12 bad blocks"), "{facts}");
}

#[tokio::test]
async fn the_audit_trail_has_who_asked_as_they_say_it_and_why() {
    let memory = with_volume().await;
    let request = Request::delete("/v1/volumes/demo?reason=no%20longer%20used")
        .header("host", "localhost")
        .header("isthmus-caller", "anna@desk-7) (x")
        .body(Body::empty())
        .unwrap();
    assert_eq!(send(&memory, request).await.0, StatusCode::OK);
    let body = json!({"name": "vm1", "bytes": 4096, "reason": "for anna"});
    assert_eq!(
        post(&memory, "/v1/volumes", &id(9), body).await.0,
        StatusCode::CREATED
    );
    let (_, events) = get(&memory, "/v1/events").await;
    let events = events["items"].as_array().unwrap();
    let [.., deleted, made] = events.as_slice() else {
        panic!("{events:#?}")
    };
    assert_eq!(deleted["who"], json!("operator (anna@desk-7___x)"));
    assert_eq!(deleted["why"], json!("no longer used"));
    assert_eq!(
        (&made["who"], &made["why"]),
        (&json!("operator"), &json!("for anna"))
    );
    let long = json!({"name": "vm2", "bytes": 4096, "reason": "x".repeat(513)});
    let refused = post(&memory, "/v1/volumes", &id(10), long).await;
    assert_eq!(refused.0, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn nobody_is_advised_to_open_a_volume_at_a_node_that_does_not_answer() {
    let memory = with_volume().await;
    memory.silence(1);
    let shown = explained(&memory, "volumes/demo").await;
    assert!(!shown["remedies"].to_string().contains("10809"), "{shown}");
    assert!(consequence(&shown, "open nbd://127.0.0.1:10810/demo").contains("primary"));
    assert!(consequence(&shown, "start a1").contains("opened there"));
}

#[tokio::test]
async fn nobody_is_advised_to_start_a_node_that_runs_another_version() {
    let memory = with_volume().await;
    without_b1(&memory);
    memory.silence(2);
    {
        let mut observations = memory.observations.lock();
        let said = observations.get_mut(&NodeId(1)).unwrap();
        said.runtime.as_mut().unwrap().links = vec![link_to(2, 500)];
    }
    let met = problem(
        "b1",
        isthmus_api::NodeProblemKind::Version,
        "it speaks another version of the peer protocol".to_owned(),
        "run the same version of isthmusd on b1 as on the others".to_owned(),
    );
    memory
        .observations
        .lock()
        .get_mut(&NodeId(2))
        .unwrap()
        .obstacle = Some(met);
    for path in [
        "status",
        "nodes",
        "volumes/demo/explain",
        "clusterdomains/site-a/explain",
    ] {
        let said = get(&memory, &format!("/v1/{path}")).await.1.to_string();
        assert!(
            said.contains("same version") && !said.contains("start "),
            "{said}"
        );
    }
}
