//! Starting a failover or failback, and following it.

use super::movement::Request;
use super::place::{found, refused, tell};
use super::{changes, names, tables};
use crate::failure::Failure;
use crate::output;
use isthmus_resources::action::{
    ActionStage, ActionState, ActionType, FailbackParameter, FailoverParameter,
};
use isthmus_resources::cluster::word;
use isthmus_resources::kind::Kind;
use isthmus_resources::{Action, times};
use kube::ResourceExt;
use kube::api::PostParams;
use std::time::{Duration, Instant};

/// Creates the action, and waits for its end if `wait` says for how long.
pub async fn start(request: &Request, wait: Option<Duration>) -> Result<(), Failure> {
    let program = names::program();
    if request.action == ActionType::Failover && !request.schedule.is_static_copy() {
        return Err(refused(format!(
            "ensure that `{program} perform failover` is run in the cluster you want to failover to"
        )));
    }
    if let Some(why) = request.unfinished(&request.cluster).await? {
        return Err(refused(why));
    }
    // A failback may begin at the source, while the destination holds the other actions. The operator decides if that is silent.
    if !request.schedule.is_static_copy()
        && let Ok(destination) = request.paired().await
        && let Ok(Some(why)) = request.unfinished(&destination).await
    {
        return Err(refused(format!("at the paired cluster, {why}")));
    }
    if let (ActionType::Failover, Some(far)) = (request.action, &request.schedule.status.far) {
        tell(&request.far_outlook(&far.for_point(request.point)));
    }
    let (verb, namespace) = (word(request.action), &request.namespace);
    let schedule = request.schedule.name_any();
    let name = free_name(request).await?;
    let (actions, begin) = (request.cluster.within(namespace), Instant::now());
    let created = actions
        .create(&PostParams::default(), &action(&name, request))
        .await?;
    tell(&format!(
        "Started {verb} for MigrationSchedule {namespace}/{schedule}"
    ));
    tell(&format!(
        "To check {verb} status use the command : `{program} get {verb} {name} -n {namespace}`"
    ));
    match wait {
        Some(timeout) => follow(request, &created, begin, timeout).await,
        None => output::print(&created, |_| String::new()),
    }
}

/// The name says the second. If an action has begun and ended within this one, it waits for the next.
async fn free_name(request: &Request) -> Result<String, Failure> {
    let head = format!("{}-{}", word(request.action), request.schedule.name_any());
    let name = || times::name(&head, &times::stamp(times::now()));
    let (first, actions) = (name(), request.cluster.within::<Action>(&request.namespace));
    match found(actions.get(&first).await)? {
        Some(taken) if taken.status.stage == ActionStage::Final => {
            tokio::time::sleep(Duration::from_secs(1)).await;
            Ok(name())
        }
        // Of two people who start it at once, one is refused.
        _ => Ok(first),
    }
}

/// The action that carries the request out.
pub fn action(name: &str, request: &Request) -> Action {
    let mut action = Action::named(name);
    // A type of its own: a cluster that does not know it refuses, and does not fail over for real.
    action.spec.action_type = request
        .test_namespace
        .as_ref()
        .map_or(request.action, |_| ActionType::TestFailover);
    let parameters = &mut action.spec.action_parameter;
    let migration_schedule_reference = request.schedule.name_any();
    if request.action == ActionType::Failback {
        parameters.failback_parameter = FailbackParameter {
            // None stands for those that failed over, which may be fewer than the schedule's.
            failback_namespaces: match request.is_narrowed {
                true => request.namespaces.clone(),
                false => Vec::new(),
            },
            migration_schedule_reference,
        };
    } else {
        parameters.failover_parameter = FailoverParameter {
            failover_namespaces: request.namespaces.clone(),
            migration_schedule_reference,
            skip_source_operations: request.skips_source,
            point: request.point,
            test_namespace: request.test_namespace.clone().unwrap_or_default(),
        };
    }
    action
}

async fn follow(
    request: &Request,
    created: &Action,
    begin: Instant,
    timeout: Duration,
) -> Result<(), Failure> {
    let mut told = String::new();
    let is_over = |seen: &Action| {
        let (status, is_over) = (&seen.status, seen.status.stage == ActionStage::Final);
        let stage = seen.shown_stage();
        let now = match status.reason.as_str() {
            reason if reason.is_empty() || is_over => stage.to_owned(),
            reason => format!("{stage}: {reason}"),
        };
        if now != told {
            tell(&format!("{:>7.1}s   {now}", begin.elapsed().as_secs_f64()));
            told = now;
        }
        is_over
    };
    let last = changes::wait(&request.cluster, created, timeout, is_over).await?;
    let (status, seconds) = (&last.status, begin.elapsed().as_secs_f64());
    let (verb, info) = (word(request.action), tables::more_info(status));
    output::print(&last, |_| String::new())?;
    if status.status != ActionState::Successful {
        return Err(refused(format!(
            "the {verb} failed after {seconds:.1}s: {info}"
        )));
    }
    if let Some(progress) = status.progress.as_ref().filter(|it| !it.fence.is_empty()) {
        tell(&format!("Fence: {}", progress.fence));
    }
    if !info.is_empty() {
        tell(&info);
    }
    tell(&format!(
        "The {verb} completed successfully in {seconds:.1}s"
    ));
    Ok(())
}
