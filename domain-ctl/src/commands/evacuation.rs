//! `evacuate node`: begins or joins the node's job, and follows it. Below level 3, it asks for the next steps until the node is empty.

use super::jobs::{self, replicas};
use super::waiting::{self, Look};
use crate::arguments::{Evacuate, EvacuateFlags};
use crate::client::Client;
use crate::failure::Failure;
use crate::{output, table};
use isthmus_api::{
    ApiError, EvacuateNode, Evacuation, JobState, MoveState, ReplicaMove, endpoints, size,
};
use std::time::{Duration, Instant};

/// How long a blocked move or a silent cluster is waited for: longer than an election, or the restart of a node.
const TROUBLE_MAX: Duration = Duration::from_secs(20);

/// `evacuate node|machine NAME`.
pub fn run(client: &Client, what: &Evacuate) -> Result<(), Failure> {
    match what {
        Evacuate::Node { name, flags } => node(client, name, flags),
        Evacuate::Machine { name, flags } => machine(client, name, flags),
    }
}

/// Begins the jobs of all nodes before it follows any, so that they go on without this command.
fn machine(client: &Client, name: &str, flags: &EvacuateFlags) -> Result<(), Failure> {
    let mut nodes = client.call(&endpoints::list_nodes())?.items;
    nodes.retain(|it| it.machine() == name);
    if nodes.is_empty() {
        let error = ApiError::new(format!("machine {name} not found"));
        return Err(Failure::Refused(error.next("domain-ctl get nodes")));
    }
    let ask = |node: &str, dry_run, after_job| {
        let body = EvacuateNode {
            dry_run,
            whole_machine: nodes.len() > 1,
            reason: flags.reason.clone(),
            after_job,
        };
        client.call(&endpoints::evacuate_node(node, &body))
    };
    let check = |plans: &[Evacuation], trouble: &str| match plans
        .iter()
        .find_map(|plan| Some((plan, plan.moves.iter().find(|it| is_blocked(it))?)))
    {
        Some((plan, blocked)) => Err(held_up(format!("machine {name} {trouble}"), plan, blocked)),
        None => Ok(()),
    };
    let plan_all = || {
        nodes
            .iter()
            .map(|it| ask(&it.name, true, None))
            .collect::<Result<Vec<_>, _>>()
    };
    let mut plans = plan_all()?;
    if flags.dry_run {
        output::print(&plans, |plans| plans.iter().map(table_of).collect())?;
        return check(&plans, "can't be evacuated");
    }
    check(&plans, "can't be evacuated, and nothing was changed")?;
    // Fails before the first step if the cluster has no jobs.
    client.call(&endpoints::list_jobs())?;
    for plan in plans.iter_mut().filter(|it| !it.moves.is_empty()) {
        output::tell(&format!(
            "Moving {} off {}\n",
            replicas(plan.moves.len()),
            plan.node
        ));
        *plan = ask(&plan.node, false, plan.cancelled_job.clone())?;
    }
    check(
        &plans,
        "can be evacuated only in part (see domain-ctl get jobs)",
    )?;
    if flags.no_wait {
        return output::print(&plans, |plans| {
            plans
                .iter()
                .filter_map(|it| Some(jobs::going_on(it.job.as_ref()?) + "\n"))
                .collect()
        });
    }
    for plan in plans.iter_mut().filter(|it| it.job.is_some()) {
        *plan = follow(client, plan.clone(), || Ok(plan.clone()), flags.timeout)?;
    }
    if let Some(left) = plan_all()?.iter().find(|it| !it.moves.is_empty()) {
        return Err(Failure::Refused(ApiError::new(unfinished(left))));
    }
    super::clients::warn_of_entry(client, plans.iter().map(|it| it.node.as_str()));
    output::print(&plans, |_| {
        format!(
            "Machine {name} holds no replicas. To retire it, stop it and run for each node: domain-ctl remove node NAME\n"
        )
    })
}

fn node(client: &Client, name: &str, flags: &EvacuateFlags) -> Result<(), Failure> {
    let EvacuateFlags {
        dry_run,
        no_wait,
        timeout,
        reason,
    } = flags;
    let ask = |dry_run, after_job| {
        let reason = reason.clone();
        let body = EvacuateNode {
            dry_run,
            whole_machine: false,
            reason,
            after_job,
        };
        client.call(&endpoints::evacuate_node(name, &body))
    };
    let plan = ask(true, None)?;
    if *dry_run {
        output::print(&plan, table_of)?;
    }
    if let Some(blocked) = plan.moves.iter().find(|it| is_blocked(it)) {
        let error = match plan.job {
            None => format!("node {name} can't be evacuated, and nothing was changed"),
            Some(_) => unfinished(&plan),
        };
        return Err(held_up(error, &plan, blocked));
    }
    if *dry_run {
        return Ok(());
    }
    let after_job = plan.cancelled_job.clone();
    let step = || ask(false, after_job.clone());
    let mut end = plan;
    if !end.moves.is_empty() {
        if *no_wait {
            // Fails before the first step if the cluster has no jobs.
            client.call(&endpoints::list_jobs())?;
        }
        let bytes = size::format(end.moves.iter().map(|it| it.bytes).sum());
        let count = replicas(end.moves.len());
        output::tell(&format!("Moving {count} ({bytes}) off {name}\n"));
        end = match no_wait {
            true => step()?,
            false => follow(client, end, step, *timeout)?,
        };
    }
    if let Some(blocked) = end.moves.iter().find(|it| is_blocked(it)) {
        return Err(held_up(unfinished(&end), &end, blocked));
    }
    super::clients::warn_of_entry(client, std::iter::once(name));
    output::print(&end, |end| match &end.job {
        Some(id) if !end.moves.iter().all(is_done) => jobs::going_on(id) + "\n",
        _ => format!(
            "Node {name} holds no replicas. To retire it, stop it and run: domain-ctl remove node {name}\n"
        ),
    })
}

/// Waits until no move is left. Gives the moves that were done.
fn follow(
    client: &Client,
    mut last: Evacuation,
    step: impl Fn() -> Result<Evacuation, Failure>,
    timeout: Duration,
) -> Result<Evacuation, Failure> {
    // The first request begins or joins the job, and names it.
    last.job = None;
    let (mut told, mut well_at) = (0, Instant::now());
    let end = waiting::follow("", timeout, || {
        let end = match refresh(client, &mut last, &step) {
            Err(failure) if well_at.elapsed() >= TROUBLE_MAX.min(timeout) => {
                let failure = Failure::Plain(format!("{failure}\n{}", unfinished(&last)));
                return Ok(Look::Over(Some(Err(failure))));
            }
            end => end?,
        };
        for one in last.moves.iter().filter(|it| is_done(it)).skip(told) {
            output::show_progress("");
            let to = one.to.as_deref().unwrap_or_default();
            output::tell(&format!("Moved {} to {to}\n", one.volume));
            told += 1;
        }
        if !last.moves.iter().any(is_blocked) {
            well_at = Instant::now();
        }
        Ok(match end.is_some() || well_at.elapsed() >= TROUBLE_MAX {
            true => Look::Over(end),
            false => Look::At(jobs::standing_of_moves(&last.moves)),
        })
    })?;
    if let Some(end) = end.flatten() {
        return end.map(|()| last);
    }
    let left = || last.moves.iter().filter(|it| !is_done(it));
    let stuck = (left().find(|it| is_blocked(it)))
        .or(left().find(|it| it.state != MoveState::Waiting))
        .or(left().next());
    Err(match stuck {
        Some(stuck) => held_up(unfinished(&last), &last, stuck),
        None => Failure::Refused(ApiError::new(unfinished(&last))),
    })
}

/// Updates `last` to the finished moves, then the remaining ones. Gives the outcome once there is one.
fn refresh(
    client: &Client,
    last: &mut Evacuation,
    step: impl Fn() -> Result<Evacuation, Failure>,
) -> Result<Option<Result<(), Failure>>, Failure> {
    if let Some(id) = &last.job {
        let shown = client.call(&endpoints::get_job(id))?;
        let end = (shown.job.ended_ms).map(|_| jobs::check_end(&shown.job, JobState::Succeeded));
        (last.moves, last.observed) = (shown.job.moves, shown.observed);
        return Ok(end);
    }
    let now = step()?;
    last.observed = now.observed;
    if let Some(id) = now.job {
        jobs::announce(last.job.insert(id));
        // The job has its own list of finished moves.
        last.moves.retain(|it| !is_done(it));
        return Ok(None);
    }
    let end = now.moves.is_empty().then_some(Ok(()));
    last.moves.retain(is_done);
    last.moves.extend(now.moves);
    last.moves.sort_by_key(|it| !is_done(it));
    Ok(end)
}

fn is_blocked(one: &ReplicaMove) -> bool {
    one.state == MoveState::Blocked
}

fn is_done(one: &ReplicaMove) -> bool {
    one.state == MoveState::Done
}

fn unfinished(last: &Evacuation) -> String {
    let left = last.moves.iter().filter(|it| !is_done(it));
    let (node, left) = (&last.node, replicas(left.count()));
    let next = match &last.job {
        None => "repeat the command to continue".to_owned(),
        Some(id) => {
            format!("job {id} resumes automatically; to stop it: domain-ctl cancel job {id}")
        }
    };
    format!("node {node} still holds {left}, and no replica was discarded ({next})")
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
        let to = one.to.clone().unwrap_or_else(|| "-".to_owned());
        vec![
            one.volume.clone(),
            size::format(one.bytes),
            plan.node.clone(),
            to,
            jobs::move_state(one),
        ]
    });
    table::render(
        &["VOLUME", "DATA", "FROM", "TO", "STATE"],
        &Vec::from_iter(rows),
    )
}
