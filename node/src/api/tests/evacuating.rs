//! Where an evacuation puts replicas, and when it begins none.

use super::*;
use isthmus_api::{Evacuation, MoveState};

const MIB: u64 = 1 << 20;

/// Ten volumes of 100 MiB on a1; a2 and a3 have so many bytes free beyond their reserve.
async fn with_room(room: [u64; 2]) -> Arc<Memory> {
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
        let said = NodeRuntime {
            node,
            incarnation: incarnation.to_string(),
            store_bytes_free: Some(room + 32 * MIB),
            ..runtime(1)
        };
        catalog.nodes.insert(NodeId(node), record);
        catalog.level = Level::NEWEST;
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
