//! What a point consists of, and which volumes receive it.

use super::matching;
use super::wire::{ImageName, ImageRequest, Manifest, VolumeDetails};
use crate::rejection::Rejection;
use crate::{descriptions, streams};
use isthmus_catalog::{
    Arrival, Catalog, CopySettings, Destination, ExportJob, IntakePlan, IntakeSource, Level,
    PlannedVolume, PointId, PointRecord, ProtectionCommand, ProtectionRecord,
};
use isthmus_control::schedules::calendar::run_name;
use isthmus_engine::{BLOCK_BYTES, SnapshotId, VolumeId};
use isthmus_transfer::stream::Header;
use std::collections::BTreeMap;

/// The pause after a failed transfer begins at the first, and doubles up to the second. Each one may have filled a disk, or the link.
const PAUSES_MS: (u64, u64) = (2_000, 120_000);
/// Clocks that seem to differ by less count as equal, so that a point has the same time at both ends.
const EQUAL_WITHIN_MS: u64 = 1_000;

/// The point that this end should begin to receive now.
#[must_use]
pub fn due_point(catalog: &Catalog, record: &ProtectionRecord, now_ms: u64) -> Option<PointId> {
    let (count, at_ms) = record.failures;
    let pause_ms = (PAUSES_MS.0 << count.saturating_sub(1).min(16)).min(PAUSES_MS.1);
    catalog
        .wanted_point(record)
        .filter(|_| count == 0 || now_ms.abs_diff(at_ms) >= pause_ms)
}

/// The volumes of a point.
///
/// # Errors
/// 404 if it is gone.
pub fn manifest(
    catalog: &Catalog,
    protection: &str,
    point: PointId,
    now_ms: u64,
) -> Result<Manifest, Rejection> {
    let point = existing(catalog, catalog.protection(protection)?, point)?;
    let members = || catalog.snapshots[&point.snapshot].members.keys();
    let details = |id: &VolumeId| {
        let volume = catalog.volumes.get(id)?;
        let details = VolumeDetails {
            identity: catalog.identity(*id)?,
            is_identity_known: volume.identity.is_some(),
            io_limits: volume.io_limits,
        };
        Some((id.0, details))
    };
    Ok(Manifest {
        volumes: members()
            .map(|it| header(catalog, point.snapshot, *it))
            .collect(),
        age_ms: Some(now_ms.saturating_sub(catalog.point_time_ms(point))),
        details: members().filter_map(details).collect(),
    })
}

/// The command that begins to receive a point, whose manifest was asked for at `asked_ms`. The catalog checks the peer's rights.
#[must_use]
pub fn plan(
    catalog: &Catalog,
    (protection, record): (&str, &ProtectionRecord),
    point: PointId,
    (manifest, asked_ms): (&Manifest, u64),
) -> ProtectionCommand {
    let (mut labels, mut volumes) = (BTreeMap::new(), BTreeMap::new());
    let has_details = catalog.level >= Level::FOURTH;
    let planned = |offered: &Header| {
        let (volume, details) = (&offered.volume, manifest.details.get(&offered.volume.id));
        let mut new = descriptions::new_volume(catalog, &volume.name, volume).0;
        if has_details {
            let settings = CopySettings {
                // A large group's labels fit into a request only once.
                labels: std::mem::take(&mut new.labels),
                policy: new.policy.clone(),
                io_limits: details.map(|it| it.io_limits),
            };
            volumes.insert(
                volume.name.clone(),
                (details.map(|it| it.identity), settings),
            );
        }
        let existing = matching::destination(catalog, record, offered, details);
        labels.extend(existing.map(|id| (id, new.labels.clone())));
        PlannedVolume {
            name_in_source: volume.name.clone(),
            bytes: volume.bytes,
            provenance: Some(streams::provenance(&offered.snapshot)),
            destination: existing.map_or(Destination::New(new), Destination::Existing),
        }
    };
    let plan = Box::new(IntakePlan {
        source: IntakeSource::Peer {
            protection: protection.to_owned(),
            point,
        },
        volumes: manifest.volumes.iter().map(planned).collect(),
        force: false,
        keeps_before: false,
        snapshot: Some(run_name(protection, point.at_ms)),
    });
    let measured_ms = manifest.age_ms.map(|it| asked_ms.saturating_sub(it));
    let cut_ms = measured_ms
        .filter(|it| it.abs_diff(point.at_ms) > EQUAL_WITHIN_MS)
        .unwrap_or(point.at_ms.min(asked_ms));
    let arrival = Arrival {
        cut_ms,
        original_ms: manifest.volumes.first().and_then(|it| it.snapshot.taken_ms),
        volumes,
    };
    match has_details {
        true => ProtectionCommand::ReceiveInDetail(plan, arrival),
        false => ProtectionCommand::Receive { plan, labels },
    }
}

/// The name of a volume's part of a point.
#[must_use]
pub fn image_name(catalog: &Catalog, point: PointRecord, volume: VolumeId) -> ImageName {
    ImageName {
        point: point.id,
        volume: catalog.provenance(point.snapshot, volume).volume_id,
    }
}

/// What a peer's request reads, and the header of its stream. The base is left out if this end does not have it.
///
/// # Errors
/// 404 if the point is gone or lacks that volume, 400 for ranges outside of it.
pub fn source(catalog: &Catalog, wanted: &ImageRequest) -> Result<(ExportJob, Header), Rejection> {
    let record = catalog.protection(&wanted.protection)?;
    let find = |name: ImageName| {
        let point = existing(catalog, record, name.point)?;
        let mut members = catalog.snapshots[&point.snapshot].members.keys().copied();
        let volume = members.find(|it| image_name(catalog, point, *it).volume == name.volume);
        let volume = volume.ok_or_else(|| {
            Rejection::not_found(format!("point {} lacks that volume", name.point.number))
        })?;
        Ok::<_, Rejection>((point.snapshot, volume))
    };
    let (snapshot, volume) = find(wanted.image)?;
    let base = wanted.base.and_then(|it| find(it).ok());
    let base = base
        .filter(|it| it.1 == volume && it.0 < snapshot)
        .map(|it| it.0);
    let header = Header {
        base: base.map(|it| streams::point(catalog, it, volume)),
        offset: wanted.offset,
        ..header(catalog, snapshot, volume)
    };
    let is_inside = |[offset, length]: [u64; 2]| {
        (offset | length).is_multiple_of(BLOCK_BYTES)
            && offset
                .checked_add(length)
                .is_some_and(|it| it <= header.volume.bytes)
    };
    if !is_inside([wanted.offset, 0]) || !wanted.ranges.iter().flatten().copied().all(is_inside) {
        return Err(Rejection::field(
            "offset",
            format!("use multiples of {BLOCK_BYTES} within the volume"),
        ));
    }
    Ok((
        ExportJob {
            volume,
            snapshot,
            base,
        },
        header,
    ))
}

fn existing(
    catalog: &Catalog,
    record: &ProtectionRecord,
    point: PointId,
) -> Result<PointRecord, Rejection> {
    catalog
        .present_points(record)
        .rfind(|it| it.id == point)
        .ok_or_else(|| Rejection::not_found(format!("point {} was deleted or lost", point.number)))
}

fn header(catalog: &Catalog, snapshot: SnapshotId, volume: VolumeId) -> Header {
    let bytes = streams::image_bytes(catalog, snapshot, volume);
    Header {
        volume: descriptions::describe(catalog, volume, bytes).unwrap_or_default(),
        snapshot: streams::point(catalog, snapshot, volume),
        ..Header::default()
    }
}
