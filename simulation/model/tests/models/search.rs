//! Runs a small model to its end. `--nocapture` shows counts and schedules.

use isthmus_model::search::{World, explore};

pub fn holds<W: World>(first: W, situations: &[W::Situation]) {
    let outcome = explore(first);
    println!("{} states", outcome.states);
    assert!(outcome.harm.is_none(), "{:?}", outcome.harm);
    for situation in situations {
        assert!(
            outcome.reached.contains(situation),
            "never reached: {situation:?}"
        );
    }
}

pub fn first_harm<W: World>(first: W) -> Option<W::Harm> {
    let outcome = explore(first);
    println!("{} states, {:?}", outcome.states, outcome.harm);
    outcome.harm.map(|(harm, _)| harm)
}
