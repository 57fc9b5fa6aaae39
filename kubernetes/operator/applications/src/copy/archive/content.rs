//! An application backup's files: one YAML file for each object, and an index.
//!
//! ```text
//! application.json                                   the index; later versions only add fields, or raise `format`
//! objects/namespaces/NAMESPACE/KIND.GROUP/NAME.yaml
//! objects/cluster/KIND.GROUP/NAME.yaml
//! ```

use crate::claims::Claim;
use crate::object::{ObjectName, group_name};
use crate::store::segment;
use isthmus_resources::Error;
use isthmus_resources::backup::BackupSpec;
use isthmus_resources::migration::Omission;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const INDEX: &str = "application.json";
pub(super) const FORMAT: u32 = 1;
/// A file name has at most 255 bytes. A longer name is cut, and ends with its hash.
const NAME_BYTES_MAX: usize = 200;

/// The objects of a backup, as the API server sent them. They include Secrets.
pub struct Archive {
    pub(crate) index: Index,
    /// By their paths.
    pub(crate) bodies: BTreeMap<String, Value>,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Index {
    pub format: u32,
    pub objects: usize,
    /// All namespaces that it has objects of.
    pub namespaces: Vec<String>,
    pub claims: Vec<Claim>,
    /// The paths of the activation data.
    pub activation: BTreeSet<String>,
    /// The paths of the objects that run pods, and can't be stopped.
    pub unstoppable: BTreeSet<String>,
    pub left_out: Vec<Omission>,
    pub is_partial: bool,
    pub skip_service_update: bool,
    /// What was selected, with the namespaces by name. 0.3 did not record it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selection: Option<BackupSpec>,
}

impl Archive {
    /// The claims whose volumes belong to the backup.
    #[must_use]
    pub fn claims(&self) -> Vec<Claim> {
        self.index.claims.clone()
    }

    /// Its objects.
    #[must_use]
    pub fn objects(&self) -> Vec<ObjectName> {
        self.bodies.values().map(ObjectName::of).collect()
    }

    /// The namespaces of its objects.
    #[must_use]
    pub fn namespaces(&self) -> &[String] {
        &self.index.namespaces
    }

    /// The selected objects that it lacks.
    #[must_use]
    pub fn left_out(&self) -> &[Omission] {
        &self.index.left_out
    }

    /// Whether it lacks a claim, a kind that could not be listed, or an object that was asked for by name.
    #[must_use]
    pub fn is_partial(&self) -> bool {
        self.index.is_partial
    }

    /// Makes it partial for a reason that only the caller knows.
    pub fn add_omission(&mut self, omission: Omission) {
        self.index.is_partial = true;
        self.index.left_out.insert(0, omission);
    }

    /// A warning for each managed cluster whose import token has expired, so that a new hub can't import it.
    #[must_use]
    pub fn expired_tokens(&self, now: jiff::Timestamp) -> Vec<String> {
        crate::copy::hub::expired_tokens(self.bodies.values(), now)
    }

    /// Whether the object existed at the time of the backup, or may have.
    pub(crate) fn may_have_had(&self, name: &ObjectName) -> bool {
        self.bodies.contains_key(&path(name))
            || self.index.left_out.iter().any(|it| {
                it.group == group_name(&name.group)
                    && (it.kind == "*" || it.kind == name.kind)
                    && (it.name == "*"
                        || (&it.namespace, &it.name) == (&name.namespace, &name.name))
            })
    }

    /// Its files by their paths.
    ///
    /// # Errors
    /// If an object is nested too deeply to be read again.
    pub fn files(&self) -> Result<BTreeMap<String, String>, Error> {
        let mut files = BTreeMap::from([(INDEX.to_owned(), format!("{:#}\n", json!(self.index)))]);
        for (path, body) in &self.bodies {
            let text = encode(body).ok_or_else(|| {
                Error::Refused(format!(
                    "{} can't be written as YAML; exclude it",
                    ObjectName::of(body)
                ))
            })?;
            files.insert(path.clone(), text);
        }
        Ok(files)
    }

    /// Reads what [`Archive::files`] has written.
    ///
    /// # Errors
    /// If a file is missing or unreadable. The message quotes no content.
    pub fn from_files(files: BTreeMap<String, String>) -> Result<Archive, Error> {
        let unusable = |why: String| Error::Refused(format!("the backup can't be restored: {why}"));
        let index = files
            .get(INDEX)
            .and_then(|it| serde_json::from_str::<Index>(it).ok());
        let index = index.filter(|it| it.format == FORMAT);
        let index = index.ok_or_else(|| {
            unusable(format!("its {INDEX} is missing, or needs a newer operator"))
        })?;
        let mut bodies = BTreeMap::new();
        for (file, text) in files.into_iter().filter(|it| it.0.starts_with("objects/")) {
            let body = decode(&text)
                .filter(|it| it["metadata"].is_object() && path(&ObjectName::of(it)) == file);
            let body = body
                .ok_or_else(|| unusable(format!("{file} does not hold the object of that name")))?;
            bodies.insert(file, body);
        }
        if bodies.len() != index.objects {
            return Err(unusable(format!(
                "it has {} objects instead of {}",
                bodies.len(),
                index.objects
            )));
        }
        Ok(Archive { index, bodies })
    }
}

/// The path of an object's file.
pub(crate) fn path(name: &ObjectName) -> String {
    let kind = format!("{}.{}", name.kind.to_lowercase(), name.group);
    let (kind, file) = (file_name(kind.trim_end_matches('.')), file_name(&name.name));
    match name.namespace.as_str() {
        "" => format!("objects/cluster/{kind}/{file}.yaml"),
        namespace => format!(
            "objects/namespaces/{}/{kind}/{file}.yaml",
            file_name(namespace)
        ),
    }
}

fn file_name(name: &str) -> String {
    let escaped = segment(name);
    match escaped.len() <= NAME_BYTES_MAX {
        true => escaped,
        false => format!(
            "{escaped:.NAME_BYTES_MAX$}-{:.32}",
            blake3::hash(name.as_bytes()).to_hex().as_str()
        ),
    }
}

/// An object that would not come back unchanged from block style is written as JSON, which is YAML too.
fn encode(body: &Value) -> Option<String> {
    let is_exact = |text: &String| decode(text).as_ref() == Some(body);
    let json = || Some(format!("{body:#}\n")).filter(|it| decode(it).is_some());
    serde_saphyr::to_string(body)
        .ok()
        .filter(is_exact)
        .or_else(json)
}

fn decode(text: &str) -> Option<Value> {
    match text.starts_with('{') {
        true => serde_json::from_str(text).ok(),
        false => serde_saphyr::from_str(text).ok(),
    }
}
