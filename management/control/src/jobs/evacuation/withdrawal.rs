//! A cancelled evacuation. Finished moves stay; each move under way takes the first of these ends that is safe:
//!
//! 1. The successor is removed, if it holds nothing yet or the site has another sound replica.
//! 2. The move is finished, if the successor is sound and the old replica is unused.
//! 3. Both replicas are kept.
//!
//! None of these needs a copy or a client's move, so a cancellation does not wait for the obstacle that blocked the job.

use super::case::{Case, is_served_by};
use super::moves::{Move, Obstacle, State};
use crate::report::Reports;
use isthmus_catalog::{Catalog, MoveStep};
use isthmus_engine::NodeId;

/// The moves off `old` that are under way, each with the step that ends it.
pub fn moves(catalog: &Catalog, reports: &Reports, old: NodeId) -> Vec<Move> {
    let cases = Case::all(catalog, reports, old);
    cases
        .filter_map(|case| Some(case.withdraw(case.successor()?)))
        .collect()
}

impl Case<'_> {
    pub(super) fn withdraw(&self, new: NodeId) -> Move {
        if self.catalog.is_unproven(self.id) {
            return self.at(State::Blocked(Obstacle::Unproven), Some(new), None);
        }
        let is_moving = |goal| !is_served_by(self.record, goal);
        // A relocation ends by itself, one way or the other. Clones go first.
        let waits = self.record.relocation.is_some_and(|it| is_moving(it.to))
            || (self.clones_on(new)).any(|it| it.successors.contains_key(&self.old));
        let step = (!waits).then(|| self.last_step(new));
        self.at(State::Waiting, Some(new), step)
    }

    fn last_step(&self, new: NodeId) -> MoveStep {
        let record = self.record;
        let is_unused = |node| {
            record.primary.is_none_or(|it| it.node != node)
                && (self.is_urgent || !self.is_published_to(node))
                && !self.has_clones_on(node)
        };
        let whole = record
            .complete
            .iter()
            .filter(|it| self.catalog.is_registered(**it));
        let is_copied = (record.opened_set.iter().chain(whole)).any(|it| it.node == new);
        // Where replicas differ, either may be the right one.
        let may_choose = !self.do_replicas_differ();
        let stays = self.mate(new);
        if is_unused(new) && (!is_copied || (stays.is_some() && may_choose)) {
            // Without `stays`, this is refused if the copy completes first.
            let stays = stays.filter(|_| is_copied);
            MoveStep::Withdraw { target: new, stays }
        } else if is_unused(self.old) && self.is_sound(new) && may_choose {
            MoveStep::Finish(new)
        } else {
            MoveStep::Keep
        }
    }
}
