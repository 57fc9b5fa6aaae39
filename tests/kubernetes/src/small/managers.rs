//! Who owns which field: `metadata.managedFields`, and server-side apply.

use super::patches::Lists;
use crate::json::{entries, items, set, text};
use crate::kinds::Kind;
use crate::refusal::Refusal;
use crate::request::Request;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The steps to a field, as managedFields writes them: `f:spec`, `k:{"name":"web"}`.
type Path = Vec<String>;

/// The owners of one object's fields, during one request.
pub struct Managers {
    lists: Lists,
    /// The entry of the request's manager, without its fields.
    own: Value,
    owners: Vec<(Value, BTreeSet<Path>)>,
}

pub fn lists_of(kind: &Kind) -> Lists {
    if kind.schema.is_some() {
        Lists::OfMetadata
    } else {
        Lists::BuiltIn
    }
}

impl Managers {
    pub fn new(
        kind: &Kind,
        request: &Request,
        operation: &str,
        managed_fields: &Value,
    ) -> Managers {
        let name = [request.parameter("fieldManager"), &request.agent]
            .into_iter()
            .find(|name| !name.is_empty());
        let mut own = json!({
            "manager": name.unwrap_or("unknown"), "operation": operation, "apiVersion": kind.api_version(), "fieldsType": "FieldsV1",
        });
        if !request.subresource.is_empty() {
            own["subresource"] = json!(request.subresource);
        }
        let mut owners = Vec::new();
        for entry in items(managed_fields) {
            let (mut owner, mut paths) = (entry.clone(), BTreeSet::new());
            decode(&entry["fieldsV1"], &[], &mut paths);
            set(&mut owner, "fieldsV1", &Value::Null);
            owners.push((owner, paths));
        }
        if !owners.iter().any(|(owner, _)| *owner == own) {
            owners.push((own.clone(), BTreeSet::new()));
        }
        Managers {
            lists: lists_of(kind),
            own,
            owners,
        }
    }

    /// An update takes the fields that it changes.
    pub fn update(mut self, old: &Value, new: &mut Value) {
        let (before, after) = (self.fields(old), self.fields(new));
        for (owner, paths) in &mut self.owners {
            paths.retain(|path| before.get(path) == after.get(path));
            if *owner == self.own {
                paths.extend(
                    after
                        .keys()
                        .filter(|path| before.get(*path) != after.get(*path))
                        .cloned(),
                );
            }
        }
        self.write(new);
    }

    /// An apply sets its fields, and removes those that only it had and now leaves out.
    pub fn apply(mut self, old: &Value, wanted: &Value, is_forced: bool) -> Result<Value, Refusal> {
        let mut new = old.clone();
        self.lists.merge("", &mut new, wanted);
        let (before, asked) = (self.fields(old), self.fields(wanted));
        let is_changed = |path: &Path| {
            asked
                .get(path)
                .is_some_and(|value| before.get(path) != Some(value))
        };
        let (mut conflicts, mut given_up) = (Vec::new(), BTreeSet::new());
        for (owner, paths) in &mut self.owners {
            if *owner == self.own {
                given_up = std::mem::replace(paths, asked.keys().cloned().collect());
                continue;
            }
            for path in paths.iter().filter(|path| is_changed(path)) {
                let steps: Vec<&str> = path.iter().map(|step| &step[2..]).collect();
                conflicts.push(format!(
                    "conflict with {}: .{}",
                    owner["manager"],
                    steps.join(".")
                ));
            }
            paths.retain(|path| !is_changed(path));
        }
        if !conflicts.is_empty() && !is_forced {
            let count = match conflicts.len() {
                1 => "1 conflict".to_owned(),
                count => format!("{count} conflicts"),
            };
            return Err(Refusal::new(
                409,
                format!("Apply failed with {count}: {}", conflicts.join("\n")),
            ));
        }
        for path in given_up.iter().rev() {
            if !self.owners.iter().any(|(_, paths)| paths.contains(path)) {
                self.remove("", &mut new, path);
            }
        }
        self.write(&mut new);
        Ok(new)
    }

    /// Removes a field or a list's item. A map or a keyed list stays while something is left in it.
    fn remove(&self, field: &str, value: &mut Value, path: &[String]) {
        let Some((step, rest)) = path.split_first() else {
            return;
        };
        let name = &step[2..];
        if let Some(list) = value.as_array_mut() {
            match list
                .iter()
                .position(|item| self.lists.key(field, item).as_ref() == Some(step))
            {
                Some(at) if rest.is_empty() => drop(list.remove(at)),
                // Its keys go last, with the item.
                Some(_) if rest.len() == 1 && step.contains(&format!("\"{}\":", &rest[0][2..])) => {
                }
                Some(at) => self.remove("", &mut list[at], rest),
                None => {}
            }
        } else if let Some(inner) = value.get_mut(name) {
            self.remove(name, inner, rest);
            if rest.is_empty() && entries(inner).count() == 0 && !self.lists.is_keyed(name, inner) {
                set(value, name, &Value::Null);
            }
        }
    }

    /// All fields that can be owned. Maps, keyed lists and their items have the value null.
    fn fields(&self, object: &Value) -> BTreeMap<Path, Value> {
        let mut found = BTreeMap::new();
        self.walk("", object, &[], &mut found);
        found.retain(|path, _| match path.first().map(String::as_str) {
            None | Some("f:apiVersion" | "f:kind") => false,
            Some("f:metadata") => path.get(1).is_some_and(|step| {
                matches!(
                    &step[2..],
                    "labels" | "annotations" | "finalizers" | "ownerReferences"
                )
            }),
            Some(_) => true,
        });
        found
    }

    fn walk(&self, field: &str, value: &Value, path: &[String], found: &mut BTreeMap<Path, Value>) {
        let below = |step: String| [path, &[step]].concat();
        if value.is_object() {
            for (key, inner) in
                entries(value).filter(|(key, inner)| *key != "managedFields" && !inner.is_null())
            {
                self.walk(key, inner, &below(format!("f:{key}")), found);
            }
        } else if self.lists.is_keyed(field, value) {
            for item in items(value) {
                self.walk(
                    "",
                    item,
                    &below(self.lists.key(field, item).unwrap_or_default()),
                    found,
                );
            }
        } else {
            found.insert(path.to_vec(), value.clone());
            return;
        }
        found.insert(path.to_vec(), Value::Null);
    }

    fn write(self, object: &mut Value) {
        let present = self.fields(object);
        let mut written = Vec::new();
        for (mut owner, paths) in self.owners {
            // Children first, so that a parent finds them and marks itself with ".".
            for path in paths
                .iter()
                .rev()
                .filter(|path| present.contains_key(*path))
            {
                let node = path
                    .iter()
                    .fold(&mut owner["fieldsV1"], |node, step| &mut node[step]);
                *(if node.is_null() { node } else { &mut node["."] }) = json!({});
            }
            if owner["fieldsV1"].is_object() && !text(&owner["manager"]).is_empty() {
                written.push(owner);
            }
        }
        object["metadata"]["managedFields"] = json!(written);
    }
}

fn decode(node: &Value, path: &[String], paths: &mut BTreeSet<Path>) {
    if !path.is_empty() && (entries(node).count() == 0 || node.get(".").is_some()) {
        paths.insert(path.to_vec());
    }
    for (step, inner) in entries(node).filter(|(step, _)| *step != ".") {
        decode(inner, &[path, std::slice::from_ref(step)].concat(), paths);
    }
}
