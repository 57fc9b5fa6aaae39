//! Explores a model whose steps say themselves what they broke and what they reached.

use stateright::{Checker, Model, Property};
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::hash::Hash;
use std::sync::Mutex;

/// A state of a model. It carries its own bounds, as what is left of them.
pub trait World: Copy + Debug + Eq + Hash + Send + Sync + 'static {
    /// What can happen.
    type Step: Copy + Debug + PartialEq + Send + Sync;
    /// What must never be.
    type Harm: Copy + Debug + Send;
    /// What must be reachable.
    type Situation: Copy + Debug + Ord + Send;

    /// Adds the steps that are worth trying.
    fn steps(&self, steps: &mut Vec<Self::Step>);
    /// Takes a step. If it can't happen, the answer is `None`, and the state and `reached` are thrown away.
    fn take(&mut self, step: Self::Step, reached: &mut Vec<Self::Situation>) -> Option<()>;
    /// What is broken in this state.
    fn harm(&self) -> Option<Self::Harm>;
}

/// How an exploration ended.
#[derive(Debug)]
pub struct Outcome<W: World> {
    /// Different states.
    pub states: usize,
    /// The first harm, and a shortest way to it.
    pub harm: Option<(W::Harm, Vec<W::Step>)>,
    /// What was reached.
    pub reached: BTreeSet<W::Situation>,
}

/// Explores all that follows from `first`, to the end or to the first harm.
#[must_use]
pub fn explore<W: World>(first: W) -> Outcome<W> {
    let search = Search {
        first,
        reached: Mutex::default(),
    };
    let checker = search.checker().spawn_bfs().join();
    let reached = checker
        .model()
        .reached
        .lock()
        .expect("no step panicked")
        .clone();
    Outcome {
        states: checker.unique_state_count(),
        harm: checker.discovery(HARMLESS).map(|path| {
            let harm = path.last_state().harm().expect("the way ends in a harm");
            (harm, path.into_actions())
        }),
        reached,
    }
}

/// A step's condition, for `?`.
pub(crate) fn require(condition: bool) -> Option<()> {
    condition.then_some(())
}

/// Takes one event from a bound, if one is left.
pub(crate) fn spend(left: &mut u8) -> Option<()> {
    *left = left.checked_sub(1)?;
    Some(())
}

const HARMLESS: &str = "no harm";

struct Search<W: World> {
    first: W,
    /// Kept beside the states, which it would multiply.
    reached: Mutex<BTreeSet<W::Situation>>,
}

impl<W: World> Model for Search<W> {
    type State = W;
    type Action = W::Step;

    fn init_states(&self) -> Vec<W> {
        vec![self.first]
    }

    fn actions(&self, state: &W, steps: &mut Vec<W::Step>) {
        if state.harm().is_none() {
            state.steps(steps);
        }
    }

    fn next_state(&self, state: &W, step: W::Step) -> Option<W> {
        let (mut next, mut reached) = (*state, Vec::new());
        next.take(step, &mut reached)?;
        if !reached.is_empty() {
            self.reached
                .lock()
                .expect("no step panicked")
                .extend(reached);
        }
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![Property::always(HARMLESS, |_, state: &W| {
            state.harm().is_none()
        })]
    }
}
