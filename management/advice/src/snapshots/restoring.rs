//! Plans a restore.

use super::names::{self, volume_name};
use crate::facts::Facts;
use crate::rejection::Rejection;
use isthmus_api::{ApiError, GroupRestoreBegun, RestoreBegun};
use isthmus_catalog::{Catalog, Command, JobKind, SnapshotCommand};
use isthmus_engine::{SnapshotId, VolumeId};
use std::collections::BTreeSet;

/// Something that uses a volume, so that a restore needs `--force`.
pub struct User {
    /// What it is.
    pub reason: String,
    /// What to do about it.
    pub next: String,
    /// Whether it may be gone in a moment without an operator.
    pub may_leave: bool,
}

/// What uses the volume, if anything does.
///
/// # Errors
/// There is no such volume.
pub fn user(facts: &Facts, name: &str) -> Result<Option<User>, Rejection> {
    let (id, record) = facts.volume_named(name)?;
    if let Some(published) = record.published {
        let reason = format!("it is published to {}", facts.node_name(published.node));
        let next = "stop what uses it there, or unpublish it with --force";
        return Ok(Some(User {
            reason,
            next: next.to_owned(),
            may_leave: false,
        }));
    }
    let Some(primary) = record.primary.filter(|_| record.restore.is_none()) else {
        return Ok(None);
    };
    let node = facts.node_name(primary.node);
    let (reason, next) = match facts.runtime(primary.node, id).map(|it| it.clients) {
        Some(0) => return Ok(None),
        Some(_) => (
            format!("a client has it open at {node}"),
            format!(
                "stop the client (domain-ctl get clients --volume {name}), or disconnect it with --force"
            ),
        ),
        None => (
            format!("its primary {node} does not answer, and may have clients"),
            format!("see domain-ctl explain volume {name}"),
        ),
    };
    Ok(Some(User {
        reason,
        next,
        may_leave: true,
    }))
}

/// The command that begins the restore.
pub fn command(
    catalog: &Catalog,
    (volume, snapshot): (VolumeId, SnapshotId),
    force: bool,
) -> Command {
    Command::Snapshot(SnapshotCommand::Restore {
        volume,
        snapshot,
        before: name_before(catalog, &volume_name(catalog, volume)),
        force,
    })
}

/// A snapshot, and those of its volumes that are named; all if none is.
///
/// # Errors
/// The snapshot is unknown or not ready, does not cover a volume, or one of the volumes is deleted.
pub fn group(
    catalog: &Catalog,
    name: &str,
    named: &[String],
) -> Result<(SnapshotId, BTreeSet<VolumeId>), Rejection> {
    let (snapshot, record) = names::snapshot_named(catalog, name)?;
    let member = |volume: &String| Ok(names::image_named(catalog, name, Some(volume))?.1);
    let volumes: BTreeSet<VolumeId> = match named {
        [] => record.members.keys().copied().collect(),
        _ => named.iter().map(member).collect::<Result<_, Rejection>>()?,
    };
    for id in &volumes {
        let volume = volume_name(catalog, *id);
        if catalog.is_deleted(*id) {
            let error = ApiError::new(format!("volume {volume} of snapshot {name} is deleted"));
            let next = format!(
                "run domain-ctl undelete volume {volume} first, or name the others with --volume"
            );
            return Err(Rejection::conflict(error.next(next)));
        }
        names::snapshot_of(catalog, *id, name)?;
    }
    Ok((snapshot, volumes))
}

/// The command that begins a group's restore.
pub fn group_command(
    catalog: &Catalog,
    volumes: BTreeSet<VolumeId>,
    snapshot: SnapshotId,
    force: bool,
) -> Command {
    Command::Snapshot(SnapshotCommand::RestoreGroup {
        volumes,
        snapshot,
        before: name_before(catalog, &catalog.snapshot_name(snapshot)),
        force,
    })
}

/// The group's restore that was just committed.
pub fn group_begun(
    catalog: &Catalog,
    volumes: &BTreeSet<VolumeId>,
    snapshot: String,
) -> Option<GroupRestoreBegun> {
    let first = *volumes.first()?;
    let RestoreBegun {
        snapshot, before, ..
    } = begun(catalog, first, snapshot)?;
    Some(GroupRestoreBegun {
        volumes: volumes.iter().map(|id| volume_name(catalog, *id)).collect(),
        snapshot,
        before,
        job: catalog.jobs.restore_of(first)?.0.to_string(),
    })
}

/// A free name for the snapshot that is taken first.
fn name_before(catalog: &Catalog, volume: &str) -> String {
    let mut number = catalog.next_snapshot;
    loop {
        let suffix = format!("-before-restore-{number}");
        let room = Catalog::NAME_BYTES_MAX - suffix.len();
        let name = format!("{volume:.room$}{suffix}");
        if catalog.snapshots.named(&name).is_none() {
            return name;
        }
        number += 1;
    }
}

/// The restore that was just committed. A short one is over already.
pub fn begun(catalog: &Catalog, volume: VolumeId, snapshot: String) -> Option<RestoreBegun> {
    let record = catalog.volumes.get(&volume)?;
    let restore = (record.restore).or(record.last_restore.as_ref().map(|it| it.restore))?;
    let before = catalog.snapshots.get(&restore.before);
    let (job, since_ms) = (catalog.jobs.restore_of(volume), restore.since_ms);
    let job = job.filter(
        |(_, job)| matches!(job.kind, JobKind::Restore { since_ms: its, .. } if its == since_ms),
    );
    Some(RestoreBegun {
        volume: record.name.clone(),
        snapshot,
        before: before.map(|it| it.name.clone()).unwrap_or_default(),
        since_ms,
        job: job.map(|(id, _)| id.to_string()),
    })
}
