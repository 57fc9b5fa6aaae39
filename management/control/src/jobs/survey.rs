//! The one shape in which every kind of job reports.

use crate::report::{Progress, Reports, TransferReport};
use isthmus_catalog::{JobCommand, JobId, JobRecord, JobStage};
use isthmus_engine::NodeId;

/// How a running job stands, and what to commit for it now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survey {
    /// The stage that it is in.
    pub stage: JobStage,
    /// The node that should move its bytes.
    pub worker: Option<NodeId>,
    /// How far it is; none while nobody reports it.
    pub progress: Option<Progress>,
    /// Counts other work that is done, such as comparing. A job makes progress when this or its done bytes rise.
    pub activity: u64,
    /// Whether a known obstacle holds up at least a part of it.
    pub is_obstructed: bool,
    /// Its next steps, in order.
    pub steps: Vec<JobCommand>,
    /// Whether it has no work left.
    pub is_finished: bool,
}

/// The report of the job's worker under the present fencing number.
pub fn transfer<'a>(
    reports: &'a Reports,
    id: JobId,
    job: &JobRecord,
) -> Option<&'a TransferReport> {
    let report = reports.get(&job.worker?)?.transfers.get(&id);
    report.filter(|it| it.fence == job.fence)
}

impl Survey {
    /// A survey that changes nothing.
    pub fn unchanged(job: &JobRecord) -> Survey {
        Survey {
            stage: job.stage,
            worker: job.worker,
            progress: None,
            activity: 0,
            is_obstructed: false,
            steps: Vec::new(),
            is_finished: false,
        }
    }
}
