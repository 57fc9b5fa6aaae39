//! An object of any kind, as the API server sent it.

use crate::kinds::Kind;
use isthmus_resources::backup::ObjectInfo;
use isthmus_resources::marks;
use serde::Serialize;
use serde_json::{Map, Value};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// Names one object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
pub struct ObjectName {
    /// Its API group; empty for the core group.
    pub group: String,
    /// Its API version.
    pub version: String,
    /// Its kind, such as `Deployment`.
    pub kind: String,
    /// Empty if it is cluster-scoped.
    pub namespace: String,
    /// Its name.
    pub name: String,
}

impl ObjectName {
    /// The name in an object's body.
    pub(crate) fn of(body: &Value) -> ObjectName {
        let api_version = text(&body["apiVersion"]);
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        ObjectName {
            group: group.to_owned(),
            version: version.to_owned(),
            kind: text(&body["kind"]).to_owned(),
            namespace: text(&body["metadata"]["namespace"]).to_owned(),
            name: text(&body["metadata"]["name"]).to_owned(),
        }
    }

    /// Whether an entry of `includeResources` names it. The entry may omit the group.
    pub(crate) fn is(&self, entry: &ObjectInfo) -> bool {
        (&entry.namespace, &entry.name) == (&self.namespace, &self.name)
            && entry.kind.eq_ignore_ascii_case(&self.kind)
            && ["", group_name(&self.group)].contains(&entry.group.as_str())
    }
}

/// An API group as stork's statuses spell it.
pub(crate) fn group_name(group: &str) -> &str {
    if group.is_empty() { "core" } else { group }
}

impl From<ObjectName> for ObjectInfo {
    fn from(name: ObjectName) -> ObjectInfo {
        ObjectInfo {
            group: group_name(&name.group).to_owned(),
            version: name.version,
            kind: name.kind,
            namespace: name.namespace,
            name: name.name,
        }
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.kind.to_lowercase();
        match self.namespace.as_str() {
            "" => write!(out, "{kind} {}", self.name),
            namespace => write!(out, "{kind} {namespace}/{}", self.name),
        }
    }
}

/// An object. Reading what is missing or of another type gives null, "" or nothing.
#[derive(Clone, PartialEq)]
pub(crate) struct Object {
    pub kind: Arc<Kind>,
    pub body: Value,
    /// A selected object needs it, so its own labels don't matter.
    pub is_needed: bool,
}

impl Object {
    /// Items of a list come without their kind.
    pub fn new(kind: &Arc<Kind>, body: Value) -> Object {
        let mut object = Object {
            kind: Arc::clone(kind),
            body,
            is_needed: false,
        };
        object.set(&["apiVersion"], kind.api_version());
        object.set(&["kind"], kind.name.as_str());
        if !kind.namespaced {
            object.remove(&["metadata", "namespace"]);
        }
        object
    }

    /// See [`Kind::id`].
    pub fn id(&self) -> &str {
        &self.kind.id
    }

    pub fn name(&self) -> &str {
        self.text(&["metadata", "name"])
    }

    pub fn namespace(&self) -> &str {
        self.text(&["metadata", "namespace"])
    }

    pub fn uid(&self) -> &str {
        self.text(&["metadata", "uid"])
    }

    pub fn version(&self) -> &str {
        self.text(&["metadata", "resourceVersion"])
    }

    pub fn full_name(&self) -> ObjectName {
        ObjectName {
            group: self.kind.group.clone(),
            version: self.kind.version.clone(),
            kind: self.kind.name.clone(),
            namespace: self.namespace().to_owned(),
            name: self.name().to_owned(),
        }
    }

    pub fn owners(&self) -> &[Value] {
        self.items(&["metadata", "ownerReferences"])
    }

    pub fn is_owned_by(&self, owner: &Object) -> bool {
        self.owners().iter().any(|link| link["uid"] == owner.uid())
    }

    pub fn is_being_deleted(&self) -> bool {
        !self.at(&["metadata", "deletionTimestamp"]).is_null()
    }

    /// Whether a migration wrote it.
    pub fn is_copy(&self) -> bool {
        self.is_marked(marks::MIGRATED)
    }

    /// Whether an annotation is true, in one of the spellings that Go accepts.
    pub fn is_marked(&self, key: &str) -> bool {
        let value = self.annotation(key);
        matches!(value, Some("true" | "True" | "TRUE" | "t" | "T" | "1"))
    }

    pub fn label(&self, key: &str) -> Option<&str> {
        self.at(&["metadata", "labels", key]).as_str()
    }

    pub fn labels(&self) -> BTreeMap<String, String> {
        serde_json::from_value(self.at(&["metadata", "labels"]).clone()).unwrap_or_default()
    }

    pub fn annotation(&self, key: &str) -> Option<&str> {
        self.at(&["metadata", "annotations", key]).as_str()
    }

    pub fn annotate(&mut self, key: &str, value: &str) {
        self.set(&["metadata", "annotations", key], value);
    }

    pub fn remove_annotation(&mut self, key: &str) {
        self.remove_entry(&["metadata", "annotations", key]);
    }

    pub fn at(&self, path: &[impl AsRef<str>]) -> &Value {
        (path.iter()).fold(&self.body, |value, key| &value[key.as_ref()])
    }

    pub fn at_mut(&mut self, path: &[impl AsRef<str>]) -> Option<&mut Value> {
        (path.iter()).try_fold(&mut self.body, |value, key| value.get_mut(key.as_ref()))
    }

    pub fn text(&self, path: &[&str]) -> &str {
        self.at(path).as_str().unwrap_or_default()
    }

    pub fn items(&self, path: &[&str]) -> &[Value] {
        items(self.at(path))
    }

    pub fn items_mut(&mut self, path: &[&str]) -> Vec<&mut Map<String, Value>> {
        let list = self.at_mut(path).and_then(Value::as_array_mut);
        let list = list.into_iter().flatten();
        list.filter_map(Value::as_object_mut).collect()
    }

    /// Sets a field, and makes the maps on the way to it.
    pub fn set(&mut self, path: &[impl AsRef<str>], value: impl Into<Value>) {
        let mut place = &mut self.body;
        for key in path {
            if !place.is_object() {
                *place = Value::Object(Map::new());
            }
            place = &mut place[key.as_ref()];
        }
        *place = value.into();
    }

    /// Sets a list. The API server keeps no empty one, so neither does this.
    pub fn set_items(&mut self, path: &[&str], list: Vec<Value>) {
        if list.is_empty() {
            self.remove(path);
        } else {
            self.set(path, list);
        }
    }

    pub fn remove(&mut self, path: &[impl AsRef<str>]) -> Option<Value> {
        let (last, parent) = path.split_last()?;
        self.at_mut(parent)?.as_object_mut()?.remove(last.as_ref())
    }

    /// Removes a key of a map, and the map with its last key.
    pub fn remove_entry(&mut self, path: &[impl AsRef<str>]) {
        if let Some((last, parent)) = path.split_last() {
            self.retain_keys(parent, |key| key != last.as_ref());
        }
    }

    /// Keeps some keys of a map, and removes the map if none is left.
    pub fn retain_keys(&mut self, path: &[impl AsRef<str>], keep: impl Fn(&str) -> bool) {
        if let Some(Value::Object(map)) = self.at_mut(path) {
            map.retain(|key, _| keep(key));
            if map.is_empty() {
                self.remove(path);
            }
        }
    }
}

/// The items of a list; none if it is something else.
pub(crate) fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// The text of a string; "" if it is something else.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
