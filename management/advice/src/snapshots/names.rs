//! Snapshots and their volumes by name, and the names of what belongs to them.

use crate::facts::volume_named;
use crate::rejection::Rejection;
use isthmus_api::ApiError;
use isthmus_catalog::{Catalog, SnapshotRecord, SnapshotState, VolumeRecord};
use isthmus_engine::{SnapshotId, VolumeId};

/// The snapshot of that name.
///
/// # Errors
/// 404 when there is none.
pub fn snapshot_named<'a>(
    catalog: &'a Catalog,
    name: &str,
) -> Result<(SnapshotId, &'a SnapshotRecord), Rejection> {
    let missing = || Rejection::not_found(format!("snapshot {name} not found"));
    catalog.snapshots.named(name).ok_or_else(missing)
}

/// A snapshot that is ready, and the one of its volumes that is meant. That may be a deleted one.
///
/// # Errors
/// 404 when there is no such snapshot, 409 when it is not ready, 400 when it has no such volume, or several and none is named.
pub fn image_named(
    catalog: &Catalog,
    name: &str,
    volume: Option<&str>,
) -> Result<(SnapshotId, VolumeId), Rejection> {
    let (id, record) = snapshot_named(catalog, name)?;
    let unready = ApiError::new(format!("snapshot {name} is not ready"));
    match &record.state {
        SnapshotState::Ready => {}
        SnapshotState::Cutting { .. } => {
            let error = unready.because("it is still being taken");
            return Err(Rejection::conflict(error.next("try again").after(1)));
        }
        SnapshotState::Failed { why } => {
            let error = unready.because(format!("it could not be taken: {why}"));
            return Err(Rejection::conflict(error.next("use another one")));
        }
    }
    let mut fitting = Vec::from_iter(record.members.keys().copied());
    if let Some(wanted) = volume {
        fitting.retain(|id| volume_name(catalog, *id) == wanted);
        fitting.sort_by_key(|id| catalog.is_deleted(*id));
        fitting.truncate(1);
    }
    if let [member] = fitting[..] {
        return Ok((id, member));
    }
    let members = members(catalog, record).join(", ");
    let problem = match volume {
        Some(wanted) => format!("snapshot {name} does not cover {wanted:.63}, only {members}"),
        None => {
            format!("snapshot {name} has several volumes: choose one of {members} with --volume")
        }
    };
    Err(Rejection::field("volume", problem))
}

/// A snapshot of this volume that is ready.
///
/// # Errors
/// As [`image_named`]; 409 when it is of a deleted volume that had the same name.
pub fn snapshot_of(
    catalog: &Catalog,
    volume: VolumeId,
    name: &str,
) -> Result<SnapshotId, Rejection> {
    let wanted = volume_name(catalog, volume);
    match image_named(catalog, name, Some(&wanted))? {
        (id, member) if member == volume => Ok(id),
        _ => {
            let error =
                format!("snapshot {name} is of a deleted volume that was also called {wanted}");
            let next = format!("clone it: domain-ctl create volume NEW --from-snapshot {name}");
            Err(Rejection::conflict(ApiError::new(error).next(next)))
        }
    }
}

/// The snapshot's volume of this name, which may be deleted, or else the live volume of this name.
///
/// # Errors
/// 404 when there is neither.
pub fn volume_or_member<'a>(
    catalog: &'a Catalog,
    name: &str,
    snapshot: &str,
) -> Result<(VolumeId, &'a VolumeRecord), Rejection> {
    let member = image_named(catalog, snapshot, Some(name)).ok();
    let member = member.and_then(|(_, id)| Some((id, catalog.volumes.get(&id)?)));
    member.map_or_else(|| volume_named(catalog, name), Ok)
}

/// A volume's name; its number where the catalog does not know it.
pub fn volume_name(catalog: &Catalog, volume: VolumeId) -> String {
    let record = catalog.volumes.get(&volume);
    record.map_or_else(|| volume.to_string(), |it| it.name.clone())
}

/// The advice `next` for a volume that blocks a job. Commands can't name a deleted volume, so that must come back first.
pub fn after_undeletion(catalog: &Catalog, id: VolumeId, next: String) -> String {
    match catalog.volumes.get(&id).filter(|it| it.deletion.is_some()) {
        Some(volume) => format!(
            "the volume is deleted, so run domain-ctl undelete volume {} --id {} first; then {next}",
            volume.name, id.0
        ),
        None => next,
    }
}

/// The names of a snapshot's volumes.
pub fn members(catalog: &Catalog, record: &SnapshotRecord) -> Vec<String> {
    let ids = record.members.keys();
    ids.map(|id| volume_name(catalog, *id)).collect()
}

/// The names of a volume's clones: all, or those of one snapshot.
pub fn clones(catalog: &Catalog, volume: VolumeId, snapshot: Option<SnapshotId>) -> Vec<String> {
    let named = catalog.clones_of(volume).filter_map(|id| {
        let clone = catalog.volumes.get(&id)?;
        let origin = clone.origin?;
        (snapshot.is_none_or(|it| it == origin.snapshot)).then(|| match clone.deletion {
            None => clone.name.clone(),
            Some(_) => format!("{} (deleted)", clone.name),
        })
    });
    named.collect()
}

/// How many snapshots that people see have this volume.
pub fn count(catalog: &Catalog, volume: VolumeId) -> u32 {
    let all = catalog.snapshots.of(volume);
    let seen = all.filter(|(_, it)| !it.is_deleted && !it.has_failed());
    u32::try_from(seen.count()).unwrap_or(u32::MAX)
}
