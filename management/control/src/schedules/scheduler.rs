//! The controller of all schedules.

use super::calendar::{Calendar, run_name};
use super::readers::Readers;
use super::{budget, retention, subjects};
use crate::controller::{Controller, Detail, Findings, View};
use crate::time::Clocks;
use isthmus_catalog::{
    Catalog, Command, DrillTarget, DueRun, Keep, OnPeerLoss, ScheduleAction, ScheduleCommand,
    ScheduleRecord, Subjects,
};
use isthmus_engine::{SnapshotId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A new schedule is noticed within this time.
const PERIOD: Duration = Duration::from_secs(1);
/// While a run is under way; and at least, since clocks that stand still must not make it spin.
const PAUSE_MIN: Duration = Duration::from_millis(100);
/// A failed run is retried no sooner than this after it began.
const RETRY_AFTER_MS: u64 = 5000;

/// A schedule that looks older when the leader first sees it may have been dated by a wrong clock.
const NEW_FOR_MS: u64 = 10_000;

/// Begins runs, and applies the keep rules.
#[derive(Debug, Default)]
pub struct Scheduler {
    /// The catalog's revision in which there was nothing to delete.
    pruned_at: Option<u64>,
    /// Schedules that this version can't read: so that it is said once.
    unreadable: BTreeSet<String>,
    readers: Readers,
}

impl Controller for Scheduler {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        let running = catalog.schedules.values().filter(|it| !it.is_suspended);
        let details = running.map(|it| match it.space_bytes_max {
            Some(_) => Detail::Replicas,
            None => Detail::Nodes,
        });
        details.max()
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let catalog = view.catalog;
        let clocks = Clocks::of_nodes_or_voters(view);
        self.readers.hear(view);
        let mut is_settled = true;
        let taken = match self.pruned_at == Some(catalog.revision) {
            true => BTreeMap::new(),
            false => ready_by_schedule(catalog),
        };
        let (mut findings, mut prunings) = (Findings::again_after(PERIOD), Vec::new());
        for (name, record) in catalog.schedules.iter().filter(|(_, it)| !it.is_suspended) {
            let calendar = match Calendar::new(&record.plan.pace, &record.plan.time_zone) {
                Ok(calendar) => calendar,
                Err(why) => {
                    if self.unreadable.insert(name.clone()) {
                        (findings.notes).push(format!("schedule {name} does not run: {why}"));
                    }
                    continue;
                }
            };
            let schedule = Schedule {
                name,
                record,
                calendar,
            };
            let (command, wait) = schedule.settle(view, &clocks);
            findings.again_after = findings.again_after.min(wait.max(PAUSE_MIN));
            let why = |text: &str| format!("{text} schedule {name}");
            (findings.commands).extend(command.map(|it| (Command::Schedule(it), why("due under"))));
            // A backup's worker applies the keep rules to the repository.
            let (Some(taken), ScheduleAction::Snapshot(keep)) =
                (taken.get(name.as_str()), &record.plan.action)
            else {
                continue;
            };
            let (mut going, mut reason) = (
                schedule.surplus(catalog, *keep, taken),
                "by the keep rules of",
            );
            // Readers leave and snapshots grow without a commit.
            is_settled &= going.is_empty() && record.space_bytes_max.is_none();
            going.retain(|id| !self.readers.read(*id));
            if going.is_empty() {
                going.extend(schedule.over_budget(view, taken, &self.readers));
                reason = "by the space budget of";
            }
            let pruning = (!going.is_empty()).then(|| ScheduleCommand::Prune {
                name: name.clone(),
                plan: Box::new(record.plan.clone()),
                snapshots: going,
            });
            prunings.extend(pruning.map(|it| (Command::Schedule(it), why(reason))));
        }
        self.pruned_at = is_settled.then_some(catalog.revision);
        // Runs have a time, so they go first.
        findings.commands.extend(prunings);
        findings
    }
}

fn ready_by_schedule(catalog: &Catalog) -> BTreeMap<&str, Vec<(SnapshotId, u64)>> {
    let mut taken: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (id, record) in catalog.snapshots.iter().filter(|(_, it)| it.is_ready()) {
        for schedule in record.holding_schedules().chain(record.schedule.as_deref()) {
            (taken.entry(schedule).or_default()).push((*id, record.created_ms));
        }
    }
    taken
}

struct Schedule<'a> {
    name: &'a str,
    record: &'a ScheduleRecord,
    calendar: Calendar,
}

impl Schedule<'_> {
    /// What to say of the time up to now, and how long it is until there is more to do.
    fn settle(&self, view: &View<'_>, clocks: &Clocks) -> (Option<ScheduleCommand>, Duration) {
        let from_ms = self.record.settled_ms;
        let settle = |to_ms, missed, run| ScheduleCommand::Settle {
            name: self.name.to_owned(),
            from_ms,
            to_ms,
            missed,
            run,
        };
        let Some(now_ms) = clocks.passed_ms() else {
            return (None, PERIOD);
        };
        let Some(settled_ms) = from_ms else {
            // A new schedule has announced the first time after its creation, which may have passed by now.
            let created_ms = self.record.created_ms;
            let is_new = self.record.runs.is_empty()
                && (now_ms.checked_sub(created_ms)).is_some_and(|it| it <= NEW_FOR_MS);
            let to_ms = if is_new { created_ms } else { now_ms };
            return (Some(settle(to_ms, None, None)), PAUSE_MIN);
        };
        if let Some(earlier_ms) = clocks.gone_back_from(settled_ms) {
            return (Some(settle(earlier_ms, None, None)), PAUSE_MIN);
        }
        if self
            .record
            .runs
            .iter()
            .any(|it| view.catalog.is_under_way(it))
        {
            return (None, PAUSE_MIN);
        }
        let next_ms = self.calendar.next_after(settled_ms);
        if next_ms.is_some_and(|it| it <= now_ms) {
            let target = self.record.plan.drill();
            if target.is_some_and(|it| subjects::is_drilled_by_peer(view.catalog, it)) {
                return (Some(settle(now_ms, None, None)), PAUSE_MIN);
            }
            let due = self.calendar.due(settled_ms, now_ms);
            let run = match (due.run_ms, due.missed) {
                (Some(due_ms), _) => Some(self.run(view, due_ms)),
                (None, missed) => missed.map(|(_, due_ms)| self.make_up(view, due_ms, now_ms)),
            };
            return (
                Some(settle(now_ms, due.missed, run.map(Box::new))),
                PAUSE_MIN,
            );
        }
        // There is one retry, so it waits until nothing is known to be in its way.
        let owed_ms =
            (self.record.owed_ms()).filter(|_| now_ms.saturating_sub(settled_ms) >= RETRY_AFTER_MS);
        let retry = owed_ms.map(|due_ms| self.make_up(view, due_ms, now_ms));
        match retry.filter(|run| run.volumes.as_ref().is_ok_and(|it| can_succeed(view, it))) {
            Some(run) => (Some(settle(now_ms, None, Some(Box::new(run)))), PAUSE_MIN),
            None => (
                None,
                next_ms.map_or(PERIOD, |it| Duration::from_millis(it - now_ms)),
            ),
        }
    }

    /// A run for a time that was missed or has failed. Its name tells the time that it holds.
    fn make_up(&self, view: &View<'_>, due_ms: u64, now_ms: u64) -> DueRun {
        let mut run = self.run(view, due_ms);
        run.name = run_name(self.name, now_ms);
        let late = format!("ran late, at {}", self.calendar.show(now_ms));
        run.note = match run.note.as_str() {
            "" => late,
            note => format!("{late}, {note}"),
        };
        run
    }

    fn run(&self, view: &View<'_>, due_ms: u64) -> DueRun {
        let subjects = &self.record.plan.subjects;
        let mut note = String::new();
        if let Some(target) = self.record.plan.drill() {
            let volumes = subjects::to_drill(view.catalog, subjects, target).and_then(|volumes| {
                if matches!(target, DrillTarget::Site(_)) {
                    check_room(view, &without_points(view.catalog, &volumes))?;
                }
                Ok(volumes)
            });
            return DueRun {
                due_ms,
                name: run_name(self.name, due_ms),
                volumes,
                note,
            };
        }
        let volumes = subjects::find(view.catalog, subjects).and_then(|mut found| {
            if found.volumes.is_empty() {
                return Err(match subjects {
                    Subjects::Named(_) => {
                        format!("none of its volumes exists: {}", found.lacking.join(", "))
                    }
                    Subjects::Selected(selector) => found.why_none(selector),
                });
            }
            if !found.lacking.is_empty() {
                note = format!(
                    "skipped volumes that do not exist: {}",
                    found.lacking.join(", ")
                );
            }
            if !found.skipped_copies.is_empty() {
                note = format!("skipped {} standby volumes", found.skipped_copies.len());
            }
            // A point exists already, so it needs no room and no pause between transfers.
            let is_busy = |id: VolumeId| {
                view.catalog.intake_of(id).is_some() && view.catalog.point_of_copy(id).is_none()
            };
            // A restore from outside may take days, and must not leave the other volumes unprotected.
            let (receiving, others): (BTreeSet<_>, BTreeSet<_>) =
                (found.volumes.iter()).partition(|it| is_busy(**it));
            if !receiving.is_empty() && !others.is_empty() {
                note_skipped(
                    &mut note,
                    view.catalog,
                    "volumes that are being restored",
                    &receiving,
                );
                found.volumes = others;
            }
            // A snapshot has the time of its oldest data, which would hide the other volumes' newest state from keep rules.
            let (old, current): (BTreeSet<_>, BTreeSet<_>) =
                without_points(view.catalog, &found.volumes)
                    .iter()
                    .partition(|it| view.catalog.old_data_time_ms(**it).is_some());
            if !old.is_empty() && !current.is_empty() {
                note_skipped(
                    &mut note,
                    view.catalog,
                    "standby volumes without a usable point",
                    &old,
                );
                found.volumes = &found.volumes - &old;
            }
            check_room(view, &without_points(view.catalog, &found.volumes)).map(|()| found.volumes)
        });
        DueRun {
            due_ms,
            name: run_name(self.name, due_ms),
            volumes,
            note,
        }
    }

    fn surplus(
        &self,
        catalog: &Catalog,
        keep: Keep,
        taken: &[(SnapshotId, u64)],
    ) -> BTreeSet<SnapshotId> {
        let mut snapshots = retention::surplus_for_all(catalog, keep, &self.calendar, taken);
        let is_own_hold = |id| {
            catalog.snapshots[&id]
                .holding_schedules()
                .any(|it| it == self.name)
        };
        snapshots.retain(|id| !catalog.is_snapshot_needed(*id) || is_own_hold(*id));
        snapshots
    }

    /// The oldest snapshot that can go, if they take too much space. What the next one frees is known only afterwards.
    fn over_budget(
        &self,
        view: &View<'_>,
        taken: &[(SnapshotId, u64)],
        readers: &Readers,
    ) -> Option<SnapshotId> {
        let (catalog, bytes_max) = (view.catalog, self.record.space_bytes_max?);
        budget::space_bytes(catalog, view.reports, self.name, catalog.revision)
            .filter(|it| *it > bytes_max)?;
        let newest = Keep {
            last: 1,
            ..Keep::default()
        };
        let mut older = self.surplus(catalog, newest, taken).into_iter();
        older.find(|id| {
            let mut members = catalog.snapshots[id].members.keys();
            !readers.read(*id) && members.any(|it| !catalog.volumes.is_cloned(*it, *id))
        })
    }
}

/// Whether the catalog would begin the snapshot, and each volume has a member that answers and may serve.
fn can_succeed(view: &View<'_>, volumes: &BTreeSet<VolumeId>) -> bool {
    let catalog = view.catalog;
    let is_there = |node| view.registered(node).is_some() && catalog.in_active_domain(node);
    let mut records = volumes.iter().filter_map(|id| catalog.volumes.get(id));
    let others = without_points(catalog, volumes);
    (others.is_empty() || catalog.may_take_snapshot(&others))
        && records.all(
            |volume| match (volume.primary, volume.policy.on_peer_loss) {
                (_, OnPeerLoss::Suspend) => volume.in_sync.iter().all(|it| is_there(it.node)),
                (Some(primary), _) => is_there(primary.node),
                (None, _) => volume.in_sync.iter().any(|it| is_there(it.node)),
            },
        )
}

fn note_skipped(note: &mut String, catalog: &Catalog, kind: &str, volumes: &BTreeSet<VolumeId>) {
    let names = Vec::from_iter(volumes.iter().map(|it| &*catalog.volumes[it].name));
    let separator = if note.is_empty() { "" } else { "; " };
    note.push_str(&format!("{separator}skipped {kind}: {}", names.join(", ")));
}

/// The volumes that need a new snapshot.
fn without_points(catalog: &Catalog, volumes: &BTreeSet<VolumeId>) -> BTreeSet<VolumeId> {
    catalog
        .split_by_point(volumes)
        .remove(&None)
        .unwrap_or_default()
}

/// What room is left is for writes.
fn check_room(view: &View<'_>, volumes: &BTreeSet<VolumeId>) -> Result<(), String> {
    let records = volumes.iter().filter_map(|id| view.catalog.volumes.get(id));
    let mut nodes = records.flat_map(|it| &it.replicas);
    match nodes.find(|node| view.reports.get(node).is_some_and(|it| it.is_short_of_room)) {
        None => Ok(()),
        Some(node) => Err(format!(
            "the disk of {} is nearly full: make room there, or delete snapshots",
            view.catalog.node_name(*node)
        )),
    }
}
