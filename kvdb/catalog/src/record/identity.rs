//! Names a volume in every cluster (I21, decision 88).

use serde::{Deserialize, Serialize};

/// Where and when a volume was created. A cluster that was reinstalled or rolled back gives a volume's number out again, but not in
/// the same millisecond.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeIdentity {
    /// The id of the cluster that created it.
    pub cluster_id: u64,
    /// Its number there.
    pub volume_id: u64,
    /// When, in ms since 1970.
    pub created_ms: u64,
}
