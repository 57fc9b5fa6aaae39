//! The leader cuts each protection's points when they are due (decision 74). It also deletes the surplus ones (`pruning`), and cancels
//! relocations that can't finish (`relocations`).

mod pruning;
mod relocations;

use crate::controller::{Controller, Detail, Findings, View};
use crate::report::Reports;
use crate::schedules::calendar::{Calendar, run_name};
use crate::schedules::readers::Readers;
use isthmus_catalog::{
    Catalog, Command, FarCommand, Level, Pace, PeerRecord, PointId, ProtectionCommand,
    ProtectionRecord, Role, Subjects,
};
use isthmus_engine::{NodeId, Time, VolumeId};
use isthmus_notation::Selector;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A `sync` or a relocation is noticed within this time.
const PERIOD: Duration = Duration::from_millis(250);
/// A point that can't be cut is tried again after this time.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// A point that is dated further in the future was cut by a wrong clock, and must not hold up the next.
const SKEW_MS: u64 = 60_000;

/// Cuts points.
#[derive(Debug, Default)]
pub struct Points {
    /// When a point was last asked for, by protection.
    tried: BTreeMap<String, Time>,
    readers: Readers,
    pruner: pruning::Pruner,
    relocations: relocations::Watch,
}

impl Controller for Points {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        let mut all = catalog.far.protections.values();
        all.any(|it| it.standing.role.sends() || catalog.level >= Level::FOURTH)
            .then_some(Detail::Nodes)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let (catalog, mut findings) = (view.catalog, Findings::again_after(PERIOD));
        self.tried.retain(|_, at| view.now.since(*at) < RETRY_PAUSE);
        self.readers.hear(view);
        let mut commands = self.relocations.cancel_stuck(view);
        for (name, record) in &catalog.far.protections {
            if !record.standing.role.sends()
                || record.is_doubted
                || record.cutting.is_some()
                || self.tried.contains_key(name)
            {
                continue;
            }
            let is_due = next_ms(catalog, record, view.now_ms).is_some_and(|it| it <= view.now_ms);
            let command = match full_disk(view, record) {
                // A relocation needs its points.
                Some(why) if record.serves() && self.may_yield(catalog, record) => {
                    ProtectionCommand::Yield(why)
                }
                Some(why) if record.serves() => {
                    ProtectionCommand::Problem(format!("no points are cut, because {why}"))
                }
                _ if is_due => cut(catalog, name, record, view.now_ms),
                _ => continue,
            };
            self.tried.insert(name.clone(), view.now);
            commands.push((name, command));
        }
        for (name, command) in commands
            .into_iter()
            .chain(self.pruner.prune(view, &self.readers))
        {
            let command = Command::Far(Box::new(FarCommand::Protection(name.clone(), command)));
            findings
                .commands
                .push((command, format!("protection {name}")));
        }
        findings
    }
}

impl Points {
    /// Not under a reader. Below level 4, the catalog would delete the received points too (I22).
    fn may_yield(&self, catalog: &Catalog, record: &ProtectionRecord) -> bool {
        catalog.points(record).all(|it| match it.received_ms {
            Some(_) => catalog.level >= Level::FOURTH,
            None => !self.readers.read(it.snapshot),
        })
    }
}

/// When the source's next point is due; it may be in the past.
#[must_use]
pub fn next_ms(catalog: &Catalog, record: &ProtectionRecord, now_ms: u64) -> Option<u64> {
    let newest = catalog.present_points(record).next_back().map(|it| it.id);
    let theirs = record.heard.as_ref().and_then(|it| it.newest);
    // Not before the reverse: only its first point can take back a volume that had left, and the operator may still add one.
    let is_followed = (record.heard.as_ref()).is_some_and(|it| it.standing.role == Role::Receiver);
    // The receiver takes only a higher number than its own.
    let is_behind = |it: PointId| {
        it.number < record.wanted_number
            || (is_followed && it.number <= record.details.abandoned_number)
            || theirs.is_some_and(|theirs| theirs != it && theirs.number >= it.number)
    };
    match (record.standing.role, newest.filter(|it| !is_behind(*it))) {
        (Role::Source, _) if record.is_suspended() => None,
        (Role::Source | Role::Relocating { .. }, None) => Some(now_ms),
        (Role::Source, Some(newest)) if newest.at_ms > now_ms.saturating_add(SKEW_MS) => {
            Some(now_ms)
        }
        (Role::Source, Some(newest)) => Calendar::new(&record.plan.pace, &record.plan.time_zone)
            .ok()?
            .next_after(newest.at_ms),
        _ => None,
    }
}

/// The volumes that the protection `name` would cover now, and a note on those that are left out.
#[must_use]
pub fn group(
    catalog: &Catalog,
    name: &str,
    subjects: &Subjects,
) -> (BTreeSet<VolumeId>, Option<String>) {
    let mut left_out = Vec::new();
    let mut volumes = match subjects {
        Subjects::Named(names) => {
            let lacking = names
                .iter()
                .filter(|it| catalog.volumes.named(it).is_none());
            left_out.extend(lacking.map(|it| format!("{it} does not exist")));
            BTreeSet::from_iter(
                names
                    .iter()
                    .filter_map(|it| Some(catalog.volumes.named(it)?.0)),
            )
        }
        Subjects::Selected(selector) => {
            let selector = selector.parse::<Selector>().ok();
            let selected = (catalog.volumes.live()).filter(|(_, it)| {
                selector
                    .as_ref()
                    .is_some_and(|selector| selector.selects(&it.labels))
            });
            selected.map(|(id, _)| *id).collect()
        }
    };
    volumes.retain(|id| {
        let volume = &catalog.volumes[id];
        let why = match catalog.protection_of(*id) {
            Some((own, it))
                if own == name && it.members[id] == isthmus_catalog::Membership::Current =>
            {
                return true;
            }
            // A copy has its original's labels.
            Some(_) if volume.is_standby && matches!(subjects, Subjects::Selected(_)) => {
                return false;
            }
            Some((own, _)) if own == name => "is a former copy".to_owned(),
            Some((other, _)) => format!("belongs to protection {other}"),
            None if volume.is_closed() => "is being restored".to_owned(),
            None if !may_join(catalog, name, subjects, *id) => format!(
                "was chosen only by the peer (to add it, run domain-ctl set protection {name} with --selector or --volume)"
            ),
            None => return true,
        };
        left_out.push(format!("{} {why}", volume.name));
        false
    });
    let note = (!left_out.is_empty())
        .then(|| format!("volumes are left out: {:.400}", left_out.join(", ")));
    (volumes, note)
}

/// The peer reads a protection's volumes, and can take them over. So a choice that it has made adds only volumes that were created after
/// this end became the source, under names that it may create, and that carry a label which it asks for.
fn may_join(catalog: &Catalog, name: &str, subjects: &Subjects, id: VolumeId) -> bool {
    let record = catalog.far.protections.get(name);
    let Some(record) = record.filter(|it| it.chosen.as_ref() != Some(subjects)) else {
        return true;
    };
    // It has come from the peer, and has left the group for a while: it was deleted, or lacked its label.
    let last = catalog.points(record).rfind(|it| it.received_ms.is_some());
    if last.is_some_and(|it| catalog.covers(it, id)) {
        return true;
    }
    let is_specific = match subjects {
        Subjects::Named(_) => true,
        Subjects::Selected(it) => {
            (it.parse::<Selector>()).is_ok_and(|it| !it.selects(&BTreeMap::new()))
        }
    };
    let peer = catalog.far.peer_with_id(record.peer);
    is_specific
        && id >= record.first_new_volume
        && peer.is_some_and(|it| it.1.may_create(&catalog.volumes[&id].name))
}

/// This cluster's own rate limit for the peer now.
#[must_use]
pub fn own_limit(peer: &PeerRecord, now_ms: u64) -> Option<u64> {
    peer.limits.first()?;
    let time = Calendar::new(&Pace::Every { seconds: 1 }, &peer.time_zone)
        .ok()?
        .local(now_ms)?;
    let minute =
        u16::from(time.hour().unsigned_abs()) * 60 + u16::from(time.minute().unsigned_abs());
    let applies = |[from, to]: [u16; 2]| match from < to {
        true => (from..to).contains(&minute),
        false => !(to..from).contains(&minute),
    };
    let hourly = peer
        .limits
        .iter()
        .find(|it| it.minutes.is_some_and(applies));
    let limit = hourly.or_else(|| peer.limits.iter().find(|it| it.minutes.is_none()))?;
    Some(limit.bytes_per_second_max).filter(|it| *it > 0)
}

/// The lower of both ends' limits.
#[must_use]
pub fn limit(peer: &PeerRecord, now_ms: u64) -> Option<u64> {
    let announced = peer.announced_limit.filter(|it| *it > 0);
    own_limit(peer, now_ms).into_iter().chain(announced).min()
}

/// The bytes that a transfer can write at each active node, before the leader ends it for lack of space.
#[must_use]
pub fn spare_bytes(catalog: &Catalog, reports: &Reports) -> BTreeMap<NodeId, u64> {
    let active = reports.iter().filter(|it| catalog.in_active_domain(*it.0));
    active
        .filter_map(|(node, it)| {
            Some((
                *node,
                crate::jobs::flatten::spare_bytes(it.space?).unwrap_or(0),
            ))
        })
        .collect()
}

fn cut(catalog: &Catalog, name: &str, record: &ProtectionRecord, now_ms: u64) -> ProtectionCommand {
    match group(catalog, name, &record.plan.subjects) {
        (volumes, note) if volumes.is_empty() => ProtectionCommand::Problem(note.map_or_else(
            || "no volume matches its selector".to_owned(),
            |it| format!("no points are cut, because all {it}"),
        )),
        (volumes, note) => ProtectionCommand::Cut {
            after: record.last_number,
            snapshot: run_name(name, now_ms),
            volumes,
            note,
        },
    }
}

/// Points give way before clients' writes fail for lack of space.
fn full_disk(view: &View<'_>, record: &ProtectionRecord) -> Option<String> {
    let has_replica = |node| {
        (record
            .members
            .keys()
            .filter_map(|id| view.catalog.volumes.get(id)))
        .any(|it| it.replicas.contains(node))
    };
    let is_full = |report: &crate::report::Report| {
        report
            .space
            .is_some_and(crate::jobs::flatten::is_nearly_used_up)
    };
    let mut reports = view.reports.iter();
    let (node, _) = reports.find(|(node, it)| {
        is_full(it) && view.catalog.in_active_domain(**node) && has_replica(*node)
    })?;
    Some(format!(
        "the disk of {} is nearly full",
        view.catalog.node_name(*node)
    ))
}
