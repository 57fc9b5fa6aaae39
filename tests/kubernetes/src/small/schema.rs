//! The schema of a custom kind: pruning, defaults, and checks of types, enums, minimums and required fields.

use crate::json::{entries, items, items_mut, text};
use serde_json::Value;

pub fn prune_and_default(value: &mut Value, schema: &Value, is_root: bool) {
    for item in items_mut(value)
        .iter_mut()
        .filter(|_| schema["items"].is_object())
    {
        prune_and_default(item, &schema["items"], false);
    }
    let Some(fields) = value.as_object_mut() else {
        return;
    };
    let is_standard = |key: &str| is_root && matches!(key, "apiVersion" | "kind" | "metadata");
    fields.retain(|key, field| match of_field(schema, key) {
        Some(schema) => !field.is_null() || schema["nullable"] == true,
        None => is_standard(key) || schema["x-kubernetes-preserve-unknown-fields"] == true,
    });
    for (key, property) in entries(&schema["properties"]) {
        if let Some(default) = property.get("default") {
            fields.entry(key).or_insert_with(|| default.clone());
        }
    }
    for (key, field) in fields.iter_mut().filter(|(key, _)| !is_standard(key)) {
        if let Some(schema) = of_field(schema, key) {
            prune_and_default(field, schema, false);
        }
    }
}

/// The first thing that is wrong.
pub fn check(value: &Value, schema: &Value, path: &str) -> Result<(), String> {
    let below = |key: &str| format!("{path}.{key}").trim_start_matches('.').to_owned();
    let wanted = text(&schema["type"]);
    let has_type = match value {
        Value::Null => return Ok(()),
        Value::Bool(_) => wanted == "boolean",
        Value::Number(number) => wanted == "number" || (wanted == "integer" && !number.is_f64()),
        Value::String(_) => wanted == "string",
        Value::Array(_) => wanted == "array",
        Value::Object(_) => wanted == "object",
    };
    if !has_type && !wanted.is_empty() {
        return Err(format!(
            "{path}: Invalid value: {value}: {path} in body must be of type {wanted}"
        ));
    }
    if schema["enum"].is_array() && !items(&schema["enum"]).contains(value) {
        return Err(format!("{path}: Unsupported value: {value}"));
    }
    if value
        .as_f64()
        .zip(schema["minimum"].as_f64())
        .is_some_and(|(value, minimum)| value < minimum)
    {
        return Err(format!(
            "{path}: Invalid value: {value}: should be greater than or equal to {}",
            schema["minimum"]
        ));
    }
    if let Some(key) = items(&schema["required"])
        .iter()
        .find(|key| value.get(text(key)).is_none())
    {
        return Err(format!("{}: Required value", below(text(key))));
    }
    for (key, field) in entries(value) {
        of_field(schema, key).map_or(Ok(()), |schema| check(field, schema, &below(key)))?;
    }
    (items(value).iter().enumerate())
        .try_for_each(|(at, item)| check(item, &schema["items"], &format!("{path}[{at}]")))
}

fn of_field<'a>(schema: &'a Value, key: &str) -> Option<&'a Value> {
    schema["properties"]
        .get(key)
        .or_else(|| schema.get("additionalProperties"))
}
