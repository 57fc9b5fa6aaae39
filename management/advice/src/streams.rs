//! Plans exports and imports of difference streams.

use crate::descriptions;
use crate::rejection::Rejection;
use crate::snapshots::names;
use isthmus_api::{ApiError, ExportSnapshot};
use isthmus_catalog::{
    Catalog, Destination, DomainRole, ExportJob, IntakePlan, IntakeSource, Level, PlannedVolume,
    Provenance, VolumeIdentity,
};
use isthmus_control::schedules::calendar::parse_run_name;
use isthmus_control::time::SKEW_MS;
use isthmus_engine::{BLOCK_BYTES, NodeId, SnapshotId, VolumeId};
use isthmus_mutation::Mutation;
use isthmus_transfer::SnapshotIdentity;
use isthmus_transfer::stream::{Header, Point};

/// Refuses at a witness, which never sees data, and at a node whose domain is not active (I8).
///
/// # Errors
/// 503, so that a client tries its next node.
pub fn check_node(catalog: &Catalog, node: NodeId) -> Result<(), Rejection> {
    let domain = (catalog.domain_of(node)).and_then(|it| catalog.domains.get(&it));
    let why = match domain {
        Some(it) if it.role == DomainRole::Witness => "it is a witness".to_owned(),
        Some(_) if catalog.in_active_domain(node) => return Ok(()),
        Some(it) => format!("its domain {} is not active", it.name),
        None => "it has not joined the cluster".to_owned(),
    };
    let error = ApiError::new(format!(
        "node {} can't export or import",
        catalog.node_name(node)
    ));
    Err(Rejection::unavailable(
        error
            .because(why)
            .next("use a node of an active data domain, with --api"),
    ))
}

/// The source of an export of the snapshot `name`, and its stream's header.
///
/// # Errors
/// A snapshot is unknown, not ready or not of that volume, or the offset is invalid.
pub fn export(
    catalog: &Catalog,
    name: &str,
    wanted: &ExportSnapshot,
) -> Result<(ExportJob, Header), Rejection> {
    let (snapshot, volume) = names::image_named(catalog, name, wanted.volume.as_deref())?;
    let base = (wanted.from.as_deref())
        .map(|it| names::snapshot_of(catalog, volume, it))
        .transpose()?;
    let bytes = image_bytes(catalog, snapshot, volume);
    if wanted.offset > bytes || !wanted.offset.is_multiple_of(BLOCK_BYTES) {
        return Err(Rejection::field(
            "offset",
            format!("use a multiple of {BLOCK_BYTES} up to {bytes}"),
        ));
    }
    let header = Header {
        volume: descriptions::describe(catalog, volume, bytes).unwrap_or_default(),
        snapshot: point(catalog, snapshot, volume),
        base: base.map(|it| point(catalog, it, volume)),
        offset: wanted.offset,
        data_bytes: None,
    };
    Ok((
        ExportJob {
            volume,
            snapshot,
            base,
        },
        header,
    ))
}

/// How the stream with this header is imported as the volume `name` through `node`, and notes on dropped settings or an uncertain base.
///
/// # Errors
/// The name is taken and the stream is a full one, or the volume lacks the stream's base.
pub fn import(
    catalog: &Catalog,
    node: NodeId,
    name: &str,
    header: &Header,
    (in_place, force): (bool, bool),
) -> Result<(IntakePlan, Vec<String>), Rejection> {
    let refuse = |why: String, next: &str| {
        Rejection::conflict(
            ApiError::new(format!("volume {name} was not imported"))
                .because(why)
                .next(next),
        )
    };
    if header.offset > 0 {
        return Err(refuse(
            "the stream is only the continuation of another one".to_owned(),
            "export the snapshot again",
        ));
    }
    let found = catalog.volumes.named(name);
    let copy =
        (found.zip(header.base.as_ref())).and_then(|(it, base)| copy_of(catalog, it.0, base));
    let (destination, notes) = match (found, &header.base) {
        (None, None) => {
            let (mut new, mut notes) = descriptions::new_volume(catalog, name, &header.volume);
            let point = &header.snapshot;
            // A cluster that was installed again uses its volumes' ids again.
            let is_original = |it: VolumeIdentity| {
                (it.cluster_id, it.volume_id) == (point.identity.cluster_id, point.volume_id)
                    && point.taken_ms.is_some_and(|ms| it.created_ms <= ms)
            };
            notes.extend(descriptions::set_apart(
                catalog,
                (&header.volume.name, is_original),
                name,
                &mut new,
            ));
            (Destination::New(new), notes)
        }
        (Some(_), None) if !in_place => {
            let next = "choose another name, or overwrite it with --in-place";
            return Err(refuse("a volume with this name exists".to_owned(), next));
        }
        (Some((_, volume)), None) if volume.block_bytes != header.volume.block_bytes => {
            let why = format!(
                "its block size is {} bytes, and the stream's is {}",
                volume.block_bytes, header.volume.block_bytes
            );
            return Err(refuse(why, "import into a new volume"));
        }
        (Some((id, _)), None) => (Destination::Existing(id), Vec::new()),
        (Some((id, _)), Some(base)) if copy.is_some() => {
            let ours = copy.and_then(|it| taken_ms(catalog, it, id));
            let doubt = ours.zip(base.taken_ms).is_none().then(|| {
                format!(
                    "snapshot {:.63}, the stream's base, is matched by its number and name only, because clusters below level 4 record no times. If its cluster was rolled back since, import a full stream",
                    base.name.escape_debug().to_string()
                )
            });
            (Destination::Existing(id), Vec::from_iter(doubt))
        }
        (found, Some(base)) => {
            let lack = if found.is_some() {
                "the volume has no copy of that snapshot"
            } else {
                "there is no such volume"
            };
            let why = format!(
                "the stream has only the changes since snapshot {:.63}, and {lack}",
                base.name.escape_debug().to_string()
            );
            return Err(refuse(
                why,
                "import the earlier streams first, or a full one",
            ));
        }
    };
    let plan = IntakePlan {
        source: IntakeSource::Stream { node },
        volumes: vec![PlannedVolume {
            name_in_source: header.volume.name.clone(),
            bytes: header.volume.bytes,
            provenance: Some(provenance(&header.snapshot)),
            destination,
        }],
        force,
        // Otherwise it equals the base.
        keeps_before: header.base.is_none(),
        snapshot: Some(header.snapshot.name.clone()),
    };
    Ok((plan, notes))
}

/// The volume's newest snapshot that is this one, or a copy of it.
#[must_use]
pub fn copy_of(catalog: &Catalog, volume: VolumeId, point: &Point) -> Option<SnapshotId> {
    let wanted = provenance(point);
    let ready = (catalog.snapshots.of(volume)).filter(|(_, it)| it.is_ready() && !it.is_deleted);
    // A cluster that was rolled back uses its numbers again.
    let is_same = |id| match taken_ms(catalog, id, volume).zip(point.taken_ms) {
        _ if Mutation::MatchBasesByNumber.is_on() => true,
        Some((ours, theirs)) => ours == theirs,
        None => may_be_copies(&catalog.snapshot_name(id), &point.name),
    };
    (ready.map(|(id, _)| id))
        .rfind(|id| catalog.provenance(*id, volume).is_same_image(&wanted) && is_same(*id))
}

/// Whether a snapshot and its copy can have these names. Each end of a protection names a point by its own reading of the time.
fn may_be_copies(one: &str, other: &str) -> bool {
    let [one, other] = [one, other].map(stem);
    match parse_run_name(one).zip(parse_run_name(other)) {
        Some((one, other)) => one.0 == other.0 && one.1.abs_diff(other.1) <= SKEW_MS,
        None => one == other,
    }
}

/// The part of a snapshot's name that every copy keeps. A copy whose name is taken gets the first 52 characters and a number.
fn stem(name: &str) -> &str {
    let mut stem = name.get(..52).unwrap_or(name);
    while let Some((rest, number)) = stem.rsplit_once('-')
        && number.bytes().all(|it| it.is_ascii_digit())
    {
        stem = rest;
    }
    stem
}

/// See [`Point::taken_ms`]. Below level 4 it is left out, so that all nodes send the same header.
fn taken_ms(catalog: &Catalog, snapshot: SnapshotId, volume: VolumeId) -> Option<u64> {
    let record = catalog
        .snapshots
        .get(&snapshot)
        .filter(|_| catalog.level >= Level::FOURTH)?;
    match record.provenances.contains_key(&volume) {
        true => record.original_ms,
        false => record.original_ms.or(Some(record.created_ms)),
    }
}

/// The size of the volume in the snapshot; 0 if it is not cut.
#[must_use]
pub fn image_bytes(catalog: &Catalog, snapshot: SnapshotId, volume: VolumeId) -> u64 {
    let cut = (catalog.snapshots.get(&snapshot)).and_then(|it| it.members.get(&volume)?.cut);
    cut.map_or(0, |it| it.bytes)
}

/// The catalog's form of a point.
#[must_use]
pub fn provenance(point: &Point) -> Provenance {
    Provenance {
        cluster_id: point.identity.cluster_id,
        lineage: point.identity.lineage.clone(),
        snapshot_id: point.identity.snapshot_id,
        volume_id: point.volume_id,
    }
}

pub(crate) fn point(catalog: &Catalog, snapshot: SnapshotId, volume: VolumeId) -> Point {
    let Provenance {
        cluster_id,
        lineage,
        snapshot_id,
        volume_id,
    } = catalog.provenance(snapshot, volume);
    Point {
        name: catalog.snapshot_name(snapshot),
        taken_ms: taken_ms(catalog, snapshot, volume),
        identity: SnapshotIdentity {
            cluster_id,
            lineage,
            snapshot_id,
        },
        volume_id,
    }
}
