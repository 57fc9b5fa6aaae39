//! `ClusterPair`: how one Kubernetes cluster reaches the other.

mod config;

pub use config::PairConfig;

use crate::kind::kind;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::collections::BTreeMap;

kind! {
    /// The address and credentials of the Kubernetes cluster at the other site.
    ClusterPair {
        /// How to reach it.
        spec: PairSpec,
        /// Whether it answers. The operator checks this every 10 s.
        status: PairStatus,
    }
    plural: "clusterpairs", scope: Namespaced, short: [],
    columns: [
        ("Storage-Status", "string", ".status.storageStatus"),
        ("Scheduler-Status", "string", ".status.schedulerStatus"),
        ("Reason", "string", ".status.reason"),
    ]
}

/// The option with a peer token of the other storage cluster.
pub const TOKEN: &str = "token";

impl ClusterPair {
    /// Whether it is asynchronous, as far as that is known without asking the other cluster.
    #[must_use]
    pub fn is_far(&self) -> bool {
        self.spec.options.contains_key(TOKEN)
            || crate::marks::get(self, crate::marks::FOLLOWS).is_some()
            || !self.status.remote_storage_id.is_empty()
    }
}

/// How to reach the other cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct PairSpec {
    /// A kubeconfig with its credentials inline.
    #[cfg_attr(feature = "schema", schemars(schema_with = "crate::kind::any_object"))]
    pub config: PairConfig,
    /// Empty if both clusters use one storage cluster. Otherwise `token` is a peer token of the other one, unless they are peers already.
    pub options: BTreeMap<String, String>,
    /// Accepted and ignored.
    #[cfg_attr(feature = "schema", schemars(schema_with = "crate::kind::any_object"))]
    #[serde(skip_serializing_if = "Map::is_empty")]
    pub platform_options: Map<String, Value>,
}

/// A pair's health.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct PairStatus {
    /// Whether the two storage clusters reach each other; NotProvided if there is only one.
    pub storage_status: PairState,
    /// Whether the other Kubernetes cluster answers and accepts the credentials.
    pub scheduler_status: PairState,
    /// The other storage cluster's ID; empty if both use the same.
    pub remote_storage_id: String,
    /// Isthmus only: what is wrong, and what to do.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// The state of one half of a pair.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum PairState {
    /// Not checked yet.
    #[default]
    #[serde(rename = "")]
    Initial,
    /// Being checked.
    Pending,
    /// It works.
    Ready,
    /// It does not work.
    Error,
    /// It answers, but a failover would not work.
    Degraded,
    /// Being deleted.
    Deleting,
    /// Not asked for.
    NotProvided,
}
