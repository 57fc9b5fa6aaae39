//! Deleting: preconditions, finalizers and grace periods.

use super::reads;
use super::store::{Key, Store, is_being_deleted, now};
use crate::json::{items, text};
use crate::kinds::Kind;
use crate::refusal::Refusal;
use crate::request::Request;
use serde_json::{Value, json};

pub fn delete(store: &mut Store, kind: &Kind, request: &Request) -> Result<Value, Refusal> {
    let mut object = store.found(kind, request)?;
    let options = &request.body;
    for field in ["uid", "resourceVersion"] {
        if (options["preconditions"][field].as_str())
            .is_some_and(|wanted| object["metadata"][field] != wanted)
        {
            return Err(kind.conflict(
                &request.name,
                &format!("Precondition failed: the {field} differs"),
            ));
        }
    }
    if request.is_dry_run() {
        return Ok(object);
    }
    let finalizer = match options["propagationPolicy"]
        .as_str()
        .unwrap_or(request.parameter("propagationPolicy"))
    {
        "Foreground" => Some("foregroundDeletion"),
        "Orphan" => Some("orphan"),
        "" if kind.built_in_name() == "Job" => Some("orphan"),
        _ => None,
    };
    if let Some(finalizer) = finalizer.filter(|_| !is_being_deleted(&object)) {
        object["metadata"]["finalizers"] = json!(
            [
                items(&object["metadata"]["finalizers"]),
                &[json!(finalizer)]
            ]
            .concat()
        );
    }
    let key = Key::of(kind, request);
    let marked = begin(store, &key, object, options["gracePeriodSeconds"].as_u64());
    if store.get(&key).is_some()
        || matches!(kind.built_in_name(), "Pod" | "Service" | "ServiceAccount")
    {
        return Ok(marked);
    }
    let details = json!({"name": key.name, "group": kind.group, "kind": kind.plural, "uid": marked["metadata"]["uid"]});
    Ok(
        json!({"apiVersion": "v1", "kind": "Status", "metadata": {}, "status": "Success", "details": details}),
    )
}

pub fn delete_all(store: &mut Store, kind: &Kind, request: &Request) -> Result<Value, Refusal> {
    let list = reads::list(store, kind, request)?;
    for object in items(&list["items"]) {
        let name = text(&object["metadata"]["name"]).to_owned();
        delete(
            store,
            kind,
            &Request {
                name,
                ..request.clone()
            },
        )?;
    }
    Ok(list)
}

/// Marks an object as being deleted. A pod that runs on a node stays until it is deleted with no grace period.
pub fn begin(store: &mut Store, key: &Key, mut object: Value, grace_seconds: Option<u64>) -> Value {
    let is_running = key.resource == "pods"
        && object["spec"]["nodeName"].is_string()
        && !matches!(text(&object["status"]["phase"]), "Succeeded" | "Failed");
    let grace_seconds = grace_seconds.or(object["spec"]["terminationGracePeriodSeconds"].as_u64());
    object["metadata"]["deletionGracePeriodSeconds"] =
        json!(grace_seconds.filter(|_| is_running).unwrap_or(0));
    if !is_being_deleted(&object) {
        object["metadata"]["deletionTimestamp"] = now();
        if let Some(generation) = object["metadata"]["generation"].as_u64() {
            object["metadata"]["generation"] = json!(generation + 1);
        }
    }
    if key.resource == "namespaces" {
        object["status"]["phase"] = json!("Terminating");
    }
    put_or_finish(store, key, object)
}

/// Stores an object, or removes it if it is being deleted and nothing holds it any more.
pub fn put_or_finish(store: &mut Store, key: &Key, object: Value) -> Value {
    let is_held = !items(&object["metadata"]["finalizers"]).is_empty()
        || object["metadata"]["deletionGracePeriodSeconds"] != 0
        || key.resource == "namespaces";
    if is_being_deleted(&object) && !is_held {
        store.remove(key);
        return object;
    }
    store.put(key, object)
}
