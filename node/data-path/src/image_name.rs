//! What the name of a snapshot's export says. It is `VOLUME@SNAPSHOT` or `VOLUME@id:NUMBER`; `?shared` may follow, and changes nothing.

use crate::export_name::{self, SHARED, snapshot_of, volume_of};
use isthmus_catalog::{Catalog, SnapshotState};
use isthmus_engine::{NodeId, SnapshotId, VolumeId};
use isthmus_kvdb::Detour;
use isthmus_nbd::{ExportInfo, Refusal, RefusalKind};
use std::sync::Arc;
use std::time::Duration;

/// Long enough for kvdb to elect a leader.
const CONFIRM_WITHIN: Duration = Duration::from_secs(3);

/// One volume's part of a snapshot that is ready.
pub struct Image {
    pub volume: VolumeId,
    pub snapshot: SnapshotId,
    /// `VOLUME@SNAPSHOT`.
    pub name: String,
    pub info: ExportInfo,
    /// The nodes that hold a replica of the volume, those in sync first.
    pub holders: Vec<NodeId>,
}

/// What this name stands for now, and the catalog that says so. `known` is this node's own, which may be old: that is enough for an id.
///
/// # Errors
/// There is no such snapshot of that volume, or it is not ready; or no majority confirms that its name has not been reused.
pub async fn resolve(
    detour: &Detour,
    known: Arc<Catalog>,
    export: &str,
) -> Result<(Arc<Catalog>, Image), Refusal> {
    let remembered = match find(&known, export) {
        Ok(image) if snapshot_of(export).and_then(id_in).is_some() => return Ok((known, image)),
        remembered => remembered,
    };
    if let Some(catalog) = detour.confirm_boxed(CONFIRM_WITHIN).await {
        return find(&catalog, export).map(|image| (catalog, image));
    }
    let Image { name, snapshot, .. } = remembered?;
    Err(Refusal {
        kind: RefusalKind::Policy,
        message: format!(
            "this node reaches no majority of kvdb, so it can't confirm that {name} still means the snapshot that it knows by that name: use another node, or open that snapshot by its id, as {}@id:{}",
            volume_of(export),
            snapshot.0
        ),
    })
}

/// No snapshot's name has a colon.
fn id_in(name: &str) -> Option<SnapshotId> {
    name.strip_prefix("id:")?.parse().ok().map(SnapshotId)
}

fn find(catalog: &Catalog, export: &str) -> Result<Image, Refusal> {
    let unknown = |message| Refusal {
        kind: RefusalKind::Unknown,
        message,
    };
    let (volume_name, name) = (volume_of(export), snapshot_of(export).unwrap_or_default());
    let volume = export_name::find(catalog, volume_name)?.volume;
    if let Some((_, option)) = export.split_once('?').filter(|(_, it)| *it != SHARED) {
        return Err(unknown(format!(
            "unknown option ?{option} after the snapshot's name: open {volume_name}@{name}"
        )));
    }
    // A client may be allowed only this volume: it learns nothing of the snapshots of others.
    let named = match id_in(name) {
        Some(id) => {
            (catalog.snapshots.get(&id)).and_then(|it| (!it.is_deleted).then_some((id, it)))
        }
        None => catalog.snapshots.named(name),
    };
    let Some((id, record)) = named.filter(|(_, it)| it.members.contains_key(&volume)) else {
        return Err(unknown(format!(
            "volume {volume_name} has no snapshot {name} (as far as this node knows); `domain-ctl get snapshots --volume {volume_name}` lists them"
        )));
    };
    of(catalog, volume, id).ok_or_else(|| Refusal {
        kind: RefusalKind::Policy,
        message: match record.state {
            SnapshotState::Failed { .. } => {
                format!(
                    "snapshot {name} could not be taken: see `domain-ctl describe snapshot {name}`"
                )
            }
            SnapshotState::Cutting { .. } | SnapshotState::Ready => {
                format!("snapshot {name} is still being taken: try again")
            }
        },
    })
}

/// The image, while it may be read.
pub fn of(catalog: &Catalog, volume: VolumeId, snapshot: SnapshotId) -> Option<Image> {
    let record = catalog.volumes.get(&volume)?;
    let taken = catalog.snapshots.get(&snapshot)?;
    let cut = taken.members.get(&volume)?.cut?;
    if taken.state != SnapshotState::Ready || taken.is_deleted || record.deletion.is_some() {
        return None;
    }
    let mut holders = Vec::from_iter(record.replicas.iter().copied());
    holders.sort_by_key(|node| record.in_sync.iter().all(|it| it.node != *node));
    Some(Image {
        volume,
        snapshot,
        name: format!("{}@{}", record.name, taken.name),
        info: ExportInfo {
            bytes: cut.bytes,
            read_only: true,
            description: format!("Isthmus snapshot {} of volume {}", taken.name, record.name),
            ..export_name::info(record)
        },
        holders,
    })
}
