//! Plans to place and end holds.

use super::names::snapshot_named;
use crate::rejection::Rejection;
use crate::work_owners;
use isthmus_api::{ApiError, ChangeHold, Hold, SnapshotHolds};
use isthmus_catalog::{
    Catalog, ProtectionRecord, RepositoryRecord, SnapshotCommand, SnapshotRecord,
};
use isthmus_engine::SnapshotId;

/// The snapshot, and the command that holds it.
///
/// # Errors
/// There is no such snapshot, or the cluster itself ends the holds with this tag on it.
pub fn hold(
    catalog: &Catalog,
    name: &str,
    tag: Option<String>,
) -> Result<(SnapshotId, SnapshotCommand), Rejection> {
    let (snapshot, record) = snapshot_named(catalog, name)?;
    let tag = tag.unwrap_or_else(|| ChangeHold::USUAL_TAG.to_owned());
    let mut points = catalog.far.protections.values().flat_map(|it| &it.points);
    let is_reserved = match tag.as_str() {
        RepositoryRecord::HOLD_TAG => record.is_for_backups(),
        ProtectionRecord::HOLD_TAG => points.any(|it| it.snapshot == snapshot),
        _ => catalog.export_with_tag(&tag).is_some(),
    };
    if is_reserved {
        let error = ApiError::new(format!("snapshot {name} was not held")).because(format!(
            "the cluster uses the tag {tag} itself, and would end the hold"
        ));
        return Err(Rejection::conflict(error.next("choose another tag")));
    }
    Ok((snapshot, SnapshotCommand::Hold { snapshot, tag }))
}

/// The snapshot, and the command that ends one of its holds.
///
/// # Errors
/// There is no such snapshot, or it is held only with other tags: the caller would believe that it is free.
pub fn release(
    catalog: &Catalog,
    name: &str,
    tag: Option<String>,
    is_retry: bool,
) -> Result<(SnapshotId, SnapshotCommand), Rejection> {
    let (snapshot, record) = snapshot_named(catalog, name)?;
    let tag = tag.unwrap_or_else(|| ChangeHold::USUAL_TAG.to_owned());
    match record.describe_holds() {
        Some(holds) if !is_retry && !record.holds.contains_key(&tag) => {
            let error = ApiError::new(format!(
                "snapshot {name} has no hold with the tag {tag:.63}"
            ));
            let error = error.because(format!("its holds are {holds}"));
            Err(Rejection::conflict(error.next("name one with --tag")))
        }
        _ => Ok((snapshot, SnapshotCommand::Release { snapshot, tag })),
    }
}

/// The answer to a change. A snapshot of an erased volume may have gone with its last hold.
pub fn after(catalog: &Catalog, name: String, id: SnapshotId) -> SnapshotHolds {
    let holds = catalog
        .snapshots
        .get(&id)
        .map(|it| shown(catalog, id, it))
        .unwrap_or_default();
    SnapshotHolds {
        name,
        id: id.0,
        holds,
    }
}

/// A snapshot's holds, as the API shows them.
pub fn shown(catalog: &Catalog, id: SnapshotId, record: &SnapshotRecord) -> Vec<Hold> {
    let holds = record.holds.iter().map(|(tag, hold)| Hold {
        tag: tag.clone(),
        who: hold.who.clone(),
        why: hold.why.clone(),
        owner: work_owners::of_hold(catalog, id, tag),
        since_ms: hold.since_ms,
    });
    holds.collect()
}
