//! An evacuation's job. Its steps are the ordinary changes of replicas, made under its fencing number.

use super::completed;
use crate::answer::{Answer, Refusal};
use crate::apply::Outcome;
use crate::command::MoveStep;
use crate::level::Level;
use crate::record::{
    Catalog, EvacuationJob, JobId, JobKind, JobOutcome, JobRecord, MovedReplica, Purpose, Switch,
};
use isthmus_engine::{NodeId, VolumeId};
use isthmus_mutation::Mutation;

impl Catalog {
    /// Whether an evacuation moves the volume. A deleted one moves only if a live volume is of its family; the others are erased when
    /// their node is removed.
    #[must_use]
    pub fn is_worth_moving(&self, id: VolumeId) -> bool {
        !self.is_deleted(id) || !self.is_dispensable(self.root_of(id))
    }

    /// The volume that a clone descends from. Any other volume is its own root.
    #[must_use]
    pub fn root_of(&self, id: VolumeId) -> VolumeId {
        self.origins_of(id).last().map_or(id, |it| it.volume)
    }

    /// Why these steps of a move off `old` would be refused, as far as they add or withdraw a successor.
    #[must_use]
    pub fn refusal_of_move(
        &self,
        old: NodeId,
        volume: VolumeId,
        steps: &[MoveStep],
    ) -> Option<Refusal> {
        let mut trial = None;
        steps.iter().find_map(|step| match *step {
            MoveStep::Begin(new) => {
                let trial = trial.get_or_insert_with(|| self.clone());
                trial.replace_replica(volume, old, new, 0).err()
            }
            MoveStep::Withdraw { target, stays } => {
                let trial = trial.get_or_insert_with(|| self.clone());
                trial
                    .remove_replica(volume, target, &stays.into_iter().collect(), 0)
                    .err()
            }
            MoveStep::HandOver { .. } | MoveStep::Finish(_) | MoveStep::Keep | MoveStep::Evict => {
                None
            }
        })
    }

    pub(super) fn move_replica(
        &mut self,
        (id, fence): (JobId, u64),
        volume: VolumeId,
        bytes: u64,
        step: MoveStep,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let job = self.fenced_job(id, fence)?;
        let refusal = || Refusal::Invalid(format!("job {id} can't take step {step:?} now"));
        let evacuation = job.evacuation().ok_or_else(refusal)?;
        let (old, switch) = (evacuation.node, evacuation.switching.get(&volume).copied());
        let (record, is_cancelled) = (self.volume(volume)?, job.cancelled_by.is_some());
        let successor = record.successors.get(&old).copied();
        match step {
            MoveStep::Begin(new) if !is_cancelled && evacuation.purpose.is_partial() => {
                // The source goes on taking new volumes.
                let was_evacuated = self.node_mut(old)?.is_evacuated;
                let outcome = self.replace_replica(volume, old, new, at_ms)?;
                self.node_mut(old)?.is_evacuated = was_evacuated;
                Ok(outcome)
            }
            MoveStep::Begin(new) if !is_cancelled => self.replace_replica(volume, old, new, at_ms),
            MoveStep::Withdraw { target, stays } if successor == Some(target) => {
                let outcome =
                    self.remove_replica(volume, target, &stays.into_iter().collect(), at_ms)?;
                self.edit_evacuation(id, |it| _ = it.failed.insert((volume, target)));
                Ok(outcome)
            }
            MoveStep::HandOver { .. } if self.is_deleted(volume) => Err(refusal()),
            MoveStep::HandOver { to, has_clients } if successor == Some(to) && !is_cancelled => {
                let outcome = self.relocate(volume, to, at_ms)?;
                if !matches!(outcome, Outcome::Unchanged(_)) {
                    let switch = Switch {
                        to,
                        bytes,
                        has_clients,
                    };
                    self.edit_evacuation(id, |it| _ = it.switching.insert(volume, switch));
                }
                Ok(outcome)
            }
            MoveStep::Finish(to) if successor == Some(to) => {
                // The successor may have left the set since the controller looked. `remove_replica` notices that only if the old replica
                // is complete. Below level 4, every node must decide as 0.3 does.
                if self.level >= Level::FOURTH
                    && !record.in_sync.iter().any(|member| member.node == to)
                    && !Mutation::FinishMoveUnchecked.is_on()
                    && !Mutation::FinishMoveEarly.is_on()
                    && !Mutation::RebuildWithoutSource.is_on()
                {
                    return Err(refusal());
                }
                let outcome = self.remove_replica(volume, old, &[to].into(), at_ms)?;
                if switch.is_some_and(|it| !it.has_clients) {
                    self.volumes.set_relocation(volume, None);
                }
                self.edit_evacuation(id, |it| {
                    it.switching.remove(&volume);
                    it.failed.retain(|(of, _)| *of != volume);
                    it.moved.push(MovedReplica {
                        volume,
                        from: old,
                        to,
                        bytes,
                    });
                    it.moved.truncate(Catalog::VOLUMES_MAX);
                });
                Ok(outcome)
            }
            // Two controllers finish moves, and may decide so at the same time.
            MoveStep::Finish(_) if !record.replicas.contains(&old) => Ok(Outcome::done(false)),
            MoveStep::Evict if successor.is_some() && !is_cancelled => {
                let (name, node) = (&record.name, self.node_name(old));
                let what = format!("volume {name} waits for its rebuild instead of node {node}");
                self.evict(volume, old, at_ms)?;
                Ok(Outcome::Audited(Answer::Done, what))
            }
            MoveStep::Keep
                if is_cancelled
                    || self.is_deleted(volume)
                    || (self.level >= Level::FOURTH && evacuation.purpose.is_partial()) =>
            {
                let new = self.node_name(successor.ok_or_else(refusal)?);
                let (name, on) = (&record.name, self.node_name(old));
                let what = format!("volume {name} keeps its replicas on both {on} and {new}");
                self.volume_mut(volume)?.successors.remove(&old);
                self.edit_evacuation(id, |it| {
                    it.kept.push(volume);
                    it.kept.truncate(Catalog::VOLUMES_MAX);
                });
                Ok(Outcome::Audited(Answer::Done, what))
            }
            _ => Err(refusal()),
        }
    }

    /// Refuses the end while work is left: a volume may have been created or cloned since the controller looked.
    pub(super) fn finish_evacuation(
        &mut self,
        node: NodeId,
        outcome: JobOutcome,
    ) -> Result<JobOutcome, Refusal> {
        let is_cancelled = outcome == JobOutcome::Cancelled;
        let is_partial =
            (self.jobs.moving_off(node)).is_some_and(|(_, it)| it.purpose.is_partial());
        let left = self
            .volumes
            .iter()
            .find(|(id, volume)| match is_cancelled || is_partial {
                true => volume.successors.contains_key(&node),
                false => volume.replicas.contains(&node) && self.is_worth_moving(**id),
            });
        if let Some((_, volume)) = left {
            let (name, node) = (&volume.name, self.node_name(node));
            let why = format!("the evacuation of {node} has yet to deal with volume {name}");
            return Err(Refusal::Invalid(why));
        }
        if is_cancelled && !is_partial {
            self.node_mut(node)?.is_evacuated = false;
        }
        Ok(match self.note_skipped_moves(node) {
            Some(count @ 1..) if !is_cancelled => JobOutcome::Failed(format!(
                "{count} of its moves became impossible, and the others are done; check domain-ctl status, then run domain-ctl rebalance again"
            )),
            Some(_) | None => outcome,
        })
    }

    /// Adds the moves that a rebalancing has skipped at this source to its failed ones. Returns the number of those.
    fn note_skipped_moves(&mut self, node: NodeId) -> Option<usize> {
        let (id, job) = self
            .jobs
            .moving_off(node)
            .filter(|_| self.level >= Level::FOURTH)?;
        let Purpose::Rebalance(plan) = &job.purpose else {
            return None;
        };
        let mut failed = job.failed.clone();
        let stays = |id| {
            self.live_volume(id)
                .is_ok_and(|it| it.replicas.contains(&node))
        };
        failed.extend(
            plan.get(&node)?
                .clone()
                .into_iter()
                .filter(|(id, _)| stays(*id)),
        );
        failed.retain(|(id, _)| self.live_volume(*id).is_ok());
        let count = failed.len();
        self.edit_evacuation(id, |it| it.failed = failed);
        Some(count)
    }

    /// Forgets hand-overs whose relocation is over. Returns the outcome if the job has to end.
    pub(super) fn follow_evacuation(
        &mut self,
        id: JobId,
        job: &JobRecord,
        evacuation: &EvacuationJob,
        is_forced: bool,
    ) -> Option<JobOutcome> {
        for (volume, switch) in &evacuation.switching {
            let successor =
                (self.volumes.get(volume)).and_then(|it| it.successors.get(&evacuation.node));
            let goal = self.relocation(*volume).map(|it| it.to);
            if successor != Some(&switch.to) || goal != Some(switch.to) {
                self.edit_evacuation(id, |it| _ = it.switching.remove(volume));
            }
        }
        if !self.nodes.contains_key(&evacuation.node) {
            // Only an empty node can be removed.
            return Some(completed(job));
        }
        // The forced catalog may have missed that the job was cancelled.
        is_forced.then(|| {
            JobOutcome::Failed(format!(
                "a generation was forced; recover the volumes, then run domain-ctl {} again, or undo the moves that had begun with domain-ctl remove replica",
match evacuation.purpose {
Purpose::Rebalance(_) => "rebalance".to_owned(),
Purpose::Evacuate | Purpose::Rebuild | Purpose::Repair(_) => format!("evacuate node {}", self.node_name(evacuation.node)),
}
            ))
        })
    }

    pub(super) fn edit_evacuation(&mut self, id: JobId, change: impl FnOnce(&mut EvacuationJob)) {
        self.jobs.edit(id, |job| {
            if let JobKind::Evacuation(evacuation) = &mut job.kind {
                change(evacuation);
            }
        });
    }
}
