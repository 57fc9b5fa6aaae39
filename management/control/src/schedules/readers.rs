//! The snapshots that clients are reading, which no keep rule deletes.

use crate::controller::View;
use isthmus_engine::{NodeId, SnapshotId, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// For how long a node that does not answer is taken to keep its readers.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// What each node last said, and when.
#[derive(Debug, Default)]
pub(crate) struct Readers(BTreeMap<NodeId, (Time, BTreeSet<SnapshotId>)>);

impl Readers {
    pub fn hear(&mut self, view: &View<'_>) {
        for (node, report) in view.reports {
            self.0
                .insert(*node, (view.now, report.snapshots_read.clone()));
        }
        (self.0).retain(|_, (at, read)| !read.is_empty() && view.now.since(*at) < SILENCE_MAX);
    }

    pub fn read(&self, snapshot: SnapshotId) -> bool {
        self.0.values().any(|(_, read)| read.contains(&snapshot))
    }
}
