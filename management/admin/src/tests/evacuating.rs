//! Where an evacuation puts replicas, and when it begins none. At level 2, where each request takes the next steps.

use super::*;
use isthmus_api::{Evacuation, MoveState};

pub const MIB: u64 = 1 << 20;

/// Ten volumes of 100 MiB on a1; a2 and a3 have so many bytes free beyond their reserve.
pub async fn with_room(room: [u64; 2]) -> Arc<Memory> {
    let memory = Memory::new();
    for number in 1..=10 {
        let wanted = json!({"name": format!("vm{number}"), "bytes": 100 * MIB});
        post(&memory, "/v1/volumes", &id(number), wanted).await;
    }
    for (node, room) in [4, 5].into_iter().zip(room) {
        let incarnation = Incarnation(u64::from(node));
        let mut catalog = memory.catalog.lock();
        let mut record = catalog.nodes[&NodeId(1)].clone();
        (record.name, record.incarnation) = (format!("a{}", node - 2), Some(incarnation));
        let said = NodeTelemetry {
            node,
            incarnation: incarnation.to_string(),
            store_bytes_free: Some(room + 32 * MIB),
            ..runtime(1)
        };
        catalog.nodes.insert(NodeId(node), record);
        catalog.level = Level::SECOND;
        memory.observations.lock().insert(NodeId(node), heard(said));
    }
    memory
}

async fn step(memory: &Arc<Memory>) -> Evacuation {
    let (status, said) = post(memory, "/v1/nodes/a1/evacuate", &id(99), json!({})).await;
    assert_eq!(status, StatusCode::OK, "{said}");
    serde_json::from_value(said).unwrap()
}

#[tokio::test]
async fn replicas_are_spread_by_room_and_only_some_are_copied_at_once() {
    let memory = with_room([700 * MIB, 300 * MIB]).await;
    for _ in 0..2 {
        let moves = step(&memory).await.moves;
        let to_a2 = moves.iter().filter(|it| it.to.as_deref() == Some("a2"));
        let begun = moves.iter().filter(|it| it.state == MoveState::Copying);
        assert_eq!((to_a2.count(), begun.count()), (7, 8), "{moves:#?}");
        assert_eq!(memory.catalog.lock().volumes.replicas_on(NodeId(1)), 10);
    }
}

#[tokio::test]
async fn without_room_for_all_nothing_begins() {
    let memory = with_room([700 * MIB, 299 * MIB]).await;
    let before = memory.catalog.lock().revision;
    let last = step(&memory).await.moves.pop().unwrap();
    assert_eq!(last.state, MoveState::Blocked);
    assert!(
        last.reason.contains("a3: it has room for only 99 MiB"),
        "{last:?}"
    );
    assert_eq!(memory.catalog.lock().revision, before);
}

/// Takes steps until the node is empty, with a stand-in for each resync. Gives `+NAME` and `-NAME` for each replica that came and went.
async fn evacuate(memory: &Arc<Memory>, fail_first_target: bool) -> Vec<String> {
    let (mut story, mut has_failed) = (Vec::new(), !fail_first_target);
    for _ in 0..40 {
        let before = memory.local();
        let moves = step(memory).await.moves;
        if moves.is_empty() {
            return story;
        }
        let mut catalog = memory.catalog.lock();
        for (id, record) in &catalog.clone().volumes {
            let had = &before.volumes[id].replicas;
            let said = |sign: char, node: &NodeId| format!("{sign}{}@{}", record.name, node.0);
            story.extend(had.difference(&record.replicas).map(|it| said('-', it)));
            story.extend(record.replicas.difference(had).map(|it| said('+', it)));
            let Some(node) = record.successors.get(&NodeId(1)).copied() else {
                continue;
            };
            let mut observations = memory.observations.lock();
            let said = observations.get_mut(&node).unwrap().runtime.as_mut();
            let replicas = &mut said.unwrap().volumes;
            if !has_failed && record.origin.is_some() {
                has_failed = true;
                replicas[0].role = VolumeRole::Stopped;
            } else if !had.contains(&node) {
                replicas.push(idle(*id));
                replicas.sort_by_key(|it| it.volume);
                let mut record = record.clone();
                let incarnation = Incarnation(u64::from(node.0));
                for set in [&mut record.in_sync, &mut record.opened_set] {
                    set.insert(ReplicaId { node, incarnation });
                }
                catalog.volumes.insert(*id, record);
            }
        }
    }
    panic!("it does not end: {story:?}\n{:#?}", step(memory).await);
}

/// vm1 is deleted, and has the clone `child`.
pub async fn with_deleted_origin() -> Arc<Memory> {
    let memory = with_room([2000 * MIB, 2000 * MIB]).await;
    let volumes = Vec::from_iter((1..=11).map(|id| idle(VolumeId(id))));
    let said = heard(NodeTelemetry {
        volumes,
        ..runtime(1)
    });
    memory.observations.lock().insert(NodeId(1), said);
    snapshots::take(&memory, "s", &["vm1"]).await;
    let clone = json!({"name": "child", "from_snapshot": "s"});
    assert_eq!(
        post(&memory, "/v1/volumes", &id(50), clone).await.0,
        StatusCode::CREATED
    );
    assert_eq!(
        snapshots::delete(&memory, "/v1/volumes/vm1?keep_seconds=0")
            .await
            .1["clones"],
        json!(["child"])
    );
    memory
}

#[tokio::test]
async fn a_deleted_origin_moves_to_its_clones_target_first_and_leaves_last() {
    let mut story = evacuate(&with_deleted_origin().await, false).await;
    story.retain(|it| it.contains("vm1@") || it.contains("child"));
    assert_eq!(story, ["+vm1@4", "+child@4", "-child@1", "-vm1@1"]);
}

#[tokio::test]
async fn a_clone_leaves_a_failed_target_before_its_origin_does() {
    let mut story = evacuate(&with_deleted_origin().await, true).await;
    story.retain(|it| it.contains("vm1@") || it.contains("child"));
    assert_eq!(
        story,
        [
            "+vm1@4", "+child@4", "-child@4", "-vm1@4", "+vm1@5", "+child@5", "-child@1", "-vm1@1"
        ]
    );
}

#[tokio::test]
async fn a_deleted_origin_follows_the_replicas_of_its_clone() {
    let memory = with_deleted_origin().await;
    let holders = || memory.local().volumes[&VolumeId(1)].replicas.len();
    let add = async |node| {
        post(
            &memory,
            "/v1/volumes/child/replicas",
            &id(60),
            json!({"node": node}),
        )
        .await
        .0
    };
    assert_eq!((add("w1").await, holders()), (StatusCode::BAD_REQUEST, 2));
    assert_eq!((add("a2").await, holders()), (StatusCode::OK, 3));
    let removed = snapshots::delete(&memory, "/v1/volumes/child/replicas/a2").await;
    assert_eq!((removed.0, holders()), (StatusCode::OK, 2));
}

#[tokio::test]
async fn a_deleted_volume_without_a_chosen_replica_must_be_undeleted_first() {
    let memory = with_deleted_origin().await;
    let force = Command::Cluster(ClusterCommand::ForceGeneration { id: 7 });
    apply(&mut memory.catalog.lock(), 91, force);
    snapshots::delete(&memory, "/v1/volumes/vm1?keep_seconds=0").await;
    let moves = step(&memory).await.moves;
    let advice = "undelete volume vm1 --id 1 first; then domain-ctl recover volume vm1";
    assert!(
        moves.iter().any(|it| it.next.ends_with(advice)),
        "{moves:#?}"
    );
}
