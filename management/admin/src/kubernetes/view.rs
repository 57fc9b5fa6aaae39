//! What a reader asks for: which objects, and whether as they are or as a table.

use super::kind::{API_VERSION, Kind};
use super::objects::Object;
use super::status::Failure;
use axum::extract::rejection::QueryRejection;
use axum::extract::{FromRequestParts, Query};
use axum::http::header;
use axum::http::request::Parts;
use isthmus_api::timestamp;
use isthmus_notation::Selector;
use isthmusd_data_path::clock::now_ms;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;

const META_VERSION: &str = "meta.k8s.io/v1";

/// The parameters of a read. Like Kubernetes, the node ignores those that it does not know. A list always comes whole.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Parameters {
    field_selector: String,
    label_selector: String,
    include_object: String,
    watch: String,
    resource_version: String,
    send_initial_events: Option<bool>,
    timeout_seconds: Option<u64>,
}

/// One reader's wishes.
pub struct View {
    /// Set if it asks for a watch.
    pub watch: Option<Watch>,
    /// Names that an object must have (true) or not have (false).
    names: Vec<(String, bool)>,
    /// It selects by labels or a namespace, which no object has.
    is_empty: bool,
    is_table: bool,
    include_object: String,
}

/// Where a watch begins and ends.
#[derive(Clone, Copy)]
pub struct Watch {
    /// The resource version that the client has. Without one, it first gets all objects.
    pub after: Option<u64>,
    /// Whether it wants a bookmark after those.
    pub wants_bookmark: bool,
    /// How long it wants to watch.
    pub timeout_seconds: Option<u64>,
}

impl<S: Send + Sync> FromRequestParts<S> for View {
    type Rejection = Failure;

    async fn from_request_parts(head: &mut Parts, _: &S) -> Result<View, Failure> {
        let asked: Result<Query<Parameters>, QueryRejection> = Query::try_from_uri(&head.uri);
        let Query(asked) = asked?;
        let accepted = head.headers.get(header::ACCEPT);
        let accepted = accepted.and_then(|it| it.to_str().ok()).unwrap_or_default();
        let preferred = accepted.split(',').next().unwrap_or_default();
        let has = |part: &str| preferred.split(';').any(|it| it.trim() == part);
        let mut view = View {
            watch: watch(&asked)?,
            names: Vec::new(),
            is_empty: needs_a_label(&asked.label_selector),
            is_table: has("as=Table") && has("v=v1"),
            include_object: asked.include_object,
        };
        for term in asked.field_selector.split(',').filter(|it| !it.is_empty()) {
            view.select(term)?;
        }
        Ok(view)
    }
}

impl View {
    /// Whether the selectors take this object.
    pub fn takes(&self, object: &Object) -> bool {
        let mut names = self.names.iter();
        !self.is_empty && names.all(|(name, equal)| (*name == object.name) == *equal)
    }

    /// One object, in the form that was asked for.
    pub fn one(&self, kind: &Kind, object: Object) -> Value {
        match self.is_table {
            true => self.table(kind, object.version, vec![object]),
            false => object.body,
        }
    }

    /// Those that the selectors take, in the form that was asked for.
    pub fn list(&self, kind: &Kind, version: u64, mut objects: Vec<Object>) -> Value {
        objects.retain(|object| self.takes(object));
        if self.is_table {
            return self.table(kind, version, objects);
        }
        json!({
            "apiVersion": API_VERSION,
            "kind": format!("{}List", kind.name),
            "metadata": {"resourceVersion": version.to_string()},
            "items": objects.into_iter().map(|it| it.body).collect::<Vec<_>>(),
        })
    }

    fn table(&self, kind: &Kind, version: u64, objects: Vec<Object>) -> Value {
        let column = |name: &str, kind: &str, format: &str| json!({"name": name, "type": kind, "format": format, "description": "", "priority": 0});
        let mut columns = vec![column("Name", "string", "name")];
        columns.extend(kind.columns.iter().map(|it| column(it.0, it.1, "")));
        columns.push(column("Age", "date", ""));
        let rows = objects.into_iter().map(|object| {
            let mut cells = vec![json!(object.name)];
            cells.extend(
                kind.columns
                    .iter()
                    .map(|it| json!(object.body.pointer(it.2))),
            );
            cells.push(timestamp::age(now_ms(), object.created_ms).into());
            let included = match self.include_object.as_str() {
                "None" => Value::Null,
                "Object" => object.body,
                _ => json!({
                    "apiVersion": META_VERSION,
                    "kind": "PartialObjectMetadata",
                    "metadata": object.body["metadata"],
                }),
            };
            json!({"cells": cells, "object": included})
        });
        json!({
            "apiVersion": META_VERSION,
            "kind": "Table",
            "metadata": {"resourceVersion": version.to_string()},
            "columnDefinitions": columns,
            "rows": rows.collect::<Vec<_>>(),
        })
    }

    /// Adds a term of a field selector. Kubernetes knows the same two fields of a custom resource.
    fn select(&mut self, term: &str) -> Result<(), Failure> {
        let split = |sign: &str, equal: bool| Some((term.split_once(sign)?, equal));
        let parts = split("!=", false).or_else(|| split("==", true));
        match parts.or_else(|| split("=", true)) {
            Some((("metadata.name", name), equal)) => self.names.push((name.to_owned(), equal)),
            Some((("metadata.namespace", name), equal)) => {
                self.is_empty |= name.is_empty() != equal;
            }
            Some(((field, _), _)) => {
                return Err(Failure::bad_request(format!(
                    "field label not supported: {field:.200}"
                )));
            }
            None => {
                return Err(Failure::bad_request(format!(
                    "invalid selector: can't understand '{term:.200}'"
                )));
            }
        }
        Ok(())
    }
}

fn watch(asked: &Parameters) -> Result<Option<Watch>, Failure> {
    if matches!(asked.watch.as_str(), "" | "0" | "false" | "False") {
        return Ok(None);
    }
    let wants_bookmark = asked.send_initial_events == Some(true);
    let after = match asked.resource_version.as_str() {
        "" | "0" => None,
        text => Some(text.parse::<u64>().map_err(|_| {
            Failure::bad_request(format!("invalid resource version: '{text:.200}'"))
        })?),
    };
    Ok(Some(Watch {
        after: after.filter(|_| !wants_bookmark),
        wants_bookmark,
        timeout_seconds: asked.timeout_seconds.filter(|seconds| *seconds > 0),
    }))
}

/// Whether a label selector has a term that an object without labels fails: any but `!a`, `a!=b` and `a notin (b,c)`.
fn needs_a_label(selector: &str) -> bool {
    let takes_none = |it: Selector| it.selects(&BTreeMap::new());
    !selector.trim().is_empty() && !selector.parse().is_ok_and(takes_none)
}
