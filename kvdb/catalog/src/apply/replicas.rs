//! Which nodes hold a volume: replicas that an operator adds and removes, by which a site gets a second one, and a node is replaced.
//!
//! A new replica comes into the set as every absent one does: the primary brings it in sync, then grows the set by commit (I6). One is
//! removed only where what it holds is held in its domain by another one, so that no site is left without a copy.

use super::Outcome;
use crate::answer::{Answer, Refusal};
use crate::level::Level;
use crate::record::{Catalog, DomainRole, VolumeRecord};
use isthmus_engine::{DomainId, Epoch, NodeId, ReplicaId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;

impl Catalog {
    /// Another node of the site whose replica must have moved before that on `old` can.
    ///
    /// If a move's target is lost, its own rebuild goes first, and passes the move on to the next target.
    #[must_use]
    pub fn move_in_the_way(&self, volume: &VolumeRecord, old: NodeId) -> Option<NodeId> {
        let is_rebuilt = self.level >= Level::FOURTH
            && self
                .jobs
                .moving_off(old)
                .is_some_and(|(_, it)| it.purpose.is_rebuild());
        // A cancelled job withdraws its moves by itself.
        let is_cancelled = |node| {
            self.jobs
                .moving_off(node)
                .and_then(|(id, _)| self.jobs.get(id))
                .is_some_and(|it| it.cancelled_by.is_some())
        };
        volume.successors.keys().copied().find(|it| {
            *it != old
                && self.domain_of(*it) == self.domain_of(old)
                && !(is_rebuilt && volume.moves_to(*it, old) && !is_cancelled(*it))
        })
    }

    pub(super) fn replace_replica(
        &mut self,
        id: VolumeId,
        old: NodeId,
        new: NodeId,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        if volume.successors.get(&old) == Some(&new) {
            return Ok(Outcome::Unchanged(Answer::Done));
        }
        self.check_holds(volume, old)?;
        let domain = self.domain_of(old);
        let why = if self.domain_of(new) != domain {
            "it is in another domain"
        } else if volume.replicas.contains(&new) {
            "it has a replica already"
        } else if self.move_in_the_way(volume, old).is_some()
            || volume.successors.contains_key(&old)
        {
            "a replica in that domain is being replaced already"
        } else {
            return self.add_replica(id, new, Some(old), at_ms);
        };
        Err(Refusal::Invalid(format!(
            "node {} can't take over the replica of volume {} on {}: {why}",
            self.node_name(new),
            volume.name,
            self.node_name(old)
        )))
    }

    /// `replaced`: the node whose replica the new one is to replace.
    pub(super) fn add_replica(
        &mut self,
        id: VolumeId,
        node: NodeId,
        replaced: Option<NodeId>,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        let record = self.nodes.get(&node).ok_or(Refusal::UnknownNode(node))?;
        if volume.replicas.contains(&node) {
            return Ok(Outcome::Unchanged(Answer::Done));
        }
        if self.is_set_void(id) {
            return Err(Refusal::Unproven(volume.name.clone()));
        }
        let domain = self.domain(record.domain)?;
        if self.is_diskless(node) || domain.role != DomainRole::Data {
            return Err(Refusal::Invalid(format!(
                "node {} holds no replicas: choose a node with a store in a data domain",
                record.name
            )));
        }
        if let Some(misfit) = self.misfit(id, node, replaced) {
            return Err(Refusal::Invalid(format!(
                "node {} can't hold a replica of volume {}, because {misfit}: choose another one from domain-ctl get nodes",
                record.name, volume.name
            )));
        }
        self.check_origin_is_on(volume, node)?;
        // What proves that the node uses the volume no more is another thing for one that forwards its clients.
        let is_move = replaced.is_some() && self.level >= Level::FOURTH;
        if self.published(id).is_some_and(|now| now.node == node) && !is_move {
            return Err(Refusal::Invalid(format!(
                "volume {0} is in use on node {1}, which forwards its clients: choose another node, or end that first (domain-ctl unpublish volume {0} --node {1})",
                volume.name, record.name
            )));
        }
        let in_domain = self.holders_in(volume, record.domain).count();
        let leaves =
            |it: &&NodeId| replaced.is_some_and(|old| **it == old || volume.moves_to(**it, old));
        if in_domain.saturating_sub(volume.replicas.iter().filter(leaves).count())
            >= usize::from(Catalog::REPLICAS_PER_DOMAIN_MAX)
        {
            return Err(Refusal::Invalid(format!(
                "volume {} has {in_domain} replicas in domain {} already, which is the most",
                volume.name, domain.name
            )));
        }
        if replaced.is_none() {
            self.check_provisioning([node].into_iter(), volume.bytes)?;
        }
        let mut what = format!(
            "added a replica of volume {} on {}",
            volume.name, record.name
        );
        if let Some(old) = replaced {
            what.push_str(&format!(", to replace that on {}", self.node_name(old)));
        }
        // Whatever this node takes part in from now on has a newer epoch than any removal before: whoever hears of one late can tell.
        let epoch = self.epoch_after(volume.epoch)?;
        self.volumes.set_replica(id, node, true);
        let volume = self.volume_mut(id)?;
        volume.epoch = epoch;
        volume.successors.extend(replaced.map(|old| (old, node)));
        for (other, record) in &mut self.nodes {
            record.is_evacuated =
                Some(*other) == replaced || (record.is_evacuated && *other != node);
        }
        self.note_protection(id, at_ms);
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn remove_replica(
        &mut self,
        id: VolumeId,
        node: NodeId,
        answering: &BTreeSet<NodeId>,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        let is_there = |replica: &ReplicaId| replica.node == node;
        self.check_removal(id, volume, node, answering)?;
        let epoch = self.epoch_after(volume.epoch)?;
        let what = format!(
            "removed the replica of volume {} on {}",
            volume.name,
            self.node_name(node)
        );
        self.volumes.set_replica(id, node, false);
        let volume = self.volume_mut(id)?;
        // The new epoch ends what was asked for on its behalf, also where it is a joiner.
        volume.epoch = epoch;
        volume.remove(|replica| is_there(&replica));
        volume.complete.retain(|replica| !is_there(replica));
        let next = volume.successors.remove(&node);
        volume.successors.retain(|_, target| {
            *target = next.filter(|_| *target == node).unwrap_or(*target);
            *target != node
        });
        self.follow_rebooted(id);
        self.note_protection(id, at_ms);
        Ok(Outcome::Audited(Answer::Epoch(epoch), what))
    }

    /// Refuses a removal that would take away what no other replica of the domain is known to hold, or that somebody uses.
    fn check_removal(
        &self,
        id: VolumeId,
        volume: &VolumeRecord,
        node: NodeId,
        answering: &BTreeSet<NodeId>,
    ) -> Result<(), Refusal> {
        self.check_holds(volume, node)?;
        if self.is_set_void(id) {
            return Err(Refusal::Unproven(volume.name.clone()));
        }
        self.check_no_clone_is_on(id, node)?;
        let name = self.node_name(node);
        if volume.primary.is_some_and(|primary| primary.node == node) {
            return Err(Refusal::Invalid(format!(
                "node {name} is the primary of volume {0}: move it first, with domain-ctl relocate volume {0} --to NODE",
                volume.name
            )));
        }
        let is_move = self.level >= Level::FOURTH
            && volume
                .successors
                .iter()
                .any(|(old, new)| *old == node || *new == node);
        if let Some(published) = self
            .published(id)
            .filter(|now| now.node == node && !is_move)
        {
            return Err(Refusal::Published {
                volume: volume.name.clone(),
                node: self.node_name(published.node),
            });
        }
        let is_there = |replica: &ReplicaId| replica.node == node;
        // An old incarnation in a set may be all that there is; one that is only complete went with its disk.
        let sets = volume.in_sync.iter().chain(&volume.opened_set);
        let complete = volume.complete.iter();
        let complete = complete.filter(|replica| self.is_registered(**replica));
        let holds_something = sets.chain(complete).any(is_there);
        let domain = self.domain_of(node);
        let stays = |replica: &&ReplicaId| {
            !is_there(replica)
                && self.domain_of(replica.node) == domain
                && self.is_registered(**replica)
                && answering.contains(&replica.node)
                && !self.is_rebooted(id, **replica)
        };
        let is_covered = volume.in_sync.iter().any(|replica| stays(&replica))
            || (Mutation::RebuildWithoutSource.is_on() && self.upkeep.lost.contains(&node))
            || (Mutation::FinishMoveEarly.is_on() && volume.successors.contains_key(&node));
        let others = domain.map_or(0, |domain| self.holders_in(volume, domain).count() - 1);
        if others == 0 || (holds_something && !is_covered) {
            let domain = domain.and_then(|domain| self.domains.get(&domain));
            let domain = domain.map_or("its domain", |domain| domain.name.as_str());
            return Err(Refusal::Invalid(format!(
                "the replica of volume {0} on {name} has no other in-sync replica that answers beside it in {domain}: add one there with domain-ctl add replica volume {0} --node NODE, and wait until it is in sync",
                volume.name
            )));
        }
        Ok(())
    }

    fn holders_in<'a>(
        &'a self,
        volume: &'a VolumeRecord,
        domain: DomainId,
    ) -> impl Iterator<Item = NodeId> + 'a {
        let holders = volume.replicas.iter().copied();
        holders.filter(move |node| self.domain_of(*node) == Some(domain))
    }

    /// Whether the node has no replica of this volume, and what it holds of one is of before that: the highest epoch in which it has taken
    /// part is `taken`. Then it is to be removed. A catalog may come late, and speak of a removal that was followed by an addition: what
    /// was taken part in since has a newer epoch. Nor may a generation that was forced have heard of the last changes.
    #[must_use]
    pub fn is_removed_from(&self, id: VolumeId, node: NodeId, taken: Epoch) -> bool {
        let volume = self.volumes.get(&id).filter(|_| !self.is_set_void(id));
        let is_of_now = taken == Epoch::ZERO || taken.generation == self.generation;
        volume.is_some_and(|volume| {
            !volume.replicas.contains(&node) && taken <= volume.epoch && is_of_now
        })
    }
}

impl VolumeRecord {
    /// Whether the replica on `from` is being replaced by that on `to`, directly or by way of lost targets.
    #[must_use]
    pub fn moves_to(&self, from: NodeId, to: NodeId) -> bool {
        let targets =
            std::iter::successors(self.successors.get(&from), |it| self.successors.get(it));
        targets.take(self.successors.len()).any(|it| *it == to)
    }
}
