//! What the server says about itself: its version, groups and kinds.

use super::store::{DEFINITIONS, Store};
use crate::kinds::{self, Kind};
use crate::refusal::Refusal;
use crate::request::Request;
use serde_json::{Value, json};
use std::collections::BTreeSet;

pub fn answer(store: &Store, request: &Request) -> Result<Value, Refusal> {
    let defined = store
        .all(DEFINITIONS)
        .flat_map(|(_, definition)| kinds::defined_by(definition));
    let kinds: Vec<Kind> = kinds::built_in().iter().cloned().chain(defined).collect();
    let parts: Vec<&str> = request.path.trim_matches('/').split('/').collect();
    let found = match parts.as_slice() {
        ["version"] => Some(json!({
            "major": "1", "minor": "34", "gitVersion": "v1.34.0", "gitCommit": "", "gitTreeState": "clean",
            "buildDate": "1970-01-01T00:00:00Z", "goVersion": "", "compiler": "", "platform": "linux/amd64",
        })),
        ["api"] => Some(
            json!({"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": []}),
        ),
        ["apis"] => {
            let names: BTreeSet<&str> = kinds.iter().map(|kind| kind.group.as_str()).collect();
            let named = names.iter().filter(|name| !name.is_empty());
            let groups: Vec<Value> = named.filter_map(|name| group(&kinds, name)).collect();
            Some(json!({"apiVersion": "v1", "kind": "APIGroupList", "groups": groups}))
        }
        ["apis", name] => group(&kinds, name),
        _ => resources(&kinds, request),
    };
    found.ok_or_else(Refusal::no_such_path)
}

fn group(kinds: &[Kind], name: &str) -> Option<Value> {
    let members = kinds.iter().filter(|kind| kind.group == name);
    let versions: BTreeSet<&str> = members.map(|kind| kind.version.as_str()).collect();
    let versions: Vec<Value> = (versions.iter())
        .map(|version| json!({"groupVersion": format!("{name}/{version}"), "version": version}))
        .collect();
    let preferred = versions.first()?;
    Some(
        json!({"apiVersion": "v1", "kind": "APIGroup", "name": name, "versions": versions, "preferredVersion": preferred}),
    )
}

fn resources(kinds: &[Kind], request: &Request) -> Option<Value> {
    let members: Vec<&Kind> = (kinds.iter())
        .filter(|kind| kind.group == request.group && kind.version == request.version)
        .collect();
    let mut resources = Vec::new();
    for kind in &members {
        let mut add = |name: &str, singular: &str, verbs: &[&str]| {
            resources.push(json!({
                "name": name, "singularName": singular, "kind": kind.name, "namespaced": kind.is_namespaced, "verbs": verbs,
            }));
        };
        let verbs = [
            "create",
            "delete",
            "deletecollection",
            "get",
            "list",
            "patch",
            "update",
            "watch",
        ];
        add(&kind.plural, &kind.name.to_lowercase(), &verbs);
        if kind.has_status {
            add(
                &format!("{}/status", kind.plural),
                "",
                &["get", "patch", "update"],
            );
        }
    }
    let version = members.first()?.api_version();
    Some(
        json!({"apiVersion": "v1", "kind": "APIResourceList", "groupVersion": version, "resources": resources}),
    )
}
