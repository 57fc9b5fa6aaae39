//! Schedules of snapshots: making them, and showing what is due, ran, failed or was missed.

use crate::arguments::{self, Deletion, NamedSchedule, Wanted};
use crate::client::Client;
use crate::commands::listing::Kind;
use crate::commands::{several, some_of};
use crate::failure::Failure;
use crate::{output, table, timestamp};
use isthmus_api::schedules::{
    CreateSchedule, Keep, LocalTime, ObservedSchedule, ReplaceSchedule, RunState, Schedule,
    ScheduleAction, ScheduleList, SchedulePlan, ScheduleRun, SwitchSchedule,
};
use isthmus_api::{ApiError, CopyKind, DrillTarget, ReasonQuery, endpoints, size};
use isthmus_notation::duration::interval;

/// Volumes that a line of the table names.
const NAMED_MAX: usize = 3;

const SCHEDULES: Kind<Schedule> = Kind {
    headers: &[
        "NAME",
        "WHEN",
        "TIME-ZONE",
        "VOLUMES",
        "NEXT",
        "LAST",
        "RAN",
        "FAILED",
        "MISSED",
        "KEPT",
    ],
    name: |schedule| &schedule.name,
    row: |schedule, _| {
        let plan = &schedule.plan;
        let volumes = match &plan.selector {
            Some(selector) => format!("{selector} ({})", schedule.matched.len()),
            None if plan.volumes.is_empty() => format!("all ({})", schedule.matched.len()),
            None if plan.volumes.len() > NAMED_MAX => format!("{} volumes", plan.volumes.len()),
            None => plan.volumes.join(","),
        };
        let last = schedule.runs.last();
        vec![
            schedule.name.clone(),
            when(plan),
            plan.time_zone.clone(),
            volumes,
            next(schedule),
            last.map_or_else(|| "-".to_owned(), state),
            schedule.succeeded.to_string(),
            schedule.failed.to_string(),
            schedule.missed.to_string(),
            match (&plan.drill, &plan.repository) {
                (Some(copy), _) => format!("none: drills {copy}"),
                (None, Some(repository)) => format!("in {repository}"),
                (None, None) => schedule.snapshots.to_string(),
            },
        ]
    },
    wide: &[
        ("KEEPS", |it, _| keep(&it.plan)),
        ("VOLUME-NAMES", |it, _| some_of(&it.matched)),
    ],
    labels: None,
    missing: |name| {
        let error = ApiError::new(format!("schedule {name} not found"));
        Failure::Refused(error.next("`domain-ctl get schedules` lists them"))
    },
};

/// `get schedules [NAME…]`.
pub fn get(client: &Client, wanted: &Wanted) -> Result<(), Failure> {
    let names = &wanted.selection.names;
    if wanted.watch {
        let parts = |list: ScheduleList| (list.items, list.observed.at_ms);
        return SCHEDULES.follow(client, &endpoints::list_schedules(), names, parts);
    }
    let mut list = client.call(&endpoints::list_schedules())?;
    SCHEDULES.select(&mut list.items, names)?;
    output::print(&list, |list| {
        let mut text = SCHEDULES.table(&list.items, list.observed.at_ms);
        for schedule in &list.items {
            if let Some(run) = schedule.runs.last().filter(|it| !it.reason.is_empty()) {
                let (name, due) = (&schedule.name, time(&run.due));
                text.push_str(&format!("{name} at {due}: {}\n", run.reason));
            }
        }
        text
    })
}

/// `describe schedule NAME`.
pub fn describe(client: &Client, name: &str) -> Result<(), Failure> {
    let shown = client.call(&endpoints::get_schedule(name))?;
    output::print(&shown, |shown| description(&shown.schedule))
}

/// `create schedule NAME …`.
pub fn create(client: &Client, wanted: arguments::CreateSchedule) -> Result<(), Failure> {
    let (name, reason) = (wanted.name, wanted.reason);
    let drills = [
        (CopyKind::Site, wanted.drill_site),
        (CopyKind::FarCopy, wanted.drill_protection),
        (CopyKind::Backup, wanted.drill_repository),
    ];
    let drill =
        (drills.into_iter()).find_map(|(kind, name)| Some(DrillTarget { kind, name: name? }));
    let plan = SchedulePlan {
        action: match (&drill, &wanted.repository) {
            (Some(_), _) => ScheduleAction::Drill,
            (None, Some(_)) => ScheduleAction::Backup,
            (None, None) => ScheduleAction::Snapshot,
        },
        drill,
        repository: wanted.repository,
        every_seconds: wanted.every,
        cron: wanted.cron,
        time_zone: wanted.time_zone,
        volumes: wanted.volumes,
        selector: (!wanted.selector.is_empty()).then(|| wanted.selector.join(",")),
        keep: Keep {
            last: wanted.keep.unwrap_or(0),
            hourly: wanted.keep_hourly.unwrap_or(0),
            daily: wanted.keep_daily.unwrap_or(0),
            weekly: wanted.keep_weekly.unwrap_or(0),
            monthly: wanted.keep_monthly.unwrap_or(0),
        },
        space_bytes_max: wanted.max_space,
        bytes_per_second_max: wanted.limit,
    };
    let (request, verb) = if wanted.replace {
        let body = ReplaceSchedule { plan, reason };
        (endpoints::replace_schedule(&name, &body), "set")
    } else {
        let body = CreateSchedule { name, plan, reason };
        (endpoints::create_schedule(&body), "created")
    };
    print_saved(&client.call(&request)?, verb)
}

/// `set schedule NAME …`.
pub fn change(client: &Client, wanted: arguments::SetSchedule) -> Result<(), Failure> {
    let ObservedSchedule { schedule, observed } =
        client.call(&endpoints::get_schedule(&wanted.name))?;
    if !observed.confirmed {
        let error = ApiError::new(format!("schedule {} was not changed", wanted.name))
            .because("its present settings can't be confirmed");
        return Err(Failure::Refused(
            error.next("try again once kvdb has its majority"),
        ));
    }
    let mut plan = schedule.plan;
    if wanted.every.is_some() || wanted.cron.is_some() {
        (plan.every_seconds, plan.cron) = (wanted.every, wanted.cron);
    }
    if !wanted.volumes.is_empty() || !wanted.selector.is_empty() {
        plan.volumes = wanted.volumes;
        plan.selector = (!wanted.selector.is_empty()).then(|| wanted.selector.join(","));
    }
    plan.time_zone = wanted.time_zone.unwrap_or(plan.time_zone);
    plan.keep = Keep {
        last: wanted.keep.unwrap_or(plan.keep.last),
        hourly: wanted.keep_hourly.unwrap_or(plan.keep.hourly),
        daily: wanted.keep_daily.unwrap_or(plan.keep.daily),
        weekly: wanted.keep_weekly.unwrap_or(plan.keep.weekly),
        monthly: wanted.keep_monthly.unwrap_or(plan.keep.monthly),
    };
    if plan.keep == Keep::default() && plan.drill.is_none() {
        return Err(Failure::Usage(
            "that would remove the schedule's last keep rule: add another, such as --keep 24"
                .to_owned(),
        ));
    }
    plan.space_bytes_max = wanted
        .max_space
        .or(plan.space_bytes_max)
        .filter(|it| *it > 0);
    plan.bytes_per_second_max = wanted.limit.or(plan.bytes_per_second_max);
    let reason = wanted.reason;
    let request = endpoints::replace_schedule(&wanted.name, &ReplaceSchedule { plan, reason });
    print_saved(&client.call(&request)?, "changed")
}

fn print_saved(shown: &ObservedSchedule, verb: &str) -> Result<(), Failure> {
    let plan = &shown.schedule.plan;
    let work = match &plan.drill {
        Some(copy) => format!("drills {copy}"),
        None => format!("keeps {}", keep(plan)),
    };
    output::print(shown, |ObservedSchedule { schedule, .. }| {
        format!(
            "Schedule {} {verb} successfully\nNext run: {}; {work}\n",
            schedule.name,
            next_in_zone(schedule),
        )
    })?;
    if shown.schedule.matched.is_empty() && plan.drill.is_some() {
        output::complain(
            "note: no matching volume has such a copy yet; the schedule's runs fail until one has",
        );
    } else if shown.schedule.matched.is_empty() {
        output::complain(
            "note: no volume has these labels; the schedule's runs fail until a volume has them (`domain-ctl label volume`)",
        );
    }
    Ok(())
}

/// `delete schedule NAME…`.
pub fn delete(client: &Client, wanted: &Deletion) -> Result<(), Failure> {
    let why = ReasonQuery::new(&wanted.reason);
    several::delete("schedules", &wanted.which, |name| {
        let gone = client.call(&endpoints::delete_schedule(name, &why))?;
        output::print(&gone, |gone| {
            format!(
                "Schedule {} deleted successfully; the snapshots or backups that it made are kept\n",
                gone.name
            )
        })
    })
}

/// `suspend schedule NAME` and `resume schedule NAME`.
pub fn switch(client: &Client, wanted: &NamedSchedule, suspends: bool) -> Result<(), Failure> {
    let (name, reason) = (&wanted.name, wanted.reason.clone());
    let body = SwitchSchedule { reason };
    let (request, done) = match suspends {
        true => (endpoints::suspend_schedule(name, &body), "suspended"),
        false => (endpoints::resume_schedule(name, &body), "resumed"),
    };
    let shown = client.call(&request)?;
    output::print(&shown, |_| format!("Schedule {name} {done} successfully\n"))
}

fn description(schedule: &Schedule) -> String {
    let plan = &schedule.plan;
    let matched = match schedule.matched.is_empty() {
        true => "none".to_owned(),
        false => schedule.matched.join(", "),
    };
    let volumes = match &plan.selector {
        Some(selector) => format!("{selector} (now: {matched})"),
        None if plan.volumes.is_empty() => format!("all (now: {matched})"),
        None if plan.volumes == schedule.matched => matched,
        None => format!("{} (existing: {matched})", plan.volumes.join(", ")),
    };
    let runs = format!(
        "{} succeeded, {} failed, {} missed",
        schedule.succeeded, schedule.failed, schedule.missed
    );
    let lines = [
        ("Name", schedule.name.clone()),
        ("When", when(plan)),
        ("Time zone", plan.time_zone.clone()),
        ("Volumes", volumes),
        ("Keeps", keep(plan)),
        match (&plan.drill, &plan.repository) {
            (Some(copy), _) => ("Drills", copy.to_string()),
            (None, Some(repository)) => ("Repository", repository.clone()),
            (None, None) => ("Snapshots", schedule.snapshots.to_string()),
        },
        (
            "Space",
            schedule
                .space_bytes
                .map_or_else(|| "-".to_owned(), size::format),
        ),
        ("Next run", next_in_zone(schedule)),
        ("Runs", runs),
    ];
    let lines = lines.map(|(label, value)| format!("{:<11} {value}\n", format!("{label}:")));
    let rows = schedule.runs.iter().map(|run| {
        let snapshot = run.snapshot.clone().unwrap_or_else(|| "-".to_owned());
        vec![time(&run.due), state(run), snapshot, run.reason.clone()]
    });
    match Vec::from_iter(rows) {
        rows if rows.is_empty() => lines.concat(),
        rows => {
            lines.concat() + "\n" + &table::render(&["DUE", "STATE", "SNAPSHOT", "REASON"], &rows)
        }
    }
}

fn when(plan: &SchedulePlan) -> String {
    match plan.every_seconds {
        Some(seconds) => format!("every {}", interval(seconds)),
        None => plan.cron.clone().unwrap_or_default(),
    }
}

fn keep(plan: &SchedulePlan) -> String {
    if plan.drill.is_some() {
        return "-".to_owned();
    }
    let keep = plan.keep;
    let rules = [
        (keep.last, "newest"),
        (keep.hourly, "hourly"),
        (keep.daily, "daily"),
        (keep.weekly, "weekly"),
        (keep.monthly, "monthly"),
    ];
    let rules = rules.iter().filter(|(count, _)| *count > 0);
    let rate = plan.bytes_per_second_max.map(|rate| match rate {
        0 => "at full speed".to_owned(),
        rate => format!("at up to {}/s", size::format(rate)),
    });
    let budget = (plan.space_bytes_max).map(|bytes| format!("within {}", size::format(bytes)));
    Vec::from_iter(
        rules
            .map(|(count, kind)| format!("{count} {kind}"))
            .chain(budget)
            .chain(rate),
    )
    .join(", ")
}

fn next(schedule: &Schedule) -> String {
    match &schedule.next {
        Some(next) => time(next),
        None if schedule.suspended => "suspended".to_owned(),
        None => "unknown".to_owned(),
    }
}

/// `2027-01-31 01:30:00 UTC (02:30 in Europe/Berlin)`.
fn next_in_zone(schedule: &Schedule) -> String {
    let zone = &schedule.plan.time_zone;
    let local = schedule
        .next
        .as_ref()
        .and_then(|it| it.local.split_once('T'));
    match local.filter(|_| zone != "UTC") {
        Some((_, clock)) => format!("{} ({clock:.5} in {zone})", next(schedule)),
        None => next(schedule),
    }
}

fn state(run: &ScheduleRun) -> String {
    match run.state {
        RunState::Missed if run.count > 1 => format!("Missed ({})", run.count),
        state => format!("{state:?}"),
    }
}

fn time(time: &LocalTime) -> String {
    timestamp::to_the_second(time.at_ms)
}
