//! Makes a failing plan smaller, by the method of [`crate::shrink`].

use super::{Plan, SECOND, clusters};
use crate::shrink::{Candidate, Trial, leave_out, try_it};

impl Candidate for Plan {
    /// A run takes seconds, and few of its faults depend on exact timing.
    const CHANCES: u64 = 1;

    fn seed_mut(&mut self) -> &mut u64 {
        &mut self.seed
    }
}

impl Plan {
    /// The smallest plan found that still breaks the trial's rule. None if this one does not.
    pub fn shrink(mut self, trial: &mut dyn Trial<Plan>) -> Option<Plan> {
        let end_us = trial
            .breaks(&self)?
            .saturating_add(1)
            .min(self.setup.faults_end_us);
        self.simplify(trial, |it| it.setup.faults_end_us = end_us);
        for end in 0..2 {
            self.simplify(trial, |it| it.ends[end] = clusters::calm(end));
        }
        self.simplify(trial, |it| it.setup.point_every_seconds = None);
        self.simplify(trial, |it| it.setup.backup_every_seconds = None);
        self.simplify(trial, |it| it.setup.has_repository = false);
        leave_out(&mut self, trial, |it| &mut it.steps);
        for end in 0..2 {
            leave_out(&mut self, trial, |it| &mut it.ends[end].wishes);
            leave_out(&mut self, trial, |it| &mut it.ends[end].faults);
        }
        let end_us = end_us.min(self.steps.last().map_or(0, |it| it.at_us) + 8 * SECOND);
        self.simplify(trial, |it| it.setup.faults_end_us = end_us);
        Some(self)
    }

    /// Keeps the change if the rule still breaks.
    fn simplify(&mut self, trial: &mut dyn Trial<Plan>, change: impl FnOnce(&mut Plan)) {
        let mut candidate = self.clone();
        change(&mut candidate);
        candidate.end_faults_at(candidate.setup.faults_end_us);
        if candidate != *self {
            try_it(self, trial, |it| *it = candidate);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Plan, Trial};
    use crate::regions::plan::Step;

    /// A rule that breaks at the first relocation.
    struct Relocation;

    impl Trial<Plan> for Relocation {
        fn breaks(&mut self, plan: &Plan) -> Option<u64> {
            Some(
                plan.steps
                    .iter()
                    .find(|it| it.step == Step::Relocate)?
                    .at_us,
            )
        }

        fn may_go_on(&self) -> bool {
            true
        }
    }

    #[test]
    fn only_the_seed_the_setup_and_the_failing_step_are_left() {
        let shrunk = (0..20).filter_map(|seed| Plan::drawn(seed).shrink(&mut Relocation));
        let texts = Vec::from_iter(shrunk.map(|it| it.to_text()));
        assert!(!texts.is_empty());
        for text in texts {
            assert!(
                text.lines().count() == 3 && text.contains("relocate"),
                "{text}"
            );
        }
    }
}
