//! The running jobs' progress, as the controllers last saw it. Empty unless this node leads kvdb.

use isthmus_catalog::JobId;
use isthmus_control::Progress;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Written by the controllers' loop, and read for metrics.
pub type JobProgress = Arc<Mutex<BTreeMap<JobId, Progress>>>;
