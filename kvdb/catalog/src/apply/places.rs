//! Where a volume is used: the node to which an orchestrator has published it, and a primary that is moved by plan.
//!
//! Neither is what makes a write safe: epochs and grants do that, and a primary that was replaced serves no more whatever is said here.
//! These say where clients are let in, and that an orchestrator may use a volume elsewhere only when the rest is proven.

use super::Outcome;
use super::ownership::Entry;
use crate::answer::{Answer, Refusal};
use crate::level::Level;
use crate::record::{
    Catalog, DomainRole, DomainState, Handover, Owner, Publication, Relocation, VolumeRecord,
};
use isthmus_engine::{NodeId, ReplicaId, VolumeId};

impl Catalog {
    pub(super) fn publish(
        &mut self,
        id: VolumeId,
        (node, owner): (NodeId, &Owner),
        read_only: bool,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        self.check_unattached(volume, |_, _| true)?;
        let forwards = self.forwards(volume, node);
        if forwards {
            self.check_active(node)?;
        } else {
            self.check_holder(volume, node)?;
        }
        self.check_publisher(volume, node, owner)?;
        match volume.published {
            Some(now) if now.node == node && now.read_only == read_only => {
                return Ok(Outcome::Unchanged(Answer::Done));
            }
            Some(now) if now.node == node => {
                return Err(Refusal::Published {
                    volume: volume.name.clone(),
                    node: format!("{} with another access mode", self.node_name(node)),
                });
            }
            Some(now) if !self.is_fenced(volume, now.node) => {
                return Err(Refusal::Published {
                    volume: volume.name.clone(),
                    node: self.node_name(now.node),
                });
            }
            Some(_) | None => {}
        }
        let ownership = self.next_ownership(volume, node, Entry::Publish(owner), |_| true)?;
        let what = format!(
            "published volume {} to {}",
            volume.name,
            self.node_name(node)
        );
        let publication = Publication {
            node,
            read_only,
            since_ms: at_ms,
        };
        let revision = (self.level >= Level::FOURTH).then_some(self.revision + 1);
        let volume = self.volume_mut(id)?;
        (volume.published, volume.published_revision) = (Some(publication), revision);
        volume.ownership = ownership;
        // Clients that are forwarded reach the primary wherever it is.
        if !forwards
            && self
                .relocation(id)
                .is_some_and(|relocation| relocation.to != node)
        {
            self.volumes.set_relocation(id, None);
        }
        self.end_unused_choice(id)?;
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn unpublish(
        &mut self,
        id: VolumeId,
        node: NodeId,
        idle: bool,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        if !self.nodes.contains_key(&node) {
            return Err(Refusal::UnknownNode(node));
        }
        if self.published(id).is_none_or(|now| now.node != node) {
            return Ok(Outcome::Unchanged(Answer::Done));
        }
        if !idle && self.may_serve(volume, node) {
            return Err(Refusal::MayServe {
                volume: volume.name.clone(),
                node: self.node_name(node),
            });
        }
        let what = format!(
            "volume {} is no more published to {}",
            volume.name,
            self.node_name(node)
        );
        self.volume_mut(id)?.published = None;
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn relocate(
        &mut self,
        id: VolumeId,
        to: NodeId,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        self.check_holder(volume, to)?;
        let replica = self.replica_on(to);
        let in_sync = replica.filter(|replica| volume.in_sync.contains(replica));
        let Some(replica) = in_sync else {
            return Err(Refusal::Invalid(format!(
                "the replica of volume {} on {} is not in sync: wait until it is, then move the volume",
                volume.name,
                self.node_name(to)
            )));
        };
        if self.is_rebooted(id, replica) {
            return Err(Refusal::Rebooted(replica));
        }
        // A node whose replica is being replaced forwards as soon as that is done.
        let is_replaced =
            |node| self.level >= Level::FOURTH && volume.successors.get(&node) == Some(&to);
        let elsewhere = |now: &&Publication| {
            now.node != to && !self.forwards(volume, now.node) && !is_replaced(now.node)
        };
        if let Some(now) = self.published(id).filter(elsewhere) {
            return Err(Refusal::Published {
                volume: volume.name.clone(),
                node: self.node_name(now.node),
            });
        }
        let is_there = volume.primary.is_some_and(|primary| primary.node == to);
        let what = format!("moves volume {} to {}", volume.name, self.node_name(to));
        if is_there {
            return Ok(match self.volumes.set_relocation(id, None) {
                Some(_) => Outcome::Audited(Answer::Done, what),
                None => Outcome::Unchanged(Answer::Done),
            });
        }
        if self.relocation(id).is_some_and(|now| now.to == to) {
            return Ok(Outcome::Unchanged(Answer::Done));
        }
        let relocation = Relocation {
            to,
            since_ms: at_ms,
        };
        self.volumes.set_relocation(id, Some(relocation));
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn end_relocation(&mut self, id: VolumeId, to: NodeId) -> Result<Outcome, Refusal> {
        match self.relocation(id) {
            Some(relocation) if relocation.to == to => {
                self.volumes.set_relocation(id, None);
                Ok(Outcome::Changed(Answer::Done))
            }
            Some(_) | None => Ok(Outcome::Unchanged(Answer::Done)),
        }
    }

    /// A move whose goal has left the set or lost power is off: the goal could not serve, and the other replicas
    /// would not.
    pub(super) fn end_moves_without_goal(&mut self) {
        let over = self.volumes.relocations().filter(|(id, relocation)| {
            let is_goal = |replica: &ReplicaId| replica.node == relocation.to;
            self.volumes.get(id).is_some_and(|volume| {
                !volume.in_sync.iter().any(is_goal) || volume.rebooted.iter().any(is_goal)
            })
        });
        let over: Vec<VolumeId> = over.map(|(id, _)| id).collect();
        for id in over {
            self.volumes.set_relocation(id, None);
        }
    }

    /// Refuses a node that could not serve the volume: it holds no replica, or its domain is not active.
    fn check_holder(&self, volume: &VolumeRecord, node: NodeId) -> Result<(), Refusal> {
        self.check_holds(volume, node)?;
        self.check_active(node)
    }

    pub(super) fn check_holds(&self, volume: &VolumeRecord, node: NodeId) -> Result<(), Refusal> {
        let record = self.nodes.get(&node).ok_or(Refusal::UnknownNode(node))?;
        if !volume.replicas.contains(&node) {
            return Err(Refusal::NoReplica {
                volume: volume.name.clone(),
                node: record.name.clone(),
                holders: volume
                    .replicas
                    .iter()
                    .map(|holder| self.node_name(*holder))
                    .collect(),
            });
        }
        Ok(())
    }

    pub(super) fn check_active(&self, node: NodeId) -> Result<(), Refusal> {
        let record = self.nodes.get(&node).ok_or(Refusal::UnknownNode(node))?;
        let domain = self.domain(record.domain)?;
        match domain.state {
            DomainState::Active => Ok(()),
            DomainState::Deactivating | DomainState::Inactive | DomainState::Activating => {
                Err(domain.refusal())
            }
        }
    }

    /// Whether clients of the volume that come to the node are forwarded to its primary: the node holds no replica of it, and is in a data
    /// domain. While the volume is published there, only a rebuild changes that.
    #[must_use]
    pub fn forwards(&self, volume: &VolumeRecord, node: NodeId) -> bool {
        let domain = self
            .domain_of(node)
            .and_then(|domain| self.domains.get(&domain));
        !volume.replicas.contains(&node)
            && domain.is_some_and(|domain| domain.role == DomainRole::Data)
    }

    /// Whether a primary may take requests of clients that came to `node`: the node that the volume is published to, if it is to any.
    #[must_use]
    pub fn lets_in(&self, volume: VolumeId, primary: NodeId, node: NodeId) -> bool {
        self.is_way_in(volume, primary, node)
            && self.published(volume).is_none_or(|it| it.node == node)
    }

    /// Whether `node` is the primary, or may forward clients to it: it is in an active data domain (I8).
    #[must_use]
    pub fn is_way_in(&self, volume: VolumeId, primary: NodeId, node: NodeId) -> bool {
        let holds = |record: &VolumeRecord| record.replicas.contains(&node);
        let record = self.volumes.get(&volume);
        let is_forwarded =
            record.is_some_and(|record| self.forwards(record, node) || holds(record));
        node == primary || (is_forwarded && self.in_active_domain(node))
    }

    /// Whether it is proven that the node serves the volume no more, whatever its process believes: its domain is inactive, an operator
    /// has said so, or another node is its opened primary, which has seen the grants of all before it out. (Of a node that forwards
    /// another node always is primary; that proves nothing.)
    fn is_fenced(&self, volume: &VolumeRecord, node: NodeId) -> bool {
        let is_inactive = self
            .nodes
            .get(&node)
            .and_then(|record| self.domains.get(&record.domain))
            .is_some_and(|domain| domain.state == DomainState::Inactive);
        let is_replaced = !self.forwards(volume, node)
            && volume.opened
            && volume.primary.is_some_and(|primary| primary.node != node);
        is_inactive || is_replaced || self.is_declared_off(node)
    }

    /// Whether the node may serve the volume now, or before its grants are over. One that forwards may as long as there is a primary to which it
    /// does.
    #[must_use]
    pub fn may_serve(&self, volume: &VolumeRecord, node: NodeId) -> bool {
        if self.forwards(volume, node) {
            return volume.primary.is_some() && !self.is_fenced(volume, node);
        }
        let is_primary = volume.primary.is_some_and(|primary| primary.node == node);
        // Also while it is activated again before anything was proven.
        let is_ending = self.nodes.get(&node).is_some_and(|record| {
            let state = self.domains.get(&record.domain).map(|domain| domain.state);
            state == Some(DomainState::Deactivating)
                || state == Some(DomainState::Activating) && !self.was_fenced(record.domain)
        });
        // Who takes over from it proves that its rights are over by serving, or by giving up.
        let is_being_replaced = !volume.opened
            && volume.handover == Handover::Taken
            && volume.primary.is_some()
            && volume
                .granted_set
                .iter()
                .any(|replica| replica.node == node);
        (is_primary || is_ending || is_being_replaced) && !self.is_fenced(volume, node)
    }

    /// The replica that the node's store would be.
    pub(super) fn replica_on(&self, node: NodeId) -> Option<ReplicaId> {
        let incarnation = self.nodes.get(&node)?.incarnation?;
        Some(ReplicaId { node, incarnation })
    }

    /// A node's name, or its number where it is not known.
    #[must_use]
    pub fn node_name(&self, node: NodeId) -> String {
        self.nodes
            .get(&node)
            .map_or_else(|| node.to_string(), |record| record.name.clone())
    }
}
