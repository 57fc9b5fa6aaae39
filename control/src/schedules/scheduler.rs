//! The controller of all schedules.

use super::calendar::{Calendar, run_name};
use super::{retention, subjects};
use crate::controller::{Controller, Detail, Findings, View};
use crate::time::Clocks;
use isthmus_catalog::{
    Catalog, Command, DueRun, RunState, ScheduleAction, ScheduleCommand, ScheduleRecord, Subjects,
};
use isthmus_engine::{SnapshotId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A new schedule is noticed within this time.
const PERIOD: Duration = Duration::from_secs(1);
/// While a run is under way; and at least, since clocks that stand still must not make it spin.
const PAUSE_MIN: Duration = Duration::from_millis(100);

/// Begins runs, and applies the keep rules.
#[derive(Debug, Default)]
pub struct Scheduler {
    /// The catalog's revision in which there was nothing to delete.
    pruned_at: Option<u64>,
    /// Schedules that this version can't read: so that it is said once.
    unreadable: BTreeSet<String>,
}

impl Controller for Scheduler {
    fn needs(&self, catalog: &Catalog) -> Option<Detail> {
        let mut all = catalog.schedules.values();
        all.any(|it| !it.is_suspended).then_some(Detail::Nodes)
    }

    fn look(&mut self, view: &View<'_>) -> Findings {
        let catalog = view.catalog;
        let clocks = Clocks::of_nodes_or_voters(view);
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
            (findings.commands)
                .extend(command.map(|it| (Command::Schedule(it), why("by the times of"))));
            let pruning = taken
                .get(name.as_str())
                .and_then(|it| schedule.prune(catalog, it));
            prunings.extend(pruning.map(|it| (Command::Schedule(it), why("by the keep rules of"))));
        }
        self.pruned_at = prunings.is_empty().then_some(catalog.revision);
        // Runs have a time, so they go first.
        findings.commands.extend(prunings);
        findings
    }
}

fn ready_by_schedule(catalog: &Catalog) -> BTreeMap<&str, Vec<(SnapshotId, u64)>> {
    let mut taken: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (id, record) in catalog.snapshots.iter().filter(|(_, it)| it.is_ready()) {
        if let Some(schedule) = &record.schedule {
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
            return (Some(settle(now_ms, None, None)), PAUSE_MIN);
        };
        if let Some(earlier_ms) = clocks.gone_back_from(settled_ms) {
            return (Some(settle(earlier_ms, None, None)), PAUSE_MIN);
        }
        if self
            .record
            .runs
            .iter()
            .any(|it| it.state == RunState::Running)
        {
            return (None, PAUSE_MIN);
        }
        match self.calendar.next_after(settled_ms) {
            None => (None, PERIOD),
            Some(next_ms) if next_ms > now_ms => (None, Duration::from_millis(next_ms - now_ms)),
            Some(_) => {
                let due = self.calendar.due(settled_ms, now_ms);
                let run = due.run_ms.map(|due_ms| Box::new(self.run(view, due_ms)));
                (Some(settle(now_ms, due.missed, run)), PAUSE_MIN)
            }
        }
    }

    fn run(&self, view: &View<'_>, due_ms: u64) -> DueRun {
        let subjects = &self.record.plan.subjects;
        let mut note = String::new();
        let volumes = subjects::find(view.catalog, subjects).and_then(|found| {
            if found.volumes.is_empty() {
                return Err(match subjects {
                    Subjects::Named(_) => {
                        format!("none of its volumes exists: {}", found.lacking.join(", "))
                    }
                    Subjects::Selected(selector) => format!("no volume has the labels {selector}"),
                });
            }
            if !found.lacking.is_empty() {
                note = format!(
                    "without these, which do not exist: {}",
                    found.lacking.join(", ")
                );
            }
            check_room(view, &found.volumes).map(|()| found.volumes)
        });
        DueRun {
            due_ms,
            name: run_name(self.name, due_ms),
            volumes,
            note,
        }
    }

    fn prune(&self, catalog: &Catalog, taken: &[(SnapshotId, u64)]) -> Option<ScheduleCommand> {
        let ScheduleAction::Snapshot(keep) = self.record.plan.action;
        let mut snapshots = retention::surplus(keep, &self.calendar, taken);
        snapshots.retain(|id| catalog.restored_with(*id).is_none());
        (!snapshots.is_empty()).then(|| ScheduleCommand::Prune {
            name: self.name.to_owned(),
            plan: Box::new(self.record.plan.clone()),
            snapshots,
        })
    }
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
