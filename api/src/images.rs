//! A replica's snapshots, in sum.

use crate::progress::Progress;
use serde::{Deserialize, Serialize};

/// What a node says about the snapshots of one replica. Its size does not grow with their number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ImagesRuntime {
    /// How many it holds, whole or in part.
    pub held: u32,
    /// The data that the volume refers to now, without its origin's; none until that is measured.
    pub used_bytes: Option<u64>,
    /// Of that, what no snapshot refers to.
    pub exclusive_bytes: Option<u64>,
    /// Set while it frees the space of deleted snapshots.
    pub reclaiming: Option<Progress>,
    /// Set on a primary while it restores the volume.
    pub restoring: Option<Progress>,
}
