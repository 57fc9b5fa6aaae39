//! Far copies (decision 74): a model of the role changes, and the format that peers exchange.

mod format;
mod roles;

use crate::length::short_or_long;
use roles::Bounds;
use std::collections::BTreeSet;

const PLANNED: Bounds = Bounds {
    writes: 1,
    cuts: 3,
    commands: 2,
    failovers: 0,
    delays: 1,
};
const UNPLANNED: Bounds = Bounds {
    writes: 0,
    cuts: 1,
    commands: 2,
    failovers: 2,
    delays: 1,
};

fn explore_without_harm(bounds: Bounds) -> BTreeSet<[&'static str; 2]> {
    let outcome = roles::explore(bounds, |_| true);
    println!("{} states within {bounds:?}", outcome.states);
    assert!(outcome.harm.is_none(), "{:?}", outcome.harm);
    outcome.reached
}

#[test]
fn relocations_keep_one_writer_and_every_write_in_any_order() {
    let long = Bounds {
        writes: 2,
        commands: 3,
        ..PLANNED
    };
    let reached = explore_without_harm(short_or_long(PLANNED, long));
    assert!(reached.contains(&["source", "handed-over"]), "{reached:?}");
}

#[test]
fn after_failovers_in_any_order_an_operator_can_choose_either_end() {
    let long = Bounds {
        writes: 1,
        commands: 3,
        failovers: 3,
        ..UNPLANNED
    };
    let reached = explore_without_harm(short_or_long(UNPLANNED, long));
    for roles in [
        ["source"; 2],
        ["superseded"; 2],
        ["receiver"; 2],
        ["handed-over", "failing-over"],
    ] {
        assert!(reached.contains(&roles), "{roles:?} is not in {reached:?}");
    }
}

#[cfg(feature = "mutations")]
mod mutations {
    use super::roles::{self, Harm};
    use isthmus_mutation::Mutation;

    #[test]
    fn the_model_finds_each_mistake_in_the_roles() {
        for (mutation, bounds, expected) in [
            (Mutation::HandOverEarly, super::PLANNED, Harm::LostWrite),
            (Mutation::TakeRoleEarly, super::PLANNED, Harm::TwoWriters),
            (
                Mutation::IgnoreFarFailover,
                super::UNPLANNED,
                Harm::HiddenDivergence,
            ),
        ] {
            Mutation::turn_on(Some(mutation));
            let harm = roles::explore(bounds, |it| *it == expected).harm;
            assert_eq!(
                harm.as_ref().map(|it| it.0),
                Some(expected),
                "{mutation:?}: {harm:?}"
            );
        }
    }
}
