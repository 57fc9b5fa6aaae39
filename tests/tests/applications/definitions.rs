//! Definitions of other products' kinds: small ones of our own, or the real ones from the folder that `ISTHMUS_REAL_CRDS` names.

use serde_json::{Value, json};
use std::fs;

pub fn of(group: &str, version: &str, kind: &str, scope: &str) -> Value {
    let plural = kind.to_lowercase() + "s";
    let name = format!("{plural}.{group}");
    let schema = json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true});
    real(&name).unwrap_or_else(|| json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": name},
        "spec": {
            "group": group, "scope": scope, "names": {"kind": kind, "plural": plural},
            "versions": [{"name": version, "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}}],
        },
    }))
}

fn real(name: &str) -> Option<Value> {
    let files = fs::read_dir(std::env::var_os("ISTHMUS_REAL_CRDS")?).unwrap();
    let mut texts = files.filter_map(|it| fs::read_to_string(it.unwrap().path()).ok());
    let text = texts.find(|it| it.contains(&format!("\n  name: {name}\n")));
    let text = text.unwrap_or_else(|| panic!("ISTHMUS_REAL_CRDS has no file for {name}"));
    let mut definition: Value = serde_saphyr::from_str(&text).unwrap();
    // The other versions need a conversion webhook.
    let versions = definition["spec"]["versions"].as_array_mut().unwrap();
    versions.retain(|it| it["storage"] == true);
    Some(definition)
}
