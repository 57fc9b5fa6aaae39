//! Steps that several rules take.

use serde_json::{Value, json};
use std::time::{Duration, Instant};
use test_kubernetes::Refusal;

pub const JSON: &str = "application/json";
pub const MAPS: &str = "/api/v1/namespaces/blue/configmaps";

pub fn config_map(name: &str) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": "blue"}, "data": {"a": "1"}})
}

pub fn version(object: &Value) -> &str {
    object["metadata"]["resourceVersion"].as_str().unwrap()
}

#[track_caller]
pub fn refused<T: std::fmt::Debug>(outcome: Result<T, Refusal>, code: u16, words: &str) {
    let refusal = outcome.unwrap_err();
    assert!(
        refusal.code == code && refusal.to_string().contains(words),
        "{refusal}"
    );
}

/// The real controllers and the real authorizer follow a moment later.
#[track_caller]
pub fn eventually(mut condition: impl FnMut() -> bool) {
    let end = Instant::now() + Duration::from_secs(120);
    while !condition() {
        assert!(Instant::now() < end, "it did not come about");
        std::thread::park_timeout(Duration::from_millis(20));
    }
}
