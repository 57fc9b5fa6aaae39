//! Whether a restore fits on the disks. It writes the snapshot's data anew wherever the volume has changed since.

use super::of_volume;
use crate::facts::Facts;
use isthmus_api::size;
use isthmus_engine::{NodeId, SnapshotId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

/// Left free beyond the data, for writes in flight. Headers add a hundredth of the data.
const SPARE_BYTES: u64 = 16 << 20;

/// The target of each restore that has yet to take its space: the new one, and those that run.
pub fn targets(
    facts: &Facts,
    volumes: &BTreeSet<VolumeId>,
    to: SnapshotId,
) -> BTreeMap<VolumeId, SnapshotId> {
    let all = facts
        .whole_catalog
        .volumes
        .iter()
        .filter_map(|(id, volume)| {
            let target = volumes
                .contains(id)
                .then_some(to)
                .or(volume.restore_to_write().map(|it| it.to))?;
            // The way back overwrites the restore's own blocks.
            (volume.restore.is_none_or(|it| it.before != target)).then_some((*id, target))
        });
    all.collect()
}

/// The most that these restores can write, without asking a replica.
pub fn bounds(facts: &Facts, targets: &BTreeMap<VolumeId, SnapshotId>) -> BTreeMap<VolumeId, u64> {
    let bytes = |id| facts.whole_catalog.volumes.get(id).map_or(0, |it| it.bytes);
    targets.keys().map(|id| (*id, bytes(id))).collect()
}

/// Why restores that write so many bytes do not fit, and the node concerned. Only the disks under the new restore's `volumes` count.
pub fn shortfall(
    facts: &Facts,
    volumes: &BTreeSet<VolumeId>,
    writes: &BTreeMap<VolumeId, u64>,
) -> Option<(String, NodeId)> {
    let mut needs: BTreeMap<NodeId, (u64, u64)> = BTreeMap::new();
    for (id, bytes) in writes {
        let Some(volume) = facts.whole_catalog.volumes.get(id) else {
            continue;
        };
        let written = volume
            .restore
            .and_then(|_| of_volume::sizes(facts, *id, volume).exclusive);
        for node in volume
            .replicas
            .iter()
            .filter(|it| facts.in_active_domain(**it))
        {
            let (own, others) = needs.entry(*node).or_default();
            let sum = if volumes.contains(id) { own } else { others };
            *sum = sum.saturating_add(bytes.saturating_sub(written.unwrap_or(0)));
        }
    }
    needs.into_iter().find_map(|(node, (own, others))| {
        let free = facts.observations.get(&node)?.said()?.store_bytes_free?;
        let data = own.saturating_add(others);
        (own > 0 && data.saturating_add(data / 100 + SPARE_BYTES) > free).then(|| {
            let mut reason = format!(
                "there is not enough space: it would write {} and needs {} to spare, but the disk of {} has {} free",
                size::format(own),
                size::format(SPARE_BYTES),
                facts.node_name(node),
                size::format(free)
            );
            if others > 0 {
                reason += &format!(", of which running restores need {}", size::format(others));
            }
            (reason, node)
        })
    })
}
