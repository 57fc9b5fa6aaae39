//! Running one stage: its step, tried again through passing troubles, while the turn lasts.

use super::course::{self, Party};
use super::job::Job;
use super::{far, last_mile, starting, stopping, switching};
use crate::hook::{self, Moved};
use crate::site::{namespace_of, static_copy};
use crate::workers::RETRY_AFTER;
use isthmus_resources::action::ActionStage;
use isthmus_resources::cluster::word;
use isthmus_resources::{Action, Error};
use kube::ResourceExt;
use std::time::Duration;
use tokio::time::Instant;

/// How often the source shows that it lives, and either operator checks that it is still its turn.
const BEAT_EVERY: Duration = Duration::from_secs(1);
/// How long a step is tried while an API does not answer, unless `--stop-timeout` is shorter.
const PATIENCE: Duration = Duration::from_secs(60);

/// Why a stage ends before its step does.
enum Interruption {
    /// The other operator has moved the action on.
    TurnOver,
    /// A newer action has the schedule.
    Superseded,
    /// The action was deleted.
    Cancelled,
}

/// Runs the current stage, and records the next one.
pub async fn run(job: &Job<'_>, party: Party) -> Result<(), Error> {
    let first = match beat(job, party).await {
        // A failback whose destination is gone must still come to an end, which its step sees to.
        Err(_) if job.record.cluster.server() != job.destination.server() => None,
        first => first?,
    };
    let ending = match first {
        Some(interruption) => Err(interruption),
        None => tokio::select! {
            interruption = attend(job, party) => Err(interruption),
            outcome = insist(job) => Ok(outcome),
        },
    };
    // Another application's failover may have fenced the source meanwhile. Then there is no going back to it.
    let is_source_down =
        party == Party::Source && matches!(ending, Ok(Err(_))) && job.is_source_fenced().await;
    let has_hook = job.schedule.spec.post_failover.is_some();
    let next = |action: &mut Action| match &ending {
        Ok(Ok(())) => course::succeed(action, has_hook),
        Ok(Err(error)) => {
            course::progress_mut(action).source_is_down |= is_source_down;
            course::fail(action, &error.to_string());
        }
        Err(Interruption::Cancelled) => course::fail(action, "the action was deleted"),
        Err(Interruption::Superseded) => course::give_up(
            action,
            "a newer action has taken over this MigrationSchedule",
        ),
        Err(Interruption::TurnOver) => {}
    };
    job.record.update(next).await?;
    Ok(())
}

async fn attend(job: &Job<'_>, party: Party) -> Interruption {
    loop {
        tokio::time::sleep(BEAT_EVERY).await;
        // If a cluster does not answer, the step finds that out, too.
        if let Ok(Some(interruption)) = beat(job, party).await {
            return interruption;
        }
    }
}

async fn beat(job: &Job<'_>, party: Party) -> Result<Option<Interruption>, Error> {
    let beats = i64::from(party == Party::Source);
    let count = |action: &mut Action| {
        let beat = &mut course::progress_mut(action).source_beat;
        *beat = beat.saturating_add(beats);
    };
    let Some(action) = job.record.update(count).await? else {
        return Ok(Some(Interruption::TurnOver));
    };
    if action.metadata.deletion_timestamp.is_some() && course::can_cancel(&action) {
        return Ok(Some(Interruption::Cancelled));
    }
    let copy = static_copy(&job.destination, &job.schedule).await?;
    Ok(copy
        .is_some_and(|copy| job.is_superseded(&copy))
        .then_some(Interruption::Superseded))
}

async fn insist(job: &Job<'_>) -> Result<(), Error> {
    let mut failing_since = None;
    loop {
        let began = Instant::now();
        let error = match step(job).await {
            Err(error) if error.is_passing() => error,
            outcome => return outcome,
        };
        let patience = PATIENCE.min(job.site.options.stop_timeout);
        if failing_since.get_or_insert(Instant::now()).elapsed() > patience {
            return Err(error);
        }
        drop(job.record.say(&format!("trying again: {error}")).await);
        tokio::time::sleep_until(began + RETRY_AFTER).await;
    }
}

async fn step(job: &Job<'_>) -> Result<(), Error> {
    // After an outage, the other operator may have taken the turn, or a newer action the schedule.
    job.record.commit(|_| {}).await?;
    job.check_current().await?;
    let action = &job.record.action;
    match (action.status.stage, course::is_failback(action)) {
        (ActionStage::ScaleDownSource, false) => stopping::stop_source(job).await,
        (ActionStage::WaitAfterScaleDown, false) => stopping::wait_for_source(job).await,
        (ActionStage::LastMileMigration, _) => last_mile::run(job).await,
        (ActionStage::DeactivateSource, _) if job.progress.far.is_some() => {
            switching::fence(job).await?;
            far::restore_objects(job).await
        }
        (ActionStage::DeactivateSource, _) => switching::fence(job).await,
        (ActionStage::ScaleUpDestination, false) => starting::fail_over(job).await,
        (ActionStage::ScaleDownDestination, false) => stopping::undo_destination(job).await,
        (ActionStage::ActivateSource, false) => switching::undo_fence(job).await,
        (ActionStage::ScaleUpSource, false) => starting::restart_source(job).await,

        (ActionStage::ActivateSource, true) => switching::prepare_source(job).await,
        (ActionStage::ScaleDownDestination, true) => stopping::stop_destination(job).await,
        (ActionStage::WaitAfterScaleDown, true) => stopping::wait_for_destination(job).await,
        (ActionStage::ScaleUpSource, true) => starting::fail_back(job).await,
        (ActionStage::ScaleDownSource, true) => stopping::undo_source(job).await,
        (ActionStage::ScaleUpDestination, true) => starting::restart_destination(job).await,

        (ActionStage::PostFailover, is_failback) => {
            let progress = job.progress.clone();
            let moved = Moved {
                site: if is_failback {
                    progress.source_domain
                } else {
                    progress.destination_domain
                },
                action: word(action.spec.action_type),
                schedule: job.schedule.name_any(),
                namespace: namespace_of(action),
                namespaces: progress.namespaces,
            };
            hook::call(
                &job.site.options,
                job.schedule.spec.post_failover.as_ref(),
                &moved,
            )
            .await
        }
        (ActionStage::Initial | ActionStage::Final, _) => Ok(()),
    }
}
