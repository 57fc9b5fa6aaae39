//! The query parameters of the endpoints.

use serde::{Deserialize, Serialize};

/// The query of a deletion.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct ReasonQuery {
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

impl ReasonQuery {
    /// The query with this reason.
    pub fn new(reason: &str) -> ReasonQuery {
        let reason = reason.to_owned();
        ReasonQuery { reason }
    }
}

/// Limits a list to one volume.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct VolumeQuery {
    /// List only the items of this volume.
    pub volume: Option<String>,
}

impl VolumeQuery {
    /// The query for one volume, or for all.
    pub fn new(volume: Option<&str>) -> VolumeQuery {
        let volume = volume.map(str::to_owned);
        VolumeQuery { volume }
    }
}

/// Selects a label.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LabelQuery {
    /// The label's key.
    pub key: String,
}

/// How a volume is deleted.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct DeleteVolumeQuery {
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// How long the volume can be undeleted; 0 erases it now. By default, the node's `deletion.keep_hours`.
    pub keep_seconds: Option<u64>,
}

/// How a snapshot is deleted.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct DeleteSnapshotQuery {
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Delete it even if it is held.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// Selects one page of the changes between two snapshots.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ChangedBlocksQuery {
    /// The newer snapshot.
    pub to: String,
    /// The older snapshot; without it, all data of the newer one is listed.
    pub from: Option<String>,
    /// Where the page begins: the `next_offset` of the previous page.
    pub offset: Option<u64>,
}

/// Selects events.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct EventsQuery {
    /// List only the events after this revision.
    pub after: Option<u64>,
}

/// Selects which of a holder's credentials to revoke.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields, default)]
pub struct RevokeQuery {
    /// Revoke only the credential with this ID.
    pub id: Option<String>,
    /// The reason to record in the audit trail; at most 512 bytes.
    pub reason: String,
}
