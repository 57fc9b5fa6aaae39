//! The ways to patch an object, and which lists are merged by key.

use crate::json::{entries, items, set, text};
use serde_json::{Value, json};

/// How the lists of an object are merged.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Lists {
    /// All are replaced: RFC 7386.
    Replaced,
    /// Finalizers and owners are merged: custom kinds.
    OfMetadata,
    /// Also containers, ports and so on.
    BuiltIn,
}

impl Lists {
    /// The name of an item of the list `field`, as managedFields writes it; none if the list is only replaced whole.
    pub fn key(self, field: &str, item: &Value) -> Option<String> {
        let by = |key: &str| {
            item.get(key)
                .map(|value| format!("k:{}", json!({key: value})))
        };
        let port = |key: &str| {
            let protocol = item["protocol"].as_str().unwrap_or("TCP");
            item.get(key)
                .map(|port| format!("k:{}", json!({key: port, "protocol": protocol})))
        };
        match (self, field) {
            (Lists::Replaced, _) => None,
            (_, "finalizers") => Some(format!("v:{item}")),
            (_, "ownerReferences") => by("uid"),
            (Lists::OfMetadata, _) => None,
            (_, "containers" | "initContainers" | "volumes" | "env" | "secrets" | "webhooks") => {
                by("name")
            }
            (_, "volumeMounts") => by("mountPath"),
            (_, "conditions") => by("type"),
            (_, "ports") => port("containerPort").or_else(|| port("port")),
            _ => None,
        }
    }

    pub fn is_keyed(self, field: &str, list: &Value) -> bool {
        list.as_array().is_some_and(|list| {
            !list.is_empty() && list.iter().all(|item| self.key(field, item).is_some())
        })
    }

    /// Merges `patch` into `target`, the value of `field`. A null removes.
    pub fn merge(self, field: &str, target: &mut Value, patch: &Value) {
        if patch.is_object() {
            if !target.is_object() {
                *target = json!({});
            }
            for (key, value) in entries(patch) {
                if value.is_null() {
                    set(target, key, value);
                } else {
                    self.merge(key, &mut target[key], value);
                }
            }
        } else if let Some(list) = target
            .as_array_mut()
            .filter(|_| self.is_keyed(field, patch))
        {
            for item in items(patch) {
                match list
                    .iter_mut()
                    .find(|old| self.key(field, old) == self.key(field, item))
                {
                    Some(old) => self.merge("", old, item),
                    None => list.push(item.clone()),
                }
            }
        } else {
            *target = patch.clone();
        }
    }
}

/// RFC 6902, without `move` and `copy`. None if an operation fails.
pub fn json_patch(object: &mut Value, operations: &Value) -> Option<()> {
    for operation in operations.as_array()? {
        let (path, value) = (text(&operation["path"]), operation["value"].clone());
        let (parent, last) = path.rsplit_once('/')?;
        let key = last.replace("~1", "/").replace("~0", "~");
        let index = key.parse::<usize>().ok();
        match text(&operation["op"]) {
            "test" => (*object.pointer(path).unwrap_or(&Value::Null) == value).then_some(())?,
            "replace" => *object.pointer_mut(path)? = value,
            verb => match (verb, object.pointer_mut(parent)?) {
                ("add", Value::Object(fields)) => drop(fields.insert(key, value)),
                ("add", Value::Array(list)) if key == "-" => list.push(value),
                ("add", Value::Array(list)) => {
                    list.insert(index.filter(|at| *at <= list.len())?, value)
                }
                ("remove", Value::Object(fields)) => drop(fields.remove(&key)?),
                ("remove", Value::Array(list)) => {
                    drop(list.remove(index.filter(|at| *at < list.len())?))
                }
                _ => return None,
            },
        }
    }
    Some(())
}
