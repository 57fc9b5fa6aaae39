//! The end of a run with operations: deleted volumes come back, jobs end, and the schedule catches up, before any volume is inspected.

use super::super::Simulation;
use super::snapshots::{Awaited, WISH_TIME_MAX};
use crate::schedule::SECOND;

/// How often the operator repeats a request.
const REQUESTS_EVERY: u64 = SECOND;

impl Simulation {
    /// Returns what is still awaited.
    pub(super) fn settle_operations(&mut self) -> Option<Awaited> {
        let now = self.schedule.now();
        if now <= self.scenario.faults_end() + WISH_TIME_MAX {
            return Some(("liveness", "requests may be under way".to_owned()));
        }
        let may_ask = now >= self.operator.asks_again_at;
        if may_ask {
            self.operator.asks_again_at = now + REQUESTS_EVERY;
        }
        let awaited = [self.settle_deletions(may_ask), self.settle_jobs(may_ask)];
        let awaited = awaited.into_iter().flatten().next();
        awaited.or_else(|| self.settle_schedule(may_ask))
    }
}
