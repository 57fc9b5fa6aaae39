//! An update is a record of what was done: it can't be changed or deleted. Applying its manifest again is no change.

use super::create::{self, Parameters};
use super::manifest::{self, LAST_APPLIED, NOT_KEPT};
use super::objects::Object;
use super::reads;
use super::status::{self, Failure};
use crate::context::Api;
use axum::Json;
use axum::body::Bytes;
use axum::extract::rejection::QueryRejection;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use isthmus_catalog::Catalog;
use serde_json::{Map, Value};
use std::sync::Arc;

/// The body of `kubectl apply --server-side`. Despite the name, `kubectl` sends JSON.
const SERVER_SIDE: &str = "application/apply-patch+yaml";
const IMMUTABLE: &str = "Forbidden: an update can't be changed; create one with another name";

/// PATCH clusterdomainupdates/{name}
pub async fn patch(
    State(api): State<Arc<Api>>,
    Path(name): Path<String>,
    parameters: Result<Query<Parameters>, QueryRejection>,
    headers: HeaderMap,
    bytes: Bytes,
) -> Result<Response, Failure> {
    let (catalog, confirmed) = reads::catalog(api.cluster.as_ref()).await?;
    let found = reads::update(&catalog, confirmed, &name);
    let patch = serde_json::from_slice::<Map<String, Value>>(&bytes).map(Value::Object);
    let kind = headers.get(header::CONTENT_TYPE);
    if !kind.is_some_and(|it| it.as_bytes().starts_with(SERVER_SIDE.as_bytes())) {
        let object = found?;
        // A JSON patch is a list of changes.
        let patch = patch.map_err(|_| Failure::invalid(&name, "spec", IMMUTABLE))?;
        let is_applied = patch["metadata"]["annotations"][LAST_APPLIED].is_string();
        return unchanged(object, &patch, is_applied);
    }
    let patch = patch
        .map_err(|error| Failure::bad_request(format!("the body is not a JSON object: {error}")))?;
    if patch["metadata"]["name"] != name {
        let message = "the name of the object does not match the name in the URL";
        return Err(Failure::bad_request(message.to_owned()));
    }
    match found {
        Ok(object) => unchanged(object, &patch, true),
        Err(failure) if failure.code == StatusCode::NOT_FOUND => {
            create::from_object(&api, &parameters?.0, &headers, &patch).await
        }
        Err(failure) => Err(failure),
    }
}

/// DELETE clusterdomainupdates/{name}
pub async fn delete(
    State(api): State<Arc<Api>>,
    Path(name): Path<String>,
) -> Result<Response, Failure> {
    let (catalog, confirmed) = reads::catalog(api.cluster.as_ref()).await?;
    reads::update(&catalog, confirmed, &name)?;
    let message = format!(
        "clusterdomainupdate {name} can't be deleted: the cluster keeps the last {} as its record; \
         to undo it, create one with another name and the opposite spec.active",
        Catalog::UPDATES_MAX
    );
    Err(Failure::new(StatusCode::METHOD_NOT_ALLOWED, message))
}

/// Accepts a merge patch that changes nothing. A manifest that is applied again may also have the metadata that was dropped at first.
fn unchanged(object: Object, patch: &Value, is_applied: bool) -> Result<Response, Failure> {
    manifest::check_fields(patch)?;
    let differs = |part: &str| {
        let wanted = patch.get(part);
        wanted.is_some_and(|wanted| !holds(&object.body[part], wanted))
    };
    let parts: &[&str] = match is_applied {
        true => &["spec"],
        false => &["spec", "status", "metadata"],
    };
    if let Some(part) = parts.iter().find(|part| differs(part)) {
        return Err(Failure::invalid(&object.name, part, IMMUTABLE));
    }
    let warning = differs("metadata").then_some(NOT_KEPT);
    Ok(status::warned(Json(object.body).into_response(), warning))
}

/// Whether a value is what a merge patch wants it to be.
fn holds(value: &Value, wanted: &Value) -> bool {
    match wanted.as_object() {
        Some(fields) => fields.iter().all(|(key, it)| holds(&value[key], it)),
        None => value == wanted,
    }
}
