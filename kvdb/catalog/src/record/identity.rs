//! Names a volume in every cluster (I21, decision 88).

use serde::{Deserialize, Serialize};
use std::fmt;

/// Where and when a volume was created. A cluster that was reinstalled or rolled back gives a volume's number out again, but not in
/// the same millisecond.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct VolumeIdentity {
    /// The id of the cluster that created it.
    pub cluster_id: u64,
    /// Its number there.
    pub volume_id: u64,
    /// When, in ms since 1970.
    pub created_ms: u64,
}

impl VolumeIdentity {
    /// Reads the form that it is displayed in, which backups store.
    #[must_use]
    pub fn parse(text: &str) -> Option<VolumeIdentity> {
        let mut parts = text.splitn(3, '-');
        Some(VolumeIdentity {
            cluster_id: u64::from_str_radix(parts.next()?, 16).ok()?,
            volume_id: parts.next()?.parse().ok()?,
            created_ms: parts.next()?.parse().ok()?,
        })
    }
}

impl fmt::Display for VolumeIdentity {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            out,
            "{:016x}-{}-{}",
            self.cluster_id, self.volume_id, self.created_ms
        )
    }
}
