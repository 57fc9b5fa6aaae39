//! Deactivations: what they change, when they are refused, and what the verdict says before one.

use super::*;

#[tokio::test]
async fn a_deactivation_takes_its_replicas_out_and_a_second_one_is_refused() {
    let memory = with_volume().await;
    let path = "/v1/clusterdomains/site-a/deactivate";
    let (status, dry) = post(&memory, path, &id(2), json!({"dry_run": true})).await;
    assert_eq!(
        (status, &dry["refusal"], &dry["update"]),
        (StatusCode::OK, &json!(""), &Value::Null),
        "{dry}"
    );
    let (status, begun) = post(&memory, path, &id(3), json!({"reason": "test"})).await;
    assert_eq!(status, StatusCode::ACCEPTED, "{begun}");
    let (status, again) = post(&memory, path, &id(4), json!({})).await;
    assert_eq!(
        (status, &again["update"]),
        (StatusCode::OK, &begun["update"])
    );
    let (_, updates) = get(&memory, "/v1/clusterdomainupdates").await;
    assert_eq!(updates["items"][0]["status"], json!("InProgress"));
    let (_, domains) = get(&memory, "/v1/clusterdomains").await;
    assert_eq!(domains["domains"][0]["sync_status"], json!("NotInSync"));
    assert_eq!(domains["domains"][1]["sync_status"], json!("InSync"));
    let (status, error) = post(
        &memory,
        "/v1/clusterdomains/site-b/deactivate",
        &id(5),
        json!({}),
    )
    .await;
    assert_eq!(status, StatusCode::CONFLICT, "{error}");
}

#[tokio::test]
async fn a_node_whose_start_is_not_noted_yet_counts_for_nothing() {
    let memory = with_volume().await;
    {
        let mut observations = memory.observations.lock();
        let runtime = observations.get_mut(&NodeId(2)).unwrap().runtime.as_mut();
        runtime.unwrap().starts = 2;
    }
    let path = "/v1/clusterdomains/site-a/deactivate";
    let (status, error) = post(&memory, path, &id(2), json!({})).await;
    assert_eq!(status, StatusCode::CONFLICT, "{error}");
}

#[tokio::test]
async fn a_deactivation_that_would_lose_writes_is_refused_and_one_that_would_stop_kvdb_always() {
    let memory = with_volume().await;
    memory.silence(2);
    let path = "/v1/clusterdomains/site-a/deactivate";
    let (status, error) = post(&memory, path, &id(2), json!({})).await;
    assert_eq!(status, StatusCode::CONFLICT);
    assert!(error["error"].as_str().unwrap().contains("demo"), "{error}");
    let (_, dry) = post(&memory, path, &id(3), json!({"dry_run": true})).await;
    assert!(
        dry["refusal"]
            .as_str()
            .unwrap()
            .contains("--accept-data-loss"),
        "{dry}"
    );
    assert_eq!(
        [&error["code"], &dry["refusal_code"]],
        ["would-lose-data"; 2]
    );
    // Its only node would have all of kvdb's votes.
    let (status, error) = post(&memory, path, &id(4), json!({"accept_data_loss": true})).await;
    assert_eq!(status, StatusCode::CONFLICT);
    assert!(
        error["error"].as_str().unwrap().contains("start b1 first"),
        "{error}"
    );
}

/// A node that answers is not yet a replica that can serve: the set would be left with a broken one only.
#[tokio::test]
async fn a_deactivation_that_would_leave_only_a_broken_replica_is_refused_unless_the_loss_is_accepted()
 {
    let memory = with_volume().await;
    let mut volume = idle(*memory.catalog.lock().volumes.keys().next().unwrap());
    volume.role = VolumeRole::Unable;
    {
        let mut observations = memory.observations.lock();
        let runtime = observations.get_mut(&NodeId(2)).unwrap().runtime.as_mut();
        runtime.unwrap().volumes = vec![volume];
    }
    let path = "/v1/clusterdomains/site-a/deactivate";
    let (status, error) = post(&memory, path, &id(2), json!({})).await;
    assert_eq!(status, StatusCode::CONFLICT, "{error}");
    assert!(error["error"].as_str().unwrap().contains("demo"), "{error}");
    let (_, status) = get(&memory, "/v1/status").await;
    assert_eq!(status["site_loss"][0]["zero_data_loss"], json!(false));
    assert_eq!(status["site_loss"][1]["zero_data_loss"], json!(true));
    let (status, _) = post(&memory, path, &id(4), json!({"accept_data_loss": true})).await;
    assert_eq!(status, StatusCode::ACCEPTED);
}

#[tokio::test]
async fn the_verdict_says_no_when_a_site_holds_the_only_replica_that_answers() {
    let memory = with_volume().await;
    let (_, status) = get(&memory, "/v1/status").await;
    assert!(
        status["site_loss"]
            .as_array()
            .unwrap()
            .iter()
            .all(|site| site["zero_data_loss"] == json!(true)),
        "{status}"
    );
    assert_eq!(status["kvdb"]["quorum_margin"], json!(1));
    assert_eq!(
        status["kvdb"]["tolerates_loss_of"],
        json!(["site-a", "site-b", "witness"])
    );
    memory.silence(2);
    let (_, status) = get(&memory, "/v1/status").await;
    assert_eq!(
        status["site_loss"][0]["zero_data_loss"],
        json!(false),
        "{status}"
    );
    assert_eq!(
        status["site_loss"][1]["zero_data_loss"],
        json!(true),
        "{status}"
    );
    assert_eq!(status["kvdb"]["quorum_margin"], json!(0));
    assert_eq!(
        status["kvdb"]["tolerates_loss_of"],
        json!([]),
        "a silent voter is lost already, and no other may be"
    );
    assert_eq!(status["nodes_silent"], json!(["b1"]));
}

#[tokio::test]
async fn a_survivor_that_is_busy_or_has_just_started_is_waited_for() {
    let started = heard(NodeTelemetry {
        starts: 2,
        ..runtime(2)
    });
    for at_first in [started, Observation::default()] {
        let memory = with_volume().await;
        let later = memory.observations.lock().clone();
        memory.observations.lock().insert(NodeId(2), at_first);
        let (path, id) = ("/v1/clusterdomains/site-a/deactivate", id(2));
        let ((status, answer), ()) = tokio::join!(post(&memory, path, &id, json!({})), async {
            *memory.observations.lock() = later;
        });
        assert_eq!(status, StatusCode::ACCEPTED, "{answer}");
    }
}

#[tokio::test]
async fn a_node_whose_kvdb_has_stopped_is_no_survivor() {
    let memory = with_volume().await;
    let problems = vec![isthmus_api::NodeProblem {
        node: "b1".into(),
        kind: isthmus_api::NodeProblemKind::KvdbStopped,
        reason: String::new(),
        next: String::new(),
    }];
    memory.observations.lock().insert(
        NodeId(2),
        heard(NodeTelemetry {
            problems,
            ..runtime(2)
        }),
    );
    let path = "/v1/clusterdomains/site-a/deactivate";
    let (status, error) = post(&memory, path, &id(2), json!({"accept_data_loss": true})).await;
    assert_eq!(status, StatusCode::CONFLICT, "{error}");
}
