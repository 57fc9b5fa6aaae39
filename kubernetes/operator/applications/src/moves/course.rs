//! Which stage follows which, and who runs it. Pure.

use isthmus_resources::action::{
    ActionStage as Stage, ActionState, ActionType, NamespaceSummary, Progress,
};
use isthmus_resources::kind::Kind;
use isthmus_resources::{Action, times};

/// One of the two operators.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Party {
    /// Holds the schedule and the pair, so it reaches both Kubernetes clusters.
    Source,
    /// Holds the static copy, and reaches only its own.
    Destination,
}

/// Whether an action moves applications back to the source.
#[must_use]
pub fn is_failback(action: &Action) -> bool {
    action.spec.action_type == ActionType::Failback
}

/// What the operators have agreed on; empty before the validation.
#[must_use]
pub fn progress(action: &Action) -> Progress {
    action.status.progress.clone().unwrap_or_default()
}

/// The same, to change.
pub fn progress_mut(action: &mut Action) -> &mut Progress {
    action.status.progress.get_or_insert_default()
}

/// Whether a step has failed, so that the stages now undo the earlier ones.
#[must_use]
pub fn is_undoing(action: &Action) -> bool {
    !progress(action).failure.is_empty()
}

/// Who runs the current stage, once the action is validated.
#[must_use]
pub fn party(action: &Action) -> Party {
    let is_destinations = match is_failback(action) {
        true => progress(action).without_source,
        false => matches!(
            action.status.stage,
            Stage::DeactivateSource
                | Stage::ScaleUpDestination
                | Stage::ScaleDownDestination
                | Stage::PostFailover
        ),
    };
    if is_destinations {
        Party::Destination
    } else {
        Party::Source
    }
}

/// Whether deleting the action now turns it round. Later it runs to its end.
#[must_use]
pub fn can_cancel(action: &Action) -> bool {
    !is_undoing(action)
        && !matches!(
            action.status.stage,
            Stage::DeactivateSource
                | Stage::ScaleUpDestination
                | Stage::ScaleUpSource
                | Stage::PostFailover
        )
}

/// The stages of a plan, if each works.
#[must_use]
pub fn stages(action_type: ActionType, plan: Progress, has_hook: bool) -> Vec<Stage> {
    let mut action = Action::named("");
    (action.spec.action_type, action.status.progress) = (action_type, Some(plan));
    let next = || {
        succeed(&mut action, has_hook);
        Some(action.status.stage).filter(|it| *it != Stage::Final)
    };
    std::iter::from_fn(next).collect()
}

/// The current stage has worked.
pub fn succeed(action: &mut Action, has_hook: bool) {
    let progress = progress(action);
    let next = match (action.status.stage, is_failback(action)) {
        (Stage::Initial, false) if progress.without_source => Stage::DeactivateSource,
        (Stage::Initial, false) => Stage::ScaleDownSource,
        (Stage::Initial, true) => Stage::ActivateSource,
        (Stage::ActivateSource, true) => Stage::ScaleDownDestination,
        (Stage::ScaleDownSource, false) | (Stage::ScaleDownDestination, true) => {
            Stage::WaitAfterScaleDown
        }
        (Stage::WaitAfterScaleDown, false) if progress.keeps_copies => Stage::DeactivateSource,
        (Stage::WaitAfterScaleDown, _) => Stage::LastMileMigration,
        (Stage::LastMileMigration, false) => Stage::DeactivateSource,
        (Stage::LastMileMigration, true) => Stage::ScaleUpSource,
        (Stage::DeactivateSource, _) => Stage::ScaleUpDestination,
        (Stage::ScaleUpDestination, false) | (Stage::ScaleUpSource, true) if has_hook => {
            Stage::PostFailover
        }
        // Undoing.
        (Stage::ScaleDownDestination, false) => Stage::ActivateSource,
        (Stage::ActivateSource, false) => Stage::ScaleUpSource,
        (Stage::ScaleDownSource, true) => Stage::ScaleUpDestination,
        (
            Stage::ScaleUpDestination | Stage::ScaleUpSource | Stage::PostFailover | Stage::Final,
            _,
        ) => Stage::Final,
    };
    match next {
        Stage::Final => enter(action, next, &progress.warnings.join("; ")),
        _ => enter(action, next, ""),
    }
}

/// The current stage has failed.
pub fn fail(action: &mut Action, why: &str) {
    let progress = progress(action);
    if is_undoing(action) {
        let mut summary = summary(action).to_vec();
        if !summary
            .iter()
            .any(|it| it.status == ActionState::RollbackFailed)
        {
            summary = for_all(&progress, ActionState::RollbackFailed, why);
        }
        set_summary(action, summary);
        return give_up(
            action,
            &format!("{}; undoing it failed, too: {why}", progress.failure),
        );
    }
    let next = match (action.status.stage, is_failback(action)) {
        (Stage::PostFailover, _) => {
            let note =
                format!("the applications have started, but the postFailover hook failed: {why}");
            return enter(action, Stage::Final, &note);
        }
        (Stage::Initial | Stage::Final, _) | (Stage::ActivateSource, true) => Stage::Final,
        (Stage::ScaleUpSource, true) => Stage::ScaleDownSource,
        (_, true) => Stage::ScaleUpDestination,
        // Only a source that is known to be well gets its domain back.
        (Stage::ScaleUpDestination, false)
            if progress.without_source || progress.source_is_down =>
        {
            Stage::Final
        }
        (Stage::ScaleUpDestination, false) => Stage::ScaleDownDestination,
        (Stage::DeactivateSource, false) if progress.source_beat == 0 => Stage::Final,
        // The volumes may have gone back to the point, and then the source must not start again.
        (Stage::DeactivateSource, false)
            if progress.far.as_ref().is_some_and(|it| it.point.is_some()) =>
        {
            Stage::Final
        }
        (Stage::DeactivateSource, false) => Stage::ActivateSource,
        (_, false) if progress.source_is_down && action.metadata.deletion_timestamp.is_none() => {
            return go_without_source(action, why);
        }
        (_, false) => Stage::ScaleUpSource,
    };
    progress_mut(action).failure = why.to_owned();
    enter(action, next, why);
}

/// It is the source's turn, and its operator has been silent for too long.
pub fn abandon(action: &mut Action) {
    const SILENT: &str = "the source's operator does not answer; check that it runs, and that its ClusterPair is Ready";
    match (action.status.stage, is_failback(action)) {
        (_, false) if !is_undoing(action) => {
            go_without_source(action, "Unable to access the remote cluster")
        }
        (Stage::ScaleUpSource | Stage::ScaleDownSource, true) => give_up(
            action,
            &format!(
                "{SILENT}; the applications may have started there. To run them here, perform a failover"
            ),
        ),
        (Stage::ScaleUpDestination, true) => progress_mut(action).without_source = true,
        (_, true) => {
            fail(action, SILENT);
            progress_mut(action).without_source = true;
        }
        (_, false) => fail(action, SILENT),
    }
}

/// Ends an action where it is, and undoes nothing.
pub fn give_up(action: &mut Action, why: &str) {
    progress_mut(action).failure = why.to_owned();
    enter(action, Stage::Final, "");
}

fn go_without_source(action: &mut Action, why: &str) {
    progress_mut(action).without_source = true;
    enter(action, Stage::DeactivateSource, why);
}

fn enter(action: &mut Action, stage: Stage, note: &str) {
    let failure = progress(action).failure;
    let status = &mut action.status;
    status.stage = stage;
    status.status = match stage {
        Stage::Final if failure.is_empty() => ActionState::Successful,
        Stage::Final => ActionState::Failed,
        _ => ActionState::InProgress,
    };
    status.finish_timestamp = (stage == Stage::Final).then(times::now);
    status.reason = if failure.is_empty() {
        note.to_owned()
    } else {
        failure
    };
}

fn for_all(progress: &Progress, status: ActionState, reason: &str) -> Vec<NamespaceSummary> {
    let one = |namespace: &String| NamespaceSummary {
        namespace: namespace.clone(),
        status,
        reason: reason.to_owned(),
    };
    progress.namespaces.iter().map(one).collect()
}

fn summary(action: &Action) -> &[NamespaceSummary] {
    match (&action.status.summary, is_failback(action)) {
        (None, _) => &[],
        (Some(summary), false) => &summary.failover_summary,
        (Some(summary), true) => &summary.failback_summary,
    }
}

/// Records the outcome for each namespace.
pub fn set_summary(action: &mut Action, namespaces: Vec<NamespaceSummary>) {
    let is_failback = is_failback(action);
    let summary = action.status.summary.get_or_insert_default();
    match is_failback {
        false => summary.failover_summary = namespaces,
        true => summary.failback_summary = namespaces,
    }
}

#[cfg(test)]
mod tests;
