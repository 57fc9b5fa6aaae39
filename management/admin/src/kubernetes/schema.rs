//! The kinds' schemas as OpenAPI 2, which `kubectl` needs to validate, to explain, and to allow a dry run.
//!
//! They are those of the API's own description. `kubectl` reads them only as protocol buffers; the field numbers are those of
//! `OpenAPIv2.proto` in google/gnostic.

use super::kind::{self, API_VERSION, GROUP, UPDATES, VERSION};
use axum::Json;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use serde_json::{Map, Value, json};
use std::sync::LazyLock;

/// The extension that ties a schema or an operation to a kind.
const KIND_EXTENSION: &str = "x-kubernetes-group-version-kind";

static DOCUMENT: LazyLock<Value> = LazyLock::new(|| {
    let own = &*crate::openapi::DOCUMENT;
    let tie = |name: &str| json!({"group": GROUP, "version": VERSION, "kind": name});
    let mut definitions = Map::new();
    for kind in kind::ALL {
        let mut schema = own["components"]["schemas"][format!("Kubernetes{}", kind.name)].clone();
        schema[KIND_EXTENSION] = json!([tie(kind.name)]);
        let name = format!("org.libopenstorage.stork.{VERSION}.{}", kind.name);
        definitions.insert(name, schema);
    }
    // `kubectl` looks at a kind's PATCH to learn which parameters any change takes.
    let parameters = ["dryRun", "fieldValidation"];
    let patch = json!({
        "parameters": parameters.map(|name| json!({"name": name, "in": "query", "type": "string"})),
        "responses": {"200": {"description": "OK"}},
        KIND_EXTENSION: tie(UPDATES.name),
    });
    json!({
        "swagger": "2.0",
        "info": {"title": "Isthmus", "version": env!("CARGO_PKG_VERSION")},
        "paths": {format!("/apis/{API_VERSION}/{}/{{name}}", UPDATES.plural): {"patch": patch}},
        "definitions": definitions,
    })
});

/// GET /openapi/v2
pub async fn openapi(headers: HeaderMap) -> Response {
    let accepted = headers.get(header::ACCEPT).and_then(|it| it.to_str().ok());
    if !accepted.is_some_and(|kinds| kinds.contains("+protobuf")) {
        return Json(&*DOCUMENT).into_response();
    }
    let kind = [(header::CONTENT_TYPE, "application/octet-stream")];
    (kind, document(&DOCUMENT)).into_response()
}

fn document(document: &Value) -> Vec<u8> {
    let info = &document["info"];
    let paths = named(2, &document["paths"], |path| {
        field(8, operation(&path["patch"]))
    });
    let parts = [
        text(1, &document["swagger"]),
        field(
            2,
            [text(1, &info["title"]), text(2, &info["version"])].concat(),
        ),
        field(8, paths),
        field(9, named(1, &document["definitions"], schema)),
    ];
    parts.concat()
}

fn operation(operation: &Value) -> Vec<u8> {
    let parameters = each(&operation["parameters"], |it| {
        let query = [
            text(2, &it["in"]),
            text(4, &it["name"]),
            text(6, &it["type"]),
        ];
        // In a `ParametersItem`, a `Parameter` and a `NonBodyParameter`.
        field(8, field(1, field(2, field(3, query.concat()))))
    });
    [parameters, extension(13, operation)].concat()
}

fn schema(it: &Value) -> Vec<u8> {
    let inner = |number, word, encode: fn(&Value) -> Vec<u8>| {
        let value = it.get(word);
        value.map_or_else(Vec::new, |value| field(number, encode(value)))
    };
    let parts = [
        text(4, &it["description"]),
        each(&it["required"], |name| text(19, name)),
        inner(22, "type", |name| text(1, name)),
        inner(23, "items", |items| field(1, schema(items))),
        inner(25, "properties", |all| named(1, all, schema)),
        extension(31, it),
    ];
    parts.concat()
}

/// An extension's value is YAML, and so may be JSON.
fn extension(number: usize, owner: &Value) -> Vec<u8> {
    owner.get(KIND_EXTENSION).map_or_else(Vec::new, |value| {
        entry(number, KIND_EXTENSION, field(2, value.to_string()))
    })
}

fn named(number: usize, object: &Value, encode: fn(&Value) -> Vec<u8>) -> Vec<u8> {
    let entries = object.as_object().into_iter().flatten();
    let entries = entries.flat_map(|(name, value)| entry(number, name, encode(value)));
    entries.collect()
}

fn entry(number: usize, name: &str, value: Vec<u8>) -> Vec<u8> {
    field(number, [field(1, name), field(2, value)].concat())
}

fn each(list: &Value, encode: fn(&Value) -> Vec<u8>) -> Vec<u8> {
    let items = list.as_array().into_iter().flatten();
    items.flat_map(encode).collect()
}

fn text(number: usize, value: &Value) -> Vec<u8> {
    let text = value.as_str();
    text.map_or_else(Vec::new, |text| field(number, text))
}

/// A length-delimited field: the only sort that is needed.
fn field(number: usize, content: impl AsRef<[u8]>) -> Vec<u8> {
    let (content, mut bytes) = (content.as_ref(), Vec::new());
    for mut varint in [(number << 3) | 2, content.len()] {
        while varint >= 0x80 {
            bytes.push(varint as u8 | 0x80);
            varint >>= 7;
        }
        bytes.push(varint as u8);
    }
    bytes.extend_from_slice(content);
    bytes
}
