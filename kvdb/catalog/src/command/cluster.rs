//! Commands about the cluster as a whole.

use crate::answer::Answer;
use crate::level::{Level, NodeReport};
use crate::record::{DomainRecord, NodeEntry};
use isthmus_engine::{DomainId, NodeId};
use std::collections::BTreeMap;

/// What may be done with the cluster as a whole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterCommand {
    /// Sets up an empty catalog: the cluster's name, id, domains and nodes. Repeating it with the same id is fine.
    Form {
        /// The cluster's name.
        cluster_name: String,
        /// Its random id, not 0.
        cluster_id: u64,
        /// All domains.
        domains: Vec<(DomainId, DomainRecord)>,
        /// All nodes.
        nodes: Vec<(NodeId, NodeEntry)>,
        /// The level at which it begins.
        level: Level,
    },
    /// All nodes know this level: commands, rules, frames and files of it may be used from now on, and no node goes back to a version that does not
    /// know it. Refused while one does not, or says nothing. Needs level 2.
    RaiseLevel {
        /// Where to. At this level already, or above: fine.
        to: Level,
        /// What the nodes say of themselves, as the asking node has heard it just now.
        reports: BTreeMap<NodeId, NodeReport>,
    },
    /// A survivor goes on without the others, by the operator's word that these serve nothing: every epoch rises into the new
    /// generation, nobody is primary, and no set counts until a replica is named for it. Never proposed: the survivor applies it alone,
    /// to what it holds of the catalog, and that is what the new generation begins with.
    ForceGeneration {
        /// Random, not 0.
        id: u64,
    },
    /// Sent with the id of a request that changed nothing, while a copy of that request may still arrive. Records its answer, so that
    /// the copy has no effect. If the copy came first and took effect, its answer is returned instead. Needs level 4.
    Conclude {
        /// The answer that the request got.
        answer: Box<Answer>,
    },
}
