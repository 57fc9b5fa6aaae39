//! Plans failovers, relocations and reverses.

use super::view;
use crate::facts::Facts;
use crate::rejection::Rejection;
use crate::streams::image_bytes;
use isthmus_api::{ApiError, RoleChange};
use isthmus_catalog::{
    Catalog, Flaw, Level, Membership, PointRecord, ProtectionCommand, ProtectionRecord,
    RelocationRequest, Role,
};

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
    if let Some(kept) = record
        .kept_snapshot
        .as_ref()
        .filter(|_| record.has_own_writes && point.is_some())
    {
        change.warnings.push(format!("Snapshot {kept} has this cluster's own later writes. To continue with those, restore it afterwards."));
    }
    if let Some(point) = point {
        let newest = catalog.points(record).next_back().filter(|it| *it != point);
        let flaws = newest
            .into_iter()
            .chain([point])
            .filter_map(|it| catalog.describe_flaw(record, it));
        change
            .warnings
            .extend(flaws.map(|it| format!("Here, {it}.")));
        if let Some(Flaw::Damaged(..)) = record.flaw(point) {
            change.warnings.push("A bad block that has to be restored fails the failover, or with --accept-damage is filled with zeroes.".to_owned());
        }
        let covered = catalog.volumes_of_point(record, point);
        let lacking = record
            .volumes(Membership::Current)
            .filter(|it| !covered.contains(it));
        let lacking = view::names(catalog, lacking);
        for (id, old) in record.renamed.iter().filter(|it| covered.contains(it.0)) {
            let present = &catalog.volumes[id].name;
            change.warnings.push(format!("Volume {present} gets the name {old} back, unless a volume outside the protection has it."));
        }
        if !lacking.is_empty() {
            change.warnings.push(format!(
                "The point lacks these volumes, which stay unavailable or are erased: {}.",
                lacking.join(", ")
            ));
        }
    }
    Ok(change)
}

/// Refuses a failover to a point that no replica could serve now. The point's recorded flaws are some seconds old.
///
/// # Errors
/// Its volumes were deleted, or one has no in-sync replica that answers and whose disk works.
pub fn check_replicas(facts: &Facts, name: &str, point: PointRecord) -> Result<(), Rejection> {
    let catalog = &facts.whole_catalog;
    let volumes = catalog.volumes_of_point(catalog.protection(name)?, point);
    let error = ApiError::new(format!(
        "protection {name} can't fail over to point {}",
        point.id.number
    ));
    if volumes.is_empty() {
        return Err(Rejection::conflict(
            error
                .because("its volumes were deleted")
                .next("choose another point"),
        ));
    }
    let mut records = volumes.iter().filter_map(|it| catalog.volumes.get(it));
    let is_able = |node| facts.answers(node) && facts.disk_problem(node).is_none();
    match records.find(|it| !it.in_sync.iter().any(|it| is_able(it.node))) {
        Some(silent) => Err(Rejection::conflict(
            error
                .because(format!(
                    "no in-sync replica of volume {} answers from a working disk",
                    silent.name
                ))
                .next("see domain-ctl status"),
        )),
        None => Ok(()),
    }
}

/// Refuses a reverse that would delete a point under a reader.
///
/// # Errors
/// That point's name.
pub fn check_readers(facts: &Facts, name: &str) -> Result<(), Rejection> {
    let catalog = &facts.whole_catalog;
    let (common, record) = (catalog.reverse_point(name)?, catalog.protection(name)?);
    let is_read = |id: u64| {
        facts
            .observations
            .values()
            .filter_map(|it| it.said())
            .any(|it| it.snapshots_read.contains(&id))
    };
    let is_held = |it: &PointRecord| {
        catalog.snapshots[&it.snapshot]
            .holds
            .keys()
            .any(|it| it != ProtectionRecord::HOLD_TAG)
    };
    let Some(point) = catalog
        .points(record)
        .find(|it| it.is_unsent(common) && is_read(it.snapshot.0) && !is_held(it))
    else {
        return Ok(());
    };
    let snapshot = catalog.snapshot_name(point.snapshot);
    Err(Rejection::conflict(
        ApiError::new(format!("protection {name} can't be reversed"))
            .because(format!(
                "that deletes snapshot {snapshot}, which a client is reading"
            ))
            .next(format!(
                "close that client, or run domain-ctl hold snapshot {snapshot}"
            )),
    ))
}

/// The command that relocates to the end named `to`, or else to the receiver. None if that end has the role, or is about to take it.
///
/// # Errors
/// `to` names neither end, a relocation goes the other way, or the last point is not expected to arrive.
pub fn relocation(
    catalog: &Catalog,
    name: &str,
    to: Option<&str>,
    request: RelocationRequest,
) -> Result<Option<ProtectionCommand>, Rejection> {
    let record = catalog.protection(name)?;
    let peer = catalog.far.peer_with_id(record.peer);
    if let Some(to) = to {
        let (own, peer) = (&catalog.cluster_name, peer.map(|it| it.0));
        let is_here = Some(to) != peer;
        if is_here && to != own && to != "here" {
            let peer = peer.unwrap_or("which was removed");
            return Err(Rejection::field(
                "to",
                format!("name this cluster ({own}, or here) or the protection's peer ({peer})"),
            ));
        }
        let theirs = record.heard.as_ref().map(|it| it.standing.role);
        match (is_here, record.standing.role, theirs) {
            (true, Role::Source, _) if record.serves() => return Ok(None),
            (false, Role::Receiver, Some(Role::Source)) if record.request.is_none() => {
                return Ok(None);
            }
            (true, Role::Receiver, Some(Role::HandedOver { .. }))
            | (false, Role::HandedOver { .. }, _) => return Ok(None),
            (true, Role::Receiver, _) | (false, Role::Source | Role::Relocating { .. }, _) => {}
            _ => {
                let error = ApiError::new(format!("protection {name} can't be relocated to {to}"))
                    .because("its roles are changing in another way, or are not confirmed");
                return Err(Rejection::conflict(
                    error.next(format!("see domain-ctl describe protection {name}")),
                ));
            }
        }
    }
    // Otherwise the catalog refuses, and names the link.
    if peer.is_some_and(|it| it.1.unreachable.is_none()) {
        catalog.check_relocation(name)?;
    }
    Ok(Some(ProtectionCommand::Relocate(request)))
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
        if (1..volume.bytes).contains(&then) && catalog.level < Level::FOURTH {
            change.warnings.push(format!(
                "Volume {0} has grown here since that point. Unless it is as large at the peer, it is renamed here and copied in full: first run domain-ctl expand volume {0} --size {1} there.",
                volume.name, volume.bytes
            ));
        }
    }
    let is_unsent = |id: &_| point.is_none_or(|it| !catalog.covers(it, *id));
    let unsent = view::names(
        catalog,
        record.volumes(Membership::Current).filter(is_unsent),
    );
    if !unsent.is_empty() {
        change.warnings.push(format!(
            "If the peer lacks one of these volumes, it gets no snapshot, but stays here unchanged as a former volume, renamed if its name is needed: {}.",
            unsent.join(", ")
        ));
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
        point: point.map(|it| view::point(catalog, record, it)),
        age_ms: point.and_then(|it| view::age_ms(catalog, record, it.id, now_ms)),
        volumes: match point {
            Some(point) => view::names(catalog, catalog.volumes_of_point(record, point)),
            None => view::names(catalog, record.volumes(Membership::Current)),
        },
        diverged_bytes: None,
        kept_snapshot: None,
        warnings: Vec::new(),
    }
}
