//! The owner of a volume that is in use, and the owners that a take-over keeps out (decision 85).

use super::attachment::AttachmentId;
use isthmus_engine::{DomainId, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A user of volumes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Owner {
    /// The machine of this node.
    Machine(NodeId),
    /// A Kubernetes cluster with all its nodes, by the UID of its namespace `kube-system`.
    Kubernetes(String),
    /// An orchestrator that is known only by the site of its controller. Until a take-over, it may share a volume with another one.
    Site(DomainId),
}

/// A volume's owner. It has effect only while the volume is attached or published. Empty below level 4.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ownership {
    /// The present or last owner.
    pub owner: Option<Owner>,
    /// The first revision after the owner's take-over, if there was one.
    pub taken_revision: Option<u64>,
    /// The owners that may not use the volume beside this one.
    pub evicted: BTreeSet<Owner>,
    /// See [`crate::VolumeRecord::unconfirmed_attachment`].
    pub unconfirmed: Option<AttachmentId>,
}

impl Owner {
    /// The longest id of a Kubernetes cluster, in bytes.
    pub const ID_BYTES_MAX: usize = 64;
}
