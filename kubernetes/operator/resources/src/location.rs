//! `BackupLocation`: the restic repository that holds application backups.

use crate::kind::kind;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

kind! {
    /// A bucket or a shared folder for application backups.
    BackupLocation {
        /// Where it is, and how to open it.
        location: Location,
        /// Ignored: stork's credentials for cloud disks.
        #[serde(skip_serializing_if = "Map::is_empty")]
        #[cfg_attr(feature = "schema", schemars(schema_with = "crate::kind::any_object"))]
        cluster: Map<String, Value>,
        /// Isthmus only: whether it can be opened.
        status: LocationStatus,
    }
    plural: "backuplocations", scope: Namespaced, short: [],
    columns: [
        ("Type", "string", ".location.type"),
        ("Path", "string", ".location.path"),
        ("Phase", "string", ".status.phase"),
        ("Reason", "string", ".status.reason"),
    ]
}

/// Where a repository is, and how to open it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct Location {
    /// s3 or nfs.
    pub r#type: String,
    /// BUCKET or BUCKET/PREFIX; for nfs, a folder in the share.
    pub path: String,
    /// The password that the backups are encrypted with.
    pub repository_password: String,
    /// The password, if repositoryPassword is empty.
    pub encryption_v2_key: String,
    /// The password, if both others are empty.
    pub encryption_key: String,
    /// The S3 server and its credentials.
    pub s3_config: S3Config,
    /// The share.
    pub nfs_config: NfsConfig,
    /// Not supported.
    #[serde(skip_serializing_if = "Map::is_empty")]
    #[cfg_attr(feature = "schema", schemars(schema_with = "crate::kind::any_object"))]
    pub azure_config: Map<String, Value>,
    /// Not supported.
    #[serde(skip_serializing_if = "Map::is_empty")]
    #[cfg_attr(feature = "schema", schemars(schema_with = "crate::kind::any_object"))]
    pub google_config: Map<String, Value>,
    /// A Secret in this namespace. Its keys replace the fields of the same names; ca.crt holds a private authority.
    pub secret_config: String,
    /// Creates an ApplicationBackup for each stored backup of this namespace that has none.
    pub sync: bool,
}

/// An S3 server and its credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct S3Config {
    /// A host with an optional port, or a URL. If empty, Amazon's.
    pub endpoint: String,
    /// The access key's ID.
    #[serde(rename = "accessKeyID")]
    pub access_key_id: String,
    /// The secret access key.
    pub secret_access_key: String,
    /// If empty, us-east-1.
    pub region: String,
    /// Uses HTTP instead of HTTPS.
    #[serde(rename = "disableSSL")]
    pub disable_ssl: bool,
    /// The S3 storage class, such as STANDARD_IA.
    pub storage_class: String,
    /// Uses the storage nodes' instance credentials. Only in the admin namespace.
    pub use_iam: bool,
    /// Server-side encryption: AES256 or aws:kms.
    pub sse: String,
    /// Isthmus only: the key for aws:kms.
    #[serde(rename = "sseKMSKeyID")]
    pub sse_kms_key_id: String,
}

/// A share that an administrator has mounted on the storage nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct NfsConfig {
    /// The file server.
    pub server_addr: String,
    /// The exported path.
    pub sub_path: String,
    /// Ignored.
    pub mount_options: String,
    /// Ignored.
    #[serde(rename = "nfsIOTimeoutInSecs")]
    pub nfs_io_timeout_in_secs: String,
}

/// Whether a location can be opened.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", default)]
pub struct LocationStatus {
    /// The result of the last check.
    pub phase: LocationPhase,
    /// Why it is unavailable, and what to do.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// The repository's name in the storage cluster.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub repository: String,
    /// When the space of deleted backups will be freed.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub prune_timestamp: Option<jiff::Timestamp>,
}

/// The result of checking a location.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub enum LocationPhase {
    /// Not checked yet.
    #[default]
    #[serde(rename = "")]
    Initial,
    /// Its backups can be listed.
    Available,
    /// They can't.
    Unavailable,
}
