//! What a client asks first: which groups and kinds there are.

use super::kind::{self, API_VERSION, GROUP, VERSION};
use axum::Json;
use serde_json::{Value, json};

/// GET /version. It is the node's own: no version of Kubernetes would be true.
pub async fn version() -> Json<Value> {
    Json(json!({
        "major": env!("CARGO_PKG_VERSION_MAJOR"),
        "minor": env!("CARGO_PKG_VERSION_MINOR"),
        "gitVersion": concat!("v", env!("CARGO_PKG_VERSION"), "+isthmus"),
    }))
}

/// GET /api. There is no core group: `kubectl` complains about one that has no kinds.
pub async fn core() -> Json<Value> {
    Json(json!({"kind": "APIVersions", "versions": [], "serverAddressByClientCIDRs": []}))
}

/// GET /apis
pub async fn groups() -> Json<Value> {
    Json(json!({"kind": "APIGroupList", "apiVersion": "v1", "groups": [group().await.0]}))
}

/// GET /apis/stork.libopenstorage.org
pub async fn group() -> Json<Value> {
    let version = json!({"groupVersion": API_VERSION, "version": VERSION});
    Json(json!({
        "kind": "APIGroup",
        "apiVersion": "v1",
        "name": GROUP,
        "versions": [version],
        "preferredVersion": version,
    }))
}

/// GET /apis/stork.libopenstorage.org/v1alpha1
pub async fn kinds() -> Json<Value> {
    let resources = kind::ALL.map(|kind| {
        json!({
            "name": kind.plural,
            "singularName": kind.name.to_ascii_lowercase(),
            "namespaced": false,
            "kind": kind.name,
            "verbs": kind.verbs,
            "shortNames": [kind.short],
        })
    });
    Json(json!({
        "kind": "APIResourceList",
        "apiVersion": "v1",
        "groupVersion": API_VERSION,
        "resources": resources,
    }))
}
