//! Snapshots as the API shows them. The facts include deleted volumes.

use super::held::Holdings;
use super::{holds, names};
use crate::facts::Facts;
use crate::replicas;
use isthmus_api::{
    ImageState, Progress, Reclaiming, ReplicaState, Snapshot, SnapshotReplica, SnapshotState,
    SnapshotVolume,
};
use isthmus_catalog::{SnapshotRecord, SnapshotState as Recorded, VolumeRecord};
use isthmus_engine::{NodeId, SnapshotId, VolumeId};

/// One snapshot.
pub fn snapshot(
    facts: &Facts,
    holdings: &Holdings,
    id: SnapshotId,
    record: &SnapshotRecord,
) -> Snapshot {
    let parts = record.members.keys().filter_map(|volume| {
        let part = Part {
            facts,
            holdings,
            snapshot: (id, record),
            id: *volume,
            record: facts.catalog.volumes.get(volume)?,
        };
        Some(part.shown())
    });
    let volumes: Vec<SnapshotVolume> = parts.collect();
    let (state, (reason, next)) = match &record.state {
        Recorded::Cutting { .. } => (SnapshotState::Taking, awaited(facts, record)),
        Recorded::Ready => (SnapshotState::Ready, lack(&record.name, &volumes)),
        Recorded::Failed { why } => {
            let next = "its name can be used again".to_owned();
            (SnapshotState::Failed, (why.clone(), next))
        }
    };
    let sum = |of: fn(&SnapshotVolume) -> Option<u64>| {
        let mut each = volumes.iter().map(of);
        each.try_fold(0_u64, |sum, bytes| Some(sum.saturating_add(bytes?)))
    };
    Snapshot {
        name: record.name.clone(),
        id: id.0,
        state,
        created_ms: record.created_ms,
        schedule: record
            .schedule
            .as_deref()
            .or(record.holding_schedules().next())
            .map(str::to_owned),
        holds: holds::shown(&facts.whole_catalog, id, record),
        read_at: (facts.observations.values())
            .filter_map(|it| it.said().filter(|it| it.snapshots_read.contains(&id.0)))
            .map(|it| it.name.clone())
            .collect(),
        bytes: sum(|it| Some(it.bytes)).unwrap_or_default(),
        used_bytes: sum(|it| it.used_bytes),
        exclusive_bytes: sum(|it| it.exclusive_bytes),
        volumes,
        reason,
        next,
    }
}

/// The replicas of these volumes that are freeing space, or have yet to hear that they can.
pub fn reclaiming(facts: &Facts, holdings: &Holdings, volumes: &[VolumeId]) -> Vec<Reclaiming> {
    let (catalog, mut found) = (&facts.catalog, Vec::new());
    for (id, record) in volumes
        .iter()
        .filter_map(|id| catalog.volumes.get_key_value(id))
    {
        for node in &record.replicas {
            let said = facts.runtime(*node, *id).and_then(|it| it.images);
            // The images were asked for later: one may have been dropped in between.
            let mut held = holdings.of(*node, *id);
            let is_due = held.any(|image| catalog.is_image_dropped(image, *id))
                || (holdings.has_answered(*node)
                    && said.is_some_and(|it| it.held as usize > holdings.of(*node, *id).count()));
            let progress = said.and_then(|it| it.reclaiming);
            found.extend(
                progress
                    .or(is_due.then(Progress::default))
                    .map(|progress| Reclaiming {
                        volume: record.name.clone(),
                        node: facts.node_name(*node),
                        progress,
                    }),
            );
        }
    }
    found
}

/// One volume in a snapshot.
struct Part<'a> {
    facts: &'a Facts,
    holdings: &'a Holdings,
    snapshot: (SnapshotId, &'a SnapshotRecord),
    id: VolumeId,
    record: &'a VolumeRecord,
}

impl Part<'_> {
    fn shown(&self) -> SnapshotVolume {
        let Part { facts, record, .. } = self;
        let (snapshot, taken) = self.snapshot;
        let nodes = record.replicas.iter().copied();
        let nodes = nodes.filter(|_| taken.state == Recorded::Ready);
        let held = nodes
            .clone()
            .filter_map(|node| Some((node, self.holdings.whole(node, self.id, snapshot)?)));
        // A replica that is behind has kept less beside it, so more of it is exclusive there.
        let measured = held
            .clone()
            .filter_map(|(node, it)| Some((node, it.sizes?)));
        let is_behind = |node: NodeId| record.in_sync.iter().all(|it| it.node != node);
        let sizes = measured
            .min_by_key(|(node, _)| is_behind(*node))
            .map(|it| it.1);
        let addresses = held.filter_map(|(node, _)| {
            let address = facts.catalog.nodes.get(&node)?.nbd_address.as_ref()?;
            (facts.in_active_domain(node) && record.deletion.is_none())
                .then(|| format!("nbd://{address}/{}@{}", record.name, taken.name))
        });
        // Clones keep the whole image, so deleting the snapshot frees nothing.
        let is_cloned = facts.whole_catalog.volumes.is_cloned(self.id, snapshot);
        let cut = taken.members.get(&self.id).and_then(|it| it.cut);
        SnapshotVolume {
            name: record.name.clone(),
            original_name: taken.original_names.get(&self.id).cloned(),
            id: self.id.0,
            deleted: record.deletion.is_some(),
            bytes: cut.map_or(record.bytes, |cut| cut.bytes),
            used_bytes: sizes.map(|(used, _)| used),
            exclusive_bytes: sizes.map(|(_, exclusive)| if is_cloned { 0 } else { exclusive }),
            clones: names::clones(&facts.catalog, self.id, Some(snapshot)),
            replicas: nodes.map(|node| self.replica(node)).collect(),
            nbd: addresses.collect(),
        }
    }

    fn replica(&self, node: NodeId) -> SnapshotReplica {
        let Part {
            facts, holdings, ..
        } = self;
        let standing = || replicas::state(facts, self.id, self.record, node);
        let state = if !holdings.has_answered(node) {
            ImageState::Unknown
        } else if !holdings.lacks(node, self.id, self.snapshot.0) {
            ImageState::Held
        } else if matches!(standing(), ReplicaState::Resyncing { .. }) {
            ImageState::Copying
        } else {
            ImageState::Missing
        };
        let domain = facts.catalog.domain_of(node);
        SnapshotReplica {
            node: facts.node_name(node),
            domain: domain.map_or_else(String::new, |it| facts.domain_name(it)),
            state,
        }
    }
}

/// What a snapshot that is being taken waits for.
fn awaited(facts: &Facts, record: &SnapshotRecord) -> (String, String) {
    let uncut = record.members.iter().find(|(_, it)| it.cut.is_none());
    let Some((volume, _)) = uncut else {
        return (
            "its volumes' primaries have yet to confirm it".to_owned(),
            String::new(),
        );
    };
    let name = names::volume_name(&facts.catalog, *volume);
    (
        format!("it waits for the primary of volume {name}"),
        format!("domain-ctl explain volume {name}"),
    )
}

/// The worst that is wrong with the copies of a snapshot that is ready, and what to do.
fn lack(name: &str, volumes: &[SnapshotVolume]) -> (String, String) {
    let is_lost = |volume: &&SnapshotVolume| {
        (volume.replicas.iter())
            .all(|it| matches!(it.state, ImageState::Missing | ImageState::Copying))
    };
    if let Some(SnapshotVolume { name: volume, .. }) = volumes.iter().find(is_lost) {
        return (
            format!("no replica of volume {volume} has it: it was lost with the replicas that did"),
            format!("domain-ctl delete snapshot {name}"),
        );
    }
    for state in [
        ImageState::Missing,
        ImageState::Unknown,
        ImageState::Copying,
    ] {
        for SnapshotVolume {
            name: volume,
            replicas,
            ..
        } in volumes
        {
            let Some(SnapshotReplica { node, .. }) = replicas.iter().find(|it| it.state == state)
            else {
                continue;
            };
            let reason = match state {
                ImageState::Missing => format!("the replica of volume {volume} on {node} lacks it"),
                ImageState::Copying => format!("it is being copied to {node}"),
                ImageState::Unknown | ImageState::Held => format!("{node} does not answer"),
            };
            return (reason, format!("domain-ctl explain volume {volume}"));
        }
    }
    Default::default()
}
