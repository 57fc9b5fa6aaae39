//! Plans a restore.

use super::names::volume_name;
use crate::facts::Facts;
use crate::rejection::Rejection;
use isthmus_api::RestoreBegun;
use isthmus_catalog::{Catalog, Command, JobKind, SnapshotCommand};
use isthmus_engine::{SnapshotId, VolumeId};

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
        let next = "stop what uses it there, or end the publication with --force";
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
    let job = job.filter(|(_, job)| job.kind == JobKind::Restore { volume, since_ms });
    Some(RestoreBegun {
        volume: record.name.clone(),
        snapshot,
        before: before.map(|it| it.name.clone()).unwrap_or_default(),
        since_ms,
        job: job.map(|(id, _)| id.to_string()),
    })
}
