//! A schedule runs each of its times at most once and never early, and deletes no snapshot that its keep rules name. Once faults are over,
//! it takes snapshots again and deletes its surplus.
//!
//! Why it must hold: leaders change while runs and deletions are under way, and nobody watches a schedule until a snapshot is needed.
//! The checker goes by the operator's request, not by the plan in the catalog.

use isthmus_engine::SnapshotId;
use std::collections::{BTreeMap, BTreeSet};

const HOUR_MS: u64 = 3_600_000;

/// When a schedule runs, and what it keeps.
#[derive(Clone, Copy, Debug)]
pub struct Rules {
    /// The time between two runs.
    pub every_seconds: u64,
    /// So many of the newest snapshots stay.
    pub keep_last: u16,
    /// The newest snapshot of so many hours stays.
    pub keep_hourly: u16,
}

/// The history of the run's one schedule.
#[derive(Debug, Default)]
pub struct Schedules {
    /// The operator's request.
    pub plan: Option<Rules>,
    /// The last time that has run.
    last_due_ms: u64,
    /// The hour of every snapshot that was ever ready. The operator may delete a newer one after the leader has counted it.
    hours: BTreeMap<SnapshotId, u64>,
    /// The number of successful runs when faults ended.
    succeeded: Option<u64>,
    has_caught_up: bool,
}

impl Schedules {
    /// A generation was forced: its catalog may not know the last runs.
    pub fn begins_anew(&mut self) {
        self.last_due_ms = 0;
    }

    /// A run has begun.
    ///
    /// # Errors
    /// When that is not one of the schedule's times, or it has not come yet, or has run already.
    pub fn runs(&mut self, due_ms: u64, now_ms: u64) -> Result<(), String> {
        let last_ms = std::mem::replace(&mut self.last_due_ms, due_ms);
        let is_time = |plan: Rules| due_ms.is_multiple_of(plan.every_seconds * 1000);
        match self.plan.is_some_and(is_time) && last_ms < due_ms && due_ms <= now_ms {
            true => Ok(()),
            false => Err(format!(
                "the time {due_ms} runs at {now_ms}, after {last_ms}, by {:?}",
                self.plan
            )),
        }
    }

    /// A run's snapshot is ready.
    pub fn is_ready(&mut self, snapshot: SnapshotId, created_ms: u64) {
        self.hours.insert(snapshot, created_ms / HOUR_MS);
    }

    /// The schedule has deleted a snapshot.
    ///
    /// # Errors
    /// When a keep rule names it.
    pub fn is_pruned(&self, snapshot: SnapshotId) -> Result<(), String> {
        let Some((plan, hour)) = self.plan.zip(self.hours.get(&snapshot)) else {
            return Ok(());
        };
        let newer = self.hours.range(snapshot..).skip(1).map(|(_, hour)| hour);
        let newer_hours = BTreeSet::from_iter(newer.clone());
        let newer = newer.count();
        let is_hourly = !newer_hours.contains(hour) && newer_hours.len() < plan.keep_hourly.into();
        match newer < plan.keep_last.into() || is_hourly {
            true => Err(format!(
                "snapshot {snapshot} is deleted with {newer} newer ones, against {plan:?}"
            )),
            false => Ok(()),
        }
    }

    /// Faults are over, and the schedule has so many successful runs and ready snapshots.
    ///
    /// # Errors
    /// What it has yet to do.
    pub fn catches_up(&mut self, succeeded: u64, kept: usize) -> Result<(), String> {
        let kept_max = self.plan.map_or(0, |it| it.keep_last + it.keep_hourly);
        let has_run = succeeded > *self.succeeded.get_or_insert(succeeded);
        self.has_caught_up |= has_run && kept <= kept_max.into();
        match (self.has_caught_up, has_run) {
            (true, _) => Ok(()),
            (false, true) => Err(format!("the schedule keeps {kept} snapshots")),
            (false, false) => Err("the schedule takes no snapshot".to_owned()),
        }
    }
}
