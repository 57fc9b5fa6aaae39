//! A replica's snapshots, in sum.

use crate::progress::Progress;
use serde::{Deserialize, Serialize};

/// A node's summary of one replica's snapshots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default)]
pub struct ImagesRuntime {
    /// The number of snapshots that the replica holds, in whole or in part.
    pub held: u32,
    /// The data that the volume refers to now, without its origin's; null until that is measured.
    pub used_bytes: Option<u64>,
    /// The part of `used_bytes` that no snapshot refers to.
    pub exclusive_bytes: Option<u64>,
    /// Set while it frees the space of deleted snapshots.
    pub reclaiming: Option<Progress>,
    /// Set on a primary while it restores the volume.
    pub restoring: Option<Progress>,
    /// Set while the replica of a clone copies its origin. It is complete once the copy is durable.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flattening: Option<Progress>,
    /// The offset of a bad block of the origin that holds that copy up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bad_origin_offset: Option<u64>,
    /// Set while the replica of a clone can't read its origin.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub origin_missing: bool,
    /// The id of the oldest ready snapshot that this replica lacks, unless it is being resynced.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing_snapshot: Option<u64>,
}
