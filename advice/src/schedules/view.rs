//! A schedule's record, as the API shows it.

use isthmus_api::schedules as api;
use isthmus_catalog::{
    Catalog, Keep, Pace, Run, RunState, ScheduleAction, SchedulePlan, ScheduleRecord, Subjects,
};
use isthmus_control::schedules::{Calendar, subjects};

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
    let found = subjects::find(catalog, &record.plan.subjects).unwrap_or_default();
    let matched = found
        .volumes
        .iter()
        .filter_map(|id| catalog.volumes.get(id));
    let mut matched: Vec<String> = matched.map(|it| it.name.clone()).collect();
    matched.sort();
    let snapshots = catalog.snapshots_by(name).filter(|(_, it)| it.is_ready());
    api::Schedule {
        name: name.to_owned(),
        plan: plan(&record.plan),
        created_ms: record.created_ms,
        suspended: record.is_suspended,
        matched,
        next: next.map(time),
        snapshots: snapshots.count() as u64,
        succeeded: record.succeeded,
        failed: record.failed,
        missed: record.missed,
        runs: (record.runs.iter().map(|it| run(it, time(it.due_ms)))).collect(),
    }
}

fn plan(plan: &SchedulePlan) -> api::SchedulePlan {
    let (every_seconds, cron) = match &plan.pace {
        Pace::Every { seconds } => (Some(u64::from(*seconds)), None),
        Pace::Cron(expression) => (None, Some(expression.clone())),
    };
    let (volumes, selector) = match &plan.subjects {
        Subjects::Named(names) => (names.iter().cloned().collect(), None),
        Subjects::Selected(selector) => (Vec::new(), Some(selector.clone())),
    };
    let ScheduleAction::Snapshot(Keep {
        last,
        hourly,
        daily,
        weekly,
        monthly,
    }) = plan.action;
    api::SchedulePlan {
        action: api::ScheduleAction::Snapshot,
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
    }
}

fn run(run: &Run, due: api::LocalTime) -> api::ScheduleRun {
    let (state, count, reason) = match &run.state {
        RunState::Running => (api::RunState::Running, 1, run.note.as_str()),
        RunState::Succeeded => (api::RunState::Succeeded, 1, run.note.as_str()),
        RunState::Failed { why } => (api::RunState::Failed, 1, why.as_str()),
        RunState::Missed { count } => (
            api::RunState::Missed,
            *count,
            "kvdb had no leader in time, or the run before had not ended",
        ),
    };
    api::ScheduleRun {
        due,
        state,
        count,
        snapshot: Some(run.name.clone()).filter(|it| !it.is_empty()),
        reason: reason.to_owned(),
    }
}
