//! What a node says in the API's types, as the controllers take it.

use crate::telemetry::{NodeTelemetry, TransferTelemetry};
use isthmus_api::{FaultKind, NodeProblemKind, VolumeRole, VolumeRuntime};
use isthmus_catalog::{Catalog, JobId, Level, NodeTerms};
use isthmus_control::{
    Process, Progress, ReplicaReport, Report, RotationReport, Space, TransferReport,
};
use isthmus_engine::{Epoch, NodeId, Seq, SnapshotId, VolumeId};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

/// The problems for which a node gets no further replica.
pub const LIMITS: [NodeProblemKind; 9] = [
    NodeProblemKind::Space,
    NodeProblemKind::Inodes,
    NodeProblemKind::OpenFiles,
    NodeProblemKind::Threads,
    NodeProblemKind::Memory,
    NodeProblemKind::FileSize,
    NodeProblemKind::KvdbStopped,
    NodeProblemKind::DiskHangs,
    NodeProblemKind::DiskFails,
];

/// The problems with which a node can neither vote nor take volumes over.
pub const OUTAGES: [NodeProblemKind; 3] = [
    NodeProblemKind::KvdbStopped,
    NodeProblemKind::DiskHangs,
    NodeProblemKind::DiskFails,
];

/// All that a node has said.
pub fn report(catalog: &Catalog, node: NodeId, said: &NodeTelemetry, heard_at_ms: u64) -> Report {
    let (sessions, replicas) = (said.sessions.as_ref(), said.volumes.iter());
    let rotation = said
        .certificates
        .as_ref()
        .and_then(|it| it.rotation.as_ref());
    Report {
        process: process(catalog, node, said),
        heard_at_ms,
        uptime: Duration::from_secs(said.uptime_seconds),
        clock_ms: Some(said.observed_at_ms),
        is_short_of_room: said.is_disk_nearly_full()
            || (said.problems.iter())
                .any(|it| matches!(it.kind, NodeProblemKind::Space | NodeProblemKind::Inodes)),
        is_at_limit: said.problems.iter().any(|it| LIMITS.contains(&it.kind)),
        space: (said.store_bytes_total.zip(said.store_bytes_free)).map(
            |(total_bytes, free_bytes)| Space {
                total_bytes,
                free_bytes,
            },
        ),
        rotation: rotation.map(|it| RotationReport {
            number: it.number,
            trusts: it.trusts,
            has_key: it.has_key,
            needs_key: it.needs_key,
            is_reissued: it.is_reissued,
            has_retired: it.has_retired,
        }),
        terms: said.terms.map(|terms| NodeTerms {
            newest: Level(terms.level),
            lease_ms: terms.lease_ms,
        }),
        sessions: sessions.map(|peers| peers.iter().copied().map(NodeId).collect()),
        snapshots_read: said
            .snapshots_read
            .iter()
            .copied()
            .map(SnapshotId)
            .collect(),
        transfers: (said.transfers.iter())
            .map(|it| (JobId(it.job), transfer(it)))
            .collect(),
        secret_keys: said.secret_keys.iter().copied().collect(),
        schedule_bytes: (said.volumes.iter())
            .filter(|it| !it.schedule_bytes.is_empty())
            .map(|it| (VolumeId(it.volume), it.schedule_bytes.clone()))
            .collect(),
        replicas: replicas
            .map(|said| (VolumeId(said.volume), replica(said)))
            .collect(),
    }
}

/// Who has said it.
pub fn process(catalog: &Catalog, node: NodeId, said: &NodeTelemetry) -> Process {
    let known = catalog.nodes.get(&node).and_then(|node| node.incarnation);
    let mut problems = said.problems.iter();
    Process {
        incarnation: known.filter(|known| known.to_string() == said.incarnation),
        starts: said.starts,
        acted_on_revision: said.acted_on_revision,
        has_kvdb: !problems.any(|it| OUTAGES.contains(&it.kind)),
    }
}

/// Whether a replica's disk lets it serve.
pub fn can_serve(said: &VolumeRuntime) -> bool {
    replica(said).can_serve()
}

fn transfer(said: &TransferTelemetry) -> TransferReport {
    TransferReport {
        fence: said.fence,
        progress: (said.total_bytes > 0).then(|| Progress {
            done_bytes: said.done_bytes.min(said.total_bytes),
            total_bytes: said.total_bytes,
        }),
        activity: said.activity,
        obstacle: said.obstacle.clone(),
    }
}

fn bad_blocks_hash(disk: &isthmus_api::DiskState) -> Option<u64> {
    let (mut hasher, mut listed_blocks) = (DefaultHasher::new(), 0u64);
    for range in &disk.bad_ranges {
        (range.offset, range.bytes).hash(&mut hasher);
        listed_blocks = listed_blocks.saturating_add(range.bytes / isthmus_engine::BLOCK_BYTES);
    }
    (listed_blocks == disk.bad_blocks).then(|| hasher.finish())
}

fn replica(said: &VolumeRuntime) -> ReplicaReport {
    let (generation, number) = said.epoch;
    ReplicaReport {
        epoch: Epoch { generation, number },
        committed: Seq(said.committed_seq),
        may_serve: said.may_serve,
        welcomed: said.welcomed,
        is_whole: said.whole,
        is_broken: matches!(said.role, VolumeRole::Unable | VolumeRole::Stopped),
        has_fault: said.disk.fault.is_some(),
        lacks_origin: (said.disk.fault.as_ref()).is_some_and(|it| it.kind == FaultKind::Origin),
        is_short_of_space: said.disk.short_of_space_since_ms.is_some(),
        has_bad_blocks: said.disk.bad_blocks > 0,
        bad_blocks_hash: bad_blocks_hash(&said.disk),
        differs: (said.disk.comparison.as_ref()).is_some_and(|it| it.differing_bytes > 0),
        clients: said.clients,
        has_clients: said.clients > 0,
        has_absent: !said.absent.is_empty(),
        used_bytes: said.used_bytes,
        resynced_bytes: (said.absent.iter()).fold(0, |sum, it| it.done_bytes.saturating_add(sum)),
        restored_bytes: (said.images.as_ref()).and_then(|it| Some(it.restoring?.done_bytes)),
        flattening: said.images.and_then(|it| it.flattening).map(|it| Progress {
            done_bytes: it.done_bytes,
            total_bytes: it.total_bytes,
        }),
        bad_origin_offset: said.images.and_then(|it| it.bad_origin_offset),
        is_origin_missing: said.images.is_some_and(|it| it.origin_missing),
    }
}
