//! Snapshots that become backups. A held snapshot in the cluster fixes the content at once; it is released when its backup is complete.

use super::id::SnapshotId;
use super::{Found, Kind, Member, local};
use crate::cluster::{Cluster, Trouble, optional};
use crate::{sizes, waiting};
use isthmus_api::{
    Backup, BackupQuery, BackupVolume, BackupsQuery, CancelJob, CreateBackup, Job, JobState,
    Snapshot, endpoints,
};
use tonic::Status;

/// A backup is named by at least so many characters of its ID, as `domain-ctl get backups` shows them.
const ID_PREFIX_MIN: usize = 8;

/// The backups of the snapshot with this name, or the one with this ID. A snapshot may have been backed up twice.
pub fn find(cluster: &Cluster, name: &str, repository: &str) -> Result<Vec<Backup>, Status> {
    let query = BackupsQuery {
        brief: false,
        repository: Some(repository.to_owned()),
        volume: None,
    };
    let mut backups = match cluster.call(&endpoints::list_backups(&query)) {
        Ok(list) => list.items,
        // NOT_FOUND would tell the orchestrator that the backup is gone.
        Err(Trouble::Unknown(text)) => return Err(Status::failed_precondition(text)),
        Err(trouble @ Trouble::Conflict { .. }) => {
            return Err(Status::internal(trouble.to_string()));
        }
        Err(trouble) => return Err(trouble.into()),
    };
    backups.retain(|it| {
        let mut ids = it.former_ids.iter().chain([&it.id]);
        it.snapshot == name || (name.len() >= ID_PREFIX_MIN && ids.any(|it| it.starts_with(name)))
    });
    match backups
        .windows(2)
        .all(|it| (&it[0].cluster_id, it[0].time_ms) == (&it[1].cluster_id, it[1].time_ms))
    {
        true => Ok(backups),
        false => Err(Status::failed_precondition(format!(
            "repository {repository} has different backups of snapshots named {name}; use an ID from domain-ctl get backups in place of the name"
        ))),
    }
}

/// The backups in all repositories that can be listed now.
pub fn all(cluster: &Cluster) -> Result<Vec<Found>, Trouble> {
    let backups = match cluster.call(&endpoints::list_backups(&BackupsQuery::default())) {
        Err(Trouble::Outdated(_) | Trouble::Conflict { .. }) => Vec::new(),
        list => list?.items,
    };
    let name = |it: &Backup| match it.set.is_some() || it.snapshot.is_empty() {
        true => format!("{:.16}", it.id),
        false => it.snapshot.clone(),
    };
    Ok(backups.iter().map(|it| found(&name(it), it)).collect())
}

/// The backup, or else the snapshot that is becoming it.
pub fn look(cluster: &Cluster, name: &str, repository: &str) -> Result<Option<Found>, Status> {
    // In this order, a backup that completes meanwhile is not missed.
    let pending = pending(cluster, name, repository)?;
    Ok(
        match (
            find(cluster, name, repository).map(|mut it| it.pop()),
            pending,
        ) {
            (Ok(Some(backup)), _) => Some(found(name, &backup)),
            (_, Some(snapshot)) => {
                Some(local::found(cluster, &snapshot)?.becoming(id(name, repository)))
            }
            (listed, None) => listed.map(|_| None)?,
        },
    )
}

/// Takes the next step towards the backup. `take` returns its held snapshot.
///
/// A repository's faults are INTERNAL. After UNAVAILABLE, the snapshotter would not let the user delete the VolumeSnapshot.
pub fn ensure(
    cluster: &Cluster,
    name: &str,
    repository: &str,
    take: impl FnOnce() -> Result<Found, Status>,
) -> Result<Found, Status> {
    let owner = local::owner(&id(name, repository));
    let job = cluster.job(&owner)?;
    let is_running = job.as_ref().is_some_and(|it| it.ended_ms.is_none());
    if !is_running && let Some(backup) = find(cluster, name, repository)?.last() {
        if let Some(snapshot) = pending(cluster, name, repository)? {
            local::release(cluster, &snapshot)?;
        }
        return Ok(found(name, backup));
    }
    let is_new = pending(cluster, name, repository)?.is_none();
    let snapshot = take()?;
    if !is_running {
        let wanted = CreateBackup {
            repository: repository.to_owned(),
            snapshot: Some(name.to_owned()),
            reason: owner.reason(),
            ..CreateBackup::default()
        };
        match cluster.call(&endpoints::create_backup(&wanted).owned_by(&owner)) {
            Ok(_) => {}
            Err(trouble @ Trouble::Unavailable(_)) => return Err(trouble.into()),
            Err(trouble) => {
                // The orchestrator does not delete a snapshot that it was never told of.
                if is_new {
                    local::delete(cluster, name)?;
                }
                return Err(Status::internal(trouble.to_string()));
            }
        }
    }
    match job.filter(|it| it.state == JobState::Failed) {
        Some(job) => Err(Status::internal(format!(
            "the backup failed, and was restarted: {}",
            told(&job)
        ))),
        None => Ok(Found {
            is_ready: false,
            ..snapshot
        }),
    }
}

/// Deletes the backup, or stops it from being written.
pub fn delete(cluster: &Cluster, name: &str, repository: &str) -> Result<(), Status> {
    if let Some(job) = cluster
        .job(&local::owner(&id(name, repository)))?
        .filter(|it| it.ended_ms.is_none())
    {
        match cluster.call(&endpoints::cancel_job(&job.id, &CancelJob::default())) {
            // It has ended by itself.
            Ok(_) | Err(Trouble::Conflict { .. }) => _ = ended(cluster, &job)?,
            Err(trouble) => return Err(trouble.into()),
        }
    }
    if let Some(snapshot) = pending(cluster, name, repository)? {
        local::release(cluster, &snapshot)?;
    }
    delete_from(cluster, name, repository, None)
}

/// Deletes one member of a group's backup. The backup goes with its last one.
pub fn delete_member(
    cluster: &Cluster,
    name: &str,
    repository: &str,
    volume: &str,
) -> Result<(), Status> {
    let job = cluster.job(&local::owner(&id(name, repository)))?;
    if let Some(job) = job.filter(|it| it.ended_ms.is_none()) {
        return Err(Status::aborted(format!(
            "the group's backup is still being written; wait, or cancel its job: {}",
            told(&job)
        )));
    }
    // The orchestrator may have stopped asking before the backup was complete.
    if let Some(snapshot) = pending(cluster, name, repository)? {
        if find(cluster, name, repository)?.is_empty() {
            return local::delete_member(cluster, name, volume);
        }
        local::release(cluster, &snapshot)?;
    }
    delete_from(cluster, name, repository, Some(volume))
}

fn delete_from(
    cluster: &Cluster,
    name: &str,
    repository: &str,
    volume: Option<&str>,
) -> Result<(), Status> {
    let query = BackupQuery {
        repository: Some(repository.to_owned()),
        writer: None,
        reason: String::new(),
    };
    let remaining = || {
        let mut backups = find(cluster, name, repository)?;
        backups.retain(|it| volume.is_none_or(|volume| it.volume(volume).is_some()));
        Ok::<_, Status>(backups)
    };
    for backup in remaining()? {
        let request = match volume {
            Some(volume) => endpoints::delete_backup_volume(&backup.id, volume, &query),
            None => endpoints::delete_backup(&backup.id, &query),
        };
        if let Some(begun) = optional(cluster.call(&request))? {
            let job = ended(cluster, &begun.job)?;
            if job.state != JobState::Succeeded {
                return Err(Status::unavailable(format!(
                    "the backup was not deleted: {}",
                    told(&job)
                )));
            }
        }
    }
    match remaining()?.is_empty() {
        true => Ok(()),
        false => Err(Status::aborted(format!(
            "another member of backup {name} was deleted meanwhile; try again"
        ))),
    }
}

/// A job's state, for a message.
pub fn told(job: &Job) -> String {
    let detail = if job.reason.is_empty() {
        &job.stage
    } else {
        &job.reason
    };
    format!(
        "{:?}, {detail}; see domain-ctl describe job {}",
        job.state, job.id
    )
}

fn ended(cluster: &Cluster, job: &Job) -> Result<Job, Status> {
    let job = waiting::until(
        waiting::USUAL,
        || cluster.call(&endpoints::get_job(&job.id)),
        |it| it.job.ended_ms.is_some(),
    )?
    .job;
    match job.ended_ms {
        Some(_) => Ok(job),
        None => Err(Status::aborted(format!(
            "the job to {} has not ended: {}",
            job.title,
            told(&job)
        ))),
    }
}

/// The snapshot that the driver holds for this backup.
fn pending(cluster: &Cluster, name: &str, repository: &str) -> Result<Option<Snapshot>, Trouble> {
    let owner = local::owner(&id(name, repository));
    Ok(local::find(cluster, name)?
        .filter(|it| local::own_hold(it).is_some_and(|it| it.is_for(&owner))))
}

fn id(name: &str, repository: &str) -> SnapshotId {
    SnapshotId {
        name: name.to_owned(),
        repository: Some(repository.to_owned()),
    }
}

fn found(name: &str, backup: &Backup) -> Found {
    let member = |volume: &BackupVolume| Member {
        name: volume.name.clone(),
        bytes: volume.bytes,
        header_bytes: sizes::header_bytes(&volume.labels),
        is_deleted: false,
    };
    let is_narrowed = !backup.former_ids.is_empty();
    Found {
        id: id(name, &backup.repository),
        kind: if backup.volumes.len() > 1 {
            Kind::Group
        } else {
            Kind::Single
        },
        created_ms: backup.time_ms,
        is_ready: true,
        is_divisible: backup.is_divisible() && (is_narrowed || backup.volumes.len() > 1),
        is_narrowed,
        volumes: (backup.volumes.iter())
            .map(|it| (it.name.clone(), member(it)))
            .collect(),
    }
}
