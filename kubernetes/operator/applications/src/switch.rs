//! A field that stops a workload, and the annotation that keeps its value meanwhile.

use isthmus_resources::marks::{MIGRATION_REPLICAS, STORK};
use isthmus_resources::registration::{self, RegisteredKind};
use serde_json::{Value, json};

/// A node label that no node has.
const NO_NODE: &str = "isthmus.dev/stopped";
const WHEN_SCALED: &str = "spec.persistentVolumeClaimRetentionPolicy.whenScaled";
/// The longest name of an annotation, without its prefix.
const ANNOTATION_BYTES_MAX: usize = 63;
const PATH_KEYS_MAX: usize = 32;
/// Group and kind. They write and prune backups on a schedule of their own, unless `spec.paused` is true.
pub(crate) const PAUSABLE_WRITERS: [(&str, &str); 3] = [
    ("volsync.backube", "ReplicationSource"),
    ("volsync.backube", "ReplicationDestination"),
    ("velero.io", "Schedule"),
];

/// A field that stops a workload.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Switch {
    pub path: Vec<String>,
    /// The value that stops it.
    pub off: Value,
    /// What a missing field means; null if only the object's controller knows.
    pub unset: Value,
    pub annotation: String,
    /// What follows the value in the annotation.
    suffix: String,
}

impl Switch {
    pub fn built_in(kind: &str) -> Vec<Switch> {
        match kind {
            "Deployment" | "ReplicaSet" | "ReplicationController" | "DeploymentConfig" => {
                vec![Switch::replicas()]
            }
            // With the policy Delete, scaling to nothing would delete every claim.
            "StatefulSet" => vec![
                Switch::replicas(),
                Switch::field(WHEN_SCALED, json!("Retain"), "Retain"),
            ],
            "CronJob" | "Job" => vec![Switch {
                unset: json!(false),
                ..Switch::field("spec.suspend", json!(true), "true")
            }],
            "VirtualMachine" => vec![Switch::field("spec.runStrategy", json!("Halted"), "Halted")],
            "DaemonSet" => vec![Switch {
                path: ["spec", "template", "spec", "nodeSelector", NO_NODE]
                    .map(str::to_owned)
                    .to_vec(),
                annotation: NO_NODE.to_owned(),
                ..Switch::field("", json!("true"), "true")
            }],
            _ => Vec::new(),
        }
    }

    /// The switches of a kind whose registration names none, or that has no registration.
    pub fn discovered(group: &str, kind: &str) -> Vec<Switch> {
        let pause = || Switch::field("spec.paused", json!(true), "true");
        Vec::from_iter(PAUSABLE_WRITERS.contains(&(group, kind)).then(pause))
    }

    /// Its switches, and why one of its paths can't be used.
    pub fn registered(kind: &RegisteredKind) -> (Vec<Switch>, Option<String>) {
        let options = std::iter::once(&kind.suspend_options).chain(&kind.custom_suspend_options);
        let (mut switches, mut flaw) = (Vec::<Switch>::new(), None);
        for option in options.filter(|it| !it.path.is_empty()) {
            match Switch::of_option(option) {
                Some(switch) if switches.iter().any(|other| other.path == switch.path) => {}
                Some(switch) => switches.push(switch),
                None => {
                    flaw = Some(format!(
                        "it can't be stopped, because its ApplicationRegistration has the path {:.100}; name a field, a label or an annotation, without list indexes",
                        option.path
                    ))
                }
            }
        }
        if switches.is_empty() && kind.group == "ibp.com" && kind.kind.starts_with("IBP") {
            switches.push(Switch::replicas());
        }
        if switches.is_empty() {
            switches = Switch::discovered(&kind.group, &kind.kind);
        }
        (switches, flaw)
    }

    pub fn is_replicas(&self) -> bool {
        self.annotation == MIGRATION_REPLICAS
    }

    /// Whether it stops nothing, and only makes stopping safe.
    pub fn is_safeguard(&self) -> bool {
        self.annotation.ends_with(WHEN_SCALED)
    }

    /// The annotation's text for a value.
    pub fn encode(&self, value: &Value) -> String {
        match value {
            Value::Null => self.suffix.clone(),
            Value::String(text) => format!("{text}{}", self.suffix),
            other => format!("{other}{}", self.suffix),
        }
    }

    /// The value in an annotation's text, if it has the field's type.
    pub fn decode(&self, text: &str) -> Option<Value> {
        let first = || text.split(',').next().unwrap_or_default();
        let text = text.strip_suffix(&self.suffix).unwrap_or_else(first);
        match &self.off {
            _ if text.is_empty() => Some(self.unset.clone()),
            Value::Number(_) => text.parse::<u32>().ok().map(Value::from),
            Value::Bool(_) => text.parse::<bool>().ok().map(Value::from),
            _ => Some(Value::from(text)),
        }
    }

    /// Such as `replicas 3 -> 0`.
    pub fn describe(&self, from: &Value, to: &Value) -> String {
        let show = |value: &Value| match value {
            Value::Null => "unset".to_owned(),
            Value::String(text) => text.clone(),
            other => other.to_string(),
        };
        let field = self.path.last().map_or("", String::as_str);
        let selector = if field == NO_NODE {
            "node selector "
        } else {
            ""
        };
        format!("{selector}{field} {} -> {}", show(from), show(to))
    }

    fn replicas() -> Switch {
        Switch {
            unset: json!(1),
            annotation: MIGRATION_REPLICAS.to_owned(),
            suffix: String::new(),
            ..Switch::field("spec.replicas", json!(0), "")
        }
    }

    fn of_option(option: &registration::Switch) -> Option<Switch> {
        // A switch must not turn an object into another one, such as one of another namespace.
        let keys = keys(&option.path);
        let is_field = match Vec::from_iter(keys.iter().map(String::as_str))[..] {
            ref all
                if all.iter().any(|key| {
                    key.is_empty() || key.contains('[') || key.parse::<u32>().is_ok()
                }) =>
            {
                false
            }
            ["metadata", "labels" | "annotations", _] => true,
            ["metadata" | "apiVersion" | "kind", ..] => false,
            _ => true,
        };
        let off = match option.r#type.as_str() {
            _ if !is_field => return None,
            "int" => json!(0),
            "bool" => json!(!option.value.eq_ignore_ascii_case("false")),
            _ => json!(option.value),
        };
        Some(Switch::field(&option.path, off, &option.value))
    }

    fn field(path: &str, off: Value, off_text: &str) -> Switch {
        let is_name = (path.bytes()).all(|it| it.is_ascii_alphanumeric() || b"._-".contains(&it));
        let name = if path.len() > ANNOTATION_BYTES_MAX || !is_name {
            format!(
                "path-{:.16}",
                blake3::hash(path.as_bytes()).to_hex().as_str()
            )
        } else {
            path.to_owned()
        };
        Switch {
            path: keys(path),
            off,
            unset: Value::Null,
            annotation: format!("{STORK}{name}"),
            suffix: format!(",{off_text}"),
        }
    }
}

/// Splits a path at its dots. `\.` is a dot within a key, and so is any dot in the key of a label, an annotation or a node selector.
fn keys(path: &str) -> Vec<String> {
    let mut keys: Vec<String> = Vec::new();
    for part in path.splitn(PATH_KEYS_MAX, '.') {
        let is_in_map = match &keys[..] {
            [.., map, _] if map == "nodeSelector" => true,
            [.., parent, map, _] => {
                parent == "metadata" && (map == "labels" || map == "annotations")
            }
            _ => false,
        };
        match keys.last_mut() {
            Some(key) if is_in_map || key.ends_with('\\') => {
                *key = format!("{}.{part}", key.trim_end_matches('\\'))
            }
            _ => keys.push(part.to_owned()),
        }
    }
    keys
}
