//! A protection in words: its row in the table, and its description.

use crate::commands::{listing, peers};
use crate::{table, timestamp};
use isthmus_api::{
    FarTransfer, FinishedTransfer, Protection, ProtectionPlan, ProtectionRole, size,
};

/// Its cells in `get protections`.
pub fn row(protection: &Protection, now_ms: u64) -> Vec<String> {
    vec![
        protection.name.clone(),
        role(protection.role).to_owned(),
        peer(protection),
        protection.volumes.len().to_string(),
        when(&protection.plan),
        state(protection, now_ms),
    ]
}

/// Each problem with its remedy, worst first.
pub fn problems(protection: &Protection) -> impl Iterator<Item = String> {
    protection.problems.iter().map(|it| match it.next.as_str() {
        "" => it.reason.clone(),
        next => format!("{}; {next}", it.reason),
    })
}

/// The text of `describe protection`.
pub fn description(protection: &Protection, now_ms: u64) -> String {
    let Protection { plan, points, .. } = protection;
    let last_transfer = protection
        .last_transfer
        .map(|it| format!("{}; {} in all", finished(it), size::format(it.total_bytes)));
    let rules = [
        (plan.keep_hourly, "hourly"),
        (plan.keep_daily, "daily"),
        (plan.keep_weekly, "weekly"),
        (plan.keep_monthly, "monthly"),
    ];
    let rules = String::from_iter(
        rules
            .into_iter()
            .filter_map(|(count, name)| Some(format!(" + {} {name}", count?))),
    );
    let keeps = (plan.keep.zip(plan.keep_remote)).map(|(source, receiver)| {
        format!("{source} at the source, {receiver}{rules} at the receiver")
    });
    let lines = [
        ("Name", Some(protection.name.clone())),
        ("Role", Some(role(protection.role).to_owned())),
        (
            "Takes clients",
            Some(if protection.serves { "yes" } else { "no" }.to_owned()),
        ),
        ("Peer", Some(peer(protection))),
        (
            "Peer's role",
            Some(protection.peer_role.map_or("unknown", role).to_owned()),
        ),
        ("Selector", plan.selector.clone()),
        ("Volumes", Some(protection.volumes.join(", "))),
        ("Former volumes", Some(protection.former_volumes.join(", "))),
        ("When", Some(when(plan))),
        ("Time zone", plan.cron.as_ref().and(plan.time_zone.clone())),
        ("Keeps", keeps),
        (
            "RPO target",
            plan.rpo_target_seconds
                .map(isthmus_notation::duration::interval),
        ),
        ("State", Some(state(protection, now_ms))),
        (
            "Job",
            protection.transfer.as_ref().and_then(|it| it.job.clone()),
        ),
        ("Last transfer", last_transfer),
        (
            "Limit now",
            protection.bytes_per_second_max.map(peers::rate),
        ),
        ("Kept snapshot", protection.kept_snapshot.clone()),
    ];
    let lines = lines.map(|(label, value)| (label, value.unwrap_or_default()));
    let text = listing::fields(
        lines
            .into_iter()
            .chain(problems(protection).map(|it| ("Problem", it)))
            .chain(protection.notes.iter().map(|it| ("Note", it.clone()))),
    );
    if points.is_empty() {
        return text;
    }
    let rows = points.iter().map(|it| {
        vec![
            it.number.to_string(),
            timestamp::to_the_second(it.at_ms),
            it.received_ms
                .map_or("-".to_owned(), timestamp::to_the_second),
            it.volumes.to_string(),
            it.flaw.as_ref().map_or(it.snapshot.clone(), |flaw| {
                format!("{} ({flaw})", it.snapshot)
            }),
        ]
    });
    let headers = ["POINT", "CUT", "RECEIVED", "VOLUMES", "SNAPSHOT"];
    text + "\n" + &table::render(&headers, &Vec::from_iter(rows))
}

/// `41 MiB in 0.4 s`.
pub fn finished(transfer: FinishedTransfer) -> String {
    let seconds = transfer.took_ms as f64 / 1000.0;
    format!("{} in {seconds:.1} s", size::format(transfer.bytes))
}

/// `3 s old`.
pub fn age(ms: Option<u64>) -> String {
    ms.map_or("age unknown".to_owned(), |ms| span(ms) + " old")
}

/// `point 14:59:57 (3 s old), behind 41 MiB, 80 of 100 MiB/s, next in 2 s`.
fn state(protection: &Protection, now_ms: u64) -> String {
    let mut parts = vec![match (protection.far_point, protection.role) {
        (Some(point), _) => {
            // `--watch` compares the rows at time 0, when nothing has an age.
            let age = age(protection.rpo_ms.map(|it| it.min(now_ms)));
            format!("point {} ({age})", timestamp::lately(now_ms, point.at_ms))
        }
        (None, ProtectionRole::Receiver) => "no point yet".to_owned(),
        (None, _) => "point unknown".to_owned(),
    }];
    parts.extend(
        (protection.transfer.as_ref()).map(|it| transfer(it, protection.bytes_per_second_max)),
    );
    parts.extend(
        (protection.needed_bytes_per_second).map(|it| format!("needs {}", peers::rate(it))),
    );
    parts.extend(
        protection
            .next_ms
            .map(|ms| match ms.saturating_sub(now_ms) {
                0 => "next is due".to_owned(),
                left_ms => format!("next in {}", span(left_ms.saturating_add(999))),
            }),
    );
    parts.extend((protection.relocation_requested).then(|| "relocation requested".to_owned()));
    parts.extend(protection.suspended.then(|| "suspended".to_owned()));
    parts.join(", ")
}

fn transfer(transfer: &FarTransfer, limit: Option<u64>) -> String {
    let behind = transfer
        .behind_bytes
        .map_or("unknown".to_owned(), size::format);
    let rate = match (
        transfer.bytes_per_second.map(size::format),
        limit.map(size::format),
    ) {
        (Some(rate), Some(limit)) => {
            let unit = limit.trim_start_matches(|it| it != ' ');
            format!("{} of {limit}/s", rate.trim_end_matches(unit))
        }
        (Some(rate), None) => rate + "/s",
        (None, _) => "rate unknown".to_owned(),
    };
    format!("behind {behind}, {rate}")
}

fn span(ms: u64) -> String {
    let mut text = timestamp::age(ms, 0).replace('m', "min");
    text.insert(text.trim_end_matches(char::is_alphabetic).len(), ' ');
    text
}

/// The role as one word.
pub fn role(role: ProtectionRole) -> &'static str {
    match role {
        ProtectionRole::Source => "source",
        ProtectionRole::Relocating => "relocating",
        ProtectionRole::HandedOver => "handed-over",
        ProtectionRole::Receiver => "receiver",
        ProtectionRole::FailingOver => "failing-over",
        ProtectionRole::Superseded => "superseded",
    }
}

fn peer(protection: &Protection) -> String {
    protection.peer.as_deref().unwrap_or("(removed)").to_owned()
}

fn when(plan: &ProtectionPlan) -> String {
    match plan.every_seconds {
        Some(seconds) => format!("every {}", isthmus_notation::duration::interval(seconds)),
        None => plan.cron.clone().unwrap_or_default(),
    }
}
