//! Deleted volumes that can still be brought back.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A deleted volume that can still be undeleted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeletedVolume {
    /// The name that it had. Other volumes may have the same name.
    pub name: String,
    /// Its ID, which is never reused.
    pub id: u64,
    /// Its size in bytes.
    pub bytes: u64,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// When it was deleted, in ms since 1970.
    pub deleted_ms: u64,
    /// When it is erased, in ms since 1970. It is erased sooner if the space is needed.
    pub kept_until_ms: u64,
    /// Its clones. It is kept beyond `kept_until_ms` until the last clone is erased.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clones: Vec<String>,
    /// Its snapshots that are held. It is not erased before they are released.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held_snapshots: Vec<String>,
}

/// All deleted volumes that are kept.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct DeletedVolumeList {
    /// In the order in which they were deleted.
    pub items: Vec<DeletedVolume>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// Brings a deleted volume back.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct UndeleteVolume {
    /// The volume's new name; by default, the name that it had.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}
