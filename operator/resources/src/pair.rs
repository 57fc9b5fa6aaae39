//! `ClusterPair`: how one Kubernetes cluster reaches the other.

mod config;

pub use config::PairConfig;

use crate::kind::{any_object, kind};
use schemars::JsonSchema;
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

/// How to reach the other cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PairSpec {
    /// A kubeconfig with its credentials inline.
    #[schemars(schema_with = "any_object")]
    pub config: PairConfig,
    /// Leave this empty: both clusters use one storage cluster, so there is no storage to pair.
    pub options: BTreeMap<String, String>,
    /// Accepted and ignored.
    #[schemars(schema_with = "any_object")]
    #[serde(skip_serializing_if = "Map::is_empty")]
    pub platform_options: Map<String, Value>,
}

/// A pair's health.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PairStatus {
    /// NotProvided, unless the options ask for a second storage cluster.
    pub storage_status: PairState,
    /// Whether the other Kubernetes cluster answers and accepts the credentials.
    pub scheduler_status: PairState,
    /// Always empty.
    pub remote_storage_id: String,
    /// Isthmus only: what is wrong, and what to do.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// The state of one half of a pair.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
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
