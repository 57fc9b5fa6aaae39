//! Peers and protections as the API shows them.

use super::problems;
use crate::facts::Facts;
use crate::observation::Observations;
use crate::snapshots::names::volume_name;
use isthmus_api::{self as api, FarPoint, FarTransfer, FinishedTransfer, ProtectionRole};
use isthmus_catalog::{
    Catalog, Keep, Level, Membership, Pace, PeerRecord, PointId, PointRecord, ProtectionPlan,
    ProtectionRecord, ProtectionState, Relation, Role, Subjects, TransferFigures,
};
use isthmus_control::far;
use isthmus_control::schedules::Calendar;
use isthmus_engine::VolumeId;

/// The lowest default for the RPO's target.
const RPO_TARGET_MS_MIN: u64 = 60_000;
/// Due times from which the longest gap of a cron expression is taken.
const GAPS_SEEN: usize = 64;
/// The clocks of one cluster's nodes may differ by so much. A point that is dated later has no known age.
const SKEW_MS: u64 = 10_000;

/// All peers.
#[must_use]
pub fn peers(catalog: &Catalog, now_ms: u64) -> Vec<api::Peer> {
    (catalog.far.peers.iter())
        .map(|(name, it)| peer(catalog, name, it, now_ms))
        .collect()
}

/// One peer.
#[must_use]
pub fn peer(catalog: &Catalog, name: &str, record: &PeerRecord, now_ms: u64) -> api::Peer {
    let limits = record.limits.iter().map(|it| api::PeerLimit {
        minutes: it.minutes,
        bytes_per_second_max: it.bytes_per_second_max,
    });
    let unreachable = record
        .unreachable
        .iter()
        .map(|it| format!("peer {name} can't be reached: {}", it.1));
    let refused = record
        .refused
        .values()
        .map(|it| format!("a protection of peer {name} is refused: {it}"));
    api::Peer {
        name: name.to_owned(),
        cluster_id: format!("{:016x}", record.pairing.cluster_id),
        addresses: record.pairing.contact.addresses.clone(),
        volumes: record.volumes.clone(),
        min_retention_seconds: record.retention_ms_min / 1000,
        limits: limits.collect(),
        time_zone: record.time_zone.clone(),
        bytes_per_second_max: far::limit(record, now_ms),
        created_ms: record.created_ms,
        has_answered: record.generation.is_some(),
        unreachable_since_ms: record.unreachable.as_ref().map(|it| it.0),
        problems: unreachable.chain(refused).collect(),
        protections: (catalog.far.shared_with(record.pairing.cluster_id))
            .map(|it| it.0.clone())
            .collect(),
    }
}

/// All protections.
#[must_use]
pub fn protections(facts: &Facts) -> Vec<api::Protection> {
    let all = facts.whole_catalog.far.protections.iter();
    all.map(|(name, it)| protection(facts, name, it)).collect()
}

/// One protection.
#[must_use]
pub fn protection(facts: &Facts, name: &str, record: &ProtectionRecord) -> api::Protection {
    let (catalog, now_ms) = (&*facts.whole_catalog, facts.now_ms);
    let peer = catalog.far.peer_with_id(record.peer);
    let (is_receiver, receiver) = (record.standing.role.has_copies(), receiving_peer(record));
    let far_point = newest_received(catalog, record);
    let figures = match is_receiver {
        true => record.last_transfer,
        false => receiver.and_then(|it| it.last_transfer),
    };
    let shown_transfer = |point, job, progress: Option<[u64; 2]>| FarTransfer {
        point: far_point_of(point),
        job,
        behind_bytes: progress.map(|it| it[0]),
        bytes_per_second: progress.map(|it| it[1]),
    };
    let own = (record.transfer).map(|it| {
        shown_transfer(
            it.point,
            Some(it.job.to_string()),
            progress(catalog, &facts.observations, record, now_ms),
        )
    });
    let theirs = receiver.filter(|_| peer.is_some_and(|it| it.1.unreachable.is_none()));
    let mut shown = api::Protection {
        name: name.to_owned(),
        peer: peer.map(|it| it.0.to_owned()),
        plan: plan(&record.plan, record.details.options.keep, now_ms),
        role: role(record.standing.role),
        peer_role: record.heard.as_ref().map(|it| role(it.standing.role)),
        serves: record.serves(),
        volumes: names(catalog, record.volumes(Membership::Current)),
        former_volumes: names(catalog, record.volumes(Membership::Former)),
        points: catalog
            .points(record)
            .map(|it| point(catalog, record, it))
            .collect(),
        far_point: far_point.map(far_point_of),
        rpo_ms: far_point.and_then(|it| age_ms(catalog, record, it, now_ms)),
        transfer: own.or_else(|| {
            theirs.and_then(|it| Some(shown_transfer(it.receiving?, None, it.progress)))
        }),
        last_transfer: figures.map(|it| FinishedTransfer {
            bytes: it.bytes,
            took_ms: it.took_ms,
            total_bytes: it.total_bytes,
        }),
        needed_bytes_per_second: figures
            .and_then(|it| needed_rate(it, longest_gap_ms(&record.plan, now_ms))),
        bytes_per_second_max: peer.and_then(|it| far::limit(it.1, now_ms)),
        next_ms: far::next_ms(catalog, record, now_ms).filter(|_| record.serves()),
        demoted: record.is_demoted
            || (is_receiver && record.heard.as_ref().is_some_and(|it| it.is_demoted)),
        caught_up: is_caught_up(catalog, record, far_point),
        relocation_requested: record.request.is_some(),
        kept_snapshot: record
            .kept_snapshot
            .clone()
            .filter(|it| catalog.snapshots.named(it).is_some()),
        suspended: record.is_suspended(),
        notes: Vec::from_iter(lacking_safeguards(catalog, record)),
        problems: Vec::new(),
    };
    shown.problems = problems::find(facts, record, &shown);
    shown
}

/// The receiver's newest point, if it includes this volume. A volume that has just joined the group is not in it yet.
#[must_use]
pub fn far_point_with(catalog: &Catalog, volume: VolumeId) -> Option<FarPoint> {
    let (_, record) = catalog.protection_of(volume)?;
    let point = catalog.point(record, newest_received(catalog, record)?)?;
    let members = &catalog.snapshots.get(&point.snapshot)?.members;
    members
        .contains_key(&volume)
        .then(|| far_point_of(point.id))
}

/// A point's age by this cluster's clock; none if that has gone back since.
pub(super) fn age_ms(
    catalog: &Catalog,
    record: &ProtectionRecord,
    id: PointId,
    now_ms: u64,
) -> Option<u64> {
    let cut_ms = catalog
        .point(record, id)
        .map_or(id.at_ms, |it| catalog.point_time_ms(it));
    (cut_ms <= now_ms.saturating_add(SKEW_MS)).then(|| now_ms.saturating_sub(cut_ms))
}

fn lacking_safeguards(catalog: &Catalog, record: &ProtectionRecord) -> Option<String> {
    let end = match (catalog.level >= Level::FOURTH, record.details.peer_options) {
        (false, _) => "This cluster",
        (true, None) if record.heard.is_some() => "The peer",
        (true, _) => return None,
    };
    Some(format!(
        "{end} is below level 4. It may take a recreated volume for the old one, count a lost point as usable, delete a point under a reader, and keep a copy's old policy. Upgrade it."
    ))
}

/// The peer's last announcement, if the peer follows this end.
fn receiving_peer(record: &ProtectionRecord) -> Option<&ProtectionState> {
    let (peer, relation) = record.peer_state()?;
    (peer.standing.role == Role::Receiver && relation == Relation::Same).then_some(peer)
}

fn newest_received(catalog: &Catalog, record: &ProtectionRecord) -> Option<PointId> {
    match record.standing.role.has_copies() {
        true => catalog.usable_points(record).next_back().map(|it| it.id),
        // The receiver may still have the points of a deleted protection with this name.
        false => receiving_peer(record)?
            .newest
            .filter(|it| it.number > record.details.abandoned_number)
            .filter(|it| it.at_ms >= record.role_since_ms || catalog.point(record, *it).is_some()),
    }
}

fn is_caught_up(catalog: &Catalog, record: &ProtectionRecord, far_point: Option<PointId>) -> bool {
    let has_arrived = |last: u64| {
        far_point.is_some_and(|it| it.number >= last && catalog.point(record, it).is_some())
    };
    let theirs = record.heard.as_ref().map(|it| it.standing.role);
    match (record.standing.role, theirs) {
        (Role::HandedOver { .. }, _) => true,
        (Role::Relocating { last, .. }, _) => has_arrived(last.max(record.wanted_number)),
        (Role::Receiver, _) if record.has_own_writes => false,
        (Role::Receiver, Some(Role::Relocating { last, .. })) => has_arrived(last),
        (Role::Receiver, _) => has_arrived(0),
        (Role::Source | Role::FailingOver { .. } | Role::Superseded, _) => false,
    }
}

/// The remaining bytes and the rate of this end's transfer, once its worker has counted them.
#[must_use]
pub fn progress(
    catalog: &Catalog,
    observations: &Observations,
    record: &ProtectionRecord,
    now_ms: u64,
) -> Option<[u64; 2]> {
    let said =
        problems::worker_report(catalog, observations, record).filter(|it| it.total_bytes > 0)?;
    let took_ms = now_ms
        .saturating_sub(catalog.jobs.get(record.transfer?.job)?.begun_ms)
        .max(1);
    Some([
        said.total_bytes.saturating_sub(said.done_bytes),
        said.done_bytes.saturating_mul(1000) / took_ms,
    ])
}

/// One point.
#[must_use]
pub fn point(
    catalog: &Catalog,
    record: &ProtectionRecord,
    point: PointRecord,
) -> api::ProtectionPoint {
    api::ProtectionPoint {
        number: point.id.number,
        at_ms: point.id.at_ms,
        snapshot: catalog.snapshot_name(point.snapshot),
        volumes: (catalog.snapshots.get(&point.snapshot)).map_or(0, |it| it.members.len() as u32),
        received_ms: point.received_ms,
        flaw: catalog.describe_flaw(record, point),
    }
}

pub(super) fn names(catalog: &Catalog, volumes: impl IntoIterator<Item = VolumeId>) -> Vec<String> {
    let mut names = Vec::from_iter(volumes.into_iter().map(|it| volume_name(catalog, it)));
    names.sort();
    names
}

/// A transfer that took longer than the pace is too slow. It would have had to carry the changes of each period within one period.
fn needed_rate(figures: TransferFigures, pace_ms: u64) -> Option<u64> {
    let covers_ms = figures.covers_ms.filter(|_| figures.took_ms > pace_ms)?;
    let needed = figures.bytes.saturating_mul(1000) / covers_ms.min(pace_ms).max(1);
    Some(needed).filter(|it| *it > 0)
}

fn longest_gap_ms(plan: &ProtectionPlan, now_ms: u64) -> u64 {
    if let Pace::Every { seconds } = plan.pace {
        return u64::from(seconds) * 1000;
    }
    let Ok(calendar) = Calendar::new(&plan.pace, &plan.time_zone) else {
        return 0;
    };
    // Begin a week ago too, so that a night or a weekend that has just begun counts.
    let gaps = [now_ms.saturating_sub(7 * 86_400_000), now_ms]
        .into_iter()
        .flat_map(|from| {
            let times = Vec::from_iter(
                std::iter::successors(Some(from), |it| calendar.next_after(*it)).take(GAPS_SEEN),
            );
            Vec::from_iter(times.windows(2).map(|it| it[1] - it[0]))
        });
    gaps.max().unwrap_or(0)
}

fn plan(plan: &ProtectionPlan, keep: Keep, now_ms: u64) -> api::ProtectionPlan {
    let (every_seconds, cron) = match &plan.pace {
        Pace::Every { seconds } => (Some(u64::from(*seconds)), None),
        Pace::Cron(expression) => (None, Some(expression.clone())),
    };
    let (volumes, selector) = match &plan.subjects {
        Subjects::Named(names) => (names.iter().cloned().collect(), None),
        Subjects::Selected(selector) => (Vec::new(), Some(selector.clone())),
    };
    let usual_ms = || (2 * longest_gap_ms(plan, now_ms)).max(RPO_TARGET_MS_MIN);
    api::ProtectionPlan {
        every_seconds,
        cron,
        time_zone: Some(plan.time_zone.clone()),
        volumes,
        selector,
        keep: Some(plan.keep),
        keep_remote: Some(plan.keep_remote),
        keep_hourly: Some(keep.hourly).filter(|it| *it > 0),
        keep_daily: Some(keep.daily).filter(|it| *it > 0),
        keep_weekly: Some(keep.weekly).filter(|it| *it > 0),
        keep_monthly: Some(keep.monthly).filter(|it| *it > 0),
        rpo_target_seconds: Some(plan.rpo_ms_max.unwrap_or_else(usual_ms) / 1000),
    }
}

fn far_point_of(PointId { number, at_ms }: PointId) -> FarPoint {
    FarPoint { number, at_ms }
}

fn role(role: Role) -> ProtectionRole {
    match role {
        Role::Source => ProtectionRole::Source,
        Role::Relocating { .. } => ProtectionRole::Relocating,
        Role::HandedOver { .. } => ProtectionRole::HandedOver,
        Role::Receiver => ProtectionRole::Receiver,
        Role::FailingOver { .. } => ProtectionRole::FailingOver,
        Role::Superseded => ProtectionRole::Superseded,
    }
}
