//! `ApplicationRegistration`: custom kinds that migrations copy, and how to stop them.

use crate::kind::kind;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

kind! {
    /// Makes migrations copy the objects of custom kinds.
    ApplicationRegistration {
        /// The kinds.
        resources: Vec<RegisteredKind>,
    }
    plural: "applicationregistrations", scope: Cluster, short: [],
    columns: []
}

/// One custom kind.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct RegisteredKind {
    /// Its API group.
    pub group: String,
    /// Its API version.
    pub version: String,
    /// Its kind.
    pub kind: String,
    /// Copies the status, too.
    pub keep_status: bool,
    /// The field that stops it.
    pub suspend_options: Switch,
    /// More fields that stop it.
    pub custom_suspend_options: Vec<Switch>,
    /// Accepted and ignored.
    pub pods_path: String,
    /// Accepted and ignored.
    #[cfg_attr(feature = "schema", schemars(schema_with = "crate::kind::any_object"))]
    pub stash_strategy: Map<String, Value>,
}

/// A field that stops an object's pods.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Switch {
    /// Such as spec.replicas or metadata.annotations.example.com/asleep. If empty, there is no such field.
    pub path: String,
    /// int, bool or string.
    pub r#type: String,
    /// The value that stops it. An int stops at 0, and a bool at true unless this says false.
    pub value: String,
}
