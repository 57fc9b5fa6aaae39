//! Commands about schedules. All need level 2.

use crate::record::SchedulePlan;
use isthmus_engine::{SnapshotId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// What may be done with a schedule. The catalog keeps no calendar: the leader says what is due.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScheduleCommand {
    /// Makes a schedule.
    Create {
        /// Spelled as a volume's, with at most [`crate::Catalog::SCHEDULE_NAME_BYTES_MAX`] bytes.
        name: String,
        /// What it does, and when.
        plan: Box<SchedulePlan>,
        /// If the name is taken, that schedule gets this plan, and keeps its runs and snapshots.
        replaces: bool,
        /// See [`crate::ScheduleRecord::space_bytes_max`]. Level 3.
        space_bytes_max: Option<u64>,
        /// See [`crate::ScheduleRecord::bytes_per_second_max`]. Level 4.
        bytes_per_second_max: Option<u64>,
    },
    /// Deletes a schedule. Its snapshots stay, and belong to no schedule from now on.
    Delete {
        /// Which.
        name: String,
    },
    /// Suspends or resumes it.
    Suspend {
        /// Which.
        name: String,
        /// How it is to be.
        is_suspended: bool,
    },
    /// Settles a span of time, unless another command has: so nothing runs twice, whoever leads.
    Settle {
        /// Of which schedule.
        name: String,
        /// Its `settled_ms` so far.
        from_ms: Option<u64>,
        /// The same from now on.
        to_ms: u64,
        /// How many times in the span get no run, and the last of them.
        missed: Option<(u64, u64)>,
        /// The one that does.
        run: Option<Box<DueRun>>,
    },
    /// Deletes those of these snapshots that are the schedule's own, ready, not its newest, and not [needed](crate::Catalog::is_snapshot_needed).
    Prune {
        /// Of which schedule.
        name: String,
        /// By whose keep rules they were chosen. If it has another plan by now, nothing is deleted.
        plan: Box<SchedulePlan>,
        /// Which.
        snapshots: BTreeSet<SnapshotId>,
    },
}

/// A run as the leader begins it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DueRun {
    /// When it was due, in ms since 1970.
    pub due_ms: u64,
    /// Of what it makes.
    pub name: String,
    /// Its volumes, or why it fails at once.
    pub volumes: Result<BTreeSet<VolumeId>, String>,
    /// What it leaves out, for people.
    pub note: String,
}
