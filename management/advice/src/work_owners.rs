//! The owners of jobs and holds: stored for a client's, and derived for the cluster's own (decision 87).

use isthmus_api::WorkOwner;
use isthmus_catalog::{Catalog, Command, JobRecord, Level, ProtectionRecord, RepositoryRecord};
use isthmus_engine::SnapshotId;

/// The command with its owner, if the cluster's level can store one.
pub fn record(catalog: &Catalog, command: Command, owner: Option<WorkOwner>) -> Command {
    match owner.filter(|_| catalog.level >= Level::FOURTH) {
        Some(it) => command.owned_by(isthmus_catalog::WorkOwner {
            kind: it.kind,
            name: it.name,
            uid: it.uid,
            task: it.task,
        }),
        None => command,
    }
}

/// A job's owner.
pub fn of_job(job: &JobRecord) -> Option<WorkOwner> {
    if let Some(stored) = &job.owner {
        return Some(shown(stored));
    }
    if let Some(name) = job.protection() {
        return Some(WorkOwner::new("protection", name));
    }
    if job.evacuation().is_some_and(|it| it.purpose.is_rebuild()) {
        return Some(WorkOwner::new("rebuilds", ""));
    }
    let schedule = job.repository_job()?.backup()?.schedule.as_ref()?;
    Some(WorkOwner::new("schedule", schedule))
}

/// The owner of a snapshot's hold.
pub fn of_hold(catalog: &Catalog, id: SnapshotId, tag: &str) -> Option<WorkOwner> {
    let snapshot = catalog.snapshots.get(&id)?;
    if let Some(stored) = &snapshot.holds.get(tag)?.owner {
        return Some(shown(stored));
    }
    match tag {
        RepositoryRecord::HOLD_TAG if snapshot.is_for_backups() => {
            Some(WorkOwner::new("backups", ""))
        }
        ProtectionRecord::HOLD_TAG => {
            let mut protections = catalog.far.protections.iter();
            let (name, _) =
                protections.find(|(_, it)| it.points.iter().any(|it| it.snapshot == id))?;
            Some(WorkOwner::new("protection", name))
        }
        _ => catalog
            .export_with_tag(tag)
            .map(|job| WorkOwner::new("job", &job.to_string())),
    }
}

fn shown(stored: &isthmus_catalog::WorkOwner) -> WorkOwner {
    WorkOwner {
        kind: stored.kind.clone(),
        name: stored.name.clone(),
        uid: stored.uid.clone(),
        task: stored.task.clone(),
    }
}
