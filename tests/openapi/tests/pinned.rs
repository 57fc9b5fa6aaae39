//! The generated OpenAPI document still has everything that the documents in `tests/released` promised to clients.
#![allow(clippy::unwrap_used, reason = "a test that can't go on fails")]

use isthmus_api::openapi::DOCUMENT;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Keywords whose values must not change.
const EXACT: [&str; 8] = [
    "default",
    "minimum",
    "maximum",
    "exclusiveMinimum",
    "multipleOf",
    "pattern",
    "minItems",
    "maxItems",
];

struct Comparison<'a> {
    old: &'a Value,
    new: &'a Value,
    missing: Vec<String>,
}

fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// The items of a list, or a single value as the only item.
fn items(value: &Value) -> Vec<&Value> {
    match value {
        Value::Array(items) => items.iter().collect(),
        Value::Null => Vec::new(),
        one => vec![one],
    }
}

fn resolve<'a>(document: &'a Value, value: &'a Value) -> &'a Value {
    let reference = value["$ref"].as_str();
    reference.map_or(value, |it| document.pointer(&it[1..]).unwrap())
}

/// A schema in one form: without a reference or `allOf`, and with null as one of its types instead of an `anyOf`.
fn plain(document: &Value, schema: &Value) -> Value {
    let mut out = match items(&schema["anyOf"]).as_slice() {
        [some, null] if null["type"] == "null" => {
            let mut some = plain(document, some);
            some["type"] = json!([some["type"], "null"]);
            some
        }
        _ => resolve(document, schema).clone(),
    };
    for part in items(&out["allOf"].clone()) {
        let part = plain(document, part);
        for (name, field) in entries(&part["properties"]) {
            out["properties"][name] = field.clone();
        }
        out["required"] = json!([items(&out["required"]), items(&part["required"])].concat());
    }
    for (word, value) in entries(schema).filter(|it| !["$ref", "anyOf"].contains(&it.0.as_str())) {
        out[word] = value.clone();
    }
    out
}

impl Comparison<'_> {
    fn require(&mut self, holds: bool, at: &str, what: impl std::fmt::Display) {
        if !holds {
            self.missing.push(format!("{at}: {what}"));
        }
    }

    fn described(&mut self, old: &Value, new: &Value, at: &str) {
        for word in ["summary", "description"] {
            let has = |it: &Value| it[word].as_str().is_some_and(|text| !text.is_empty());
            self.require(!has(old) || has(new), at, word);
        }
    }

    fn operation(&mut self, old: &Value, new: &Value, at: &str) {
        if new.is_null() {
            return self.require(false, at, "the operation");
        }
        self.described(old, new, at);
        for word in ["x-role", "security"] {
            self.require(old[word] == new[word], at, word);
        }
        let id = &old["operationId"];
        self.require(id.is_null() || *id == new["operationId"], at, id);
        let parameters = items(&new["parameters"]).into_iter();
        let parameters = Vec::from_iter(parameters.map(|it| resolve(self.new, it)));
        for old in items(&old["parameters"]) {
            let old = resolve(self.old, old);
            let at = format!("{at} {}", old["name"]);
            let is_it = |it: &&&Value| it["name"] == old["name"] && it["in"] == old["in"];
            let Some(new) = parameters.iter().find(is_it) else {
                self.require(false, &at, "the parameter");
                continue;
            };
            let is_required = |it: &Value| it["required"] == true;
            self.require(is_required(old) == is_required(new), &at, "required");
            self.described(old, new, &at);
            self.schema(&old["schema"], &new["schema"], &at);
        }
        self.content(&old["requestBody"], &new["requestBody"], at);
        for (status, old) in entries(&old["responses"]) {
            let (old, at) = (resolve(self.old, old), format!("{at} {status}"));
            self.described(old, &new["responses"][status], &at);
            self.content(old, &new["responses"][status], &at);
        }
    }

    fn content(&mut self, old: &Value, new: &Value, at: &str) {
        for (kind, old) in entries(&old["content"]) {
            self.schema(&old["schema"], &new["content"][kind]["schema"], at);
        }
    }

    fn schema(&mut self, old: &Value, new: &Value, at: &str) {
        if new.is_null() {
            return self.require(false, at, "the schema");
        }
        if old.get("$ref").is_some() {
            // Named schemas are compared once, on their own.
            let choices = [vec![new], items(&new["anyOf"])].concat();
            let is_same = choices.iter().any(|it| it["$ref"] == old["$ref"]);
            self.described(old, new, at);
            return self.require(is_same, at, &old["$ref"]);
        }
        let (old, new) = (plain(self.old, old), plain(self.new, new));
        self.described(&old, &new, at);
        for word in EXACT.into_iter().filter(|word| !old[word].is_null()) {
            self.require(old[word] == new[word], at, word);
        }
        for word in ["type", "enum", "required"] {
            // Whether null is allowed is compared in `type`.
            for value in items(&old[word]).into_iter().filter(|it| !it.is_null()) {
                let is_there = items(&new[word]).contains(&value);
                self.require(is_there, at, format!("{word} {value}"));
            }
        }
        for (name, field) in entries(&old["properties"]) {
            self.schema(field, &new["properties"][name], &format!("{at}.{name}"));
        }
        for word in ["anyOf", "prefixItems", "additionalProperties", "items"] {
            for (index, old) in items(&old[word]).into_iter().enumerate() {
                // The pinned document gives some tuples as plain lists.
                let mut item = [items(&new[word]), items(&new["prefixItems"])].concat();
                let mut item = item.drain(..).nth(index).cloned().unwrap_or_default();
                // A doc comment describes a list together with its items.
                if item.is_object() && !new["description"].is_null() {
                    item["description"] = new["description"].clone();
                }
                self.schema(old, &item, &format!("{at} {word}"));
            }
        }
    }
}

#[test]
fn the_generated_document_has_everything_that_the_pinned_one_has() {
    let mut old: Value = serde_json::from_str(include_str!("../../released/openapi.json")).unwrap();
    // The pinned document has this field in the wrong schema: no node ever sent it in a `Node`.
    let schemas = &mut old["components"]["schemas"];
    let node = schemas["Node"]["properties"].as_object_mut().unwrap();
    schemas["NodeRuntime"]["properties"]["terms"] = node.remove("terms").unwrap();
    assert_nothing_is_missing(&old);
}

#[test]
fn the_generated_document_has_everything_that_the_third_release_had() {
    let old = include_str!("../../released/caf7c96/openapi.json");
    assert_nothing_is_missing(&serde_json::from_str(old).unwrap());
}

#[test]
fn nodes_serve_the_generated_document() {
    let served = include_str!("../../../management/admin/openapi.json");
    assert!(
        serde_json::from_str::<Value>(served).unwrap() == *DOCUMENT,
        "run `cargo run -p test-openapi --example openapi > management/admin/openapi.json`"
    );
}

fn assert_nothing_is_missing(old: &Value) {
    let new = &*DOCUMENT;
    let missing = Vec::new();
    let mut comparison = Comparison { old, new, missing };
    for pointer in [
        "/openapi",
        "/servers",
        "/security",
        "/components/securitySchemes",
    ] {
        assert_eq!(old.pointer(pointer), new.pointer(pointer));
    }
    for (path, operations) in entries(&old["paths"]) {
        for (method, old) in entries(operations) {
            comparison.operation(
                old,
                &new["paths"][path][method],
                &format!("{method} {path}"),
            );
        }
    }
    for (name, old) in entries(&old["components"]["schemas"]) {
        comparison.schema(old, &new["components"]["schemas"][name], name);
    }
    let missing = comparison.missing;
    assert!(missing.is_empty(), "missing:\n{}", missing.join("\n"));
}

#[test]
fn each_operation_declares_the_parameters_of_its_path() {
    let mut routes = BTreeSet::new();
    for it in isthmus_api::endpoints::OPERATIONS {
        let in_path = it.path.split(['{', '}']).skip(1).step_by(2);
        assert!(in_path.eq(it.parameters.iter().map(|it| it.0)), "{}", it.id);
        assert!(routes.insert((it.method.as_str(), it.path)), "{}", it.id);
    }
}

#[test]
fn no_description_holds_a_link_for_rustdoc() {
    assert!(!DOCUMENT.to_string().contains("[`"));
}
