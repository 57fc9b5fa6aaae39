//! A restore whose worker can't use the store. Giving up would undo all its work, so the data nodes take turns for a day.

use crate::node::Node;
use isthmus_catalog::{Command, JobCommand, JobId};
use isthmus_runtime::Instant;
use std::time::Duration;

/// Long enough for an operator to repair the store, or to enter new keys.
pub const PATIENCE: Duration = Duration::from_secs(24 * 3600);
const TURN_MIN: Duration = Duration::from_secs(5);
const TURN_MAX: Duration = Duration::from_secs(300);

/// For how long this node has seen the restore fail without progress, also in its earlier turns.
pub fn duration(own: &Node, job: JobId) -> Duration {
    let catalog = own.kvdb.catalog();
    let parts = catalog
        .jobs
        .get(job)
        .and_then(|it| it.intake())
        .into_iter()
        .flat_map(|it| it.volumes.values());
    let done = parts.map(|it| it.offset + u64::from(it.is_done)).sum();
    let mut outages = own.outages.lock();
    outages.retain(|id, it| !catalog.jobs.has_ended(*id) && (*id != job || it.0 == done));
    outages
        .entry(job)
        .or_insert((done, Instant::now()))
        .1
        .elapsed()
}

/// The command that gives the job to the next node, once this one has failed for its turn. Turns grow with the outage.
pub fn hand_over(own: &Node, (job, fence): (JobId, u64), failing_for: Duration) -> Option<Command> {
    if failing_for < (duration(own, job) / 2).clamp(TURN_MIN, TURN_MAX) {
        return None;
    }
    let catalog = own.kvdb.catalog();
    let others = catalog.nodes.keys().copied().filter(|it| {
        *it != own.id
            && catalog.is_data_node(*it)
            && catalog.in_active_domain(*it)
            && own.sessions.is_connected(*it)
    });
    let (next, record) = (
        others.min_by_key(|it| (*it < own.id, *it))?,
        catalog.jobs.get(job)?,
    );
    Some(Command::Job(JobCommand::Advance {
        job,
        fence,
        stage: record.stage,
        worker: Some(next),
        is_blocked: record.blocked_since_ms.is_some(),
    }))
}
