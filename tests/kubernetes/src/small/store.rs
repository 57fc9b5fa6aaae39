//! The objects, and the history of their changes.

use crate::json::text;
use crate::kinds::{self, Kind};
use crate::refusal::Refusal;
use crate::request::Request;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};
use tokio::sync::watch;

pub const DEFINITIONS: &str = "customresourcedefinitions.apiextensions.k8s.io";

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Key {
    /// As [`Kind::resource`] gives it.
    pub resource: String,
    pub namespace: String,
    pub name: String,
}

impl Key {
    pub fn new(resource: &str, namespace: &str, name: &str) -> Key {
        Key {
            resource: resource.to_owned(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }
    }

    pub fn of(kind: &Kind, request: &Request) -> Key {
        Key::new(&kind.resource(), &request.namespace, &request.name)
    }
}

pub struct Change {
    pub version: u64,
    pub key: Key,
    pub before: Option<Arc<Value>>,
    pub after: Option<Arc<Value>>,
}

pub struct Store {
    pub objects: BTreeMap<Key, Arc<Value>>,
    /// The newest resourceVersion. Watches wait for it to rise.
    pub version: watch::Sender<u64>,
    /// The second byte of its Services' addresses. Two clusters of one test have different ranges.
    pub network: u8,
    /// One change for each version, up to the newest.
    history: Vec<Change>,
}

impl Store {
    pub fn new() -> Store {
        static NETWORK: AtomicU8 = AtomicU8::new(96);
        Store {
            objects: BTreeMap::new(),
            version: watch::Sender::new(1),
            network: NETWORK.fetch_add(1, Ordering::Relaxed),
            history: Vec::new(),
        }
    }

    pub fn newest(&self) -> u64 {
        *self.version.borrow()
    }

    pub fn get(&self, key: &Key) -> Option<&Value> {
        self.objects.get(key).map(Arc::as_ref)
    }

    /// The object that a request names, at the version that it asks for.
    pub fn found(&self, kind: &Kind, request: &Request) -> Result<Value, Refusal> {
        let found = self.get(&Key::of(kind, request)).cloned();
        let mut object = found.ok_or_else(|| kind.not_found(&request.name))?;
        object["apiVersion"] = json!(kind.api_version());
        Ok(object)
    }

    pub fn all<'a>(&'a self, resource: &'a str) -> impl Iterator<Item = (&'a Key, &'a Value)> {
        (self.objects.range(Key::new(resource, "", "")..))
            .take_while(move |(key, _)| key.resource == resource)
            .map(|(key, object)| (key, object.as_ref()))
    }

    pub fn kind(&self, request: &Request) -> Option<Kind> {
        let is_meant = |kind: &Kind| {
            (kind.plural == request.resource
                && kind.group == request.group
                && kind.version == request.version)
                && (kind.is_namespaced || request.namespace.is_empty())
        };
        let definition = Key::new(
            DEFINITIONS,
            "",
            &format!("{}.{}", request.resource, request.group),
        );
        match self.get(&definition) {
            Some(definition) => kinds::defined_by(definition).find(is_meant),
            None => kinds::built_in()
                .iter()
                .find(|kind| is_meant(kind))
                .cloned(),
        }
    }

    /// Keeps an object under a new version, unless nothing has changed.
    pub fn put(&mut self, key: &Key, mut object: Value) -> Value {
        if self.get(key) != Some(&object) {
            object["metadata"]["resourceVersion"] = json!((self.newest() + 1).to_string());
            let after = Arc::new(object.clone());
            let before = self.objects.insert(key.clone(), after.clone());
            self.record(key, before, Some(after));
        }
        object
    }

    /// Removes an object; with a definition, also the objects of its kind.
    pub fn remove(&mut self, key: &Key) {
        if key.resource == DEFINITIONS {
            let defined: Vec<Key> = self.all(&key.name).map(|(key, _)| key.clone()).collect();
            defined.iter().for_each(|key| self.remove(key));
        }
        if let Some(before) = self.objects.remove(key) {
            self.record(key, Some(before), None);
        }
    }

    fn record(&mut self, key: &Key, before: Option<Arc<Value>>, after: Option<Arc<Value>>) {
        let version = self.newest() + 1;
        self.history.push(Change {
            version,
            key: key.clone(),
            before,
            after,
        });
        self.version.send_replace(version);
    }

    pub fn since(&self, version: u64) -> Result<&[Change], Refusal> {
        let missed = usize::try_from(self.newest().saturating_sub(version)).unwrap_or(usize::MAX);
        match self.history.len().checked_sub(missed) {
            Some(first) => Ok(&self.history[first..]),
            None => Err(Refusal::new(
                410,
                format!("too old resource version: {version} ({})", self.newest()),
            )),
        }
    }

    pub fn compact(&mut self) {
        self.history.clear();
    }
}

pub fn uid_of(object: &Value) -> &str {
    text(&object["metadata"]["uid"])
}

pub fn is_being_deleted(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

pub fn now() -> Value {
    json!(
        jiff::Timestamp::now()
            .strftime("%Y-%m-%dT%H:%M:%SZ")
            .to_string()
    )
}

/// A new UUID.
pub fn new_uid() -> String {
    let [high, low] = [0, 1].map(|half| RandomState::new().hash_one(half));
    let digits = format!("{high:016x}{low:016x}");
    [0..8, 8..12, 12..16, 16..20, 20..32]
        .map(|part| &digits[part])
        .join("-")
}
