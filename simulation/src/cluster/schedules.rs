//! The operator's snapshot schedule. The leader's real scheduler runs it.

use super::Simulation;
use super::settling::Awaited;
use crate::checkers::schedules::Rules;
use crate::scenario::SchedulePlan;
use isthmus_advice::schedules::plan;
use isthmus_api::schedules as api;
use isthmus_catalog::{Catalog, Command, ScheduleCommand, SnapshotState};
use isthmus_engine::VolumeId;
use std::sync::Arc;

/// A run has one schedule.
const NAME: &str = "often";

impl Simulation {
    pub(super) fn wish_schedule(&mut self, wanted: SchedulePlan) {
        let volumes = Vec::from(wanted.volumes).into_iter();
        let request = api::SchedulePlan {
            every_seconds: Some(wanted.every_seconds),
            volumes: volumes.map(|index| format!("v{}", index + 1)).collect(),
            keep: api::Keep {
                last: wanted.keep_last,
                hourly: wanted.keep_hourly,
                ..api::Keep::default()
            },
            ..api::SchedulePlan::default()
        };
        let now_ms = self.wall_ms();
        let checked = plan::checked(request, self.kvdb.catalog(), now_ms);
        // The checker knows one plan, so a repeat is the only other request.
        if let Some(plan) = self.unless_refused(checked)
            && *self.operator.schedule.get_or_insert(wanted) == wanted
        {
            self.checkers.schedules.plan = Some(Rules {
                every_seconds: wanted.every_seconds,
                keep_last: wanted.keep_last,
                keep_hourly: wanted.keep_hourly,
            });
            self.ask_kvdb(Command::Schedule(ScheduleCommand::Create {
                name: NAME.to_owned(),
                plan: Box::new(plan),
                replaces: true,
                bytes_per_second_max: None,
                space_bytes_max: None,
            }));
        }
    }

    pub(super) fn wish_suspension(&mut self, is_suspended: bool) {
        let name = NAME.to_owned();
        let command = ScheduleCommand::Suspend { name, is_suspended };
        self.ask_kvdb(Command::Schedule(command));
    }

    /// kvdb has committed something.
    pub(super) fn follow_schedule(&mut self, before: &Catalog, after: &Catalog) {
        if before.lineage != after.lineage {
            return self.checkers.schedules.begins_anew();
        }
        let Some(record) = after.schedules.get(NAME) else {
            return;
        };
        let now_ms = self.wall_ms();
        let (checker, mut checked) = (&mut self.checkers.schedules, Ok(()));
        for (id, snapshot) in after.snapshots_by(NAME) {
            let old = before.snapshots.get(&id);
            // A group that is cut again gets a new id, within the same run.
            let is_new = old.is_none() && snapshot.state == SnapshotState::Cutting { attempt: 0 };
            if let Some(run) = record.runs.back().filter(|_| is_new) {
                checked = checked.and(checker.runs(run.due_ms, now_ms));
            }
            if snapshot.is_ready() && old.is_none_or(|it| !it.is_ready()) {
                checker.is_ready(id, snapshot.created_ms);
                self.summary.scheduled += 1;
            }
        }
        for (id, old) in before.snapshots_by(NAME).filter(|(_, it)| it.is_ready()) {
            let is_gone = after.snapshots.get(&id).is_none_or(|it| it.is_deleted);
            let is_live = |volume| after.volumes.contains_key(volume) && !after.is_deleted(*volume);
            if is_gone
                && !old.is_deleted
                && old.members.keys().any(is_live)
                && !self.snapshots.deleted.contains(&old.name)
            {
                checked = checked.and(checker.is_pruned(id));
                let is_last_of = |volume: &&VolumeId| {
                    let deletion = after.volumes.get(*volume).and_then(|it| it.deletion);
                    let mut newer = after.snapshots_by(NAME).filter(|(other, _)| *other > id);
                    deletion.is_some_and(|it| !it.is_overdue())
                        && !newer.any(|(_, it)| it.members.contains_key(volume))
                };
                if let Some(volume) = old.members.keys().find(is_last_of) {
                    checked = Err(format!(
                        "snapshot {id} was the last of the deleted {volume}"
                    ));
                }
                self.summary.pruned += 1;
            }
        }
        if let Err(what) = checked {
            self.fail("schedule", what);
        }
    }

    /// Faults are over: the schedule must succeed once more and delete its surplus. Then the operator deletes it.
    pub(super) fn settle_schedule(&mut self, may_ask: bool) -> Option<Awaited> {
        let catalog = Arc::clone(self.kvdb.catalog());
        let (record, plan) = (catalog.schedules.get(NAME)?, self.operator.schedule?);
        let volumes = Vec::from(plan.volumes).into_iter();
        let volumes = Vec::from_iter(volumes.filter_map(|index| self.volume_numbered(index)));
        // With rot, the operator deletes every snapshot at once.
        let must_run = !record.is_suspended
            && !self.scenario.has_rot()
            && !volumes.is_empty()
            && volumes.iter().all(|it| !self.is_given_up(&catalog, *it));
        let kept = catalog.snapshots_by(NAME);
        // A volume that has missed runs keeps snapshots of its own, so only those over the most volumes are counted.
        let kept = Vec::from_iter(
            kept.filter(|(_, it)| it.is_ready() && !it.is_deleted && it.holds.is_empty()),
        );
        let widest = kept.iter().map(|(_, it)| it.members.len()).max();
        let kept = kept
            .iter()
            .filter(|(_, it)| Some(it.members.len()) == widest)
            .count();
        if must_run && let Err(what) = self.checkers.schedules.catches_up(record.succeeded, kept) {
            return Some(("schedule", format!("{what}: {:?}", record.runs.back())));
        }
        if may_ask {
            let name = NAME.to_owned();
            self.ask_kvdb(Command::Schedule(ScheduleCommand::Delete { name }));
        }
        Some(("schedule", "the schedule can't be deleted".to_owned()))
    }
}
