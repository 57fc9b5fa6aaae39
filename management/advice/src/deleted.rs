//! Deleted volumes: listing them, and planning to bring one back.

use crate::facts::Facts;
use crate::rejection::Rejection;
use crate::snapshots::names;
use isthmus_api::{
    ApiError, DeletedVolume, DeletedVolumeList, Observed, VolumeCreated, VolumeDeleted, VolumeRole,
};
use isthmus_catalog::{Catalog, Command, Refusal, VolumeCommand};
use isthmus_engine::{Epoch, VolumeId};

/// The volumes that are deleted and kept.
pub fn list(catalog: &Catalog, observed: Observed) -> DeletedVolumeList {
    let items = catalog.volumes.deleted().filter_map(|(id, deletion)| {
        let record = catalog.volumes.get(&id)?;
        Some(DeletedVolume {
            name: record.name.clone(),
            id: id.0,
            bytes: record.bytes,
            labels: record.labels.clone(),
            deleted_ms: deletion.at_ms,
            kept_until_ms: deletion.until_ms,
            clones: names::clones(catalog, id, None),
            held_snapshots: held_snapshots(catalog, id),
        })
    });
    DeletedVolumeList {
        items: items.collect(),
        observed,
    }
}

/// Plans to bring a volume back, under its old name or a new one.
///
/// # Errors
/// There is no such deleted volume, or the name is taken.
pub fn undeletion(
    catalog: &Catalog,
    number: &str,
    name: Option<String>,
    is_retry: bool,
) -> Result<(VolumeCreated, Command), Rejection> {
    let (volume, old_name) = find(catalog, number, is_retry)?;
    let name = name.unwrap_or(old_name);
    if !is_retry && catalog.volumes.named(&name).is_some() {
        let taken = ApiError::new(Refusal::VolumeExists(name).to_string());
        return Err(Rejection::conflict(
            taken.next("give the deleted one another name, with --as"),
        ));
    }
    if let Some(record) = catalog.volumes.get(&volume).filter(|_| !is_retry) {
        catalog.check_provisioning(record.lasting_replicas(), record.bytes)?;
    }
    let answer = VolumeCreated {
        name: name.clone(),
        id: volume.0,
    };
    Ok((
        answer,
        Command::Volume(VolumeCommand::Undelete { volume, name }),
    ))
}

/// The answer to a deletion.
pub fn gone(
    catalog: &Catalog,
    volume: VolumeId,
    name: String,
    kept_seconds: Option<u64>,
) -> VolumeDeleted {
    VolumeDeleted {
        name,
        kept_seconds,
        snapshots: names::count(catalog, volume),
        clones: names::clones(catalog, volume, None),
        held_snapshots: held_snapshots(catalog, volume),
    }
}

fn held_snapshots(catalog: &Catalog, volume: VolumeId) -> Vec<String> {
    let held = catalog.held_snapshots(volume);
    (held
        .filter(|it| !catalog.is_only_base(it))
        .map(|it| it.name.clone()))
    .collect()
}

/// A deleted volume and its name. An earlier try of the same request may have erased it, or brought it back.
pub fn find(
    catalog: &Catalog,
    number: &str,
    is_retry: bool,
) -> Result<(VolumeId, String), Rejection> {
    let volume = number.parse().ok().map(VolumeId);
    let volume = volume.filter(|volume| catalog.is_deleted(*volume) || is_retry);
    let volume = volume
        .ok_or_else(|| Rejection::not_found(format!("no deleted volume has the id {number}")))?;
    let name = catalog.volumes.get(&volume).map(|it| it.name.clone());
    Ok((volume, name.unwrap_or_else(|| volume.to_string())))
}

/// The epoch of a primary that serves, and says that it has no client: it is one only for the sake of another replica.
pub fn idle_epoch(facts: &Facts, volume: VolumeId) -> Option<Epoch> {
    let record = facts.catalog.volumes.get(&volume)?;
    let runtime = facts.runtime(record.primary?.node, volume)?;
    let (generation, number) = runtime.epoch;
    let epoch = Epoch { generation, number };
    let is_idle = runtime.role == VolumeRole::Primary && runtime.may_serve && runtime.clients == 0;
    (is_idle && epoch == record.epoch).then_some(epoch)
}
