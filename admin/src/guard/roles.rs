//! The role that a request needs: the `x-role` of its operation in the API's description.

use crate::openapi::OPENAPI;
use axum::extract::MatchedPath;
use axum::http::Method;
use axum::http::request::Parts;
use isthmus_api::AccessRole;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::sync::LazyLock;

static DESCRIPTION: LazyLock<Description> =
    LazyLock::new(|| serde_json::from_str(OPENAPI).expect("the API's description is JSON"));

#[derive(Deserialize)]
struct Description {
    /// By path and method.
    paths: BTreeMap<String, BTreeMap<String, Operation>>,
}

#[derive(Deserialize)]
struct Operation {
    #[serde(rename = "x-role", default)]
    role: String,
}

/// None if anyone may ask. A route for which the description names no role is for admins only.
pub fn needed(head: &Parts) -> Option<AccessRole> {
    if head.extensions.get::<MatchedPath>().is_none() {
        // The answer is 404, by which a newer client recognizes an older node.
        return Some(AccessRole::Viewer);
    }
    match operation(head).map_or("", |it| &it.role) {
        "anyone" => None,
        role => Some(role.parse().unwrap_or(AccessRole::Admin)),
    }
}

/// Whether the description has this method for this path.
pub fn is_described(head: &Parts) -> bool {
    operation(head).is_some()
}

fn operation(head: &Parts) -> Option<&'static Operation> {
    let path = head.extensions.get::<MatchedPath>()?.as_str();
    let method = if head.method == Method::HEAD {
        "GET"
    } else {
        head.method.as_str()
    };
    DESCRIPTION
        .paths
        .get(path)?
        .get(&method.to_ascii_lowercase())
}
