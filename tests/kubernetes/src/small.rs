//! The small API server: all objects in memory, under one lock.
//!
//! Reading order: [`store`], [`rights`], [`discovery`], [`reads`] with [`selector`], [`writes`] with [`patches`],
//! [`managers`], [`schema`], [`defaults`], [`checks`] and [`services`]; then [`deletion`] and [`controllers`].
//!
//! Unlike the real one, it keeps unknown fields of built-in kinds, and has no tables, protobuf, quotas or webhooks.

mod checks;
mod controllers;
mod defaults;
mod deletion;
mod discovery;
mod managers;
mod patches;
mod reads;
mod rights;
mod schema;
mod selector;
mod services;
mod store;
mod writes;

use crate::kinds::{self, Kind};
use crate::refusal::Refusal;
use crate::request::{ADMIN, Request};
use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::sync::Arc;
use store::{Key, Store};

pub struct Small {
    store: Arc<Mutex<Store>>,
    has_controllers: bool,
}

impl Small {
    pub fn new(has_controllers: bool) -> Small {
        let mut store = Store::new();
        let namespaces = ["default", "kube-node-lease", "kube-public", "kube-system"];
        let all = json!([{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]);
        let first = (namespaces.iter())
            .map(|name| json!({"kind": "Namespace", "metadata": {"name": name}}))
            .chain([
                json!({"kind": "ClusterRole", "metadata": {"name": "cluster-admin"}, "rules": all}),
            ]);
        for body in first {
            let kind = kinds::built_in()
                .iter()
                .find(|kind| body["kind"] == kind.name);
            let request = Request {
                user: ADMIN.to_owned(),
                body,
                ..Request::default()
            };
            writes::create(&mut store, kind.expect("it is built in"), &request)
                .expect("it is valid");
        }
        Small {
            store: Arc::new(Mutex::new(store)),
            has_controllers,
        }
    }

    pub fn compact(&self) {
        self.store.lock().compact();
    }

    pub fn answer(&self, request: &Request) -> Result<Response, Refusal> {
        let mut store = self.store.lock();
        rights::authenticate(&store, request)?;
        if request.resource.is_empty() {
            return Ok(Json(discovery::answer(&store, request)?).into_response());
        }
        if request.resource == "selfsubjectaccessreviews" {
            return Ok((StatusCode::CREATED, Json(rights::review(&store, request))).into_response());
        }
        rights::authorize(&store, request)?;
        let kind = store.kind(request).ok_or_else(Refusal::no_such_path)?;
        if request.verb == "watch" {
            return reads::watch(self.store.clone(), &store, kind, request);
        }
        let is_new = store.get(&Key::of(&kind, request)).is_none();
        let answer = carry_out(&mut store, &kind, request)?;
        if self.has_controllers && request.is_write() {
            controllers::settle(&mut store);
        }
        let is_created = request.verb == "create" || (request.verb == "patch" && is_new);
        let code = if is_created {
            StatusCode::CREATED
        } else {
            StatusCode::OK
        };
        Ok((code, Json(answer)).into_response())
    }
}

fn carry_out(store: &mut Store, kind: &Kind, request: &Request) -> Result<Value, Refusal> {
    let subresource = match request.subresource.as_str() {
        "status" if kind.has_status => "",
        other => other,
    };
    let is_scalable = matches!(
        kind.built_in_name(),
        "Deployment" | "StatefulSet" | "ReplicaSet"
    );
    match (request.verb.as_str(), subresource) {
        ("list", "") => reads::list(store, kind, request),
        ("get", "") => store.found(kind, request),
        ("create", "") => writes::create(store, kind, request),
        ("update", "") => writes::update(store, kind, request),
        ("patch", "") => writes::patch(store, kind, request),
        ("delete", "") => deletion::delete(store, kind, request),
        ("deletecollection", "") => deletion::delete_all(store, kind, request),
        ("get" | "update" | "patch", "scale") if is_scalable => writes::scale(store, kind, request),
        ("create", "token") if kind.name == "ServiceAccount" => Ok(json!({
            "apiVersion": "authentication.k8s.io/v1",
            "kind": "TokenRequest",
            "metadata": {"name": request.name, "namespace": request.namespace},
            "spec": {"audiences": []},
            "status": {"token": rights::token(&store.found(kind, request)?), "expirationTimestamp": "2100-01-01T00:00:00Z"},
        })),
        _ => Err(Refusal::no_such_path()),
    }
}
