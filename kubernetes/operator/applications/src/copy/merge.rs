//! Carrying the difference between two portable forms into an object, and leaving the rest of it alone.

use crate::object::items;
use serde_json::{Map, Value};
use std::collections::BTreeSet;

/// How deep the path of a changed field goes: `spec.template.spec.containers`.
const PATH_DEPTH_MAX: usize = 4;

/// `stored`, whose portable form is `before`, changed so that its portable form is `after`.
pub(super) fn merge(stored: &Value, before: &Value, after: &Value) -> Value {
    if before == after {
        return stored.clone();
    }
    match (stored, after) {
        // A map that the portable form loses may still hold what the cluster assigned.
        (Value::Object(map), Value::Object(_) | Value::Null) => {
            let mut merged = map.clone();
            for key in keys(before, after) {
                if before[key] == after[key] {
                    continue;
                }
                match merge(&stored[key], &before[key], &after[key]) {
                    Value::Null => merged.remove(key),
                    value => merged.insert(key.to_owned(), value),
                };
            }
            if merged.is_empty() && after.is_null() {
                return Value::Null;
            }
            Value::Object(merged)
        }
        (Value::Array(list), Value::Array(wanted)) if list.len() == items(before).len() => {
            let old = |item: &Value| {
                let place = items(before).iter().position(|old| old == item);
                place.map(|place| list[place].clone())
            };
            let merged = wanted
                .iter()
                .map(|item| old(item).unwrap_or_else(|| item.clone()));
            Value::Array(merged.collect())
        }
        _ => after.clone(),
    }
}

/// The paths of the fields that differ. They name keys, never values.
pub(super) fn differences(before: &Value, after: &Value) -> Vec<String> {
    let mut paths = Vec::new();
    descend(before, after, &mut Vec::new(), &mut paths);
    paths
}

fn descend<'a>(
    before: &'a Value,
    after: &'a Value,
    path: &mut Vec<&'a str>,
    paths: &mut Vec<String>,
) {
    if before == after {
        return;
    }
    if !(before.is_object() && after.is_object()) || path.len() == PATH_DEPTH_MAX {
        paths.push(path.join("."));
        return;
    }
    for key in keys(before, after) {
        path.push(key);
        descend(&before[key], &after[key], path, paths);
        path.pop();
    }
}

fn keys<'a>(one: &'a Value, other: &'a Value) -> BTreeSet<&'a str> {
    let maps = [one, other].into_iter().filter_map(Value::as_object);
    maps.flat_map(Map::keys).map(String::as_str).collect()
}
