//! Starting a scrub.

use super::*;

#[tokio::test]
async fn a_scrub_needs_one_reachable_replica_and_no_majority() {
    let memory = with_volume().await;
    let scrub = async |name: &str| {
        let path = format!("/v1/volumes/{name}/scrub");
        post(&memory, &path, &id(2), json!({"reason": "a new disk"})).await
    };
    assert_eq!(scrub("none").await.0, StatusCode::NOT_FOUND);
    *memory.quorum.lock() = false;
    memory.silence(2);
    let replicas = json!([
        {"node": "a1", "outcome": "started", "reason": ""},
        {"node": "b1", "outcome": "unreachable", "reason": "b1 does not answer: try again once it is back"},
    ]);
    let begun = json!({"volume": "demo", "replicas": replicas});
    assert_eq!(scrub("demo").await, (StatusCode::ACCEPTED, begun));
    memory.silence(1);
    assert_eq!(scrub("demo").await.0, StatusCode::SERVICE_UNAVAILABLE);
}
