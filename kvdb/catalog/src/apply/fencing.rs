//! A node that is off by an operator's word, where nothing else can prove that it serves nothing.
//!
//! The word stands until the node's process is started anew (`node_started`): a process that runs on all the same takes part in nothing, as its
//! replicas count as those of no registered store. So what was said of one run of the node is never taken for the next one.
//!
//! It takes no rights away by itself: epochs rise, and whoever serves next waits out what it has promised (I3). What it replaces is the word of
//! the node itself: that it gives no more grants, and that nobody has to ask it whose grants are out.

use super::Outcome;
use crate::answer::{Answer, Refusal};
use crate::record::{Catalog, DomainState, VolumeRecord};
use isthmus_engine::{Epoch, NodeId, ReplicaId, VolumeId};
use std::collections::BTreeMap;

impl Catalog {
    pub(super) fn fence_node(&mut self, node: NodeId, at_ms: u64) -> Result<Outcome, Refusal> {
        let record = self.nodes.get(&node).ok_or(Refusal::UnknownNode(node))?;
        if record.is_declared_off {
            return Ok(Outcome::Unchanged(Answer::Done));
        }
        let what = format!(
            "node {} is off, by the operator's word: its replicas leave every set",
            record.name
        );
        let is_there = |replica: &ReplicaId| replica.node == node;
        // Where it holds a replica, it may be about to join the set: a new epoch leaves it out (I6).
        let concerned = self.volumes.iter().filter(|(_, volume)| {
            let sets = [&volume.opened_set, &volume.granted_set];
            volume.replicas.contains(&node)
                || volume.suspended_for == Some(node)
                || sets.into_iter().flatten().any(is_there)
        });
        let epochs: Result<BTreeMap<VolumeId, Epoch>, Refusal> = concerned
            .map(|(id, volume)| Ok((*id, self.epoch_after(volume.epoch)?)))
            .collect();
        let epochs = epochs?;
        self.node_mut(node)?.is_declared_off = true;
        for (id, epoch) in epochs {
            self.fence_in_volume(id, epoch, node, at_ms);
        }
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn fence_in_volume(&mut self, id: VolumeId, epoch: Epoch, node: NodeId, at_ms: u64) {
        let Some(volume) = self.volumes.get_mut(&id) else {
            return;
        };
        volume.epoch = epoch;
        volume.suspended_for.take_if(|it| *it == node);
        if volume.primary.is_some_and(|primary| primary.node == node) {
            volume.end_taken();
        }
        // Where nobody else is left that has kept everything, the set stays as it is: it counts again once this node was started anew.
        let mut others = volume.opened_set.iter().filter(|it| it.node != node);
        if others.any(|replica| !volume.rebooted.contains(replica)) {
            volume.remove(|replica| replica.node == node);
        }
        self.note_protection(id, at_ms);
        self.follow_rebooted(id);
    }

    /// Whether no in-sync set of the volume counts: since a generation was forced, or while all its members are declared off. Then an operator may
    /// name the replica that does.
    #[must_use]
    pub fn is_unproven(&self, id: VolumeId) -> bool {
        let is_off = |volume: &VolumeRecord| {
            let mut members = volume.in_sync.iter();
            members.all(|replica| self.is_declared_off(replica.node))
        };
        self.is_set_void(id) || self.volumes.get(&id).is_some_and(is_off)
    }

    /// Refuses a replica that is named where all members of the set were declared off, while another one may still serve: one that the last
    /// primary's rights rested on, and that is not known to be off. (After a generation was forced, the word was that all others are.)
    pub(super) fn check_others_are_off(
        &self,
        volume: &VolumeRecord,
        named: ReplicaId,
    ) -> Result<(), Refusal> {
        let is_declared_off = |replica: &ReplicaId| self.is_declared_off(replica.node);
        if !volume.in_sync.iter().all(is_declared_off) {
            return Ok(());
        }
        let is_off = |node: NodeId| {
            let record = self.nodes.get(&node);
            let domain = record.and_then(|record| self.domains.get(&record.domain));
            self.is_declared_off(node)
                || domain.is_none_or(|domain| domain.state == DomainState::Inactive)
        };
        let mut others = volume.granted_set.iter().map(|replica| replica.node);
        match others.find(|node| *node != named.node && !is_off(*node)) {
            None => Ok(()),
            Some(node) => Err(Refusal::Invalid(format!(
                "node {0} may still serve volume {1}: deactivate its cluster domain and wait until that is done, or say that it is off: domain-ctl fence node {0}",
                self.node_name(node),
                volume.name
            ))),
        }
    }
}
