//! Deleted volumes that can still be brought back.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A volume that was deleted, and is kept for now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedVolume {
    /// The name that it had. Others may have it, too.
    pub name: String,
    /// Its number, never used again.
    pub id: u64,
    /// Its size in bytes.
    pub bytes: u64,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// When it was deleted, in ms since 1970.
    pub deleted_ms: u64,
    /// When it is erased at the latest, in ms since 1970.
    pub kept_until_ms: u64,
    /// Its clones. It is kept beyond that time until the last of them is erased.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clones: Vec<String>,
}

/// All deleted volumes that are kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeletedVolumeList {
    /// In the order in which they were deleted.
    pub items: Vec<DeletedVolume>,
    /// How far this can be trusted.
    pub observed: Observed,
}

/// Asks for a deleted volume to be brought back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct UndeleteVolume {
    /// Its name from now on; none for the one that it had.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Why, for the audit trail; at most 512 bytes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}
