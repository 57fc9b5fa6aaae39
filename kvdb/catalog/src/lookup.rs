//! Questions about one node or volume, by its id.

use crate::record::{
    Catalog, DomainState, Finding, Holdings, Mark, NodeRecord, Publication, Relocation, Rollback,
};
use isthmus_engine::{DomainId, Incarnation, NodeId, ReplicaId, VolumeId};

impl Catalog {
    /// Whether the node is a member and its domain is active (I8).
    pub fn in_active_domain(&self, node: NodeId) -> bool {
        let domain = self
            .nodes
            .get(&node)
            .and_then(|node| self.domains.get(&node.domain));
        domain.is_some_and(|domain| domain.state == DomainState::Active)
    }

    /// Whether a node may serve or forward anything (I8).
    ///
    /// # Errors
    /// Why it may not, in its own words.
    pub fn check_gate(&self, node: NodeId) -> Result<(), String> {
        let record = self.nodes.get(&node);
        let domain = record.and_then(|record| self.domains.get(&record.domain));
        match domain {
            Some(domain) if domain.state == DomainState::Active => Ok(()),
            Some(domain) => Err(format!(
                "cluster domain {} is {:?} and serves nothing; run `domain-ctl activate clusterdomain {}` to activate it",
                domain.name, domain.state, domain.name
            )),
            None => Err("this node has not joined the cluster yet".to_owned()),
        }
    }

    /// The nodes of a domain that may hold replicas, serve and vote.
    pub fn nodes_with_store(
        &self,
        domain: DomainId,
    ) -> impl Iterator<Item = (NodeId, &NodeRecord)> {
        let nodes = self.nodes.iter().map(|(id, node)| (*id, node));
        nodes.filter(move |(_, node)| node.domain == domain && !node.is_diskless)
    }

    /// Whether the replica's incarnation is the one with which its node has registered (I12), and the node was not declared off since.
    pub fn is_registered(&self, replica: ReplicaId) -> bool {
        self.is_of_known_store(replica) && !self.is_declared_off(replica.node)
    }

    /// Whether the replica's incarnation is the one that its node had last.
    pub fn is_of_known_store(&self, replica: ReplicaId) -> bool {
        self.nodes
            .get(&replica.node)
            .is_some_and(|node| node.incarnation == Some(replica.incarnation))
    }

    /// Whether the node is a member without a store.
    #[must_use]
    pub fn is_diskless(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|it| it.is_diskless)
    }

    /// Whether the node may hold replicas: it has a store, and is no witness.
    #[must_use]
    pub fn is_data_node(&self, node: NodeId) -> bool {
        let record = self.nodes.get(&node).filter(|it| !it.is_diskless);
        let domain = record.and_then(|it| self.domains.get(&it.domain));
        domain.is_some_and(|it| it.role == crate::DomainRole::Data)
    }

    /// Whether an operator has declared the node off.
    #[must_use]
    pub fn is_declared_off(&self, node: NodeId) -> bool {
        self.nodes.get(&node).is_some_and(|it| it.is_declared_off)
    }

    /// See [`crate::VolumeRecord::is_set_void`].
    #[must_use]
    pub fn is_set_void(&self, volume: VolumeId) -> bool {
        self.volumes.get(&volume).is_some_and(|it| it.is_set_void)
    }

    /// Where an orchestrator uses the volume.
    #[must_use]
    pub fn published(&self, volume: VolumeId) -> Option<&Publication> {
        self.volumes.get(&volume)?.published.as_ref()
    }

    /// The move of the volume's primary that is under way.
    #[must_use]
    pub fn relocation(&self, volume: VolumeId) -> Option<&Relocation> {
        self.volumes.get(&volume)?.relocation.as_ref()
    }

    /// What the volume's members hold at least.
    #[must_use]
    pub fn mark(&self, volume: VolumeId) -> Option<&Mark> {
        self.volumes.get(&volume)?.mark.as_ref()
    }

    /// What the replicas hold, if the volume's last member went back in time.
    #[must_use]
    pub fn stranded(&self, volume: VolumeId) -> Option<&Holdings> {
        self.volumes.get(&volume)?.stranded.as_ref()
    }

    /// The incarnation by which kvdb's Raft group knows a node's store; none before it has registered.
    #[must_use]
    pub fn seat_of(&self, node: NodeId) -> Option<Incarnation> {
        let renewed = self.rollback_of(node).map(|rollback| rollback.renewal.seat);
        renewed.or(self.nodes.get(&node)?.incarnation)
    }

    /// The rollback from which a node's present store has returned.
    #[must_use]
    pub fn rollback_of(&self, node: NodeId) -> Option<&Rollback> {
        let node = self.nodes.get(&node)?;
        (node.rollback.as_ref()).filter(|it| Some(it.incarnation) == node.incarnation)
    }

    /// What happened to a node's store, for people.
    #[must_use]
    pub fn describe_finding(&self, node: NodeId, finding: Finding) -> String {
        let name = self.node_name(node);
        let shown = match finding {
            Finding::Life => "it does not know the node's last start".to_owned(),
            Finding::Log => "it lacks entries of kvdb that it had confirmed".to_owned(),
            Finding::Replica(id) => {
                let volume = self.volumes.get(&id);
                let volume = volume.map_or_else(|| id.to_string(), |volume| volume.name.clone());
                format!("it lacks what it had confirmed of volume {volume}")
            }
            Finding::Outvoted => {
                return format!(
                    "most of kvdb's voters went back in time: {name} knew decisions that they lack"
                );
            }
        };
        format!("the disk of {name} went back in time (rolled back, restored or cloned): {shown}")
    }
}
