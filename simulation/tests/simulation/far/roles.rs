//! The role changes of one protection, explored exhaustively within bounds.
//!
//! [`isthmus_catalog::Standing::after_hearing`] and [`isthmus_catalog::Direction`] are the real ones. The operators' commands are written
//! anew here; `simulation::regions` runs the real ones, but only in the orders that its seeds give.
//!
//! Each step is one commit, and any step can stay out for ever, so partitions and lost messages need no steps of their own. A crash keeps
//! the catalog, and fails the running transfer or restore. Forced generations and deleted points are left to `simulation::regions`.
//!
//! Reading order: `state`, `step`, `properties`.

mod properties;
mod state;
mod step;

pub use properties::Harm;
pub use state::Bounds;

use state::State;
use std::collections::{BTreeSet, HashSet, VecDeque};
use step::Step;

/// How an exploration ended.
#[derive(Debug, Default)]
pub struct Outcome {
    pub states: usize,
    /// The first harm, and a shortest way to it.
    pub harm: Option<(Harm, Vec<Step>)>,
    /// The pairs of roles that were reached.
    pub reached: BTreeSet<[&'static str; 2]>,
}

/// Explores breadth first, to the end or to the first harm that counts.
pub fn explore(bounds: Bounds, counts: impl Fn(&Harm) -> bool) -> Outcome {
    let first = State::new(bounds);
    let (mut seen, mut settled) = (HashSet::from([first.clone()]), HashSet::new());
    let mut queue = VecDeque::from([(first, Vec::new())]);
    let mut outcome = Outcome::default();
    while let Some((state, way)) = queue.pop_front() {
        outcome.states += 1;
        outcome.reached.insert(state.roles());
        // Recovery depends neither on the bounds that are left nor on late messages.
        let is_new = settled.insert((state.ends.clone(), state.has_failed_over));
        let harm = (state.harm()).or_else(|| is_new.then(|| state.harm_in_recovery())?);
        if let Some(harm) = harm.filter(&counts) {
            outcome.harm = Some((harm, way));
            break;
        }
        for step in Step::all() {
            if let Some(next) = state.after(step).filter(|it| !seen.contains(it)) {
                seen.insert(next.clone());
                queue.push_back((next, [way.as_slice(), &[step]].concat()));
            }
        }
    }
    outcome
}
