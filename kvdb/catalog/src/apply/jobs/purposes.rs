//! How evacuations, rebuilds and rebalancing begin, and which yields to which.
//!
//! At most one job moves replicas off a node. An evacuation takes over the moves of the node's rebuild, and both end a rebalancing.

use crate::answer::{Answer, Refusal};
use crate::apply::Outcome;
use crate::command::Cause;
use crate::record::{
    Catalog, EvacuationJob, JobId, JobKind, JobOutcome, JobStage, Purpose, RebalancePlan,
};
use isthmus_engine::{NodeId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

impl Catalog {
    /// Refuses a rebalancing while a job moves replicas.
    ///
    /// # Errors
    /// Names that job.
    pub fn check_no_job_moves(&self) -> Result<(), Refusal> {
        match self
            .jobs
            .running()
            .find(|(_, it)| it.evacuation().is_some())
        {
            None => Ok(()),
            Some((id, job)) => Err(Refusal::Invalid(format!(
                "job {id} ({}) is moving replicas: wait for it with domain-ctl describe job {id} --wait, or cancel it",
                job.title
            ))),
        }
    }

    pub(super) fn begin_evacuation(
        &mut self,
        node: NodeId,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        if (self.jobs.evacuation_of(node)).is_some_and(|(_, job)| job.end.is_none()) {
            return Ok(Outcome::done(false));
        }
        let outcome = self.begin_moves(node, Purpose::Evacuate, cause)?;
        // The node is to stay empty even if it returns.
        self.upkeep.lost.remove(&node);
        self.upkeep.spared.remove(&node);
        Ok(outcome)
    }

    pub(in crate::apply) fn begin_rebalance(
        &mut self,
        plan: &RebalancePlan,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        self.check_no_job_moves()?;
        match plan.keys().next() {
            Some(first) => self.begin_moves(*first, Purpose::Rebalance(plan.clone()), cause),
            None => Ok(Outcome::done(false)),
        }
    }

    /// Begins the node's repair, or changes the volumes of the one that runs.
    pub(in crate::apply) fn repair(
        &mut self,
        node: NodeId,
        volumes: &BTreeSet<VolumeId>,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        let purpose = Purpose::Repair(volumes.clone());
        match self.jobs.moving_off(node) {
            Some((id, job)) if matches!(job.purpose, Purpose::Repair(_)) => {
                let is_new = job.purpose != purpose;
                self.edit_evacuation(id, |it| it.purpose = purpose);
                Ok(Outcome::done(is_new))
            }
            _ if self.may_rebuild(node) && !volumes.is_empty() => {
                self.begin_moves(node, purpose, cause)
            }
            _ => Ok(Outcome::done(false)),
        }
    }

    pub(in crate::apply) fn begin_moves(
        &mut self,
        node: NodeId,
        purpose: Purpose,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        let record = self.nodes.get(&node).ok_or(Refusal::UnknownNode(node))?;
        self.check_room_for_job()?;
        let title = match purpose {
            Purpose::Evacuate => format!("evacuate node {}", record.name),
            Purpose::Rebuild => format!("rebuild node {}", record.name),
            Purpose::Repair(_) => format!("rebuild replicas of node {}", record.name),
            Purpose::Rebalance(_) => "rebalance".to_owned(),
        };
        let (mut news, mut switching) = (Vec::new(), BTreeMap::new());
        for (id, job) in self.jobs.running.clone() {
            match job.evacuation() {
                Some(it) if it.node == node => {
                    switching.clone_from(&it.switching);
                    news.push(self.end_job(id, JobOutcome::Cancelled, cause.at_ms));
                }
                Some(it) if it.purpose.is_rebalance() => news.extend(self.stop(id, cause)),
                Some(_) | None => {}
            }
        }
        let kind = JobKind::Evacuation(EvacuationJob {
            node,
            purpose,
            switching,
            moved: Vec::new(),
            kept: Vec::new(),
            failed: BTreeSet::new(),
        });
        news.push(self.begin_job(kind, title, JobStage::Moving, cause));
        Ok(Outcome::Audited(Answer::Done, news.join("; ")))
    }

    /// Cancels the node's rebuild; another may begin later. Returns the text for the audit trail.
    pub(in crate::apply) fn stop_rebuild(&mut self, node: NodeId, cause: &Cause) -> Option<String> {
        let (id, _) = self
            .jobs
            .moving_off(node)
            .filter(|(_, it)| it.purpose.is_rebuild())?;
        let what = self.stop(id, cause)?;
        self.upkeep.spared.remove(&node);
        Some(what)
    }

    /// Turns a rebalancing to its next source. Returns false if there is none.
    pub(super) fn take_next_source(&mut self, id: JobId) -> bool {
        let mut has_next = false;
        self.jobs.edit(id, |job| {
            if let JobKind::Evacuation(it) = &mut job.kind
                && let Purpose::Rebalance(plan) = &mut it.purpose
            {
                plan.retain(|node, _| {
                    *node > it.node && self.nodes.contains_key(node) && job.cancelled_by.is_none()
                });
                if let Some(next) = plan.keys().next() {
                    // A late step for the previous source must not apply to this one.
                    (it.node, job.fence, has_next) = (*next, job.fence.saturating_add(1), true);
                }
            }
        });
        has_next
    }

    fn stop(&mut self, id: JobId, cause: &Cause) -> Option<String> {
        match self.cancel_job(id, cause) {
            Ok(Outcome::Audited(_, what)) => Some(what),
            Ok(_) | Err(_) => None,
        }
    }
}
