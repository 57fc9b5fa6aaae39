//! Words the moves that `control` plans for an evacuation (decision 47), and decides whether a request begins a job.

use crate::facts::Facts;
use crate::observation::reports;
use crate::rejection::Rejection;
use crate::reports::LIMITS;
use crate::snapshots::names::{after_undeletion, volume_name};
use crate::{causes, replicas};
use isthmus_api::{ApiError, MoveState, ReplicaMove, size};
use isthmus_catalog::{Command, JobCommand, JobId, MovedReplica};
use isthmus_control::jobs::evacuation::moves::{Move, Obstacle, State, Unfit};
use isthmus_control::jobs::evacuation::plan;
use isthmus_engine::{NodeId, VolumeId};

/// A client of version 0.2 repeats a refused request for 20 s. For this long, its requests must not restart a cancelled job.
const CANCELLATION_HOLDS_MS: u64 = 60_000;

/// The moves of all replicas on `old`.
pub fn moves(facts: &Facts, old: NodeId) -> Vec<Move> {
    let catalog = &facts.whole_catalog;
    plan::moves(catalog, &reports(catalog, &facts.observations), old)
}

/// The command that begins the node's job; none if one is running, or no move can advance.
///
/// # Errors
/// The node's last job was just cancelled, and the request does not name it in `after_job`.
pub fn begin(
    facts: &Facts,
    node: NodeId,
    moves: &[Move],
    after_job: Option<&str>,
) -> Result<Option<Command>, Rejection> {
    let last = facts.catalog.jobs.evacuation_of(node);
    let is_running = last.is_some_and(|(_, job)| job.end.is_none());
    if let Some(id) = cancelled_job(facts, node).filter(|_| !moves.is_empty())
        && (is_running || after_job != Some(&id.to_string()))
    {
        let error = ApiError::new(format!(
            "the evacuation of node {} was cancelled",
            facts.node_name(node)
        ));
        return Err(Rejection::conflict(error.next(format!(
            "see domain-ctl describe job {id}; to begin again, wait until a minute after that job has ended"
        ))));
    }
    let is_blocked = moves.iter().any(|it| matches!(it.state, State::Blocked(_)));
    let is_stuck = is_blocked && moves.iter().all(|it| it.steps.is_empty());
    let begins = !is_running && !moves.is_empty() && !is_stuck;
    Ok(begins.then_some(Command::Job(JobCommand::Evacuate { node })))
}

/// The node's last evacuation, if it is being cancelled or was just now.
pub fn cancelled_job(facts: &Facts, node: NodeId) -> Option<JobId> {
    let (id, job) = facts.catalog.jobs.evacuation_of(node)?;
    let is_recent = (job.end.as_ref())
        .is_none_or(|it| facts.now_ms.saturating_sub(it.at_ms) < CANCELLATION_HOLDS_MS);
    (job.cancelled_by.is_some() && is_recent).then_some(id)
}

/// A move off `old`, in words.
pub fn shown(facts: &Facts, old: NodeId, planned: &Move) -> ReplicaMove {
    let id = planned.volume;
    let (state, reason, next) = match &planned.state {
        State::Blocked(obstacle) => {
            let (reason, next) = words(facts, id, old, obstacle);
            (MoveState::Blocked, reason, next)
        }
        State::Waiting => (MoveState::Waiting, String::new(), String::new()),
        State::Copying => {
            let copy = facts.whole_catalog.volumes.get(&id).zip(planned.to);
            let copy = copy.map(|(record, new)| replicas::replica(facts, id, record, new));
            (
                MoveState::Copying,
                copy.map(|it| it.reason).unwrap_or_default(),
                String::new(),
            )
        }
        State::Switching { waits_for_clones } => {
            let reason = if *waits_for_clones {
                "its clones must move first"
            } else {
                ""
            };
            (MoveState::Switching, reason.to_owned(), String::new())
        }
    };
    ReplicaMove {
        volume: volume_name(&facts.whole_catalog, id),
        from: None,
        to: planned.to.map(|node| facts.node_name(node)),
        state,
        bytes: planned.bytes,
        copied_bytes: planned.copied_bytes,
        reason,
        next,
    }
}

/// A finished move, in words.
pub fn done(facts: &Facts, moved: &MovedReplica) -> ReplicaMove {
    ReplicaMove {
        volume: volume_name(&facts.whole_catalog, moved.volume),
        from: None,
        to: Some(facts.node_name(moved.to)),
        state: MoveState::Done,
        bytes: moved.bytes,
        copied_bytes: moved.bytes,
        reason: String::new(),
        next: String::new(),
    }
}

/// The obstacle, and what to do about it.
fn words(facts: &Facts, id: VolumeId, node: NodeId, obstacle: &Obstacle) -> (String, String) {
    let (name, old) = (volume_name(&facts.whole_catalog, id), facts.node_name(node));
    let by_name = |next| after_undeletion(&facts.whole_catalog, id, next);
    let explain = by_name(format!("domain-ctl explain volume {name}"));
    let without_target = |has_mate: bool| {
        let next = "start or add a data node with enough room at that site";
        match has_mate {
            true => format!(
                "{next}, or accept one replica fewer: domain-ctl remove replica volume {name} --node {old}"
            ),
            false => next.to_owned(),
        }
    };
    match obstacle {
        Obstacle::InactiveSite => {
            let site = facts
                .catalog
                .domain_of(node)
                .map(|it| facts.domain_name(it))
                .unwrap_or_default();
            let next = format!("domain-ctl activate clusterdomain {site} --wait");
            (format!("{site} is not active"), next)
        }
        Obstacle::Unproven => {
            let next = by_name(format!("domain-ctl recover volume {name}"));
            ("no replica has been chosen yet".to_owned(), next)
        }
        Obstacle::ReplicasDiffer => (
            "its replicas differ, and this may be the right one".to_owned(),
            explain,
        ),
        Obstacle::BadBlocks(new) => (
            format!(
                "its new replica on {} has bad blocks that this one may have intact",
                facts.node_name(*new)
            ),
            explain,
        ),
        Obstacle::Published => {
            let next = format!(
                "drain {old}, or stop its client and run: domain-ctl unpublish volume {name} --node {old}"
            );
            (format!("it is in use on {old} (published)"), next)
        }
        Obstacle::OtherMove(other) => {
            let other = facts.node_name(*other);
            let next = format!("finish that first: domain-ctl evacuate node {other}");
            (format!("its replica on {other} is being moved"), next)
        }
        Obstacle::SilentPrimary(primary) => (
            format!("its primary {} does not answer", facts.node_name(*primary)),
            explain,
        ),
        Obstacle::Refused(why) => (why.clone(), explain),
        Obstacle::Suspended => (
            format!("its policy is suspend, so it waits for {old}"),
            format!(
                "start {old}, or cut its power and run: domain-ctl fence node {old} --i-know-it-is-off"
            ),
        ),
        Obstacle::NoSource => (
            "no in-sync replica is available to copy".to_owned(),
            explain,
        ),
        Obstacle::NoTarget { unfit, has_mate } => {
            let each = unfit.iter().map(|(node, why)| {
                format!(
                    "{}: {}",
                    facts.node_name(*node),
                    unfitness(facts, *node, *why)
                )
            });
            let reason = match Vec::from_iter(each).join("; ").as_str() {
                "" => "its site has no other data node".to_owned(),
                reasons => format!("no other node of its site can take it ({reasons})"),
            };
            (reason, without_target(*has_mate))
        }
        Obstacle::TargetHasClone { target, has_mate } => {
            let target = facts.node_name(*target);
            let reason = format!("its origin moves to {target}, which has a replica of it already");
            (reason, without_target(*has_mate))
        }
        Obstacle::FailingTarget(new) => causes::of_replica(facts, *new, id).unwrap_or_else(|| {
            let reason = format!("its target {} does not answer", facts.node_name(*new));
            (reason, causes::cure_or_start(facts, *new))
        }),
    }
}

fn unfitness(facts: &Facts, node: NodeId, why: Unfit) -> String {
    match why {
        Unfit::HasReplica => "it has a replica already".to_owned(),
        Unfit::Published => "the volume is published to it; move its pod away".to_owned(),
        Unfit::Room(bytes) => format!("it has room for only {}", size::format(bytes)),
        Unfit::Failed => {
            "an earlier copy to it failed; to try it again, cancel the job and start another"
                .to_owned()
        }
        Unfit::Evacuating => "it is being evacuated".to_owned(),
        Unfit::Maintenance => "it is in maintenance".to_owned(),
        Unfit::Misfit(why) => why.to_string(),
        Unfit::Silent => "it does not answer".to_owned(),
        Unfit::AtLimit => {
            let mut problems = causes::of_node(facts, node).into_iter();
            let problem = problems.find(|it| LIMITS.contains(&it.kind));
            problem.map(|it| it.reason).unwrap_or_default()
        }
        Unfit::SilentDisk => "its disk does not answer".to_owned(),
    }
}
