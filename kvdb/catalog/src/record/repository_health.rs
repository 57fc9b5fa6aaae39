//! The evidence about a repository that its jobs have found, and the plan of its checks (I20, decision 89).

use imbl::{OrdMap, OrdSet};
use isthmus_engine::VolumeId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// All times are in ms since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepositoryHealth {
    /// When the cluster checks it.
    pub checks: CheckPlan,
    /// When its last check ended, with or without a result.
    pub check_ended_ms: u64,
    /// Damage that a job has met, and that no check has examined yet.
    pub suspicion: Option<Incident>,
    /// Why its last check had no result.
    pub failed_check: Option<Incident>,
    /// Why its last prune failed.
    pub failed_prune: Option<Incident>,
    /// The volumes whose newest backup has vanished or is damaged, with that backup's time.
    #[serde(deserialize_with = "crate::persistent::collect::<BTreeMap<VolumeId, u64>, _, _>")]
    pub lost: OrdMap<VolumeId, u64>,
    /// The paths of the damage marks that the store has not taken. Keep rules wait while there is one.
    #[serde(deserialize_with = "crate::persistent::collect::<Vec<String>, _, _>")]
    pub unwritten_marks: OrdSet<String>,
}

impl RepositoryHealth {
    /// Further marks are dropped, so checks then read all data.
    pub const UNWRITTEN_MARKS_MAX: usize = 1024;
    /// Stands for the marks of the damage that was found below level 4, where the catalog keeps none.
    pub const EARLIER_MARKS: &str = "earlier";

    /// Whether marks may have been dropped.
    #[must_use]
    pub fn may_lack_marks(&self) -> bool {
        self.unwritten_marks.len() >= Self::UNWRITTEN_MARKS_MAX
            || self.unwritten_marks.contains(Self::EARLIER_MARKS)
    }
}

/// The automatic checks of a repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckPlan {
    /// Zero turns them off.
    pub every_seconds: u64,
    /// The share of the data that each one reads.
    pub read_per_mille: u16,
}

/// A job's bad news.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incident {
    /// When it was recorded.
    pub at_ms: u64,
    /// The id of the cluster's newest job then.
    pub last_job: u64,
    /// For people.
    pub text: String,
}

impl Default for CheckPlan {
    fn default() -> CheckPlan {
        CheckPlan {
            every_seconds: 7 * 86_400,
            read_per_mille: 10,
        }
    }
}
