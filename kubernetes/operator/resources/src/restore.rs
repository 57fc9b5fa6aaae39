//! `ApplicationRestore`: restores one backup, or follows a schedule's backups as a standby.

use crate::backup::{Disposal, ObjectInfo, ObjectOutcome, Outcome};
use crate::kind::kind;
use crate::migration::MigrationStage;
use crate::schedule::Hook;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The `backupName` that stands for the newest backup.
pub const LATEST: &str = "latest";
/// The annotation that `CleanupAll` needs, with the value `true`. RHACM has the same.
pub const CLEANUP_ALL_CONFIRMED: &str =
    "cluster.open-cluster-management.io/restore-cleanup-all-confirmed";

kind! {
    /// Restores an application backup, once or as a standby.
    ApplicationRestore {
        /// What to restore.
        spec: RestoreSpec,
        /// How far it is.
        status: RestoreStatus,
    }
    plural: "applicationrestores", scope: Namespaced, short: [],
    columns: [
        ("Stage", "string", ".status.stage"),
        ("Status", "string", ".status.status"),
        ("Backup", "string", ".status.backupName"),
        ("Reason", "string", ".status.reason"),
    ]
}

/// What to restore, and how.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct RestoreSpec {
    /// A BackupLocation in this namespace.
    pub backup_location: String,
    /// The ApplicationBackup's name. Isthmus only: also latest, or the ID of its restic snapshot.
    pub backup_name: String,
    /// Isthmus only, for latest: the ApplicationBackupSchedule whose backups count. Needed if there are several.
    pub backup_schedule: String,
    /// Restores only these namespaces, each under the given name. If empty, all under their own names.
    pub namespace_mapping: BTreeMap<String, String>,
    /// The storage classes to use instead of those in the backup.
    pub storage_class_mapping: BTreeMap<String, String>,
    /// Delete replaces objects and claims that exist. If empty, Retain.
    pub replace_policy: Disposal,
    /// Only these objects, named as in the backup.
    pub include_resources: Vec<ObjectInfo>,
    /// Kinds that are restored only on request: Job.
    pub include_optional_resource_types: Vec<String>,
    /// Isthmus only: changes nothing, and lists in the status what would happen.
    pub dry_run: bool,
    /// Isthmus only: makes this a standby, which follows each new backup with stopped workloads.
    pub sync_restore_with_new_backups: bool,
    /// Isthmus only: how often a standby looks for a new backup, such as 5m. If empty, the operator's --check-interval.
    pub restore_sync_interval: String,
    /// Isthmus only: takes the backup set over, restores the activation data and starts the workloads.
    pub activate: bool,
    /// Isthmus only: CleanupRestored deletes the objects of earlier restores that the backup lacks. A standby does so by default. CleanupAll deletes all objects that the backup would have selected but lacks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cleanup_before_restore: Option<Cleanup>,
    /// Isthmus only: what to call once the workloads have started, to move users' traffic.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub post_failover: Option<Hook>,
}

/// What to do with objects that the backup lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum Cleanup {
    /// Keep them.
    None,
    /// Delete those that a restore has written.
    CleanupRestored,
    /// Also delete those that users have created.
    CleanupAll,
}

/// How far a restore is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct RestoreStatus {
    /// The step that it is at. A standby reaches Final only by its activation.
    pub stage: MigrationStage,
    /// The outcome so far.
    pub status: Outcome,
    /// The outcome in words.
    pub reason: String,
    /// The outcome for each object, failures first; only some if largeResourceEnabled is true.
    pub resources: Vec<ObjectOutcome>,
    /// The number of objects.
    pub resource_count: i64,
    /// The number of those that were restored.
    #[serde(rename = "restoredresourceCount")]
    pub restored_resource_count: i64,
    /// Whether there are too many objects to list.
    pub large_resource_enabled: bool,
    /// The outcome for each volume.
    pub volumes: Vec<RestoreVolumeInfo>,
    /// When it ended.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub finish_timestamp: Option<Timestamp>,
    /// The size of its volumes in bytes.
    pub total_size: i64,
    /// Isthmus only: the name of the backup that it restores, or has restored last.
    pub backup_name: String,
    /// Isthmus only: the ID of that backup's restic snapshot.
    pub backup_path: String,
    /// Isthmus only: the schedule that wrote that backup.
    pub backup_schedule: String,
    /// Isthmus only: the time of the last backup that it has restored.
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub backup_timestamp: Option<Timestamp>,
    /// Isthmus only: it has taken the backup set over, or has tried to.
    pub took_over: bool,
    /// Isthmus only: the backup is chosen for good, and the workloads will be started.
    pub committed: bool,
    /// Isthmus only: the objects are written, and only the start of the workloads is left.
    pub applied: bool,
    /// Isthmus only: the ID of the backup whose content all volumes have.
    pub volumes_from: String,
}

/// One volume of a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct RestoreVolumeInfo {
    /// Its claim.
    pub persistent_volume_claim: String,
    /// The claim's namespace in the backup.
    pub source_namespace: String,
    /// Its name in the backup.
    pub source_volume: String,
    /// The new PersistentVolume, and its volume in the storage cluster.
    pub restore_volume: String,
    /// The outcome.
    pub status: Outcome,
    /// The outcome in words.
    pub reason: String,
    /// Its size in bytes.
    pub total_size: i64,
}
