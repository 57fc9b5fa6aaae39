//! Create, update and patch. Each makes the wanted object, and all pass the same checks on the way to the store.

use super::managers::{Managers, lists_of};
use super::patches::{Lists, json_patch};
use super::store::{Key, Store, is_being_deleted, new_uid, now};
use super::{checks, defaults, deletion, rights, schema, services};
use crate::json::{drop_nulls, entries, is_unset, items, set, text};
use crate::kinds::Kind;
use crate::refusal::Refusal;
use crate::request::Request;
use serde_json::{Value, json};

const MODIFIED: &str =
    "the object has been modified; please apply your changes to the latest version and try again";

pub fn create(store: &mut Store, kind: &Kind, request: &Request) -> Result<Value, Refusal> {
    let mut new = request.body.clone();
    let prefix = text(&request.body["metadata"]["generateName"]);
    if is_unset(&new["metadata"]["name"]) && !prefix.is_empty() {
        new["metadata"]["name"] = json!(format!("{prefix:.58}{:.5}", new_uid()));
    }
    record_update(kind, request, &Value::Null, &mut new)?;
    insert(store, kind, request, new)
}

pub fn update(store: &mut Store, kind: &Kind, request: &Request) -> Result<Value, Refusal> {
    let (old, mut new) = (store.found(kind, request)?, request.body.clone());
    if kind.schema.is_some() && is_unset(&new["metadata"]["resourceVersion"]) {
        return Err(kind.invalid(
            &request.name,
            "metadata.resourceVersion: Invalid value: 0: must be specified for an update",
        ));
    }
    if new["metadata"]
        .get("uid")
        .is_some_and(|uid| *uid != old["metadata"]["uid"])
    {
        return Err(kind.conflict(&request.name, "Precondition failed: the UID differs"));
    }
    record_update(kind, request, &old, &mut new)?;
    replace(store, kind, request, &old, new)
}

pub fn patch(store: &mut Store, kind: &Kind, request: &Request) -> Result<Value, Refusal> {
    if request.content_type == "application/apply-patch+yaml" {
        return apply(store, kind, request);
    }
    let old = store.found(kind, request)?;
    let mut new = patched(kind, request, &old)?;
    record_update(kind, request, &old, &mut new)?;
    replace(store, kind, request, &old, new)
}

/// The subresource `scale`.
pub fn scale(store: &mut Store, kind: &Kind, request: &Request) -> Result<Value, Refusal> {
    let shown = |object: &Value| {
        let metadata = json!({"name": request.name, "namespace": request.namespace, "resourceVersion": object["metadata"]["resourceVersion"]});
        let (spec, status) = (
            json!({"replicas": object["spec"]["replicas"]}),
            json!({"replicas": 0}),
        );
        json!({"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": metadata, "spec": spec, "status": status})
    };
    let old = store.found(kind, request)?;
    let wanted = match request.verb.as_str() {
        "get" => return Ok(shown(&old)),
        "update" => request.body.clone(),
        _ => patched(kind, request, &shown(&old))?,
    };
    let mut new = old.clone();
    new["spec"]["replicas"] = json!(wanted["spec"]["replicas"].as_u64().unwrap_or(0));
    new["metadata"]["resourceVersion"] = wanted["metadata"]["resourceVersion"].clone();
    record_update(kind, request, &old, &mut new)?;
    Ok(shown(&replace(store, kind, request, &old, new)?))
}

fn patched(kind: &Kind, request: &Request, old: &Value) -> Result<Value, Refusal> {
    let mut new = old.clone();
    match request.content_type.as_str() {
        "application/merge-patch+json" => Lists::Replaced.merge("", &mut new, &request.body),
        "application/strategic-merge-patch+json" if kind.schema.is_none() => {
            lists_of(kind).merge("", &mut new, &request.body)
        }
        "application/json-patch+json" => json_patch(&mut new, &request.body).ok_or_else(|| {
            Refusal::new(
                422,
                "the server rejected our request due to an error in our request",
            )
        })?,
        _ => {
            return Err(Refusal::new(
                415,
                "the body of the request was in an unknown format",
            ));
        }
    }
    Ok(new)
}

fn apply(store: &mut Store, kind: &Kind, request: &Request) -> Result<Value, Refusal> {
    let mut wanted = request.body.clone();
    if request.parameter("fieldManager").is_empty() {
        return Err(Refusal::new(
            422,
            "fieldManager: Required value: is required for apply patch",
        ));
    }
    if wanted["apiVersion"] != kind.api_version() || wanted["kind"] != kind.name {
        return Err(Refusal::new(400, "invalid object type"));
    }
    if !is_unset(&wanted["metadata"]["managedFields"]) {
        return Err(Refusal::new(400, "metadata.managedFields must be nil"));
    }
    keep_other_part(kind, request, &Value::Null, &mut wanted);
    let old = match store.found(kind, request) {
        Err(missing) if !request.subresource.is_empty() => return Err(missing),
        found => found.unwrap_or_default(),
    };
    let managers = Managers::new(kind, request, "Apply", &old["metadata"]["managedFields"]);
    let mut new = managers.apply(&old, &wanted, request.parameter("force") == "true")?;
    if is_unset(&new["metadata"]["name"]) {
        new["metadata"]["name"] = json!(request.name);
    }
    normalize(kind, request, &mut new)?;
    if !old.is_null() {
        return replace(store, kind, request, &old, new);
    }
    if !is_unset(&new["metadata"]["uid"]) {
        return Err(kind.conflict(&request.name, "uid mismatch: no existing object was found"));
    }
    rights::authorize(
        store,
        &Request {
            verb: "create".to_owned(),
            ..request.clone()
        },
    )?;
    set(&mut new["metadata"], "resourceVersion", &Value::Null);
    insert(store, kind, request, new)
}

fn record_update(
    kind: &Kind,
    request: &Request,
    old: &Value,
    new: &mut Value,
) -> Result<(), Refusal> {
    keep_other_part(kind, request, old, new);
    normalize(kind, request, new)?;
    let source = if items(&new["metadata"]["managedFields"]).is_empty() {
        old
    } else {
        &*new
    };
    Managers::new(
        kind,
        request,
        "Update",
        &source["metadata"]["managedFields"],
    )
    .update(old, new);
    Ok(())
}

/// A write to the status changes nothing else, and no other write changes the status.
fn keep_other_part(kind: &Kind, request: &Request, old: &Value, new: &mut Value) {
    if request.subresource == "status" {
        let sent = std::mem::replace(new, old.clone());
        set(new, "status", &sent["status"]);
        for key in ["name", "uid", "resourceVersion"] {
            if let Some(value) = sent["metadata"].get(key) {
                new["metadata"][key] = value.clone();
            }
        }
    } else if kind.has_status {
        set(new, "status", &old["status"]);
    }
}

fn normalize(kind: &Kind, request: &Request, new: &mut Value) -> Result<(), Refusal> {
    if !new["metadata"].is_object() || (kind.schema.is_some() && new["kind"] != kind.name) {
        return Err(Refusal::new(400, format!("the body is no {}", kind.name)));
    }
    new["apiVersion"] = json!(kind.api_version());
    new["kind"] = json!(kind.name);
    let metadata = &mut new["metadata"];
    if !request.name.is_empty() && metadata["name"] != request.name {
        return Err(Refusal::new(
            400,
            "the name of the object does not match the name on the URL",
        ));
    }
    if kind.is_namespaced
        && !is_unset(&metadata["namespace"])
        && metadata["namespace"] != request.namespace
    {
        return Err(Refusal::new(
            400,
            "the namespace of the provided object does not match the namespace sent on the request",
        ));
    }
    metadata["namespace"] = json!(request.namespace);
    match &kind.schema {
        Some(schema) => schema::prune_and_default(new, schema, true),
        None => defaults::always(&kind.name, new),
    }
    Ok(())
}

fn insert(
    store: &mut Store,
    kind: &Kind,
    request: &Request,
    mut new: Value,
) -> Result<Value, Refusal> {
    let key = Key::new(
        &kind.resource(),
        &request.namespace,
        text(&new["metadata"]["name"]),
    );
    let Key {
        resource,
        namespace,
        name,
    } = &key;
    match store.get(&Key::new("namespaces", "", namespace)) {
        None if kind.is_namespaced => {
            return Err(Refusal::new(
                404,
                format!("namespaces {namespace:?} not found"),
            ));
        }
        Some(home) if is_being_deleted(home) => {
            return Err(Refusal::new(
                403,
                format!(
                    "{resource} {name:?} is forbidden: unable to create new content in namespace {namespace} because it is being terminated"
                ),
            ));
        }
        _ => {}
    }
    if !is_unset(&new["metadata"]["resourceVersion"]) {
        return Err(Refusal::new(
            500,
            "resourceVersion should not be set on objects to be created",
        ));
    }
    let has_generation = kind.schema.is_some()
        || matches!(
            kind.group.as_str(),
            "apps" | "batch" | "policy" | "networking.k8s.io" | "apiextensions.k8s.io"
        );
    let own = json!({
        "uid": new_uid(), "creationTimestamp": now(), "generation": has_generation.then_some(1),
        "deletionTimestamp": null, "deletionGracePeriodSeconds": null,
    });
    Lists::Replaced.merge("", &mut new["metadata"], &own);
    defaults::at_creation(kind.built_in_name(), &mut new)
        .map_err(|why| kind.invalid(name, &why))?;
    admit(store, kind, request, &key, &Value::Null, &mut new)?;
    if store.get(&key).is_some() {
        let exists = Refusal::new(409, format!("{resource} {name:?} already exists"));
        return Err(Refusal {
            reason: "AlreadyExists".to_owned(),
            ..exists
        });
    }
    Ok(if request.is_dry_run() {
        new
    } else {
        store.put(&key, new)
    })
}

fn replace(
    store: &mut Store,
    kind: &Kind,
    request: &Request,
    old: &Value,
    mut new: Value,
) -> Result<Value, Refusal> {
    let differs = |key: &str| {
        !is_unset(&new["metadata"][key]) && new["metadata"][key] != old["metadata"][key]
    };
    if differs("resourceVersion") {
        return Err(kind.conflict(&request.name, MODIFIED));
    }
    if differs("uid") {
        return Err(kind.invalid(
            &request.name,
            "metadata.uid: Invalid value: field is immutable",
        ));
    }
    for key in [
        "uid",
        "resourceVersion",
        "generation",
        "creationTimestamp",
        "deletionTimestamp",
        "deletionGracePeriodSeconds",
    ] {
        set(&mut new["metadata"], key, &old["metadata"][key]);
    }
    let key = Key::of(kind, request);
    admit(store, kind, request, &key, old, &mut new)?;
    checks::of_change(kind.built_in_name(), old, &new)
        .map_err(|why| kind.invalid(&key.name, &why))?;
    let counts = |field: &str| field != "metadata" && !(kind.has_status && field == "status");
    let is_changed = entries(old)
        .chain(entries(&new))
        .any(|(field, _)| counts(field) && old[field] != new[field])
        || (kind.built_in_name() == "Deployment"
            && old["metadata"]["annotations"] != new["metadata"]["annotations"]);
    if let Some(generation) = old["metadata"]["generation"]
        .as_u64()
        .filter(|_| is_changed)
    {
        new["metadata"]["generation"] = json!(generation + 1);
    }
    Ok(if request.is_dry_run() {
        new
    } else {
        deletion::put_or_finish(store, &key, new)
    })
}

fn admit(
    store: &Store,
    kind: &Kind,
    request: &Request,
    key: &Key,
    old: &Value,
    new: &mut Value,
) -> Result<(), Refusal> {
    drop_nulls(&mut new["metadata"]);
    if let Some(metadata) = new["metadata"].as_object_mut() {
        metadata.retain(|_, field| !is_unset(field) && *field != json!({}));
    }
    rights::check_escalation(store, kind, key, &request.user, new)?;
    let checked = checks::of_object(kind.built_in_name(), new).and_then(|()| match &kind.schema {
        Some(schema) => schema::check(new, schema, ""),
        None if kind.name == "Service" => services::allocate(store, key, old, new),
        None => Ok(()),
    });
    checked.map_err(|why| kind.invalid(&key.name, &why))
}
