//! What an answer is made from.

use crate::observation::{Observations, reports};
use crate::rejection::{Rejection, Unavailable};
use crate::reports::{can_serve, process};
use isthmus_api::{KvdbView, NodeProblem, NodeProblemKind, Observed, VolumeRuntime};
use isthmus_catalog::{
    Catalog, DeactivationPlan, DomainRecord, DomainState, NodeRecord, Refusal, VolumeRecord,
};
use isthmus_engine::{DomainId, NodeId, VolumeId};
use std::collections::BTreeSet;
use std::sync::Arc;

/// What an answer is made from: all pure functions of the API take this.
pub struct Facts {
    /// The catalog, without the deleted volumes: they are in no list, and warn nobody.
    pub catalog: Arc<Catalog>,
    /// The same with them.
    pub whole_catalog: Arc<Catalog>,
    /// Whether a majority confirmed the catalog just now.
    pub confirmed: bool,
    /// What the nodes say.
    pub observations: Observations,
    /// kvdb as the answering node sees it.
    pub kvdb: KvdbView,
    /// The answering node.
    pub this_node: NodeId,
    /// Wall-clock time in ms since 1970.
    pub now_ms: u64,
}

impl Facts {
    /// The same, with deleted volumes treated as any others.
    #[must_use]
    pub fn with_deleted(self) -> Facts {
        Facts {
            catalog: Arc::clone(&self.whole_catalog),
            ..self
        }
    }

    /// How far an answer made from this can be trusted.
    pub fn observed(&self) -> Observed {
        Observed {
            at_ms: self.now_ms,
            confirmed: self.confirmed,
        }
    }

    /// The time by the clocks of most nodes, in ms since 1970.
    pub fn agreed_ms(&self) -> u64 {
        let reports = reports(&self.catalog, &self.observations);
        let passed = isthmus_control::time::passed_ms(&self.catalog, &reports);
        passed.unwrap_or(self.now_ms.max(self.catalog.access.agreed_ms))
    }

    /// A node's name; its number where the catalog does not know it.
    pub fn node_name(&self, node: NodeId) -> String {
        self.catalog
            .nodes
            .get(&node)
            .map_or_else(|| node.to_string(), |record| record.name.clone())
    }

    /// What a node says of a replica. The first release calls the others by their numbers: these become names, `b1` for `n2`.
    pub fn with_names(&self, speaker: NodeId, said: &str) -> String {
        let seen = self.observations.get(&speaker);
        if seen
            .and_then(|it| it.runtime.as_ref()?.terms.as_ref())
            .is_some()
        {
            return said.to_owned();
        }
        let is_letter = |letter: char| letter.is_alphanumeric() || "-_".contains(letter);
        let pieces = said.split_inclusive(|letter| !is_letter(letter));
        let named = pieces.map(|piece| {
            let word = piece.trim_end_matches(|letter| !is_letter(letter));
            let number = word
                .strip_prefix('n')
                .and_then(|digits| digits.parse().ok());
            match number.and_then(|id| self.catalog.nodes.get(&NodeId(id))) {
                Some(node) => format!("{}{}", node.name, &piece[word.len()..]),
                None => piece.to_owned(),
            }
        });
        named.collect()
    }

    /// A domain's name; its number where the catalog does not know it.
    pub fn domain_name(&self, domain: DomainId) -> String {
        self.catalog
            .domains
            .get(&domain)
            .map_or_else(|| domain.to_string(), |record| record.name.clone())
    }

    /// The domain of that name.
    pub fn domain_named(&self, name: &str) -> Option<(DomainId, &DomainRecord)> {
        self.catalog
            .domains
            .iter()
            .find(|(_, record)| record.name == name)
            .map(|(id, record)| (*id, record))
    }

    /// The volume of that name.
    ///
    /// # Errors
    /// 404 when there is none; 503 when this node does not know one, and no majority says that there is none.
    pub fn volume_named(&self, name: &str) -> Result<(VolumeId, &VolumeRecord), Rejection> {
        volume_named(&self.catalog, name).map_err(|error| match self.confirmed {
            true => error,
            false => {
                let unknown =
                    format!("this node knows of no volume {name}, but its view may be stale");
                Rejection::from(Unavailable(unknown))
            }
        })
    }

    /// The nodes of a domain.
    pub fn nodes_of(&self, domain: DomainId) -> impl Iterator<Item = (NodeId, &NodeRecord)> {
        self.catalog
            .nodes
            .iter()
            .filter(move |(_, node)| node.domain == domain)
            .map(|(id, node)| (*id, node))
    }

    /// Whether a node answered just now.
    pub fn answers(&self, node: NodeId) -> bool {
        self.observations
            .get(&node)
            .is_some_and(|observation| observation.answers)
    }

    /// Whether a node answered just now, with the store and the start that the catalog knows.
    pub fn is_registered(&self, node: NodeId) -> bool {
        let seen = self.observations.get(&node);
        seen.is_some_and(|seen| seen.registered(&self.catalog, node).is_some())
    }

    /// The nodes that answered just now, with the stores that the catalog knows.
    pub fn answering(&self) -> BTreeSet<NodeId> {
        answering(&self.catalog, &self.observations)
    }

    /// Whether a volume's restore can neither go on nor be undone, because only inactive sites have the volume.
    pub fn is_restore_stranded(&self, record: &VolumeRecord) -> bool {
        record.restore.is_some()
            && !record.is_standby
            && !record.in_sync.is_empty()
            && !record
                .in_sync
                .iter()
                .any(|it| self.in_active_domain(it.node))
    }

    /// Whether a node's domain is active.
    pub fn in_active_domain(&self, node: NodeId) -> bool {
        let domain = self
            .catalog
            .nodes
            .get(&node)
            .and_then(|record| self.catalog.domains.get(&record.domain));
        domain.is_some_and(|domain| domain.state == DomainState::Active)
    }

    /// What a node that answered just now says about its replica of a volume.
    pub fn runtime(&self, node: NodeId, volume: VolumeId) -> Option<&VolumeRuntime> {
        self.observations.get(&node)?.replica(volume)
    }

    /// Whether a node answers, and its replica of a volume is able to serve, as far as that is known.
    pub fn can_serve(&self, node: NodeId, volume: VolumeId) -> bool {
        self.answers(node)
            && self.runtime(node, volume).is_none_or(can_serve)
            // The last replica on a hung disk keeps its clients, and goes on when the disk does.
            && self.disk_problem(node).is_none_or(|it| it.kind == NodeProblemKind::DiskHangs)
    }

    /// A node's own report that its disk fails or hangs. Its idle replicas know nothing of that.
    pub fn disk_problem(&self, node: NodeId) -> Option<&NodeProblem> {
        let mut problems = self.observations.get(&node)?.said()?.problems.iter();
        problems.find(|it| {
            matches!(
                it.kind,
                NodeProblemKind::DiskFails | NodeProblemKind::DiskHangs
            )
        })
    }

    /// What deactivating a domain would do, as things are now.
    ///
    /// # Errors
    /// See [`Catalog::plan_deactivation`].
    pub fn plan_deactivation(&self, domain: DomainId) -> Result<DeactivationPlan, Refusal> {
        let can_serve = |node, volume| self.can_serve(node, volume);
        (self.whole_catalog).plan_deactivation(domain, &self.answering(), can_serve)
    }

    /// When a node was last heard, in ms since 1970.
    pub fn heard_at_ms(&self, node: NodeId) -> Option<u64> {
        self.observations
            .get(&node)
            .and_then(|observation| observation.heard_at_ms)
    }
}

/// The volume of that name.
///
/// # Errors
/// 404 when there is none.
pub fn volume_named<'a>(
    catalog: &'a Catalog,
    name: &str,
) -> Result<(VolumeId, &'a VolumeRecord), Rejection> {
    catalog
        .volumes
        .named(name)
        .ok_or_else(|| Rejection::not_found(format!("volume {name} not found")))
}

/// The nodes that answered just now, with the stores that the catalog knows.
pub fn answering(catalog: &Catalog, observations: &Observations) -> BTreeSet<NodeId> {
    let counted = observations.iter().filter(|(id, seen)| {
        seen.said()
            .is_some_and(|said| process(catalog, **id, said).takes_part(catalog, **id))
    });
    counted.map(|(id, _)| *id).collect()
}

/// The node of that name.
///
/// # Errors
/// 404 when there is none.
pub fn node_named(catalog: &Catalog, name: &str) -> Result<NodeId, Rejection> {
    let found = catalog.nodes.iter().find(|(_, node)| node.name == name);
    found
        .map(|(id, _)| *id)
        .ok_or_else(|| Rejection::not_found(format!("node {name} not found")))
}
