//! The words in which kvdb tells how its group stands, and is told to change it.

use crate::{Catalog, DomainRole, Lineage};
use isthmus_engine::{Incarnation, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

/// A member of the Raft group: a node with one incarnation of its store (I12), in one generation of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MemberId {
    /// The node.
    pub node: NodeId,
    /// Of its store; other than the first generation, with the generation's id mixed in. Both are random, so that no member of one
    /// generation is one of another: none can take what was meant for, or said by, what it was before.
    pub incarnation: Incarnation,
}

impl MemberId {
    /// The member that a store's incarnation is in the generation with this lineage.
    #[must_use]
    pub fn of(node: NodeId, incarnation: Incarnation, lineage: &Lineage) -> MemberId {
        MemberId {
            node,
            incarnation: Incarnation(incarnation.0 ^ lineage.id()),
        }
    }
}

/// Only for openraft's suite of storage tests, which numbers its members.
#[doc(hidden)]
impl From<u64> for MemberId {
    fn from(number: u64) -> MemberId {
        MemberId {
            node: NodeId(number as u32),
            incarnation: Incarnation(number),
        }
    }
}

impl fmt::Display for MemberId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}/{}", self.node, self.incarnation)
    }
}

/// How the group stands, as its leader sees it.
#[derive(Clone, Debug)]
pub struct Roster {
    /// Who sees it so.
    pub leader: MemberId,
    /// Who votes; during a change, the old and the new voters.
    pub voters: BTreeSet<MemberId>,
    /// Who gets the log without a vote.
    pub learners: BTreeSet<MemberId>,
    /// How long ago each member last answered this leader, if it ever did.
    pub silence: BTreeMap<MemberId, Duration>,
    /// How many entries of the log each member lacks, where that is known.
    pub entries_behind: BTreeMap<MemberId, u64>,
    /// The silence after which a member counts as unreachable.
    pub reachable_within: Duration,
}

/// One change of the group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The member gets the log.
    AddLearner(MemberId),
    /// Another voter should lead.
    HandOver(MemberId),
    /// Exactly these vote; who voted before becomes a learner.
    SetVoters(BTreeSet<MemberId>),
    /// These stores are gone for good.
    Forget(BTreeSet<MemberId>),
}

/// Whether a node is in a domain that only votes, or in none that is known.
pub fn is_witness(catalog: &Catalog, node: NodeId) -> bool {
    let domain = catalog
        .nodes
        .get(&node)
        .and_then(|node| catalog.domains.get(&node.domain));
    domain.is_none_or(|domain| domain.role == DomainRole::Witness)
}
