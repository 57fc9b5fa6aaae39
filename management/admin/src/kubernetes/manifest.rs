//! A `ClusterDomainUpdate` as a client sends it, and the little of its metadata that the audit trail can keep.
//!
//! Validation is always strict, whatever the client asks for: a misspelt `active` must never deactivate a site.

use super::kind::{API_VERSION, UPDATES};
use super::status::Failure;
use isthmus_catalog::Catalog;
use serde::Serialize;
use serde_json::{Value, json};

/// Where `kubectl apply` keeps the manifest.
pub const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
/// Kubernetes' annotation for why something is changed.
const CHANGE_CAUSE: &str = "kubernetes.io/change-cause";
/// How the reason in the audit trail begins.
const APPLIED: &str = "kubectl apply";
const CREATED: &str = "kubectl create";
/// What a client is told whose metadata is dropped.
pub const NOT_KEPT: &str =
    "isthmusd keeps no labels, and no annotations but kubernetes.io/change-cause at creation";

/// Random letters after a `generateName`, from an alphabet that spells no words.
const SUFFIX_LETTERS: usize = 5;
const ALPHABET: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";

const FIELDS: [(&str, &str); 4] = [
    ("", "apiVersion kind metadata spec status"),
    ("spec", "clusterdomain active"),
    ("status", "status reason"),
    (
        "metadata",
        "name generateName namespace labels annotations uid resourceVersion generation creationTimestamp \
         deletionTimestamp deletionGracePeriodSeconds selfLink ownerReferences finalizers managedFields",
    ),
];

/// Which domain, and which way.
#[derive(Serialize)]
pub struct Spec {
    /// The domain's name.
    pub clusterdomain: String,
    /// True activates it.
    pub active: bool,
}

/// A valid manifest.
pub struct Manifest {
    /// The update's name.
    pub name: String,
    /// Whether the node chose it.
    pub is_generated: bool,
    /// What it asks for.
    pub spec: Spec,
    /// For the audit trail.
    pub reason: String,
    /// Whether it has labels or annotations that will not be kept.
    pub has_more: bool,
}

impl Manifest {
    /// Checks an object. `random` completes a `generateName`.
    pub fn read(object: &Value, random: u64) -> Result<Manifest, Failure> {
        if object["apiVersion"] != API_VERSION || object["kind"] != UPDATES.name {
            return Err(Failure::bad_request(format!(
                "the object must have apiVersion {API_VERSION} and kind {}",
                UPDATES.name
            )));
        }
        check_fields(object)?;
        let (metadata, spec) = (&object["metadata"], &object["spec"]);
        let (name, is_generated) = name(metadata, random)?;
        let wrong = |field: &str, wanted: &str| {
            let problem = match spec[field] {
                Value::Null => "Required value".to_owned(),
                _ => format!("Invalid value: must be of type {wanted}"),
            };
            Failure::invalid(&name, &format!("spec.{field}"), &problem)
        };
        let (domain, active) = (spec["clusterdomain"].as_str(), spec["active"].as_bool());
        let spec = Spec {
            clusterdomain: (domain.ok_or_else(|| wrong("clusterdomain", "string"))?).to_owned(),
            active: active.ok_or_else(|| wrong("active", "boolean"))?,
        };
        let annotations = &metadata["annotations"];
        let verb = annotations.get(LAST_APPLIED).map_or(CREATED, |_| APPLIED);
        let reason = match annotations[CHANGE_CAUSE].as_str() {
            Some(cause) => format!("{verb}: {cause}"),
            None => verb.to_owned(),
        };
        let has_more = keys(&metadata["labels"]).next().is_some()
            || keys(annotations).any(|key| key != LAST_APPLIED && key != CHANGE_CAUSE);
        Ok(Manifest {
            name,
            is_generated,
            spec,
            reason,
            has_more,
        })
    }
}

/// The annotations of an update that the trail has with this reason. With them, `kubectl apply` finds its manifest unchanged.
pub fn annotations(name: &str, spec: &Spec, reason: &str) -> Value {
    let (verb, cause) = match reason.split_once(": ") {
        Some((verb @ (APPLIED | CREATED), cause)) => (verb, Some(cause)),
        _ if matches!(reason, APPLIED | CREATED | "") => (reason, None),
        _ => ("", Some(reason)),
    };
    let mut annotations = cause.map_or_else(|| json!({}), |cause| json!({CHANGE_CAUSE: cause}));
    if verb == APPLIED {
        // As Go writes it: the keys in order, and a line's end.
        let applied = json!({
            "apiVersion": API_VERSION,
            "kind": UPDATES.name,
            "metadata": {"annotations": annotations, "name": name},
            "spec": {"active": spec.active, "clusterdomain": spec.clusterdomain},
        });
        annotations[LAST_APPLIED] = format!("{applied}\n").into();
    }
    annotations
}

/// Refuses fields that the kind does not have.
pub fn check_fields(object: &Value) -> Result<(), Failure> {
    for (part, known) in FIELDS {
        let (fields, dot) = match part {
            "" => (object, ""),
            _ => (&object[part], "."),
        };
        if let Some(key) = keys(fields).find(|key| !known.split(' ').any(|it| it == *key)) {
            return Err(Failure::bad_request(format!(
                "strict decoding error: unknown field \"{part}{dot}{key:.200}\""
            )));
        }
    }
    Ok(())
}

fn keys(object: &Value) -> impl Iterator<Item = &str> {
    let fields = object.as_object().into_iter().flatten();
    fields.map(|(key, _)| key.as_str())
}

fn name(metadata: &Value, mut random: u64) -> Result<(String, bool), Failure> {
    let given = |field: &str| metadata[field].as_str().filter(|it| !it.is_empty());
    let (name, is_generated) = match (given("name"), given("generateName")) {
        (Some(name), _) => (name.to_owned(), false),
        (None, Some(stem)) => {
            let room = Catalog::NAME_BYTES_MAX - SUFFIX_LETTERS;
            let mut name: String = stem.chars().take(room).collect();
            for _ in 0..SUFFIX_LETTERS {
                name.push(ALPHABET[(random % ALPHABET.len() as u64) as usize].into());
                random /= ALPHABET.len() as u64;
            }
            (name, true)
        }
        (None, None) => {
            let problem = "Required value: name or generateName is required";
            return Err(Failure::invalid("", "metadata.name", problem));
        }
    };
    let is_plain = |letter: char| letter.is_ascii_lowercase() || letter.is_ascii_digit();
    if name.len() > Catalog::NAME_BYTES_MAX
        || !(name.starts_with(is_plain) && name.ends_with(is_plain))
        || !name.chars().all(|it| is_plain(it) || ".-".contains(it))
    {
        let problem = "Invalid value: use 1 to 63 characters from a-z 0-9 . -, beginning and ending with a letter or digit";
        return Err(Failure::invalid(&name, "metadata.name", problem));
    }
    Ok((name, is_generated))
}
