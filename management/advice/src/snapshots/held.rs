//! The images that the nodes hold.

use isthmus_catalog::Catalog;
use isthmus_engine::{NodeId, SnapshotId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One replica's part of a snapshot.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct HeldImage {
    /// Of which volume.
    pub volume: VolumeId,
    /// Of which snapshot.
    pub snapshot: SnapshotId,
    /// Whether all of it is there.
    pub is_whole: bool,
    /// Its used and its exclusive bytes, once they are measured.
    pub sizes: Option<(u64, u64)>,
    /// The offset of a block that this replica could not read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bad_offset: Option<u64>,
}

type Images = BTreeMap<(VolumeId, SnapshotId), HeldImage>;

/// The images of some volumes, at the nodes that answered.
#[derive(Default)]
pub struct Holdings(BTreeMap<NodeId, Images>);

impl Holdings {
    /// Whether the node has answered.
    pub fn has_answered(&self, node: NodeId) -> bool {
        self.0.contains_key(&node)
    }

    /// The image, if the node has all of it.
    pub fn whole(
        &self,
        node: NodeId,
        volume: VolumeId,
        snapshot: SnapshotId,
    ) -> Option<&HeldImage> {
        let image = self.0.get(&node)?.get(&(volume, snapshot));
        image.filter(|it| it.is_whole)
    }

    /// Whether the node says that it lacks the image, or a part of it.
    pub fn lacks(&self, node: NodeId, volume: VolumeId, snapshot: SnapshotId) -> bool {
        self.has_answered(node) && self.whole(node, volume, snapshot).is_none()
    }

    /// The images that a node has of a volume.
    pub fn of(&self, node: NodeId, volume: VolumeId) -> impl Iterator<Item = SnapshotId> {
        let all = (volume, SnapshotId(0))..=(volume, SnapshotId(u64::MAX));
        let images = self.0.get(&node).map(|images| images.range(all));
        images.into_iter().flatten().map(|(_, it)| it.snapshot)
    }

    /// The bad blocks that any node has met in a volume's images: the snapshot, and the offset.
    pub fn bad_blocks(&self, volume: VolumeId) -> impl Iterator<Item = (SnapshotId, u64)> {
        let all = (volume, SnapshotId(0))..=(volume, SnapshotId(u64::MAX));
        let images = self.0.values().flat_map(move |it| it.range(all.clone()));
        images.filter_map(|(_, it)| Some((it.snapshot, it.bad_offset?)))
    }

    /// Why nothing may be built on an image: an in-sync replica that answers lacks it, or none answers.
    pub fn shortfall(
        &self,
        catalog: &Catalog,
        volume: VolumeId,
        snapshot: SnapshotId,
    ) -> Option<String> {
        let members = catalog.volumes.get(&volume).map(|it| &it.in_sync);
        let mut members = members.into_iter().flatten().map(|it| it.node);
        let name = catalog.snapshots.get(&snapshot).map_or("", |it| &it.name);
        let lacking = members
            .clone()
            .filter(|it| self.lacks(*it, volume, snapshot));
        let lacking = Vec::from_iter(lacking.map(|node| catalog.node_name(node)));
        if !lacking.is_empty() {
            return Some(format!(
                "snapshot {name} is missing on {}",
                lacking.join(", ")
            ));
        }
        let is_unknown = !members.any(|node| self.has_answered(node));
        is_unknown.then(|| format!("no in-sync replica that could have snapshot {name} answers"))
    }
}

impl FromIterator<(NodeId, Vec<HeldImage>)> for Holdings {
    fn from_iter<T: IntoIterator<Item = (NodeId, Vec<HeldImage>)>>(answers: T) -> Holdings {
        let keyed = |it: HeldImage| ((it.volume, it.snapshot), it);
        let each = answers.into_iter();
        Holdings(
            each.map(|(node, held)| (node, held.into_iter().map(keyed).collect()))
                .collect(),
        )
    }
}
