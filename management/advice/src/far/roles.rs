//! What an operator should know before a failover or a reverse.

use super::view;
use crate::rejection::Rejection;
use crate::streams::image_bytes;
use isthmus_api::RoleChange;
use isthmus_catalog::{Catalog, Membership, PointRecord, ProtectionRecord, Role};

/// What a failover to the point with this number, or to the usual one, would do.
///
/// # Errors
/// Why this end can't fail over.
pub fn failover(
    catalog: &Catalog,
    name: &str,
    number: Option<u64>,
    now_ms: u64,
) -> Result<RoleChange, Rejection> {
    let (point, record) = (
        catalog.failover_point(name, number)?,
        catalog.protection(name)?,
    );
    let mut change = change(catalog, record, point, now_ms);
    let peer = catalog.far.peer_with_id(record.peer);
    change.warnings.push(match peer.filter(|(_, it)| it.unreachable.is_none() && record.heard.is_some()) {
        Some((peer, _)) => format!(
            "Peer {peer} answered a moment ago. If it is alive, domain-ctl relocate protection {name} loses no writes. After a failover, it stops serving once it hears of that."
        ),
        None => "The other cluster can't be reached, so it can't be fenced. If it is alive, it keeps serving these volumes until it hears of the failover: stop its applications yourself.".to_owned(),
    });
    change.warnings.push(match point {
        Some(_) => "Writes after this point will be missing here.".to_owned(),
        None => "The volumes keep their present content. Writes that the peer has taken meanwhile will be missing here.".to_owned(),
    });
    if let Some(point) = point {
        let covered = catalog.volumes_of_point(record, point);
        let lacking = record
            .volumes(Membership::Current)
            .filter(|it| !covered.contains(it));
        let lacking = view::names(catalog, lacking);
        if !lacking.is_empty() {
            change.warnings.push(format!(
                "The point lacks these volumes, which stay unavailable or are erased: {}.",
                lacking.join(", ")
            ));
        }
    }
    Ok(change)
}

/// What a reverse would do, apart from the data that it sets aside.
///
/// # Errors
/// Why this end can't follow the peer.
pub fn reverse(catalog: &Catalog, name: &str, now_ms: u64) -> Result<RoleChange, Rejection> {
    let (point, record) = (catalog.reverse_point(name)?, catalog.protection(name)?);
    let mut change = change(catalog, record, point, now_ms);
    if record.standing.role == Role::Source {
        change.warnings.push(
            "This cluster serves these volumes too. Its clients are disconnected.".to_owned(),
        );
    }
    for id in record.volumes(Membership::Current) {
        let (volume, then) = (
            &catalog.volumes[&id],
            point.map_or(0, |it| image_bytes(catalog, it.snapshot, id)),
        );
        if (1..volume.bytes).contains(&then) {
            change.warnings.push(format!(
                "Volume {0} has grown here since that point. Unless it is as large at the peer, it is renamed here and copied in full: first run domain-ctl expand volume {0} --size {1} there.",
                volume.name, volume.bytes
            ));
        }
    }
    if point.is_none() {
        change.warnings.push(
            "The two clusters have no common point. The next transfer keeps the present content as a snapshot, and compares all data.".to_owned(),
        );
    }
    Ok(change)
}

fn change(
    catalog: &Catalog,
    record: &ProtectionRecord,
    point: Option<PointRecord>,
    now_ms: u64,
) -> RoleChange {
    RoleChange {
        dry_run: true,
        point: point.map(|it| view::point(catalog, it)),
        age_ms: point.map(|it| now_ms.saturating_sub(it.id.at_ms)),
        volumes: match point {
            Some(point) => view::names(catalog, catalog.volumes_of_point(record, point)),
            None => view::names(catalog, record.volumes(Membership::Current)),
        },
        diverged_bytes: None,
        kept_snapshot: None,
        warnings: Vec::new(),
    }
}
