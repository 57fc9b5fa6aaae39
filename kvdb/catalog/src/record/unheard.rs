//! Snapshots that a forced generation may not have heard of. Their images are kept until a node reports them (decision 61).

use super::{Cut, Origin};
use isthmus_engine::{Epoch, SnapshotId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Which images may be on disks without being in the catalog. Empty below level 3.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UnheardImages {
    /// Snapshot ids: from the first to before the second of each pair.
    pub ids: Vec<(u64, u64)>,
    /// Images with such ids that were taken into the catalog. From then on, it decides when they go.
    pub heard: BTreeSet<(SnapshotId, VolumeId)>,
}

impl UnheardImages {
    /// Whether the catalog can't tell if this image is needed.
    #[must_use]
    pub fn contains(&self, snapshot: SnapshotId, volume: VolumeId) -> bool {
        let mut ids = self.ids.iter();
        ids.any(|(from, to)| (*from..*to).contains(&snapshot.0))
            && !self.heard.contains(&(snapshot, volume))
    }

    pub(crate) fn note_heard_of(&mut self, snapshot: SnapshotId, volume: VolumeId) {
        if self.contains(snapshot, volume) {
            self.heard.insert((snapshot, volume));
        }
    }
}

/// What a node finds in one of its replicas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Inventory {
    /// The replica's size.
    pub bytes: u64,
    /// The newest epoch that it has taken.
    pub epoch: Epoch,
    /// Set if it is a clone.
    pub origin: Option<Origin>,
    /// Its images that the catalog has not heard of.
    pub images: Vec<(SnapshotId, Cut)>,
}
