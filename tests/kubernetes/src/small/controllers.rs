//! The controllers that finish deletions and fill in token Secrets. They run to their end after every write.

use super::store::{Key, Store, is_being_deleted, uid_of};
use super::{deletion, rights};
use crate::json::{fill, items, text};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

pub fn settle(store: &mut Store) {
    loop {
        let version = store.newest();
        let keys: Vec<Key> = store.objects.keys().cloned().collect();
        for key in &keys {
            match store.objects.get(key).cloned() {
                Some(object) if is_being_deleted(&object) => finish(store, key, &object),
                Some(object) if is_garbage(store, key, &object) => {
                    drop(deletion::begin(store, key, (*object).clone(), None))
                }
                Some(object) if key.resource == "secrets" => fill_token(store, key, &object),
                _ => {}
            }
        }
        if store.newest() == version {
            return;
        }
    }
}

fn owners(object: &Value) -> &[Value] {
    items(&object["metadata"]["ownerReferences"])
}

fn has_finalizer(object: &Value, finalizer: &str) -> bool {
    items(&object["metadata"]["finalizers"])
        .iter()
        .any(|one| one == finalizer)
}

fn is_garbage(store: &Store, key: &Key, object: &Value) -> bool {
    let is_alive = |owner: &Value| {
        let mut objects = store.objects.values();
        objects.any(|other| {
            owner["uid"] == uid_of(other) && !has_finalizer(other, "foregroundDeletion")
        })
    };
    store
        .get(&Key::new("namespaces", "", &key.namespace))
        .is_some_and(is_being_deleted)
        || (!owners(object).is_empty() && !owners(object).iter().any(is_alive))
}

/// Takes away the finalizers whose work is done.
fn finish(store: &mut Store, key: &Key, object: &Value) {
    if key.resource == "namespaces"
        && store
            .objects
            .keys()
            .all(|other| other.namespace != key.name)
    {
        return store.remove(key);
    }
    let is_this = |owner: &Value| owner["uid"] == uid_of(object);
    if has_finalizer(object, "orphan") {
        for (key, other) in store
            .objects
            .clone()
            .iter()
            .filter(|(_, other)| owners(other).iter().any(is_this))
        {
            let rest: Vec<&Value> = owners(other)
                .iter()
                .filter(|owner| !is_this(owner))
                .collect();
            let mut orphan = Value::clone(other);
            crate::json::set(
                &mut orphan["metadata"],
                "ownerReferences",
                &json!((!rest.is_empty()).then_some(rest)),
            );
            store.put(key, orphan);
        }
    }
    let is_needed = |finalizer: &&Value| match text(finalizer) {
        "orphan" => false,
        "foregroundDeletion" => (store.objects.values())
            .flat_map(|other| owners(other))
            .any(|owner| is_this(owner) && owner["blockOwnerDeletion"] == true),
        "kubernetes.io/pv-protection" => object["status"]["phase"] == "Bound",
        "kubernetes.io/pvc-protection" => (store.all("pods"))
            .filter(|(other, pod)| {
                other.namespace == key.namespace && pod["spec"]["nodeName"].is_string()
            })
            .flat_map(|(_, pod)| items(&pod["spec"]["volumes"]))
            .any(|volume| volume["persistentVolumeClaim"]["claimName"] == key.name),
        _ => true,
    };
    let finalizers = items(&object["metadata"]["finalizers"]);
    let needed: Vec<&Value> = finalizers.iter().filter(is_needed).collect();
    if needed.len() < finalizers.len() {
        let mut object = object.clone();
        object["metadata"]["finalizers"] = json!(needed);
        deletion::put_or_finish(store, key, object);
    }
}

fn fill_token(store: &mut Store, key: &Key, secret: &Value) {
    let name = text(&secret["metadata"]["annotations"]["kubernetes.io/service-account.name"]);
    let account = store.get(&Key::new("serviceaccounts", &key.namespace, name));
    if let Some(account) =
        account.filter(|_| secret["type"] == "kubernetes.io/service-account-token")
    {
        let mut secret = secret.clone();
        let data = json!({"token": STANDARD.encode(rights::token(account)), "namespace": STANDARD.encode(&key.namespace)});
        fill(&mut secret["data"], &data);
        fill(
            &mut secret["metadata"]["annotations"],
            &json!({"kubernetes.io/service-account.uid": uid_of(account)}),
        );
        store.put(key, secret);
    }
}
