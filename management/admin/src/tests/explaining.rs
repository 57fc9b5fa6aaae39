//! What explanations and events say.

use super::*;
use isthmus_api::Grant;
use isthmus_catalog::ReplicaCommand;

pub async fn explained(memory: &Arc<Memory>, what: &str) -> Value {
    let (status, explanation) = get(memory, &format!("/v1/{what}/explain")).await;
    assert_eq!(status, StatusCode::OK, "{explanation}");
    explanation
}

pub fn texts(value: &Value) -> Vec<&str> {
    value
        .as_array()
        .unwrap()
        .iter()
        .map(|text| text.as_str().unwrap())
        .collect()
}

/// The consequence of the remedy with this command.
pub fn consequence<'a>(explanation: &'a Value, command: &str) -> &'a str {
    let remedies = explanation["remedies"].as_array().unwrap();
    let found = remedies
        .iter()
        .find(|remedy| remedy["command"] == json!(command));
    found.unwrap_or_else(|| panic!("{command}: {explanation}"))["consequence"]
        .as_str()
        .unwrap()
}

/// Makes the replica on this node primary, as the catalog sees it, and lets the node say what it does.
pub fn serve(memory: &Memory, node: u32, role: VolumeRole, reason: &str) {
    let id = {
        let mut catalog = memory.catalog.lock();
        let (id, epoch) = catalog
            .volumes
            .iter()
            .next()
            .map(|(id, volume)| (*id, volume.epoch))
            .unwrap();
        let replica = ReplicaId {
            node: NodeId(node),
            incarnation: Incarnation(u64::from(node)),
        };
        let promote = Command::Replica(ReplicaCommand::Promote {
            volume: id,
            expected: epoch,
            candidate: replica,
        });
        assert!(!matches!(
            apply(&mut catalog, 90, promote),
            Answer::Refused(_)
        ));
        id
    };
    let mut observations = memory.observations.lock();
    let runtime = observations.get_mut(&NodeId(node)).unwrap();
    runtime.runtime.as_mut().unwrap().volumes = vec![VolumeRuntime {
        schedule_bytes: [].into(),
        volume: id.0,
        epoch: (1, 2),
        role,
        may_serve: true,
        committed_seq: 0,
        last_epoch: (0, 0),
        last_seq: 0,
        whole: true,
        clients: 1,
        welcomed: false,
        absent: Vec::new(),
        moved_bytes: 0,
        used_bytes: None,
        images: None,
        reason: reason.to_owned(),
        frozen_since_ms: None,
        overdue: None,
        grants: Vec::new(),
        disk: isthmus_api::DiskState::default(),
    }];
}

#[tokio::test]
async fn a_volume_that_nobody_uses_says_where_it_can_be_opened() {
    let memory = with_volume().await;
    let idle = explained(&memory, "volumes/demo").await;
    assert_eq!(idle["state"], json!("Idle, InSync"));
    assert!(texts(&idle["facts"])[1].contains("a1 and b1"), "{idle}");
    let opened = consequence(&idle, "open nbd://127.0.0.1:10809/demo");
    assert!(opened.contains("becomes primary"));
    let (status, _) = get(&memory, "/v1/volumes/none/explain").await;
    assert_eq!(status, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn a_frozen_volume_says_for_whom_it_waits_and_what_each_way_out_costs() {
    let memory = with_volume().await;
    serve(
        &memory,
        1,
        VolumeRole::Frozen,
        "waiting for the replica on n2",
    );
    memory.silence(2);
    {
        let mut observations = memory.observations.lock();
        let said = observations.get_mut(&NodeId(1)).unwrap();
        let said = &mut said.runtime.as_mut().unwrap().volumes[0];
        said.frozen_since_ms = Some(50_531_000);
        let (to, from) = (1, Some(2));
        said.grants = vec![
            Grant {
                from,
                to,
                ends_in_ms: 1_500,
            },
            Grant {
                from: None,
                to,
                ends_in_ms: 0,
            },
        ];
    }
    let frozen = explained(&memory, "volumes/demo").await;
    assert!(
        frozen["state"].as_str().unwrap().starts_with("Frozen"),
        "{frozen}"
    );
    assert!(texts(&frozen["facts"])[0].contains("waiting for the replica on b1"));
    assert_eq!(frozen["since_ms"], json!(50_531_000));
    let facts = texts(&frozen["facts"]);
    assert!(
        facts[1].starts_with("frozen since 1970-01-01 14:02:11 UTC, "),
        "{frozen}"
    );
    assert!(
        facts[2].starts_with("the lease from b1 to a1 runs out in 1.5 s"),
        "{frozen}"
    );
    assert!(
        facts[3].starts_with("the lease from kvdb to a1 has expired"),
        "{frozen}"
    );
    let rule = frozen["rule"].as_str().unwrap();
    assert!(rule.contains("every in-sync replica holds it"), "{rule}");
    assert!(consequence(&frozen, "start b1").contains("nothing is lost"));
    let without = consequence(&frozen, "domain-ctl deactivate clusterdomain site-b --wait");
    assert!(without.contains("a1 serves"), "{without}");
}

#[tokio::test]
async fn a_replica_that_came_back_with_writes_of_its_own_says_that_they_were_overwritten() {
    let memory = with_volume().await;
    serve(&memory, 1, VolumeRole::Primary, "");
    let told = |acknowledged_writes| {
        let mut observations = memory.observations.lock();
        let said = observations.get_mut(&NodeId(1)).unwrap();
        let said = &mut said.runtime.as_mut().unwrap().volumes[0];
        said.disk.overwritten = Some(isthmus_api::Overwritten {
            writes: 12,
            acknowledged_writes,
            bytes: Some(49_152),
            at_ms: 1_795_341_845_999,
        });
    };
    told(0);
    let explained_now = explained(&memory, "volumes/demo").await;
    let expected = "a1 came back at 2026-11-22 10:04:05 UTC with 12 writes (48 KiB) that no other replica had: \
                    they were overwritten from the in-sync side; nothing needs to be done";
    assert!(
        texts(&explained_now["facts"]).contains(&expected),
        "{explained_now}"
    );
    told(3);
    let explained_now = explained(&memory, "volumes/demo").await;
    let alone = "it had acknowledged 3 of them alone";
    let facts = texts(&explained_now["facts"]);
    assert!(
        facts.iter().any(|fact| fact.contains(alone)),
        "{explained_now}"
    );
    let (_, volume) = get(&memory, "/v1/volumes/demo").await;
    assert_eq!(volume["replicas"][0]["overwritten"]["writes"], json!(12));
}

#[tokio::test]
async fn a_volume_whose_primary_is_silent_says_who_could_take_over() {
    let memory = with_volume().await;
    serve(&memory, 1, VolumeRole::Primary, "");
    memory.silence(1);
    let unknown = explained(&memory, "volumes/demo").await;
    assert!(unknown["state"].as_str().unwrap().starts_with("Unknown"));
    let command = "domain-ctl deactivate clusterdomain site-a --wait";
    assert!(consequence(&unknown, command).contains("b1 serves every acknowledged write"));
    memory.silence(2);
    let lost = explained(&memory, "volumes/demo").await;
    assert!(consequence(&lost, command).contains("is refused"), "{lost}");
}

#[tokio::test]
async fn a_domain_says_what_its_loss_would_mean_and_what_changes_its_state() {
    let memory = with_volume().await;
    let active = explained(&memory, "clusterdomains/site-a").await;
    assert_eq!(active["state"], json!("Active, InSync"));
    assert!(
        texts(&active["facts"]).contains(&"if it failed now, no acknowledged write would be lost")
    );
    assert_eq!(active["remedies"], json!([]));
    memory.silence(1);
    let silent = explained(&memory, "clusterdomains/site-a").await;
    let command = "domain-ctl deactivate clusterdomain site-a --wait";
    assert!(consequence(&silent, command).contains("the other site serves"));
    let path = "/v1/clusterdomains/site-a/deactivate";
    let (status, _) = post(&memory, path, &id(3), json!({"reason": "drill 7"})).await;
    assert_eq!(status, StatusCode::ACCEPTED);
    let leaving = explained(&memory, "clusterdomains/site-a").await;
    assert!(
        leaving["rule"].as_str().unwrap().contains("proven"),
        "{leaving}"
    );
    let volume = explained(&memory, "volumes/demo").await;
    let back = "domain-ctl activate clusterdomain site-a --wait";
    assert!(consequence(&volume, back).contains("a1 resyncs"));

    let (_, events) = get(&memory, "/v1/events").await;
    let last = events["items"].as_array().unwrap().last().unwrap();
    assert_eq!(last["why"], json!("drill 7"));
    assert_eq!(last["who"], json!("operator"));
    let after = format!("/v1/events?after={}", last["revision"]);
    let (_, none) = get(&memory, &after).await;
    assert_eq!(none["items"], json!([]));
    let (status, error) = get(&memory, "/v1/events?after=yesterday").await;
    assert_eq!(status, StatusCode::BAD_REQUEST, "{error}");
    let (status, _) = get(&memory, "/v1/events?since=1").await;
    assert_eq!(status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn a_volume_that_its_primary_is_releasing_is_idle() {
    let memory = with_volume().await;
    serve(&memory, 1, VolumeRole::Idle, "");
    for (clients, service) in [(1, "Opening"), (0, "Idle")] {
        if let Some(seen) = memory.observations.lock().get_mut(&NodeId(1)) {
            seen.runtime.as_mut().unwrap().volumes[0].clients = clients;
        }
        let (_, volume) = get(&memory, "/v1/volumes/demo").await;
        assert_eq!(volume["service"], json!(service));
    }
}

#[tokio::test]
async fn a_suspend_volume_with_a_lost_replica_says_how_it_is_copied_again() {
    let memory = Memory::new();
    let volume =
        json!({"name": "demo", "bytes": 1 << 20, "on_peer_loss": isthmus_api::OnPeerLoss::Suspend});
    post(&memory, "/v1/volumes", &id(1), volume).await;
    serve(&memory, 2, VolumeRole::Unable, "");
    {
        let mut observations = memory.observations.lock();
        let said = observations.get_mut(&NodeId(2)).unwrap();
        said.runtime.as_mut().unwrap().volumes[0].disk.fault = Some(isthmus_api::ReplicaFault {
            kind: isthmus_api::FaultKind::Lost,
            reason: String::new(),
            since_ms: 0,
        });
    }
    let explanation = explained(&memory, "volumes/demo").await;
    let degrade = "domain-ctl set volume demo --on-peer-loss degrade";
    assert!(consequence(&explanation, degrade).contains("without the replica on b1"));
}

#[tokio::test]
async fn a_flatten_job_does_not_hide_that_a_replica_waits_for_its_origin() {
    let (memory, volume) = (evacuating::with_deleted_origin().await, VolumeId(11));
    memory.catalog.lock().level = Level::THIRD;
    let flatten = Command::Job(isthmus_catalog::JobCommand::Flatten { volume });
    assert_eq!(apply(&mut memory.catalog.lock(), 91, flatten), Answer::Done);
    for node in [1, 2] {
        let (mut said, mut replica) = (runtime(node), idle(volume));
        replica.role = VolumeRole::Unable;
        replica.disk.fault = Some(isthmus_api::ReplicaFault {
            kind: isthmus_api::FaultKind::Origin,
            reason: String::new(),
            since_ms: 0,
        });
        said.volumes = vec![replica];
        memory.observations.lock().insert(NodeId(node), heard(said));
    }
    let status = get(&memory, "/v1/status").await.1.to_string();
    assert!(status.contains("origin volume has resynced"), "{status}");
}

#[tokio::test]
async fn a_clone_is_given_up_only_if_no_resync_can_bring_its_snapshot() {
    let (memory, clone) = (evacuating::with_deleted_origin().await, VolumeId(11));
    let origin = memory.catalog.lock().volumes[&clone].origin.unwrap().volume;
    let report = |node, lacks_snapshot: bool, origin_role| {
        let (mut said, mut replica, mut original) = (runtime(node), idle(clone), idle(origin));
        if lacks_snapshot {
            replica.role = VolumeRole::Unable;
            replica.images.get_or_insert_default().origin_missing = true;
            replica.disk.fault = Some(isthmus_api::ReplicaFault {
                kind: isthmus_api::FaultKind::Origin,
                reason: String::new(),
                since_ms: 0,
            });
        }
        original.role = origin_role;
        said.volumes = vec![original, replica];
        memory.observations.lock().insert(NodeId(node), heard(said));
    };
    report(1, true, VolumeRole::Idle);
    for (lacks_snapshot, origin_role, is_lost) in [
        (true, VolumeRole::Idle, true),
        (false, VolumeRole::Idle, false),
        (true, VolumeRole::Unable, false),
    ] {
        report(2, lacks_snapshot, origin_role);
        for path in ["/v1/status", "/v1/volumes/child/explain"] {
            let text = get(&memory, path).await.1.to_string();
            assert_eq!(text.contains("delete volume child"), is_lost, "{text}");
        }
    }
}
