//! Cluster domains: their state, and the updates that change it.

use crate::error::ErrorCode;
use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// A cluster domain's role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum DomainRole {
    /// Holds replicas.
    Data,
    /// Only votes.
    Witness,
}

/// A cluster domain's state. Its nodes serve only while it is `Active`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum DomainState {
    /// Its nodes may hold in-sync replicas and serve.
    Active,
    /// Its replicas have left every in-sync set; votes are being moved and its nodes fenced.
    Deactivating,
    /// It serves nothing, joins no in-sync set and has no vote.
    Inactive,
    /// Its nodes catch up with kvdb; it still serves nothing.
    Activating,
}

/// Whether the replicas of a domain or volume are in sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum SyncStatus {
    /// Every replica holds every acknowledged write.
    InSync,
    /// At least one replica is resyncing.
    SyncInProgress,
    /// At least one replica lacks writes, and no such replica is resyncing.
    NotInSync,
    /// The nodes that know the status do not answer.
    SyncStatusUnknown,
}

impl SyncStatus {
    /// The word that people and tools see.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            SyncStatus::InSync => "InSync",
            SyncStatus::SyncInProgress => "SyncInProgress",
            SyncStatus::NotInSync => "NotInSync",
            SyncStatus::SyncStatusUnknown => "SyncStatusUnknown",
        }
    }
}

/// One cluster domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterDomain {
    /// Its name.
    pub name: String,
    /// Its role.
    pub role: DomainRole,
    /// Its state.
    pub state: DomainState,
    /// When it entered this state, in ms since 1970.
    pub since_ms: u64,
    /// Whether its replicas are in sync; null for a witness, which has no replicas.
    pub sync_status: Option<SyncStatus>,
    /// Its nodes' names.
    pub nodes: Vec<String>,
    /// Why it is not active and in sync; empty if it is.
    pub reason: String,
    /// What to do about it; empty if no action is needed.
    pub next: String,
}

/// All cluster domains, as one node sees them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterDomainsStatus {
    /// The cluster's name.
    pub name: String,
    /// The domain of the node that answers.
    pub local_domain: String,
    /// All domains in the order of their ids.
    pub domains: Vec<ClusterDomain>,
    /// When the cluster was formed, in ms since 1970.
    pub created_ms: u64,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// The direction of a domain update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum UpdateAction {
    /// Let the domain serve again.
    Activate,
    /// Stop the domain from serving.
    Deactivate,
}

/// The progress of a domain update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum UpdateStatus {
    /// Requested, but not started.
    Pending,
    /// Under way.
    InProgress,
    /// Finished. After a deactivation, the domain's nodes are proven not to serve.
    Successful,
    /// Failed; `reason` says why.
    Failed,
}

/// One activation or deactivation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterDomainUpdate {
    /// Its unique name.
    pub name: String,
    /// The domain's name.
    pub cluster_domain: String,
    /// Its direction.
    pub action: UpdateAction,
    /// Its progress.
    pub status: UpdateStatus,
    /// Why it failed; empty otherwise.
    pub reason: String,
    /// What it proved, or what it waits for.
    pub detail: String,
    /// When it was requested, in ms since 1970.
    pub created_ms: u64,
}

/// Domain updates, oldest first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ClusterDomainUpdateList {
    /// The updates.
    pub items: Vec<ClusterDomainUpdate>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// Activates or deactivates a cluster domain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct DomainChange {
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
    /// Deactivation only: accept the loss of writes that only this domain holds.
    pub accept_data_loss: bool,
    /// Deactivation only: show what would happen, without changing anything.
    pub dry_run: bool,
    /// The update's name; generated if omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// The result of a request to activate or deactivate a domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DomainChanged {
    /// The domain's name.
    pub cluster_domain: String,
    /// The name of the recorded update; null for a dry run, or if the domain is already in that state.
    pub update: Option<String>,
    /// What happens, or would happen, step by step.
    pub plan: Vec<String>,
    /// A dry run only: why it would be refused now; empty when it would not.
    pub refusal: String,
    /// The code of that refusal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal_code: Option<ErrorCode>,
}

/// Moves the primaries of all volumes out of a domain.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct DomainRelocate {
    /// The target domain or node; if omitted, any node with an in-sync replica.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// The primaries that are being moved out of a domain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DomainRelocated {
    /// The domain's name.
    pub cluster_domain: String,
    /// The volumes that are being moved.
    pub moving: Vec<String>,
    /// The volumes that can't be moved, each with the reason.
    pub refused: Vec<(String, String)>,
}
