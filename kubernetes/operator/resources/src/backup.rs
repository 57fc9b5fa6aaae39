//! `ApplicationBackup`: an application's objects and volumes in a repository.

use crate::kind::kind;
use crate::migration::{MigrationStage, Omission};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An annotation: the schedule that created the backup.
pub const SCHEDULE_NAME: &str = "stork.libopenstorage.org/applicationBackupScheduleName";
/// An annotation: Interval, Daily, Weekly or Monthly.
pub const POLICY_TYPE: &str = "stork.libopenstorage.org/applicationBackupSchedulePolicyType";
/// An annotation: the ID of the stored backup that this object mirrors. Such an object never runs.
pub const MIRROR_OF: &str = "isthmus.dev/mirror-of";

kind! {
    /// Backs up the objects and volumes of some namespaces, once.
    ApplicationBackup {
        /// What to back up.
        spec: BackupSpec,
        /// How far it is.
        status: BackupStatus,
    }
    plural: "applicationbackups", scope: Namespaced, short: [],
    columns: [
        ("Stage", "string", ".status.stage"),
        ("Status", "string", ".status.status"),
        ("Reason", "string", ".status.reason"),
    ]
}

/// What to back up, and where.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct BackupSpec {
    /// A BackupLocation in this namespace.
    pub backup_location: String,
    /// The namespaces to back up, or * for all but Kubernetes' own. Outside the admin namespace, only this one.
    pub namespaces: Vec<String>,
    /// Also the namespaces that match this label selector.
    pub namespace_selector: String,
    /// Of those namespaces, only objects with all of these labels.
    pub selectors: BTreeMap<String, String>,
    /// Only these objects.
    pub include_resources: Vec<ObjectInfo>,
    /// Only objects of these kinds.
    pub resource_types: Vec<String>,
    /// Isthmus only, in the admin namespace: also objects from the whole cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_resources: Option<ClusterResources>,
    /// A Rule in this namespace that runs before the snapshot.
    pub pre_exec_rule: String,
    /// A Rule in this namespace that runs afterwards, also if the preExecRule has failed.
    pub post_exec_rule: String,
    /// Whether deleting this object deletes the backup. If empty, Delete.
    pub reclaim_policy: Disposal,
    /// Restores Services with their addresses.
    pub skip_service_update: bool,
    /// Ignored: every backup is incremental, and complete by itself.
    pub backup_type: String,
    /// Ignored.
    pub options: BTreeMap<String, String>,
    /// Only All is supported, which includes virtual machines.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub backup_object_type: String,
    /// Not supported.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub platform_credential: String,
    /// Not supported.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub rancher_projects: BTreeMap<String, String>,
    /// Not supported: only Isthmus volumes are backed up.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub csi_snapshot_class_map: BTreeMap<String, String>,
    /// Ignored: there are no automatic rules.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skip_auto_exec_rules: Option<bool>,
    /// Ignored: volume data always goes to the location.
    #[serde(rename = "directKDMP", skip_serializing_if = "Option::is_none")]
    pub direct_kdmp: Option<bool>,
}

/// Selects a hub's objects. Objects with the label cluster.open-cluster-management.io/backup are always selected.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct ClusterResources {
    /// Objects that match any of these are selected.
    pub include: Vec<Match>,
    /// Exceptions to include.
    pub exclude: Vec<Match>,
    /// A standby holds these back until it is activated, besides the built-in kinds and the label value cluster-activation.
    pub activation: Vec<Match>,
}

/// An object matches if it meets every field that is set. A name may begin or end with *.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Match {
    /// API groups; core is the group without a name.
    pub groups: Vec<String>,
    /// Kinds or their plurals, in any case.
    pub kinds: Vec<String>,
    /// Namespaces.
    pub namespaces: Vec<String>,
    /// The objects' names.
    pub names: Vec<String>,
    /// A label selector, as kubectl takes it.
    pub label_selector: String,
}

/// Whether to delete or keep something. Each field names its default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum Disposal {
    /// The default.
    #[default]
    #[serde(rename = "")]
    Unset,
    /// Delete it.
    Delete,
    /// Keep it.
    Retain,
}

/// Names an object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct ObjectInfo {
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
}

/// The outcome for one object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct ObjectOutcome {
    /// The object.
    #[serde(flatten)]
    pub object: ObjectInfo,
    /// The outcome.
    pub status: Outcome,
    /// The outcome in words.
    pub reason: String,
}

/// The outcome of a backup or a restore, or for one of its objects or volumes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum Outcome {
    /// Not seen yet.
    #[default]
    #[serde(rename = "")]
    Initial,
    /// Waiting; for an object at a standby, until the activation.
    Pending,
    /// Under way.
    InProgress,
    /// A standby has the newest backup.
    Enabled,
    /// A standby lacks some of it, and keeps trying.
    EnabledWithErrors,
    /// Not done.
    Failed,
    /// Some objects or volumes are missing.
    PartialSuccess,
    /// The object existed, and was left as it was.
    Retained,
    /// The clean-up has deleted the object.
    Purged,
    /// Done.
    Successful,
}

/// How far a backup is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct BackupStatus {
    /// The step that it is at.
    pub stage: MigrationStage,
    /// The outcome so far.
    pub status: Outcome,
    /// The outcome in words.
    pub reason: String,
    /// Its objects; only some if largeResourceEnabled is true.
    pub resources: Vec<ObjectOutcome>,
    /// The number of its objects.
    pub resource_count: i64,
    /// Whether there are too many objects to list.
    pub large_resource_enabled: bool,
    /// Isthmus only: the objects that it lacks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left_out: Vec<Omission>,
    /// Its volumes.
    pub volumes: Vec<BackupVolumeInfo>,
    /// The ID of its restic snapshot.
    pub backup_path: String,
    /// When it began.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub trigger_timestamp: Option<Timestamp>,
    /// When it ended.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub finish_timestamp: Option<Timestamp>,
    /// The size of its volumes in bytes.
    pub total_size: i64,
}

/// One volume of a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct BackupVolumeInfo {
    /// Its claim.
    pub persistent_volume_claim: String,
    /// The claim's namespace.
    pub namespace: String,
    /// Its PersistentVolume.
    pub volume: String,
    /// The outcome.
    pub status: Outcome,
    /// The outcome in words.
    pub reason: String,
    /// Its size in bytes.
    pub total_size: i64,
}
