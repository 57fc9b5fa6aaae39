//! A request, in the terms that RBAC uses.

use crate::json::text;
use axum::extract::Query;
use axum::http::request::Parts;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;
use std::collections::BTreeMap;

pub(crate) const ADMIN: &str = "admin";
pub(crate) const ADMIN_TOKEN: &str = "admin-token";

/// Who asked for what. Parts that a request lacks are empty.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// `admin`, or `system:serviceaccount:NAMESPACE:NAME`.
    pub user: String,
    /// `get`, `list`, `watch`, `create`, `update`, `patch`, `delete` or `deletecollection`.
    pub verb: String,
    /// Empty for the core group.
    pub group: String,
    /// The group's version.
    pub version: String,
    /// The plural, such as `deployments`. Empty for discovery and `/version`.
    pub resource: String,
    /// Such as `status`.
    pub subresource: String,
    /// The namespace in the path.
    pub namespace: String,
    /// The name in the path.
    pub name: String,
    /// The whole path.
    pub path: String,
    /// The parameters.
    pub query: BTreeMap<String, String>,
    /// The object, patch or options that were sent.
    pub body: Value,
}

impl Request {
    /// Whether it asks for a change, and not for a dry run.
    #[must_use]
    pub fn is_write(&self) -> bool {
        !matches!(self.verb.as_str(), "get" | "list" | "watch") && !self.is_dry_run()
    }

    pub(crate) fn is_dry_run(&self) -> bool {
        !self.parameter("dryRun").is_empty()
            || (self.verb.starts_with("delete") && self.body["dryRun"][0] == "All")
    }

    pub(crate) fn parameter(&self, name: &str) -> &str {
        self.query.get(name).map_or("", String::as_str)
    }

    pub(crate) fn parse(head: &Parts, body: &[u8]) -> Request {
        let header = |name: &str| {
            head.headers
                .get(name)
                .and_then(|value| value.to_str().ok())
                .unwrap_or_default()
        };
        let path = head.uri.path().replace("%3A", ":");
        let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
        let (group, version, rest): (&str, &str, &[&str]) = match parts.as_slice() {
            ["api", version, rest @ ..] => ("", version, rest),
            ["apis", group, version, rest @ ..] => (group, version, rest),
            _ => ("", "", &[]),
        };
        let (namespace, rest) = match rest {
            ["namespaces", _, "status" | "finalize"] => ("", rest),
            ["namespaces", namespace, inner @ ..] if !inner.is_empty() => (*namespace, inner),
            _ => ("", rest),
        };
        let part = |at: usize| rest.get(at).copied().unwrap_or_default().to_owned();
        let Query(query): Query<BTreeMap<String, String>> =
            Query::try_from_uri(&head.uri).unwrap_or_default();
        let is_watch = query
            .get("watch")
            .is_some_and(|watch| watch == "true" || watch == "1");
        let verb = match (head.method.as_str(), rest.len() == 1) {
            ("GET", true) if is_watch => "watch",
            ("GET", true) => "list",
            ("POST", _) => "create",
            ("PUT", _) => "update",
            ("PATCH", _) => "patch",
            ("DELETE", true) => "deletecollection",
            ("DELETE", false) => "delete",
            _ => "get",
        };
        let token = header("authorization").trim_start_matches("Bearer ");
        let claims: Value = (token.split('.').nth(1))
            .and_then(|claims| serde_json::from_slice(&URL_SAFE_NO_PAD.decode(claims).ok()?).ok())
            .unwrap_or_default();
        Request {
            user: if token == ADMIN_TOKEN {
                ADMIN
            } else {
                text(&claims["sub"])
            }
            .to_owned(),

            verb: verb.to_owned(),
            group: group.to_owned(),
            version: version.to_owned(),
            resource: part(0),
            name: part(1),
            subresource: part(2),
            namespace: namespace.to_owned(),
            path: path.clone(),
            query,
            body: (serde_json::from_slice(body).ok())
                .or_else(|| serde_saphyr::from_str(str::from_utf8(body).ok()?).ok())
                .unwrap_or_default(),
        }
    }
}
