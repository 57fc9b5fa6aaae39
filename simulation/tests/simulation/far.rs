//! Far copies (decision 74): a model of the role changes, seeds of two clusters, and the format that peers exchange.

mod format;
mod pair;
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

/// `ISTHMUS_FAR_SEED` runs one seed alone.
#[test]
fn two_clusters_keep_their_rules_under_faults() {
    let chosen = std::env::var("ISTHMUS_FAR_SEED")
        .ok()
        .map(|it| it.parse::<u64>().unwrap());
    let (mut reached, mut broken) = (BTreeSet::new(), Vec::new());
    for seed in chosen.map_or(0..short_or_long(100, 2000), |it| it..it + 1) {
        let outcome = pair::run(seed, chosen.is_some());
        reached.extend(outcome.reached);
        broken.extend(outcome.violation.map(|it| format!("seed {seed}: {it:?}")));
    }
    assert!(
        broken.is_empty(),
        "to see a seed's commands, set ISTHMUS_FAR_SEED:\n{}",
        broken.join("\n")
    );
    let missed = Vec::from_iter(
        pair::Situation::ALL
            .iter()
            .filter(|it| !reached.contains(it)),
    );
    assert!(
        chosen.is_some() || missed.is_empty(),
        "no seed has reached {missed:?}"
    );
}

#[cfg(feature = "mutations")]
mod mutations {
    use super::pair::{self, Rule};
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

    #[test]
    fn the_seeds_find_each_mistake() {
        for mutation in Mutation::FAR {
            let expected = match mutation {
                Mutation::HandOverEarly | Mutation::TakeRoleEarly => Rule::Relocation,
                Mutation::IgnoreFarFailover | Mutation::TrustForcedRole => Rule::OneWriter,
                Mutation::PruneCommonPoint => Rule::CommonPoint,
                Mutation::IgnoreFarRetention => Rule::Retention,
                Mutation::ReceiveOlderPoint => Rule::NewestPoint,
                _ => panic!("say which rule {mutation:?} breaks"),
            };
            Mutation::turn_on(Some(mutation));
            let mut violations = (0..500).filter_map(|seed| pair::run(seed, false).violation);
            assert!(
                violations.any(|it| it.0 == expected),
                "no seed finds {mutation:?}"
            );
        }
    }
}
