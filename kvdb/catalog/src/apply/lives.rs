//! A start shows its store's lives; a store that went back returns as a new replica (I13).

use super::Outcome;
use crate::answer::{Answer, Refusal};
use crate::command::Start;
use crate::level::Level;
use crate::record::{Catalog, Renewal, Rollback, starts_counted};
use isthmus_engine::{Incarnation, NodeId, ReplicaId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;

impl Catalog {
    pub(super) fn start(&mut self, start: &Start, at_ms: u64) -> Result<Outcome, Refusal> {
        let ReplicaId { node, incarnation } = start.replica;
        self.check_version(node, start.terms.newest)?;
        let known = self.check_life(start)?;
        let may_still_serve = self.may_still_serve(start);
        let renewal = start.renewal.filter(|_| known != Some(incarnation));
        let held = renewal.map(|renewal| (renewal, self.places_of(node)));
        let outcome =
            self.node_started(node, incarnation, start.starts, Some(start.boot), at_ms)?;
        if matches!(outcome, Outcome::Unchanged(_)) {
            return Ok(outcome);
        }
        self.note_terms(node, start.terms);
        self.node_mut(node)?.lock = Some(start.lock);
        for (id, mut givers) in may_still_serve {
            if let Some(volume) = self.volumes.get_mut(&id) {
                volume.end_taken();
                // The others see their promises out. This process has none to see out: it waits for a whole lease.
                givers.remove(&start.replica);
                volume.granted_set = givers;
            }
        }
        let Some((renewal, places)) = held else {
            return Ok(outcome);
        };
        self.note_rollback(start.replica, known, renewal, at_ms);
        for (id, was_member) in places {
            self.return_to_volume(id, start.replica, was_member && renewal.with_all);
        }
        let found = self.describe_finding(node, renewal.finding);
        let what = format!("{found}; it returns as a new replica");
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// Refuses a store of another past. Returns the incarnation that the node had so far.
    fn check_life(&self, start: &Start) -> Result<Option<Incarnation>, Refusal> {
        let ReplicaId { node, incarnation } = start.replica;
        let record = self.nodes.get(&node).ok_or(Refusal::UnknownNode(node))?;
        let (ours, theirs) = (starts_counted(record.starts), starts_counted(start.starts));
        let is_other_past = if record.incarnation == Some(incarnation) {
            let mut earlier = start.earlier.iter();
            earlier.any(|life| starts_counted(*life) == ours && *life != record.starts)
        } else {
            let rollback = record.rollback.as_ref();
            rollback.is_some_and(|rollback| rollback.retired.contains(&incarnation))
        };
        match is_other_past && !Mutation::IgnoreLives.is_on() {
            true => Err(Refusal::RolledBack { node, ours, theirs }),
            false => Ok(record.incarnation),
        }
    }

    /// The volumes that the process before may still serve, beside its clone; each with the replicas that promised to it.
    fn may_still_serve(&self, start: &Start) -> Vec<(VolumeId, BTreeSet<ReplicaId>)> {
        let node = self.nodes.get(&start.replica.node);
        let is_gone = node
            .is_some_and(|it| it.boot == Some(start.boot) && it.lock == Some(start.lock))
            || Mutation::ForgetOriginal.is_on();
        (self.volumes.iter())
            .filter(|(_, volume)| !is_gone && volume.opened)
            .filter(|(_, volume)| volume.primary == Some(start.replica))
            .map(|(id, volume)| (*id, volume.granted_set.clone()))
            .collect()
    }

    /// The volumes of which a node has a complete replica, and whether that is a member.
    fn places_of(&self, node: NodeId) -> Vec<(VolumeId, bool)> {
        let is_in = |set: &BTreeSet<ReplicaId>| set.iter().any(|replica| replica.node == node);
        (self.volumes.iter())
            .filter(|(_, volume)| is_in(&volume.complete))
            .map(|(id, volume)| (*id, is_in(&volume.opened_set)))
            .collect()
    }

    fn note_rollback(
        &mut self,
        replica: ReplicaId,
        known: Option<Incarnation>,
        renewal: Renewal,
        at_ms: u64,
    ) {
        let Some(node) = self.nodes.get_mut(&replica.node) else {
            return;
        };
        let before = node.rollback.take();
        let mut retired = before.map(|before| before.retired).unwrap_or_default();
        retired.extend(known.filter(|known| *known != renewal.former));
        retired.push(renewal.former);
        retired.drain(..retired.len().saturating_sub(Rollback::RETIRED_MAX));
        let rollback = Rollback {
            incarnation: replica.incarnation,
            renewal,
            at_ms,
            retired,
        };
        node.rollback = Some(rollback);
    }

    /// The store's old replica has left the sets, unless it was their last one.
    fn return_to_volume(&mut self, id: VolumeId, replica: ReplicaId, left_with_all: bool) {
        let Some(volume) = self.volumes.get_mut(&id) else {
            return;
        };
        let was_last = (volume.opened_set.iter()).all(|member| member.node == replica.node);
        if was_last && !volume.served {
            // Nothing was ever written that it could lack.
            volume.opened_set = [replica].into();
            volume.in_sync = [replica].into();
        }
        let members = &volume.opened_set;
        (volume.complete).retain(|old| old.node != replica.node || members.contains(old));
        // It holds the volume as it once was: an operator may still choose that.
        volume.complete.insert(replica);
        if self.level >= Level::FOURTH {
            volume.doubt_half_restore(replica.node);
            volume.doubt_last_restore(replica.node);
        }
        if let Some(mark) = &mut volume.mark {
            mark.unbroken_since = volume.epoch;
            mark.restored_with_all = match left_with_all {
                true => mark.restored_with_all.saturating_add(1),
                false if was_last => 0,
                false => mark.restored_with_all,
            };
        }
        if was_last && volume.served && !volume.is_set_void {
            volume.is_set_void = true;
            volume.stranded.get_or_insert_default();
            self.volumes.set_relocation(id, None);
        }
    }

    /// A voter went on without having heard these.
    pub(super) fn went_on_without(
        &mut self,
        node: NodeId,
        silent: &BTreeSet<NodeId>,
    ) -> Result<Outcome, Refusal> {
        let mut silent = silent.clone();
        silent.retain(|other| self.nodes.contains_key(other));
        let unheard = &mut self.node_mut(node)?.went_on_without;
        let is_new = !silent.is_subset(unheard);
        unheard.extend(silent);
        Ok(Outcome::done(is_new))
    }

    /// The node knows nothing that the catalog lacks, or is gone for good.
    pub(super) fn agrees(&mut self, node: NodeId) -> Outcome {
        let mut is_new = false;
        for other in self.nodes.values_mut() {
            is_new |= other.went_on_without.remove(&node);
        }
        Outcome::done(is_new)
    }
}
