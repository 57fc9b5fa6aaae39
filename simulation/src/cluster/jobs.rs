//! The operator begins and cancels jobs. The leader's real controllers advance them.

use super::node::id_of;
use super::settling::Awaited;
use super::{Event, Simulation};
use crate::checkers::evacuations;
use isthmus_catalog::{Catalog, Command, JobCommand, JobId, JobKind, JobOutcome, JobRecord, Level};
use isthmus_engine::NodeId;
use std::sync::Arc;

impl Simulation {
    pub(super) fn wish_evacuation(&mut self, node: usize) {
        if self.kvdb.catalog().level >= Level::THIRD {
            let node = id_of(node);
            self.ask_kvdb(Command::Job(JobCommand::Evacuate { node }));
        }
    }

    pub(super) fn cancel_evacuation(&mut self, node: usize) {
        let catalog = Arc::clone(self.kvdb.catalog());
        self.cancel(catalog.jobs.evacuation_of(id_of(node)));
    }

    pub(super) fn cancel_restore(&mut self, volume: usize) {
        let (catalog, volume) = (
            Arc::clone(self.kvdb.catalog()),
            self.volume_numbered(volume),
        );
        self.cancel(volume.and_then(|volume| catalog.jobs.restore_of(volume)));
    }

    pub(super) fn wish_flatten(&mut self, volume: usize) {
        if let Some(volume) = self.volume_numbered(volume)
            && self.kvdb.catalog().level >= Level::THIRD
        {
            self.ask_kvdb(Command::Job(JobCommand::Flatten { volume }));
        }
    }

    pub(super) fn cancel_flatten(&mut self, volume: usize) {
        let catalog = Arc::clone(self.kvdb.catalog());
        let volume = self.volume_numbered(volume);
        self.cancel(volume.and_then(|volume| catalog.jobs.flatten_of(volume)));
    }

    fn cancel(&mut self, job: Option<(JobId, &JobRecord)>) {
        if let Some((job, _)) = job.filter(|(_, record)| record.end.is_none()) {
            self.cancel_job(job);
        }
    }

    pub(super) fn cancel_job(&mut self, job: JobId) {
        self.ask_kvdb(Command::Job(JobCommand::Cancel { job }));
    }

    /// kvdb has committed something.
    pub(super) fn follow_jobs(&mut self, before: &Catalog, after: &Catalog) {
        if before.lineage != after.lineage {
            return;
        }
        for (id, _) in before.jobs.running() {
            let Some((job, end)) = after
                .jobs
                .get(id)
                .and_then(|it| Some((it, it.end.as_ref()?)))
            else {
                continue;
            };
            self.summary.jobs_cancelled += u64::from(end.outcome == JobOutcome::Cancelled);
            let is_flatten = matches!(job.kind, JobKind::Flatten { .. });
            self.summary.flattened += u64::from(is_flatten && end.outcome == JobOutcome::Succeeded);
            self.summary.evacuated += job.evacuation().map_or(0, |it| it.moved.len() as u64);
        }
        for (volume, old) in &before.volumes {
            let Some(record) = after.volumes.get(volume) else {
                continue;
            };
            let saved = record
                .restore
                .and_then(|it| after.snapshots.get(&it.before));
            if saved.is_some_and(|it| it.is_ready())
                && let Some((job, _)) = after.jobs.restore_of(*volume)
                && self.operator.cancels_halfway.remove(volume)
            {
                self.schedule.after(1, Event::Cancel(job));
            }
            for (from, to) in &old.successors {
                // The operator may remove a stale replica by hand.
                if !self.operator.removed.contains(&(*volume, *from))
                    && let Err(what) = evacuations::check_move(after, (*from, *to), old, record)
                {
                    self.fail("evacuation", format!("{volume}: {what}"));
                }
            }
        }
    }

    /// Faults are over: every job must end. The operator helps only where the cluster can't know or do better.
    pub(super) fn settle_jobs(&mut self, may_ask: bool) -> Option<Awaited> {
        let catalog = Arc::clone(self.kvdb.catalog());
        let mut awaited = None;
        for (id, job) in catalog.jobs.running() {
            let needs_cancel = match &job.kind {
                JobKind::Export(_) | JobKind::Drill(_) => false,
                // Its node is back, so it must end by itself.
                JobKind::Evacuation(it) if it.purpose.is_rebuild() => false,
                JobKind::Evacuation(it)
                    if it.purpose.is_rebalance() && catalog.level >= Level::FOURTH =>
                {
                    false
                }
                JobKind::Evacuation(it) => self.can_never_empty(&catalog, it.node),
                JobKind::Flatten { volume } => self.lacks_origin(&catalog, *volume),
                JobKind::Restore { .. }
                    if catalog
                        .restored_by(job)
                        .any(|it| self.is_given_up(&catalog, it.0)) =>
                {
                    // Else the rest of its group would wait for it.
                    if job.cancelled_by.is_some() || catalog.restored_by(job).count() == 1 {
                        continue;
                    }
                    true
                }
                JobKind::Restore { .. } | JobKind::Repository(_) => false,
            };
            let is_stuck = job.blocked_since_ms.is_some();
            if may_ask && needs_cancel && is_stuck {
                self.cancel_job(id);
            }
            if may_ask && is_stuck {
                self.undelete_for(&catalog, &job.kind);
            }
            awaited = Some(("jobs", format!("job {id} does not end: {job:?}")));
        }
        awaited
    }

    /// A site has one other node. That takes no second replica of a volume, and none while it is evacuated itself.
    fn can_never_empty(&self, catalog: &Catalog, node: NodeId) -> bool {
        let is_mate = |it: NodeId| it != node && catalog.domain_of(it) == catalog.domain_of(node);
        let mut running = catalog.jobs.running().filter_map(|(_, it)| it.evacuation());
        let mut held = (catalog.volumes.iter()).filter(|(_, it)| it.replicas.contains(&node));
        self.scenario.has_rot()
            || !catalog.nodes.keys().any(|it| is_mate(*it))
            || running.any(|it| is_mate(it.node))
            || held.any(|(volume, record)| {
                let has_both = record.replicas.iter().any(|it| is_mate(*it));
                has_both && !record.successors.contains_key(&node)
                    || self.lacks_origin(catalog, *volume)
            })
    }
}
