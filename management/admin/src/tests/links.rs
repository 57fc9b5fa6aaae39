//! What is shown of links, and what they keep out.

use super::*;

pub fn link_to(peer: u32, p50_us: u64) -> LinkRuntime {
    LinkRuntime {
        peer,
        state: LinkState::LatencyExceeded,
        reason: "slow".to_owned(),
        p50_us: Some(p50_us),
        probes: 60,
        observed_at_ms: 1,
        ..LinkRuntime::default()
    }
}

#[tokio::test]
async fn the_link_between_the_sites_is_shown_as_an_end_that_answers_measures_it() {
    let memory = Memory::new();
    for (node, peer, p50_us) in [(1, 2, 12_000), (2, 1, 13_000), (2, 3, 1)] {
        let mut observations = memory.observations.lock();
        let said = observations.get_mut(&NodeId(node)).unwrap();
        let links = &mut said.runtime.as_mut().unwrap().links;
        links.push(link_to(peer, p50_us));
    }
    let link = |status: &Value| {
        let links = status["links"].as_array().unwrap();
        assert_eq!(links.len(), 1, "the witness holds no replicas: {status}");
        links[0].clone()
    };
    let (_, status) = get(&memory, "/v1/status").await;
    let shown = link(&status);
    assert_eq!(
        (&shown["from"], &shown["to_domain"], &shown["p50_us"]),
        (&json!("a1"), &json!("site-b"), &json!(12_000))
    );
    assert_eq!(shown["state"], json!("LatencyExceeded"));
    assert!(shown["next"].as_str().unwrap().contains("max_rtt_ms"));
    memory.silence(1);
    let (_, status) = get(&memory, "/v1/status").await;
    assert_eq!(link(&status)["p50_us"], json!(13_000));
    memory.silence(2);
    let (_, status) = get(&memory, "/v1/status").await;
    assert_eq!(link(&status)["state"], json!("Unknown"));
}

#[tokio::test]
async fn no_volume_is_created_over_a_link_that_is_too_slow_where_that_is_the_action() {
    let memory = with_volume().await;
    let say = |node: u32, link: LinkRuntime| {
        let mut observations = memory.observations.lock();
        let said = observations.get_mut(&NodeId(node)).unwrap();
        said.runtime.as_mut().unwrap().links = vec![link];
    };
    let create = |number: u32, name: &str| {
        let body = json!({"name": name, "bytes": 1 << 20});
        let (memory, id) = (Arc::clone(&memory), id(number));
        async move { post(&memory, "/v1/volumes", &id, body).await }
    };
    // One end's word is enough; the witness's links are nobody's.
    say(2, link_to(1, 14_200));
    say(3, link_to(1, 14_200));
    assert_eq!(
        create(20, "over").await.0,
        StatusCode::CREATED,
        "reported only"
    );
    *memory.link_action.lock() = LinkAction::RefuseNew;
    let (status, refused) = create(21, "more").await;
    assert_eq!(status, StatusCode::CONFLICT, "{refused}");
    assert_eq!(refused["error"], json!("volume more was not created"));
    let reason = refused["reason"].as_str().unwrap();
    assert!(
        reason.contains("b1 and a1") && reason.contains("refuse-new"),
        "{refused}"
    );
    assert!(refused["next"].as_str().unwrap().contains("get links"));
    // What was created before is answered as it was, and what is there as ever.
    assert_eq!(create(20, "over").await.0, StatusCode::CREATED);
    let (_, taken) = create(22, "demo").await;
    assert!(taken["error"].as_str().unwrap().contains("demo"), "{taken}");
    assert_ne!(taken["error"], json!("volume demo was not created"));
    let good = LinkRuntime {
        state: LinkState::Good,
        ..link_to(1, 900)
    };
    say(2, good);
    assert_eq!(create(23, "more").await.0, StatusCode::CREATED);
}

#[tokio::test]
async fn a_replica_that_is_out_for_its_link_says_why_and_when_it_comes_back() {
    let memory = with_volume().await;
    let replica = |node: u32| ReplicaId {
        node: NodeId(node),
        incarnation: Incarnation(u64::from(node)),
    };
    {
        let mut catalog = memory.catalog.lock();
        let volume = *catalog.volumes.keys().next().unwrap();
        lose_b1(&mut catalog, volume, replica(1), replica(2));
    }
    serving_at_a1(&memory);
    let kept_out = |good_since_ms| KeptOut {
        since_ms: 50_531_000,
        reason: "the median round trip of the last 30 s is 14.2 ms, over max_rtt_ms = 10"
            .to_owned(),
        good_since_ms,
        hold_down_seconds: 300,
    };
    let say = |good_since_ms| {
        let mut observations = memory.observations.lock();
        let said = observations.get_mut(&NodeId(1)).unwrap();
        let change = LinkChange {
            at_ms: 50_531_000,
            state: LinkState::LatencyExceeded,
            reason: "slow".to_owned(),
        };
        said.runtime.as_mut().unwrap().links = vec![LinkRuntime {
            action: LinkAction::Degrade,
            kept_out: Some(kept_out(good_since_ms)),
            changes: vec![change],
            ..link_to(2, 14_200)
        }];
    };
    say(None);
    let (_, shown) = get(&memory, "/v1/volumes/demo").await;
    let reason = shown["replicas"][1]["reason"].as_str().unwrap();
    assert_eq!(
        reason,
        "it left the in-sync set because of the link to a1, at 1970-01-01 14:02:11 UTC: the median round trip of the last 30 s is 14.2 ms, over max_rtt_ms = 10; \
         replicas behind it rejoin once it has been healthy for 5:00 min (it is not healthy now)"
    );
    assert!(
        shown["reason"]
            .as_str()
            .unwrap()
            .contains("b1: it left the in-sync set"),
        "{shown}"
    );
    assert!(
        shown["next"].as_str().unwrap().contains("get links"),
        "{shown}"
    );
    say(Some(isthmusd_data_path::clock::now_ms()));
    let (_, explained) = get(&memory, "/v1/volumes/demo/explain").await;
    let facts = explained["facts"].to_string();
    assert!(
        facts.contains("14.2 ms") && facts.contains("5:00 min left"),
        "{facts}"
    );
    let (_, links) = get(&memory, "/v1/links").await;
    assert_eq!(
        links["items"][0]["kept_out"]["hold_down_seconds"],
        json!(300)
    );
    let (_, events) = get(&memory, "/v1/events").await;
    assert_eq!(
        events["links"][0]["state"],
        json!("LatencyExceeded"),
        "{events}"
    );
    assert_eq!(events["links"][0]["from"], json!("a1"));
}
