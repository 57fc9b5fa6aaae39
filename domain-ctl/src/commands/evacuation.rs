//! `evacuate node`: asks the cluster for the next steps until the node holds no replica.

use crate::arguments::Evacuate;
use crate::client::Client;
use crate::failure::Failure;
use crate::{output, table, timestamp};
use isthmus_api::{ApiError, EvacuateNode, Evacuation, MoveState, ReplicaMove, endpoints, size};
use std::time::{Duration, Instant};

const POLL_PERIOD: Duration = Duration::from_millis(200);
/// How long a blocked move or a silent cluster is waited for: longer than an election, or the restart of a node.
const TROUBLE_MAX: Duration = Duration::from_secs(20);
/// Where no terminal shows the progress, a line says it this often.
const REPORT_PERIOD: Duration = Duration::from_secs(10);

/// `evacuate node NAME`.
pub fn run(client: &Client, what: &Evacuate) -> Result<(), Failure> {
    let Evacuate::Node {
        name,
        dry_run,
        timeout,
        reason,
    } = what;
    let ask = |dry_run| {
        let reason = reason.clone();
        client.call(&endpoints::evacuate_node(
            name,
            &EvacuateNode { dry_run, reason },
        ))
    };
    let plan: Evacuation = ask(true)?;
    if *dry_run {
        output::print(&plan, table_of)?;
    }
    if let Some(blocked) = plan.moves.iter().find(|it| is_blocked(it)) {
        let error = format!("node {name} can't be evacuated, and nothing was changed");
        return Err(held_up(error, &plan, blocked));
    }
    if *dry_run {
        return Ok(());
    }
    if !plan.moves.is_empty() {
        let bytes = size::format(plan.moves.iter().map(|it| it.bytes).sum());
        let count = replicas(plan.moves.len());
        output::tell(&format!("Moving {count} ({bytes}) off {name}\n"));
    }
    let moved = follow(plan, || ask(false), *timeout);
    output::show_progress("");
    output::print(&moved?, |_| {
        format!(
            "Node {name} holds no replicas. To retire it, stop it and run: domain-ctl remove node {name}\n"
        )
    })
}

/// Takes steps until none is left. Gives the moves that were done.
fn follow(
    mut last: Evacuation,
    step: impl Fn() -> Result<Evacuation, Failure>,
    timeout: Duration,
) -> Result<Evacuation, Failure> {
    let mut progress = Progress::new(&last);
    let (mut changed_at, mut well_at) = (Instant::now(), Instant::now());
    loop {
        let asked_at = Instant::now();
        match step() {
            Ok(now) if now.moves.is_empty() => {
                let moves = progress.done;
                return Ok(Evacuation { moves, ..now });
            }
            Ok(now) => {
                progress.note(&now);
                // A change of targets is no progress: two that fail would take turns for ever.
                let copied =
                    |it: &Evacuation| it.moves.iter().map(|it| it.copied_bytes).sum::<u64>();
                if now.moves.len() != last.moves.len() || copied(&now) > copied(&last) {
                    changed_at = Instant::now();
                }
                last = now;
                let blocked = last.moves.iter().find(|it| is_blocked(it));
                if blocked.is_none() {
                    well_at = Instant::now();
                }
                let is_stalled = changed_at.elapsed() >= timeout;
                if is_stalled || well_at.elapsed() >= TROUBLE_MAX {
                    let stuck = last.moves.iter().find(|it| it.state != MoveState::Waiting);
                    let stuck = blocked.or(stuck).unwrap_or(&last.moves[0]);
                    return Err(held_up(unfinished(&last), &last, stuck));
                }
            }
            Err(failure) if well_at.elapsed() >= TROUBLE_MAX.min(timeout) => {
                return Err(Failure::Plain(format!("{failure}\n{}", unfinished(&last))));
            }
            Err(_) => {}
        }
        // A large cluster takes longer to answer, and is asked less often.
        std::thread::sleep(POLL_PERIOD.max(asked_at.elapsed()));
    }
}

struct Progress {
    begun: Instant,
    reported: Instant,
    /// What an earlier run had copied already.
    copied_before: u64,
    done: Vec<ReplicaMove>,
}

impl Progress {
    fn new(plan: &Evacuation) -> Progress {
        Progress {
            begun: Instant::now(),
            reported: Instant::now(),
            copied_before: plan.moves.iter().map(|it| it.copied_bytes).sum(),
            done: Vec::new(),
        }
    }

    fn note(&mut self, now: &Evacuation) {
        let (done, left): (Vec<_>, Vec<_>) =
            now.moves.iter().partition(|it| it.state == MoveState::Done);
        for one in done {
            output::show_progress("");
            let to = one.to.as_deref().unwrap_or_default();
            output::tell(&format!("Moved {} to {to}\n", one.volume));
            self.done.push(one.clone());
        }
        let all = || self.done.iter().chain(left.iter().copied());
        let total: u64 = all().map(|it| it.bytes).sum();
        let copied: u64 = all().map(|it| it.copied_bytes).sum();
        let mut line = format!(
            "{} of {} moved, {} of {}",
            self.done.len(),
            replicas(all().count()),
            size::format(copied),
            size::format(total)
        );
        let ms = u64::try_from(self.begun.elapsed().as_millis()).unwrap_or(u64::MAX);
        let rate = copied
            .saturating_sub(self.copied_before)
            .saturating_mul(1000)
            / ms.max(1);
        if let Some(blocked) = left.iter().find(|it| is_blocked(it)) {
            line.push_str(&format!("; {} is blocked", blocked.volume));
        } else if let Some(seconds) = total.saturating_sub(copied).checked_div(rate) {
            let time = timestamp::age(seconds.saturating_mul(1000), 0);
            line.push_str(&format!(", {}/s, {time} left", size::format(rate)));
        }
        output::show_progress(&line);
        if !output::is_terminal() && self.reported.elapsed() >= REPORT_PERIOD {
            self.reported = Instant::now();
            output::tell(&(line + "\n"));
        }
    }
}

fn is_blocked(one: &ReplicaMove) -> bool {
    one.state == MoveState::Blocked
}

fn unfinished(last: &Evacuation) -> String {
    let left = last.moves.iter().filter(|it| it.state != MoveState::Done);
    let (node, left) = (&last.node, replicas(left.count()));
    format!(
        "node {node} still holds {left}, and no copy was given up (repeat the command to continue)"
    )
}

fn held_up(error: String, all: &Evacuation, first: &ReplicaMove) -> Failure {
    let reason = match first.reason.as_str() {
        "" => "it makes no progress",
        reason => reason,
    };
    let others = match all.moves.iter().filter(|it| is_blocked(it)).count() {
        0 | 1 => String::new(),
        count => format!(" ({count} volumes are blocked in all)"),
    };
    let next = match first.next.as_str() {
        "" => format!("domain-ctl explain volume {}", first.volume),
        next => next.to_owned(),
    };
    let because = format!("volume {}: {reason}{others}", first.volume);
    Failure::Refused(ApiError::new(error).because(because).next(next))
}

fn table_of(plan: &Evacuation) -> String {
    if plan.moves.is_empty() {
        return format!("Node {} holds no replicas\n", plan.node);
    }
    let rows = plan.moves.iter().map(|one| {
        let state = match one.reason.as_str() {
            "" => format!("{:?}", one.state),
            reason => format!("{:?}: {reason}", one.state),
        };
        let to = one.to.clone().unwrap_or_else(|| "-".to_owned());
        vec![
            one.volume.clone(),
            size::format(one.bytes),
            plan.node.clone(),
            to,
            state,
        ]
    });
    table::render(
        &["VOLUME", "DATA", "FROM", "TO", "STATE"],
        &Vec::from_iter(rows),
    )
}

fn replicas(count: usize) -> String {
    format!("{count} replica{}", if count == 1 { "" } else { "s" })
}
