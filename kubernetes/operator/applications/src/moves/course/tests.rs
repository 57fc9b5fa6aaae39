//! Every course that an action can take, if each stage may work, fail, or meet a silent source.

use super::*;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ending {
    Worked,
    Failed,
    Silent,
}

type Course = Vec<(Stage, Ending)>;

fn explore(action: &Action, so_far: &Course, found: &mut Vec<(Course, Action)>) {
    assert!(so_far.len() < 12, "it does not end: {so_far:?}");
    let stage = action.status.stage;
    if stage == Stage::Final {
        return found.push((so_far.clone(), action.clone()));
    }
    let is_sources = stage != Stage::Initial && party(action) == Party::Source;
    for ending in [Ending::Worked, Ending::Failed, Ending::Silent] {
        let mut next = action.clone();
        if is_sources && ending != Ending::Silent {
            progress_mut(&mut next).source_beat += 1;
        }
        match ending {
            Ending::Worked => succeed(&mut next, true),
            Ending::Failed => fail(&mut next, "no"),
            Ending::Silent if is_sources => abandon(&mut next),
            Ending::Silent => continue,
        }
        explore(
            &next,
            &[so_far.as_slice(), &[(stage, ending)]].concat(),
            found,
        );
    }
}

fn courses(action_type: ActionType, starts: &[(bool, bool)]) -> Vec<(Course, Action)> {
    let mut found = Vec::new();
    for (without_source, source_is_down) in starts {
        let mut action = Action::named("a");
        action.spec.action_type = action_type;
        progress_mut(&mut action).without_source = *without_source;
        progress_mut(&mut action).source_is_down = *source_is_down;
        explore(&action, &Vec::new(), &mut found);
    }
    found
}

fn failovers() -> Vec<(Course, Action)> {
    courses(
        ActionType::Failover,
        &[(false, false), (false, true), (true, false), (true, true)],
    )
}

/// What came before a stage, if the course has it.
fn before(course: &Course, stage: Stage) -> Option<&[(Stage, Ending)]> {
    Some(&course[..course.iter().position(|(it, _)| *it == stage)?])
}

fn has(course: &[(Stage, Ending)], stage: Stage) -> bool {
    course.iter().any(|(it, _)| *it == stage)
}

#[test]
fn a_failover_starts_the_destination_only_after_the_fence() {
    for (course, action) in failovers() {
        if let Some(earlier) = before(&course, Stage::ScaleUpDestination) {
            assert_eq!(
                earlier.last(),
                Some(&(Stage::DeactivateSource, Ending::Worked)),
                "{course:?}"
            );
        }
        let has_started = course.contains(&(Stage::ScaleUpDestination, Ending::Worked));
        assert_eq!(
            action.status.status == ActionState::Successful,
            has_started,
            "{course:?}"
        );
    }
}

#[test]
fn a_fence_is_lifted_only_after_the_destination_has_stopped() {
    for (course, _) in failovers() {
        if has(&course, Stage::ScaleUpDestination) && has(&course, Stage::ActivateSource) {
            assert!(
                course.contains(&(Stage::ScaleDownDestination, Ending::Worked)),
                "{course:?}"
            );
            assert!(
                course.contains(&(Stage::LastMileMigration, Ending::Worked)),
                "{course:?}"
            );
        }
    }
}

#[test]
fn a_failback_starts_one_side_only_after_the_other_has_stopped() {
    for (course, action) in courses(ActionType::Failback, &[(false, false)]) {
        if let Some(earlier) = before(&course, Stage::ScaleUpSource) {
            assert_eq!(earlier.len(), 5, "{course:?}");
            assert!(
                earlier.iter().all(|(_, ending)| *ending == Ending::Worked),
                "{course:?}"
            );
            if has(&course, Stage::ScaleUpDestination) {
                assert!(
                    course.contains(&(Stage::ScaleDownSource, Ending::Worked)),
                    "{course:?}"
                );
            }
        } else if has(&course, Stage::ScaleDownDestination) {
            assert!(
                has(&course, Stage::ScaleUpDestination),
                "not undone: {course:?}"
            );
        }
        let has_started = course.contains(&(Stage::ScaleUpSource, Ending::Worked));
        assert_eq!(
            action.status.status == ActionState::Successful,
            has_started,
            "{course:?}"
        );
    }
}
