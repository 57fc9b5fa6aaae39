//! `ClusterDomainsStatus` and `ClusterDomainUpdate`: the storage cluster's domains, seen and changed through Kubernetes.

use crate::kind::kind;
use serde::{Deserialize, Serialize};

kind! {
    /// The storage cluster's domains. The operator keeps it up to date.
    ClusterDomainsStatus {
        /// How they stand.
        status: Domains,
    }
    plural: "clusterdomainsstatuses", scope: Cluster, short: ["cds"],
    columns: [
        ("Local-Domain", "string", ".status.localDomain"),
        ("Active", "string", ".status.active"),
        ("Inactive", "string", ".status.inactive"),
    ]
}

/// How the domains stand.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Domains {
    /// The domain that this Kubernetes cluster runs in.
    pub local_domain: String,
    /// Each domain.
    pub cluster_domain_infos: Vec<DomainInfo>,
    /// Isthmus only: the active domains in one line, for tables.
    pub active: String,
    /// Isthmus only: the inactive domains in one line, for tables.
    pub inactive: String,
    /// Isthmus only: why this may be out of date.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// How one domain stands.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct DomainInfo {
    /// Its name.
    pub name: String,
    /// Active or Inactive. While it changes: Activating or Deactivating.
    pub state: String,
    /// InSync, SyncInProgress, NotInSync or SyncStatusUnknown.
    pub sync_status: String,
}

kind! {
    /// Activates or deactivates a cluster domain, once.
    ClusterDomainUpdate {
        /// Which domain, and which way.
        spec: UpdateSpec,
        /// How far it is.
        status: UpdateStatus,
    }
    plural: "clusterdomainupdates", scope: Cluster, short: ["cdu"],
    columns: [
        ("ClusterDomain", "string", ".spec.clusterdomain"),
        ("Active", "boolean", ".spec.active"),
        ("Status", "string", ".status.status"),
        ("Reason", "string", ".status.reason"),
    ]
}

/// Which domain, and which way.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct UpdateSpec {
    /// The domain's name.
    pub clusterdomain: String,
    /// True activates it, false deactivates it.
    pub active: bool,
}

/// How far an update is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct UpdateStatus {
    /// The outcome so far.
    pub status: UpdateState,
    /// What it waits for, or why it failed.
    pub reason: String,
}

/// The outcome of an update.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum UpdateState {
    /// Not seen yet.
    #[default]
    #[serde(rename = "")]
    Initial,
    /// Under way.
    Pending,
    /// Refused or given up.
    Failed,
    /// Done. A deactivated domain is proven to serve no more.
    Successful,
}
