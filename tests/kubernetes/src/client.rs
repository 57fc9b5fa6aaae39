//! A blocking client that speaks JSON values.

use crate::json::{items, text};
use crate::kinds::{self, Kind};
use crate::refusal::Refusal;
use parking_lot::Mutex;
use serde_json::{Value, json};

use std::sync::Arc;
use std::time::{Duration, Instant};

const ANSWER_WITHIN: Duration = Duration::from_secs(120);
const JSON: &str = "application/json";
const MERGE: &str = "application/merge-patch+json";

/// One user's way to a server.
///
/// `kind` is a kind or its plural, in any case. `namespace` is empty for a kind outside of namespaces, and for lists
/// across all of them. Every call fails with the server's [`Refusal`], or with code 0 if there is no answer.
#[derive(Clone)]
pub struct Client {
    url: String,
    token: String,
    agent: ureq::Agent,
    kinds: Arc<Mutex<Vec<Kind>>>,
}

impl Client {
    pub(crate) fn new(url: &str, token: &str) -> Client {
        let config = ureq::Agent::config_builder()
            .http_status_as_error(false)
            .proxy(None)
            .max_idle_connections(0)
            .timeout_global(Some(ANSWER_WITHIN))
            .user_agent("test");
        Client {
            url: url.to_owned(),
            token: token.to_owned(),
            agent: config.build().into(),
            kinds: Arc::new(Mutex::new(kinds::built_in().to_vec())),
        }
    }

    /// A new token of a ServiceAccount.
    pub fn token(&self, namespace: &str, account: &str) -> Result<String, Refusal> {
        let path = self.path("ServiceAccount", namespace, account)? + "/token";
        let made = self.send("POST", &path, JSON, &json!({"spec": {}}))?;
        Ok(text(&made["status"]["token"]).to_owned())
    }

    /// Applies each document of a YAML or JSON text, by force, as the manager `test`. A `status` is set, too.
    pub fn apply(&self, yaml: &str) -> Result<Vec<Value>, Refusal> {
        let documents: Vec<Value> =
            serde_saphyr::from_multiple(yaml).map_err(|error| Refusal::new(400, error))?;
        let objects = documents.iter().filter(|document| !document.is_null());
        objects.map(|object| self.apply_object(object)).collect()
    }

    /// Like [`Client::apply`], for one object.
    pub fn apply_object(&self, object: &Value) -> Result<Value, Refusal> {
        let path = self.path_of(object, text(&object["metadata"]["name"]))?;
        let target = format!("{path}?fieldManager=test&force=true");
        let applied = self.send("PATCH", &target, "application/apply-patch+yaml", object)?;
        if object["kind"] == "CustomResourceDefinition" {
            self.wait_until_served(&applied)?;
        } else if object["status"].is_object() && self.kind(text(&object["kind"]))?.has_status {
            return self.send(
                "PATCH",
                &(path + "/status"),
                MERGE,
                &json!({"status": object["status"]}),
            );
        }
        Ok(applied)
    }

    fn wait_until_served(&self, definition: &Value) -> Result<(), Refusal> {
        let end = Instant::now() + ANSWER_WITHIN;
        for kind in kinds::defined_by(definition) {
            let path = format!("/apis/{}", kind.api_version());
            let is_listed = |found: Value| {
                items(&found["resources"])
                    .iter()
                    .any(|one| one["name"] == kind.plural)
            };
            while !self.read(&path).is_ok_and(is_listed) {
                if Instant::now() > end {
                    return Err(Refusal::new(504, format!("{} is not served", kind.plural)));
                }
                std::thread::park_timeout(Duration::from_millis(20));
            }
        }
        Ok(())
    }

    /// Creates an object.
    pub fn create(&self, object: &Value) -> Result<Value, Refusal> {
        self.send("POST", &self.path_of(object, "")?, JSON, object)
    }

    /// Replaces an object, if it still has the `resourceVersion` given.
    pub fn replace(&self, object: &Value) -> Result<Value, Refusal> {
        self.send(
            "PUT",
            &self.path_of(object, text(&object["metadata"]["name"]))?,
            JSON,
            object,
        )
    }

    /// One object.
    pub fn get(&self, kind: &str, namespace: &str, name: &str) -> Result<Value, Refusal> {
        self.read(&self.path(kind, namespace, name)?)
    }

    /// All objects of a kind, by namespace and name.
    pub fn list(&self, kind: &str, namespace: &str) -> Result<Vec<Value>, Refusal> {
        Ok(items(&self.get(kind, namespace, "")?["items"]).to_vec())
    }

    /// Sends a merge patch.
    pub fn patch(
        &self,
        kind: &str,
        namespace: &str,
        name: &str,
        patch: &Value,
    ) -> Result<Value, Refusal> {
        self.send("PATCH", &self.path(kind, namespace, name)?, MERGE, patch)
    }

    /// Merges these fields into an object's status.
    pub fn patch_status(
        &self,
        kind: &str,
        namespace: &str,
        name: &str,
        status: &Value,
    ) -> Result<Value, Refusal> {
        let path = self.path(kind, namespace, name)? + "/status";
        self.send("PATCH", &path, MERGE, &json!({"status": status}))
    }

    /// Deletes an object without a grace period. Finalizers still hold it.
    pub fn delete(&self, kind: &str, namespace: &str, name: &str) -> Result<Value, Refusal> {
        self.send(
            "DELETE",
            &self.path(kind, namespace, name)?,
            JSON,
            &json!({"gracePeriodSeconds": 0}),
        )
    }

    /// Gets any path.
    pub fn read(&self, path: &str) -> Result<Value, Refusal> {
        self.send("GET", path, JSON, &Value::Null)
    }

    /// Sends any request.
    pub fn send(
        &self,
        method: &str,
        path: &str,
        content_type: &str,
        body: &Value,
    ) -> Result<Value, Refusal> {
        let mut answer = self.open(method, path, content_type, body)?;
        answer.read_json().map_err(|error| Refusal::new(0, error))
    }

    fn open(
        &self,
        method: &str,
        path: &str,
        content_type: &str,
        body: &Value,
    ) -> Result<ureq::Body, Refusal> {
        let request = ureq::http::Request::builder()
            .method(method)
            .uri(format!("{}{path}", self.url))
            .header("authorization", format!("Bearer {}", self.token))
            .header("content-type", content_type)
            .body(if body.is_null() {
                String::new()
            } else {
                body.to_string()
            })
            .map_err(|error| Refusal::new(400, error))?;
        let answer = self
            .agent
            .run(request)
            .map_err(|error| Refusal::new(0, error))?;
        let (head, mut body) = answer.into_parts();
        if head.status.is_success() {
            return Ok(body);
        }
        Err(Refusal::of_status(
            head.status.as_u16(),
            &body.read_json().unwrap_or_default(),
        ))
    }

    /// The path of an object, or of its collection if the name is empty.
    pub fn path(&self, kind: &str, namespace: &str, name: &str) -> Result<String, Refusal> {
        let kind = self.kind(kind)?;
        let root = if kind.group.is_empty() { "api" } else { "apis" };
        let mut path = format!("/{root}/{}", kind.api_version());
        if kind.is_namespaced && !namespace.is_empty() {
            path = format!("{path}/namespaces/{namespace}");
        }
        Ok(format!("{path}/{}/{name}", kind.plural)
            .trim_end_matches('/')
            .to_owned())
    }

    fn path_of(&self, object: &Value, name: &str) -> Result<String, Refusal> {
        let namespace = object["metadata"]["namespace"].as_str();
        self.path(text(&object["kind"]), namespace.unwrap_or("default"), name)
    }

    fn kind(&self, word: &str) -> Result<Kind, Refusal> {
        let known = || {
            let is_meant = |kind: &&Kind| {
                kind.name.eq_ignore_ascii_case(word) || kind.plural.eq_ignore_ascii_case(word)
            };
            self.kinds.lock().iter().find(is_meant).cloned()
        };
        if known().is_none() {
            let definitions = self.list("CustomResourceDefinition", "")?;
            let defined = definitions.iter().flat_map(kinds::defined_by);
            *self.kinds.lock() = kinds::built_in().iter().cloned().chain(defined).collect();
        }
        known().ok_or_else(|| Refusal::new(404, format!("the server has no kind {word}")))
    }
}
