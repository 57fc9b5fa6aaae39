//! `Migration`: one copy of an application's objects to the paired cluster.

use crate::kind::kind;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

kind! {
    /// Copies the objects of some namespaces to the paired cluster, once.
    Migration {
        /// What to copy.
        spec: MigrationSpec,
        /// How far it is.
        status: MigrationStatus,
    }
    plural: "migrations", scope: Namespaced, short: [],
    columns: [
        ("ClusterPair", "string", ".spec.clusterPair"),
        ("Stage", "string", ".status.stage"),
        ("Status", "string", ".status.status"),
    ]
}

/// What to copy, and where.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct MigrationSpec {
    /// A ClusterPair in this namespace.
    pub cluster_pair: String,
    /// A ClusterPair in the admin namespace, used for cluster-scoped objects.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub admin_cluster_pair: String,
    /// The namespaces to copy. Outside the admin namespace, only this one.
    pub namespaces: Vec<String>,
    /// Also the namespaces that have any of these labels.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub namespace_selectors: BTreeMap<String, String>,
    /// If false, only volumes and claims are copied.
    pub include_resources: bool,
    /// For a synchronous pair: fails the migration unless each volume is in sync. An asynchronous pair always copies the volumes.
    pub include_volumes: bool,
    /// If false, workloads arrive stopped.
    pub start_applications: bool,
    /// Deletes earlier copies of objects that the source no longer has.
    pub purge_deleted_resources: bool,
    /// Copies Services with their addresses.
    pub skip_service_update: bool,
    /// Also copies NetworkPolicies that name address ranges.
    #[serde(rename = "includeNetworkPolicyWithCIDR")]
    pub include_network_policy_with_cidr: bool,
    /// Only objects with all of these labels.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub selectors: BTreeMap<String, String>,
    /// No objects with any of these labels.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub exclude_selectors: BTreeMap<String, String>,
    /// A Rule in this namespace that runs before the volumes are checked, or their point is cut.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub pre_exec_rule: String,
    /// A Rule in this namespace that runs afterwards, also if the preExecRule has failed.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub post_exec_rule: String,
    /// Kinds that are copied only on request: Job.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub include_optional_resource_types: Vec<String>,
    /// Isthmus only: also copies the custom kinds that no registration names. Nothing stops them, so they run in both clusters.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub include_custom_resources: bool,
    /// Kinds to leave out.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exclude_resource_types: Vec<String>,
    /// If false, a missing namespace fails the migration.
    pub skip_deleted_namespaces: bool,
    /// Not supported: a migration that sets it fails.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub transform_specs: Vec<String>,
    /// Also copies objects whose owner is copied.
    pub ignore_owner_references_check: bool,
}

impl Default for MigrationSpec {
    fn default() -> MigrationSpec {
        MigrationSpec {
            cluster_pair: String::new(),
            admin_cluster_pair: String::new(),
            namespaces: Vec::new(),
            namespace_selectors: BTreeMap::new(),
            include_resources: true,
            include_volumes: true,
            start_applications: false,
            purge_deleted_resources: false,
            skip_service_update: false,
            include_network_policy_with_cidr: false,
            selectors: BTreeMap::new(),
            exclude_selectors: BTreeMap::new(),
            pre_exec_rule: String::new(),
            post_exec_rule: String::new(),
            include_optional_resource_types: Vec::new(),
            include_custom_resources: false,
            exclude_resource_types: Vec::new(),
            skip_deleted_namespaces: true,
            transform_specs: Vec::new(),
            ignore_owner_references_check: false,
        }
    }
}

/// How far a migration is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct MigrationStatus {
    /// The step that it is at.
    pub stage: MigrationStage,
    /// The outcome so far.
    pub status: MigrationState,
    /// Isthmus only: why it failed, and what to do.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// The outcome for each object.
    pub resources: Vec<ResourceInfo>,
    /// Isthmus only: the objects that were not copied.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<Omission>,
    /// The outcome for each volume.
    pub volumes: Vec<VolumeInfo>,
    /// When it ended.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub finish_timestamp: Option<Timestamp>,
    /// When the volumes were checked.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub volume_migration_finish_timestamp: Option<Timestamp>,
    /// When the objects were copied.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub resource_migration_finish_timestamp: Option<Timestamp>,
    /// Totals.
    pub summary: Option<MigrationSummary>,
}

/// The steps of a migration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum MigrationStage {
    /// Not begun.
    #[default]
    #[serde(rename = "")]
    Initial,
    /// Running the preExecRule.
    PreExecRule,
    /// Running the postExecRule.
    PostExecRule,
    /// Checking the volumes.
    Volumes,
    /// Copying the objects.
    Applications,
    /// Ended.
    Final,
}

impl MigrationStage {
    /// Whether a rule is running, or the application may still be quiesced by one.
    #[must_use]
    pub const fn is_rule(self) -> bool {
        matches!(
            self,
            MigrationStage::PreExecRule | MigrationStage::PostExecRule
        )
    }
}

/// The outcome of a migration, or of one of its objects or volumes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum MigrationState {
    /// Not seen yet.
    #[default]
    #[serde(rename = "")]
    Initial,
    /// Waiting.
    Pending,
    /// Under way.
    InProgress,
    /// Not copied.
    Failed,
    /// Some objects were not copied.
    PartialSuccess,
    /// Copied.
    Successful,
    /// Deleted at the destination.
    Purged,
}

impl MigrationState {
    /// Whether nothing more will happen.
    #[must_use]
    pub const fn is_over(self) -> bool {
        !matches!(self, Self::Initial | Self::Pending | Self::InProgress)
    }
}

/// The outcome for one object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct ResourceInfo {
    /// Its name.
    pub name: String,
    /// Empty if it is cluster-scoped.
    pub namespace: String,
    /// Its API group, or "core".
    pub group: String,
    /// Its API version.
    pub version: String,
    /// Its kind.
    pub kind: String,
    /// The outcome.
    pub status: MigrationState,
    /// The outcome in words.
    pub reason: String,
    /// Always empty.
    pub transformed_by: String,
}

/// An object that was not copied.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct Omission {
    /// Its name, or * for all objects of its kind.
    pub name: String,
    /// Empty if it is cluster-scoped.
    pub namespace: String,
    /// Its API group, or "core".
    pub group: String,
    /// Its kind.
    pub kind: String,
    /// Why, and how to have it copied.
    pub reason: String,
}

/// The outcome for one volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct VolumeInfo {
    /// Its claim.
    pub persistent_volume_claim: String,
    /// The claim's namespace.
    pub namespace: String,
    /// Its PersistentVolume.
    pub volume: String,
    /// The outcome.
    pub status: MigrationState,
    /// Always 0.
    pub bytes_total: i64,
    /// The outcome in words.
    pub reason: String,
}

/// A migration's totals.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct MigrationSummary {
    /// Volumes checked.
    pub total_number_of_volumes: i64,
    /// Volumes in sync.
    pub num_of_migrated_volumes: i64,
    /// Objects found.
    pub total_number_of_resources: i64,
    /// Objects copied.
    pub num_of_migrated_resources: i64,
    /// The bytes that crossed the link to an asynchronous pair; 0 for a synchronous one.
    pub total_bytes_migrated: i64,
    /// Such as 5m0s.
    pub elapsed_time_for_volume_migration: String,
    /// Such as 5m0s.
    pub elapsed_time_for_resource_migration: String,
}
