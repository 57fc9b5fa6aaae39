//! Repositories: the places outside the cluster where backups are kept.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A repository. Its secrets are never shown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Repository {
    /// Its name in this cluster.
    pub name: String,
    /// Where it is.
    pub url: String,
    /// The S3 server; null for Amazon's, and for a folder.
    pub endpoint: Option<String>,
    /// The S3 region; null for the default.
    pub region: Option<String>,
    /// The ID in its own configuration, as `restic cat config` shows it.
    pub id: String,
    /// The rate limit of each backup; null if there is none.
    pub bytes_per_second_max: Option<u64>,
    /// When it was added to this cluster, in ms since 1970.
    pub created_ms: u64,
    /// When its last check ended, in ms since 1970; null if it was never checked.
    pub checked_ms: Option<u64>,
    /// The damage that this check or a later job found; null if they found none.
    pub damage: Option<String>,
    /// How many of the cluster's volumes have a backup in it.
    pub volumes: u32,
    /// The time of this cluster's newest backup in it, in ms since 1970.
    pub newest_backup_ms: Option<u64>,
    /// The time between automatic checks; 0 if there are none.
    #[serde(default)]
    pub check_every_seconds: u64,
    /// The thousandths of the data that each of them reads.
    #[serde(default)]
    pub check_read_per_mille: u16,
}

/// All repositories.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RepositoryList {
    /// In the order of their names.
    pub items: Vec<Repository>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// A repository was added or changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RepositoryOpened {
    /// The repository.
    #[serde(flatten)]
    pub repository: Repository,
    /// Whether there was none at the URL, so that an empty one was made.
    pub initialized: bool,
    /// Why the cluster can restore from it, but not back up to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_only: Option<String>,
}

/// A repository was removed from the cluster. Its backups stay where they are.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct RepositoryDeleted {
    /// Its name.
    pub name: String,
}

/// Adds a repository. If there is none at the URL yet, an empty one is made.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct CreateRepository {
    /// 1 to 63 of `a-z 0-9 . _ -`, beginning with a letter or digit.
    pub name: String,
    /// How to open it. `url` and `password` are required, and for S3 either `keys` or `instance_credentials`.
    pub access: RepositoryAccess,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// Changes the given settings of a repository. They must open the same repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ChangeRepository {
    /// The settings to change.
    pub access: RepositoryAccess,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// The settings of a repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RepositoryAccess {
    /// `s3://BUCKET/PREFIX`, or `file:///PATH` for a folder that all data nodes have mounted.
    pub url: Option<String>,
    /// The URL of the S3 server, unless it is Amazon's.
    pub endpoint: Option<String>,
    /// The S3 region.
    pub region: Option<String>,
    /// The certificates of a private authority that has signed the S3 server's, as PEM.
    pub authority_pem: Option<String>,
    /// The password that the backups are encrypted with.
    pub password: Option<Secret>,
    /// The S3 credentials.
    pub keys: Option<S3Keys>,
    /// Let each node ask its cloud's metadata service for S3 credentials.
    pub instance_credentials: bool,
    /// S3's server-side encryption: `AES256`, `aws:kms` or `aws:kms:dsse`; empty for the bucket's default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_side_encryption: Option<String>,
    /// The key for `aws:kms` and `aws:kms:dsse`; empty for the default key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kms_key_id: Option<String>,
    /// The S3 storage class of new objects; empty for the default. Archive classes are refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_class: Option<String>,
    /// Put the bucket's name into the host name, instead of the path.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub virtual_hosted: Option<bool>,
    /// Back up to a store without conditional writes. Two clusters may then write one backup set unnoticed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unconditional_writes: Option<bool>,
    /// The time between automatic checks; 0 for none. By default, a week.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check_every_seconds: Option<u64>,
    /// The thousandths of the data that each of them reads; by default 10.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check_read_per_mille: Option<u16>,
    /// The rate limit of each backup; 0 for none.
    pub bytes_per_second_max: Option<u64>,
}

/// Credentials for S3.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct S3Keys {
    /// The access key's ID.
    pub access_key_id: Secret,
    /// The secret access key.
    pub secret_access_key: Secret,
    /// The token of temporary credentials.
    pub session_token: Option<Secret>,
}

/// A text that is never logged.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(transparent)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("(secret)")
    }
}

/// Checks a repository.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct CheckRepository {
    /// Also read and verify this many thousandths of the data.
    #[cfg_attr(feature = "schema", schemars(range(max = 1000)))]
    pub read_per_mille: u16,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// Deletes the packs that no backup uses.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct PruneRepository {
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

impl PruneRepository {
    /// Begins the summary of a job that had to keep everything.
    pub const POSTPONED: &str =
        "deleted nothing, because a missing or damaged backup may need any data";
}

/// Makes this cluster the writer of a backup set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct TakeOverSet {
    /// The name of the set, which is that of its schedule, or a client's `NAMESPACE/NAME`.
    pub set: String,
    /// For a client's set: the client that writes it from now on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writer: Option<String>,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}

/// Names a backup set, and the writer that asks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackupSetQuery {
    /// The set's name.
    pub set: String,
    /// For a client's set: the client.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub writer: Option<String>,
}

/// The writer of a backup set.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct BackupSet {
    /// Its description; null if the set was never written.
    pub writer: Option<String>,
    /// Whether it is the writer that asks. False if the set was never written.
    pub is_ours: bool,
}
