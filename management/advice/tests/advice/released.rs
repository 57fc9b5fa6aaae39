//! The JSON messages of release 0.3 are read, and written again with every field that it sent.

use isthmus_advice::far::wire::{
    ImageRequest, Manifest, PairRequest, PointRequest, StateReply, StateRequest,
};
use isthmus_advice::telemetry::NodeTelemetry;
use isthmus_transfer::digests::Digests;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeSet;

fn recorded(name: &str) -> String {
    std::fs::read_to_string(format!("../../tests/released/caf7c96/{name}")).unwrap()
}

/// Whether `new` equals `old`, apart from added fields.
fn extends(new: &Value, old: &Value) -> bool {
    match (new, old) {
        (Value::Object(new), Value::Object(old)) => old
            .iter()
            .all(|(key, old)| new.get(key).is_some_and(|new| extends(new, old))),
        (Value::Array(new), Value::Array(old)) => {
            new.len() == old.len() && new.iter().zip(old).all(|(new, old)| extends(new, old))
        }
        _ => new == old,
    }
}

#[track_caller]
fn check<T: Serialize + DeserializeOwned>(old: &Value) {
    let new = serde_json::to_value(T::deserialize(old).unwrap()).unwrap();
    assert!(extends(&new, old), "{old} became {new}");
}

#[test]
fn messages_between_paired_clusters_keep_their_fields() {
    let mut routes = BTreeSet::new();
    for line in recorded("peering.jsonl").lines() {
        let exchange: Value = serde_json::from_str(line).unwrap();
        let (request, reply) = (&exchange["request"], &exchange["reply"]);
        let route = exchange["path"].as_str().unwrap();
        match route.trim_start_matches("/v1/peering/") {
            "pair" => check::<PairRequest>(request),
            "state" => {
                check::<StateRequest>(request);
                check::<StateReply>(reply);
            }
            "point" => {
                check::<PointRequest>(request);
                check::<Manifest>(reply);
            }
            "data" => check::<ImageRequest>(request),
            "digests" => {
                check::<ImageRequest>(request);
                check::<Digests>(reply);
            }
            _ => panic!("{route} is unknown"),
        }
        routes.insert(route.to_owned());
    }
    assert_eq!(routes.len(), 5, "{routes:?}");
}

#[test]
fn telemetry_keeps_its_fields() {
    check::<NodeTelemetry>(&serde_json::from_str(&recorded("telemetry.json")).unwrap());
}
