//! What a node says in the API's types, as the controllers take it.

use crate::telemetry::NodeTelemetry;
use isthmus_api::{NodeProblemKind, VolumeRole, VolumeRuntime};
use isthmus_catalog::{Catalog, Level, NodeTerms};
use isthmus_control::{Process, ReplicaReport, Report, RotationReport};
use isthmus_engine::{Epoch, NodeId, Seq, VolumeId};
use std::time::Duration;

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
        has_kvdb: !problems.any(|it| {
            matches!(
                it.kind,
                NodeProblemKind::KvdbStopped | NodeProblemKind::DiskHangs
            )
        }),
    }
}

/// Whether a replica's disk lets it serve.
pub fn can_serve(said: &VolumeRuntime) -> bool {
    replica(said).can_serve()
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
    }
}
