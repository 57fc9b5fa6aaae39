use super::Step::{Ask, GiveUp};
use super::*;

const SILENCE_MAX: Duration = Duration::from_secs(2);
const TIMEOUT: Duration = Duration::from_secs(10);

/// The steps but checks, each with its millisecond, where two nodes never answer the real question. `sign` answers a check at once, or never.
fn steps(sign: impl Fn(u128, usize) -> Option<Sign>) -> Vec<(u128, Step)> {
    let mut schedule = Schedule::new(2, SILENCE_MAX, TIMEOUT);
    let mut steps = Vec::new();
    while let Some((now, step)) = schedule.due().filter(|(at, _)| *at < TIMEOUT) {
        schedule.on_taken(now, step);
        let Step::Check(place) = step else {
            steps.push((now.as_millis(), step));
            continue;
        };
        if let Some(sign) = sign(now.as_millis(), place) {
            schedule.on_checked(now, place, sign);
        }
    }
    steps
}

#[test]
fn a_hung_node_costs_its_head_start_and_is_given_up_after_its_silence() {
    let wanted = [
        (0, Ask(0)),
        (300, Ask(1)),
        (2000, GiveUp(0)),
        (2300, GiveUp(1)),
    ];
    assert_eq!(steps(|_, _| None), wanted);
    assert_eq!(steps(|_, _| Some(Sign::Silent)), wanted);
}

#[test]
fn a_node_at_work_is_waited_for_and_holds_the_others_back_but_not_for_ever() {
    assert_eq!(
        steps(|_, _| Some(Sign::Confirmed)),
        [(0, Ask(0)), (5000, Ask(1))]
    );
}

#[test]
fn a_node_without_a_majority_is_waited_for_and_holds_nobody_back() {
    assert_eq!(
        steps(|_, _| Some(Sign::Alive)),
        [(0, Ask(0)), (300, Ask(1))]
    );
}

#[test]
fn a_node_that_hangs_in_its_work_loses_its_turn() {
    let found = steps(|ms, place| (place == 1 || ms <= 100).then_some(Sign::Confirmed));
    assert_eq!(found, [(0, Ask(0)), (1100, Ask(1)), (2100, GiveUp(0))]);
}

#[test]
fn after_a_failure_the_next_node_is_asked_at_once() {
    let mut schedule = Schedule::new(2, SILENCE_MAX, TIMEOUT);
    schedule.on_taken(Duration::ZERO, Ask(0));
    schedule.on_checked(FIRST_CHECK_AFTER, 0, Sign::Confirmed);
    schedule.on_ended(FIRST_CHECK_AFTER, 0);
    assert_eq!(schedule.due(), Some((FIRST_CHECK_AFTER, Ask(1))));
}
