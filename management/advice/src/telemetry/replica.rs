//! A replica's status on its host, as telemetry.

use isthmus_api::{
    ByteRange, Comparison, DiskState, FaultKind, Grant, ImagesRuntime, OlderCopy, Overdue,
    Overwritten, Progress, ReplicaFault, ReplicaProgress, ScrubState, SlowReplica, VolumeRole,
    VolumeRuntime,
};
use isthmus_catalog::{Catalog, SnapshotRecord};
use isthmus_engine::{BLOCK_BYTES, NodeId, Standing, Time, VolumeId};
use isthmus_host::{CopyProgress, VolumeStatus};
use std::collections::BTreeSet;
use std::time::Duration;

/// One moment on both clocks. The host counts by a clock that starts with the machine; people read the wall's.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    /// On the host's clock.
    pub time: Time,
    /// In ms since 1970.
    pub wall_ms: u64,
}

impl Moment {
    fn wall_ms_at(self, earlier: Time) -> u64 {
        self.wall_ms.saturating_sub(ms(self.time.since(earlier)))
    }
}

/// Whether this is the report of a [`closed`] replica, which says nothing about its data.
pub fn is_closed(report: &VolumeRuntime) -> bool {
    report.role == VolumeRole::Stopped && report.epoch == (0, 0) && !report.whole
}

/// A replica that could not be opened.
pub fn closed(volume: VolumeId, reason: &str) -> VolumeRuntime {
    VolumeRuntime {
        volume: volume.0,
        epoch: (0, 0),
        role: VolumeRole::Stopped,
        may_serve: false,
        committed_seq: 0,
        last_epoch: (0, 0),
        last_seq: 0,
        whole: false,
        clients: 0,
        welcomed: false,
        absent: Vec::new(),
        moved_bytes: 0,
        used_bytes: None,
        images: None,
        schedule_bytes: [].into(),
        reason: reason.to_owned(),
        frozen_since_ms: None,
        overdue: None,
        grants: Vec::new(),
        disk: DiskState::default(),
    }
}

/// An open replica on the node `here`.
pub fn runtime(
    status: &VolumeStatus,
    here: NodeId,
    catalog: &Catalog,
    now: Moment,
) -> VolumeRuntime {
    let name = |node| catalog.node_name(node);
    let (role, may_serve, reason) = match &status.standing {
        Standing::Idle | Standing::Releasing => (VolumeRole::Idle, false, String::new()),
        Standing::Following { .. } => (VolumeRole::Secondary, false, String::new()),
        Standing::Promoting { waits_for } => (
            VolumeRole::Opening,
            true,
            format!("waits for {}", waits_for.words(name)),
        ),
        Standing::Serving { frozen: None } => (VolumeRole::Primary, true, String::new()),
        Standing::Serving {
            frozen: Some(reason),
        } => (VolumeRole::Frozen, true, reason.words(name)),
        Standing::Unable(reason) => (VolumeRole::Unable, false, reason.clone()),
        Standing::Damaged(reason) => (VolumeRole::Stopped, false, reason.words(name)),
    };
    VolumeRuntime {
        volume: status.volume.0,
        epoch: match status.epoch_is_durable {
            true => (status.epoch.generation, status.epoch.number),
            false => (0, 0),
        },
        role,
        may_serve,
        committed_seq: status.committed.0,
        last_epoch: (status.end_epoch.generation, status.end_epoch.number),
        last_seq: status.end.0,
        whole: status.whole,
        clients: u32::try_from(status.clients).unwrap_or(u32::MAX),
        welcomed: status.welcomed,
        absent: absent(status, now),
        moved_bytes: status.moved_bytes,
        used_bytes: Some(status.used_bytes),
        images: summary(status, catalog),
        schedule_bytes: status.images.schedule_bytes.clone(),
        reason,
        frozen_since_ms: status
            .frozen_for
            .map(|ago| now.wall_ms.saturating_sub(ms(ago))),
        overdue: status.overdue.as_ref().map(|overdue| Overdue {
            since_ms: now.wall_ms_at(overdue.since),
            waits_for: overdue.waits_for.words(here, name),
            stalled: overdue.is_stalled,
        }),
        grants: status
            .grants
            .iter()
            .map(|grant| Grant {
                from: grant.from.map(|node| node.0),
                to: grant.to.0,
                ends_in_ms: ms(grant.until.since(now.time)),
            })
            .collect(),
        disk: disk(status, now),
    }
}

fn summary(status: &VolumeStatus, catalog: &Catalog) -> Option<ImagesRuntime> {
    let images = &status.images;
    let progress = |it: CopyProgress| Progress {
        done_bytes: it.total_bytes.saturating_sub(it.left_bytes),
        total_bytes: it.total_bytes,
        bytes_per_second: it.bytes_per_second,
        seconds_left: it.left_bytes.checked_div(it.bytes_per_second),
    };
    let summary = ImagesRuntime {
        held: u32::try_from(images.held.len()).unwrap_or(u32::MAX),
        used_bytes: images.live.as_ref().map(|it| it.used_bytes),
        exclusive_bytes: images.live.as_ref().map(|it| it.exclusive_bytes),
        reclaiming: images.merging.map(progress),
        restoring: images.restoring.map(progress),
        flattening: images.flattening.map(|it| progress(it.progress)),
        bad_origin_offset: (images.flattening).and_then(|it| Some(it.bad_block? * BLOCK_BYTES)),
        origin_missing: images.lacks_origin,
        missing_snapshot: missing_snapshot(status, catalog),
    };
    let is_clone = (catalog.volumes.get(&status.volume)).is_some_and(|it| it.origin.is_some());
    (is_clone || summary != ImagesRuntime::default()).then_some(summary)
}

fn missing_snapshot(status: &VolumeStatus, catalog: &Catalog) -> Option<u64> {
    let held = BTreeSet::from_iter(status.images.held.iter().map(|it| it.snapshot));
    // A secondary whose primary died holds its last records in doubt until the next promotion.
    let is_in_doubt = |snapshot: &SnapshotRecord| {
        let cut = snapshot.members.get(&status.volume).and_then(|it| it.cut);
        cut.is_some_and(|it| status.committed < it.position.seq && it.position.seq <= status.end)
    };
    let (id, _) = (catalog.snapshots.of(status.volume)).find(|(id, it)| {
        it.is_ready() && !it.is_deleted && !held.contains(id) && !is_in_doubt(it)
    })?;
    status.whole.then_some(id.0)
}

fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn disk(status: &VolumeStatus, now: Moment) -> DiskState {
    let at = |since: Time| now.wall_ms_at(since);
    let compared = &status.compared;
    let in_bytes = |range: &isthmus_engine::BlockRange| ByteRange {
        offset: range.start * BLOCK_BYTES,
        bytes: range.bytes(),
    };
    let differing = compared.differing.iter().map(in_bytes);
    let comparison = Comparison {
        passed_at_ms: compared.passed_at.map(at),
        found_blocks: compared.found_blocks,
        mended_blocks: compared.mended_blocks,
        differing_bytes: compared.differing_bytes,
        differing: differing.collect(),
        differs_from: compared.differs_from.iter().map(|node| node.0).collect(),
    };
    let scrub = ScrubState {
        running: status.scrub.position.is_some(),
        position_bytes: status.scrub.position.map(|block| block * BLOCK_BYTES),
        finished_at_ms: status.scrub.finished_at.map(at),
    };
    DiskState {
        scrub: (scrub != ScrubState::default()).then_some(scrub),
        comparison: (comparison != Comparison::default()).then_some(comparison),
        older_copy: status.images.older_copy.map(|copy| match copy {
            isthmus_host::OlderCopy::Kept { last, lacks_bytes } => OlderCopy::Kept {
                last_epoch: (last.epoch.generation, last.epoch.number),
                last_seq: last.seq.0,
                lacks_bytes,
            },
            isthmus_host::OlderCopy::GivenUp => OlderCopy::GivenUp,
        }),
        bad_blocks: status.bad_blocks,
        bad_ranges: status.bad_ranges.iter().map(in_bytes).collect(),
        checksum_errors: status.checksum_errors,
        repaired_blocks: status.repaired_blocks,
        fault: status.fault.as_ref().map(|fault| ReplicaFault {
            kind: match fault.kind {
                isthmus_host::FaultKind::Full => FaultKind::Full,
                // Released versions refuse a kind that they do not know. The reason tells the two apart.
                isthmus_host::FaultKind::Failing | isthmus_host::FaultKind::Hung => {
                    FaultKind::Failing
                }
                isthmus_host::FaultKind::Lost => FaultKind::Lost,
                isthmus_host::FaultKind::Origin => FaultKind::Origin,
            },
            reason: fault.reason.clone(),
            since_ms: at(fault.since),
        }),
        short_of_space_since_ms: status.short_of_space_since.map(at),
        overwritten: status.overwritten.map(|overwritten| Overwritten {
            writes: overwritten.writes(),
            acknowledged_writes: overwritten.acknowledged,
            bytes: overwritten.bytes,
            at_ms: at(overwritten.at),
        }),
    }
}

fn slow(status: &VolumeStatus, node: NodeId, now: Moment) -> Option<SlowReplica> {
    let slow = status.slow.iter().find(|slow| slow.node == node)?;
    Some(SlowReplica {
        since_ms: now.wall_ms_at(slow.since),
        back_in_ms: ms(slow.greeted_in + slow.probation),
    })
}

/// The replicas outside the set, as a primary sees them.
fn absent(status: &VolumeStatus, now: Moment) -> Vec<ReplicaProgress> {
    let mut absent: Vec<ReplicaProgress> = Vec::new();
    for (replica, dirty_bytes) in &status.dirty {
        absent.push(ReplicaProgress {
            node: replica.node.0,
            resyncing: false,
            dirty_bytes: *dirty_bytes,
            done_bytes: 0,
            total_bytes: 0,
            bytes_per_second: 0,
            since_ms: None,
            slow: slow(status, replica.node, now),
        });
    }
    for (node, progress) in &status.joiners {
        let done = progress.total_bytes.saturating_sub(progress.left_bytes);
        let dirty_bytes = absent
            .iter()
            .find(|absent| absent.node == node.0)
            .map_or(progress.left_bytes, |absent| absent.dirty_bytes);
        absent.retain(|absent| absent.node != node.0);
        absent.push(ReplicaProgress {
            node: node.0,
            resyncing: true,
            dirty_bytes,
            done_bytes: done,
            total_bytes: progress.total_bytes,
            bytes_per_second: progress.bytes_per_second,
            since_ms: None,
            slow: slow(status, *node, now),
        });
    }
    absent
}
