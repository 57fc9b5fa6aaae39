//! Credentials at a node that is behind, or at the first level.

use super::*;
use isthmus_api::credentials::sha256;

fn admin(token: &str) -> Value {
    json!({"name": "oncall", "kind": "token", "sha256": sha256(token.as_bytes()), "role": "admin", "lifetime_seconds": 3600})
}

async fn over_https(memory: &Arc<Memory>, method: Method, token: &str) -> u16 {
    let request = Request::builder().method(method).uri("/v1/volumes/demo");
    let request = request.header("authorization", format!("Bearer {token}"));
    let router = router_for(Audience::Holders, Arc::clone(memory), 98);
    let answer = router.oneshot(request.body(Body::empty()).unwrap());
    answer.await.unwrap().status().as_u16()
}

#[tokio::test]
async fn a_credential_needs_the_second_level_and_sound_fields() {
    let memory = Memory::new();
    let (_, error) = post(&memory, "/v1/credentials", &id(1), admin("one")).await;
    assert!(error.to_string().contains("upgrade finish"), "{error}");
    memory.catalog.lock().level = Level::NEWEST;
    for (field, value) in [
        ("name", json!("two words")),
        ("sha256", json!("ä".repeat(32))),
        ("role", Value::Null),
        ("volumes", json!(["demo"])),
        ("networks", json!(["10.0.0.0/33"])),
        ("lifetime_seconds", json!(0)),
        ("lifetime_seconds", json!(u64::MAX)),
    ] {
        let mut wanted = admin("one");
        wanted[field] = value;
        let (status, error) = post(&memory, "/v1/credentials", &id(2), wanted).await;
        assert_eq!(status, StatusCode::BAD_REQUEST, "{error}");
        assert!(error["error"].as_str().unwrap().contains(field), "{error}");
    }
}

#[tokio::test]
async fn a_node_that_is_behind_accepts_a_new_token_and_changes_nothing_for_a_revoked_one() {
    let memory = with_volume().await;
    memory.catalog.lock().level = Level::NEWEST;
    let before = memory.catalog.lock().clone();
    post(&memory, "/v1/credentials", &id(2), admin("one")).await;
    *memory.behind.lock() = Some(before);
    *memory.quorum.lock() = false;
    assert_eq!(over_https(&memory, Method::GET, "one").await, 503);
    *memory.quorum.lock() = true;
    assert_eq!(over_https(&memory, Method::GET, "one").await, 200);

    let before = memory.catalog.lock().clone();
    let revoke = Request::delete("/v1/credentials/oncall").header("host", "localhost");
    send(&memory, revoke.body(Body::empty()).unwrap()).await;
    *memory.behind.lock() = Some(before);
    assert_eq!(over_https(&memory, Method::DELETE, "one").await, 401);
}
