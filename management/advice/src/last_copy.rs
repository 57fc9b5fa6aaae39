//! What an operator can do about a damaged replica that no other one can replace (I18).

use crate::facts::Facts;
use isthmus_api::{ByteRange, FaultKind, Remedy, Replica, VolumeRole};
use isthmus_catalog::{Level, OnPeerLoss};
use isthmus_engine::{NodeId, SnapshotId, VolumeId};

/// A secondary applies a snapshot's record a little after the snapshot is ready.
const SNAPSHOT_GRACE_MS: u64 = 10_000;

/// Whether the node's replica has lost records from its journal.
pub fn has_lost_records(facts: &Facts, node: NodeId, volume: VolumeId) -> bool {
    let said = facts.runtime(node, volume);
    let fault = said.and_then(|said| said.disk.fault.as_ref());
    fault.is_some_and(|fault| fault.kind == FaultKind::Lost)
}

/// Whether an operator may have the volume go on from this replica's last checkpoint: it is whole, and no member could do better.
pub fn may_accept_loss(facts: &Facts, node: NodeId, volume: VolumeId) -> bool {
    facts.catalog.level >= Level::THIRD
        && is_member(facts, node, volume)
        && facts.runtime(node, volume).is_some_and(|said| said.whole)
        && members(facts, volume).all(|member| has_lost_records(facts, member, volume))
}

/// The ways forward, the least laborious first, if this replica is damaged and all other members are, too.
pub fn remedies(facts: &Facts, node: NodeId, volume: VolumeId) -> Vec<Remedy> {
    let is_damaged = |node| {
        let said = facts.runtime(node, volume);
        has_lost_records(facts, node, volume)
            || said.is_some_and(|it| it.role == VolumeRole::Stopped)
    };
    let record = facts.catalog.volumes.get(&volume);
    let is_last = is_member(facts, node, volume) && members(facts, volume).all(is_damaged);
    let Some(name) = record.filter(|_| is_last).map(|record| &record.name) else {
        return Vec::new();
    };
    let node_name = facts.node_name(node);
    let accept = may_accept_loss(facts, node, volume).then(|| Remedy {
        command: format!("domain-ctl recover volume {name} --from {node_name} --accept-data-loss"),
        consequence: "the volume continues from the replica's last checkpoint; writes since then are lost, and some of their blocks fail \
                      until they are written again"
            .to_owned(),
    });
    let salvage = Remedy {
        command: format!(
            "stop {node_name}, and run there: isthmusd salvage DATA_DIR {name} {name}.raw"
        ),
        consequence: "copies all that is readable to a file, and changes nothing".to_owned(),
    };
    accept.into_iter().chain([salvage]).collect()
}

/// The way forward for a `suspend` volume: a replica that has lost data is copied again only outside the in-sync set.
pub fn degrade(facts: &Facts, volume: VolumeId) -> Option<Remedy> {
    let record = facts.catalog.volumes.get(&volume)?;
    let lost = members(facts, volume).find(|it| has_lost_records(facts, *it, volume))?;
    let helps = record.policy.on_peer_loss == OnPeerLoss::Suspend
        && members(facts, volume).any(|it| facts.can_serve(it, volume));
    helps.then(|| Remedy {
        command: format!("domain-ctl set volume {} --on-peer-loss degrade", record.name),
        consequence: format!(
            "I/O goes on without the replica on {}, which is copied again; set `suspend` again once it is in sync",
            facts.node_name(lost)
        ),
    })
}

/// The way forward if every in-sync replica has bad blocks.
pub fn rewrite(facts: &Facts, volume: VolumeId) -> Option<Remedy> {
    let is_bad = |node| {
        facts
            .runtime(node, volume)
            .is_some_and(|it| it.disk.bad_blocks > 0)
    };
    members(facts, volume).all(is_bad).then(|| Remedy {
        command: "if the ranges above stay bad, write them again from a backup".to_owned(),
        consequence: "they are readable again, and a resync that waits for them goes on".to_owned(),
    })
}

/// The name of the oldest snapshot that this replica lacks although it is in sync. No resync will bring it.
pub fn missing_snapshot(facts: &Facts, node: NodeId, volume: VolumeId) -> Option<&str> {
    let id = SnapshotId(facts.runtime(node, volume)?.images?.missing_snapshot?);
    let snapshot = facts.catalog.snapshots.get(&id)?;
    // A received point has the time of its data.
    let mut points = facts
        .catalog
        .protection_of(volume)
        .into_iter()
        .flat_map(|it| &it.1.points);
    let received_ms = points
        .find(|it| it.snapshot == id)
        .and_then(|it| it.received_ms);
    // So has a far copy's snapshot before a transfer.
    let record = facts.catalog.volumes.get(&volume)?;
    let restore = record
        .restore
        .or(record.last_restore.as_ref().map(|it| it.restore));
    let begun_ms = restore.filter(|it| it.before == id).map(|it| it.since_ms);
    let is_due = facts
        .now_ms
        .abs_diff(received_ms.or(begun_ms).unwrap_or(snapshot.created_ms))
        >= SNAPSHOT_GRACE_MS;
    (is_due && !snapshot.is_deleted && is_member(facts, node, volume)).then_some(&snapshot.name)
}

/// The way forward if an in-sync replica lacks a snapshot.
pub fn delete_snapshot(facts: &Facts, volume: VolumeId) -> Option<Remedy> {
    members(facts, volume).find_map(|node| {
        let name = missing_snapshot(facts, node, volume)?;
        Some(Remedy {
            command: format!("domain-ctl delete snapshot {name}"),
            consequence: format!(
                "removes a snapshot that {} lacks; if you need it, first copy it from a node that `describe snapshot {name}` shows as Held",
                facts.node_name(node)
            ),
        })
    })
}

/// The way forward if each replica of a clone is incomplete, or lacks its snapshot beside an origin that is in sync. No resync helps then.
pub fn delete_clone(facts: &Facts, volume: VolumeId) -> Option<Remedy> {
    let (catalog, record) = (&facts.whole_catalog, facts.catalog.volumes.get(&volume)?);
    let origin = record.origin?.volume;
    let in_sync = &catalog.volumes.get(&origin)?.in_sync;
    let lacks_origin = |node, id| Some(facts.runtime(node, id)?.images?.origin_missing);
    let is_lost = record.replicas.iter().all(|&node| {
        let is_incomplete = facts.runtime(node, volume).is_some_and(|it| !it.whole);
        let lacks_for_good = lacks_origin(node, volume) == Some(true)
            && lacks_origin(node, origin) != Some(true)
            && facts.can_serve(node, origin)
            && in_sync.iter().any(|it| it.node == node);
        lacks_for_good || (is_incomplete && !is_member(facts, node, volume))
    });
    (is_lost && !catalog.is_unproven(origin)).then(|| Remedy {
        command: format!(
            "if its snapshot stays missing, restore a backup of the clone under a new name, and run: domain-ctl delete volume {}",
            record.name
        ),
        consequence: "removes a clone that no replica can serve".to_owned(),
    })
}

/// Where a replica's bad blocks are.
pub fn bad_ranges(replica: &Replica) -> Option<String> {
    let ranges = &replica.disk.bad_ranges;
    (!ranges.is_empty()).then(|| {
        format!(
            "bad on {}: {}; unless another in-sync replica has them, reads there fail, and a resync may wait, until they are written again",
            replica.node,
            ByteRange::list(ranges)
        )
    })
}

fn is_member(facts: &Facts, node: NodeId, volume: VolumeId) -> bool {
    members(facts, volume).any(|member| member == node)
}

fn members(facts: &Facts, volume: VolumeId) -> impl Iterator<Item = NodeId> {
    let record = facts.catalog.volumes.get(&volume).into_iter();
    record.flat_map(|record| record.in_sync.iter().map(|replica| replica.node))
}
