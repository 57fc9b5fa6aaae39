//! Commands about drills. All need level 4.

use crate::record::{DrillResults, DrillTarget, JobId};
use isthmus_engine::VolumeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// About a drill. Stored as it is, so new variants go last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DrillCommand {
    /// Begins a job that reads this copy of the volumes.
    Begin(DrillTarget, BTreeSet<VolumeId>),
    /// Ends that job. It fails unless every volume that still exists has passed.
    Finish {
        /// The job.
        job: JobId,
        /// Its fencing number.
        fence: u64,
        /// The worker's results.
        results: DrillResults,
    },
    /// Records a drill that a client has run.
    Record {
        /// The copy that it used.
        target: DrillTarget,
        /// The client's results.
        results: DrillResults,
        /// Whether it ran a user's check.
        had_check: bool,
        /// The time of its snapshot, if that is older than the drill. A pass proves nothing about later data.
        data_ms: Option<u64>,
    },
}
