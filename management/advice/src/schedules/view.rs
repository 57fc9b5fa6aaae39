//! A schedule's record, as the API shows it.

use crate::drills;
use crate::facts::Facts;
use crate::observation::reports;
use isthmus_api::schedules as api;
use isthmus_api::{Finding, VerdictLevel};
use isthmus_catalog::{
    Catalog, Keep, Pace, Run, RunState, ScheduleAction, ScheduleRecord, Subjects,
};
use isthmus_control::schedules::{Calendar, budget, subjects};

/// A run that has not begun this long after its time is overdue.
const OVERDUE_MS: u64 = 60_000;

/// A warning for each schedule whose last run has failed, was missed or is overdue.
pub fn findings(facts: &Facts) -> impl Iterator<Item = Finding> {
    facts.catalog.schedules.iter().filter_map(|(name, record)| {
        let is_overdue = || {
            let calendar = Calendar::new(&record.plan.pace, &record.plan.time_zone).ok()?;
            let next_ms = calendar.next_after(record.settled_ms?)?;
            // The leader's clocks decide what is due, and this node's may be ahead.
            let clocks = facts
                .observations
                .values()
                .filter_map(|it| Some(it.said()?.observed_at_ms));
            Some(clocks.min()?.saturating_sub(next_ms) > OVERDUE_MS)
        };
        let text = match (record.failure(), record.owed_ms()) {
            (Some(_), _) if drills::has_judged_last_run(facts, name) => return None,
            (Some(why), None) => format!("the last run of schedule {name} failed: {why}"),
            (Some(why), Some(_)) => {
                format!(
                    "the last run of schedule {name} failed: {why} (it is retried once the cause is gone)"
                )
            }
            (None, None) if is_overdue() != Some(true) => return None,
            (None, _) => {
                format!("schedule {name} has missed a run, and will catch up as soon as it can")
            }
        };
        let next = format!("domain-ctl describe schedule {name}");
        Some(Finding::new(VerdictLevel::Warning, text, next))
    })
}

/// The space that a schedule's snapshots take, if it is measured.
pub fn space_bytes(facts: &Facts, name: &str) -> Option<u64> {
    let catalog = &facts.whole_catalog;
    budget::space_bytes(catalog, &reports(catalog, &facts.observations), name, 0)
}

/// One schedule.
pub fn schedule(
    catalog: &Catalog,
    name: &str,
    record: &ScheduleRecord,
    now_ms: u64,
) -> api::Schedule {
    let calendar = Calendar::new(&record.plan.pace, &record.plan.time_zone).ok();
    let time = |at_ms| api::LocalTime {
        at_ms,
        local: calendar
            .as_ref()
            .map(|it| it.show(at_ms))
            .unwrap_or_default(),
    };
    // If the leader is late, that is a time in the past.
    let next = calendar.as_ref().filter(|_| !record.is_suspended);
    let next = next.and_then(|it| it.next_after(record.settled_ms.unwrap_or(now_ms)));
    let found = match record.plan.drill() {
        Some(target) => subjects::find_for_drill(catalog, &record.plan.subjects, target),
        None => subjects::find(catalog, &record.plan.subjects),
    };
    let found = found.unwrap_or_default();
    let matched = found
        .volumes
        .iter()
        .filter_map(|id| catalog.volumes.get(id));
    let mut matched: Vec<String> = matched.map(|it| it.name.clone()).collect();
    matched.sort();
    let snapshots = catalog.snapshots_by(name).filter(|(_, it)| it.is_ready());
    api::Schedule {
        name: name.to_owned(),
        plan: plan(catalog, record),
        created_ms: record.created_ms,
        suspended: record.is_suspended,
        matched,
        next: next.map(time),
        snapshots: (snapshots.count() + catalog.points_held_by(name).len()) as u64,
        space_bytes: None,
        succeeded: record.succeeded,
        failed: record.failed,
        missed: record.missed,
        runs: (record
            .runs
            .iter()
            .map(|it| run(record, it, time(it.due_ms))))
        .collect(),
    }
}

/// A schedule's settings.
pub fn plan(catalog: &Catalog, record: &ScheduleRecord) -> api::SchedulePlan {
    let plan = &record.plan;
    let (every_seconds, cron) = match &plan.pace {
        Pace::Every { seconds } => (Some(u64::from(*seconds)), None),
        Pace::Cron(expression) => (None, Some(expression.clone())),
    };
    let (volumes, selector) = match &plan.subjects {
        Subjects::Named(names) => (names.iter().cloned().collect(), None),
        Subjects::Selected(selector) => (
            Vec::new(),
            Some(selector.clone()).filter(|it| !it.is_empty()),
        ),
    };
    let Keep {
        last,
        hourly,
        daily,
        weekly,
        monthly,
    } = plan.keep();
    api::SchedulePlan {
        action: match plan.action {
            ScheduleAction::Snapshot(_) => api::ScheduleAction::Snapshot,
            ScheduleAction::Backup { .. } => api::ScheduleAction::Backup,
            ScheduleAction::Drill(_) => api::ScheduleAction::Drill,
        },
        drill: plan.drill().map(|it| drills::shown(catalog, it)),
        repository: plan.repository().map(str::to_owned),
        every_seconds,
        cron,
        time_zone: plan.time_zone.clone(),
        volumes,
        selector,
        keep: api::Keep {
            last,
            hourly,
            daily,
            weekly,
            monthly,
        },
        space_bytes_max: record.space_bytes_max,
        bytes_per_second_max: record.bytes_per_second_max,
    }
}

fn run(schedule: &ScheduleRecord, run: &Run, due: api::LocalTime) -> api::ScheduleRun {
    let (state, count, reason) = match &run.state {
        RunState::Running => (api::RunState::Running, 1, run.note.as_str()),
        RunState::Succeeded => (api::RunState::Succeeded, 1, run.note.as_str()),
        RunState::Failed { why } => (api::RunState::Failed, 1, why.as_str()),
        RunState::Missed { count } => (
            api::RunState::Missed,
            *count,
            "kvdb had no leader in time, or the previous run had not ended",
        ),
    };
    api::ScheduleRun {
        due,
        state,
        count,
        snapshot: Some(run.name.clone())
            .filter(|it| !it.is_empty() && schedule.plan.drill().is_none()),
        reason: reason.to_owned(),
    }
}
