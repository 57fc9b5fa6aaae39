//! What a volume shows of its snapshots: its sizes, its origin, its restore.

use super::names;
use crate::facts::Facts;
use isthmus_api::{Origin, Progress, RestoreEnded, Restoring, VolumeRuntime};
use isthmus_catalog::{Catalog, JobId, VolumeRecord};
use isthmus_engine::VolumeId;

/// The data of one replica, in bytes.
#[derive(Default)]
pub struct Sizes {
    /// In the live image.
    pub used: Option<u64>,
    /// In the live image and in no snapshot.
    pub exclusive: Option<u64>,
    /// On the disk, with all snapshots.
    pub stored: Option<u64>,
}

/// As the primary says, or else another in-sync replica.
pub fn sizes(facts: &Facts, id: VolumeId, record: &VolumeRecord) -> Sizes {
    let members = record.primary.iter().chain(&record.in_sync);
    let mut said = members.filter_map(|it| facts.runtime(it.node, id));
    match said.find(|it| it.used_bytes.is_some()) {
        None => Sizes::default(),
        Some(VolumeRuntime {
            used_bytes, images, ..
        }) => Sizes {
            used: images.map_or(*used_bytes, |it| it.used_bytes),
            exclusive: images.map_or(*used_bytes, |it| it.exclusive_bytes),
            stored: *used_bytes,
        },
    }
}

/// When its newest ready snapshot was requested. Far points and the snapshots that backups take for themselves do not count.
pub fn newest_ms(catalog: &Catalog, id: VolumeId) -> Option<u64> {
    let points = catalog.protection_of(id).map(|(_, it)| &it.points);
    let is_point =
        |snapshot| points.is_some_and(|all| all.iter().any(|it| it.snapshot == snapshot));
    let (_, newest) = (catalog.snapshots.of(id)).rfind(|(snapshot, it)| {
        it.is_ready() && !it.is_deleted && !it.is_only_for_backups() && !is_point(*snapshot)
    })?;
    Some(newest.created_ms)
}

/// What it was cloned from.
pub fn origin(facts: &Facts, record: &VolumeRecord) -> Option<Origin> {
    let (origin, catalog) = (record.origin?, &facts.whole_catalog);
    let snapshot = catalog.snapshots.get(&origin.snapshot);
    Some(Origin {
        volume: names::volume_name(catalog, origin.volume),
        volume_deleted: catalog.is_deleted(origin.volume),
        snapshot: snapshot
            .filter(|it| !it.is_deleted)
            .map(|it| it.name.clone()),
    })
}

/// The protection and the job that are writing a peer's point to it. A seed joins that protection only afterwards.
pub fn transfer(catalog: &Catalog, id: VolumeId) -> Option<(&str, JobId)> {
    catalog.volumes.get(&id)?.restore?;
    catalog.far.protections.iter().find_map(|(name, record)| {
        let job = record.transfer?.job;
        let volumes = &catalog.jobs.get(job)?.intake()?.volumes;
        volumes.contains_key(&id).then_some((name.as_str(), job))
    })
}

/// The name of its protection, and why that keeps clients out.
pub fn protection(catalog: &Catalog, id: VolumeId) -> (Option<String>, Option<String>) {
    if let Some((name, _)) = catalog.protection_of(id) {
        return (Some(name.to_owned()), catalog.standby_refusal(id));
    }
    let seeded = transfer(catalog, id).map(|(name, _)| {
        let volume = names::volume_name(catalog, id);
        let why = format!("volume {volume} is becoming a far copy in protection {name}");
        (name.to_owned(), why)
    });
    seeded.unzip()
}

/// The restore that is under way. A transfer to a far copy is routine, and only its protection shows it.
pub fn restore(facts: &Facts, id: VolumeId, record: &VolumeRecord) -> Option<Restoring> {
    let restore = record.restore?;
    if transfer(&facts.whole_catalog, id).is_some() {
        return None;
    }
    let name = |id| {
        let snapshot = facts.whole_catalog.snapshots.get(id);
        snapshot.map(|it| it.name.clone()).unwrap_or_default()
    };
    let said = record.primary.and_then(|it| facts.runtime(it.node, id));
    let receiving =
        (facts.whole_catalog.intake_of(id)).map(|(job, intake)| isthmus_api::Receiving {
            job: job.to_string(),
            how: intake.source.participle().to_owned(),
        });
    Some(Restoring {
        snapshot: if receiving.is_some() {
            String::new()
        } else {
            name(&restore.to)
        },
        receiving,
        before: name(&restore.before),
        since_ms: restore.since_ms,
        progress: said.and_then(|it| it.images?.restoring),
    })
}

/// How the last one ended. For a far copy that would be its last transfer.
pub fn last_restore(record: &VolumeRecord) -> Option<RestoreEnded> {
    let last = record.last_restore.as_ref().filter(|_| !record.is_standby);
    last.map(|last| RestoreEnded {
        since_ms: last.restore.since_ms,
        failure: last.failure.clone(),
    })
}

/// How far the slowest replica is with freeing space.
pub fn reclaiming(facts: &Facts, id: VolumeId, record: &VolumeRecord) -> Option<Progress> {
    let nodes = record.replicas.iter();
    let each = nodes.filter_map(|node| facts.runtime(*node, id)?.images?.reclaiming);
    each.max_by_key(Progress::left_bytes)
}
