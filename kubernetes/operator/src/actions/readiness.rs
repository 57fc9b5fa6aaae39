//! After a successful action: reports when the workloads have become Ready. The action has ended, so a timeout only warns.

use super::course;
use crate::controller::Next;
use crate::events::{self, Severity, some_of};
use crate::site::{Site, namespace_of};
use isthmus_applications::scale;
use isthmus_resources::action::{ActionState, ActionType};
use isthmus_resources::cluster::edit_status;
use isthmus_resources::{Action, Cluster, Error, MigrationSchedule, times};
use kube::ResourceExt;
use std::time::Duration;

const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(10));

/// Watches the workloads, if they run in this site's cluster. `holder` has the action, and `pair` leads there.
pub async fn report(
    site: &Site,
    holder: &Cluster,
    pair: Option<&str>,
    action: &Action,
) -> Result<Next, Error> {
    let (status, progress, limit) = (
        &action.status,
        course::progress(action),
        site.options.ready_timeout,
    );
    let age = || {
        (status.finish_timestamp).map_or(Duration::MAX, |it| {
            times::now().duration_since(it).unsigned_abs()
        })
    };
    let is_reported = status.ready_timestamp.is_some() || !status.not_ready.is_empty();
    // The check that reports the timeout comes a little after it.
    let is_forgotten = age() > limit + PAUSES.1 * 6;
    let is_test = action.spec.action_type == ActionType::TestFailover;
    if status.status != ActionState::Successful || is_test || is_reported || is_forgotten {
        return Ok(Next::Done);
    }
    let schedules = site
        .cluster
        .within::<MigrationSchedule>(&namespace_of(action));
    let runs_here = |it: &MigrationSchedule| match course::is_failback(action) {
        true => {
            !it.is_static_copy()
                && pair.is_none_or(|pair| it.spec.template.spec.cluster_pair == pair)
        }
        false => it.is_static_copy() && pair.is_none(),
    };
    let Some(schedule) = schedules
        .get_opt(&progress.schedule)
        .await?
        .filter(runs_here)
    else {
        return Ok(Next::Done);
    };
    let selection = site.selection(&schedule, &progress.namespaces)?;
    let not_ready = match scale::not_ready(&site.cluster, &selection).await? {
        None => return Ok(Next::Done),
        Some(names) if names.is_empty() || age() > limit => some_of(&names),
        Some(_) => return Ok(Next::after((age() / 10).clamp(PAUSES.0, PAUSES.1))),
    };
    let actions = holder.within::<Action>(&namespace_of(action));
    let action = edit_status(&actions, &action.name_any(), |it| {
        it.status.ready_timestamp = not_ready.is_empty().then(times::now);
        it.status.not_ready.clone_from(&not_ready);
    })
    .await?;
    let (reason, text) = match not_ready.as_str() {
        "" => (
            "Ready",
            format!(
                "The workloads were Ready {} s after their start",
                age().as_secs()
            ),
        ),
        names => (
            "NotReady",
            format!("Not Ready after {limit:?} (the operator's --ready-timeout): {names}"),
        ),
    };
    events::record(
        holder,
        &action,
        Severity::unless(not_ready.is_empty()),
        reason,
        &text,
    )
    .await;
    Ok(Next::Done)
}
