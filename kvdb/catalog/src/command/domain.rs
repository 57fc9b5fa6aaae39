//! Commands about a domain: the steps of its updates.

use isthmus_engine::{DomainId, NodeId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What may be done with a domain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DomainCommand {
    /// First step of a deactivation: the domain is `Deactivating`, its replicas leave every set, primaries in it end
    /// (`Handover::Taken`), epochs of *all* volumes rise (I6). Refused for an unknown domain, the last active data domain, or
    /// when a volume would be left without an in-sync replica on a node in `answering` (in an active domain, not in this one),
    /// unless the loss is accepted: then such a volume's set becomes all its complete replicas that answer in the other active
    /// domains (only the newest, where that is known), which the audit trail says; if none answers, its set keeps what it can. A witness
    /// domain holds no replicas: no volume changes. A deactivation that failed may be asked for again.
    Deactivate {
        /// Which domain.
        domain: DomainId,
        /// The nodes that answer now, as the asking node knows.
        answering: BTreeSet<NodeId>,
        /// The operator's word that what only this domain holds may be lost.
        accepted_loss: Option<Newest>,
        /// The update's name, if it is given one. Refused for one that another update has.
        name: Option<String>,
    },
    /// `Deactivate` by the failover policy: without any loss, or refused.
    FailOver {
        /// Which domain.
        domain: DomainId,
        /// The nodes that answer now, as the asking node knows.
        answering: BTreeSet<NodeId>,
    },
    /// First step of an activation: the domain is `Activating`. Only from `Inactive`, or when its deactivation has failed.
    Activate {
        /// Which domain.
        domain: DomainId,
        /// The update's name, if it is given one. Refused for one that another update has.
        name: Option<String>,
    },
    /// As `Deactivated`, `Activated` or `UpdateFailed`, but of this update only: whoever has decided it may have been stopped since, while
    /// another one ended it and the domain went on. Then nothing changes.
    EndUpdate {
        /// Its name.
        update: String,
        /// How.
        end: UpdateEnd,
    },
    /// Last step of a deactivation: no node of the domain can serve any more; votes have moved.
    Deactivated {
        /// Which domain.
        domain: DomainId,
        /// The proof, for people.
        proof: String,
    },
    /// Last step of an activation: its nodes have caught up and votes have moved: the domain is `Active`.
    Activated {
        /// Which domain.
        domain: DomainId,
    },
    /// A domain update can't go on: recorded as failed. The domain goes the safe way, which never serves: an activation
    /// goes back to where it came from; a deactivation stays `Deactivating` (its replicas are out of every set, but that none of its
    /// nodes serves is not proven), from where it may be deactivated again or activated.
    UpdateFailed {
        /// Which domain.
        domain: DomainId,
        /// Why.
        reason: String,
    },
    /// The positions that the survivors of a failover know as committed, for its report.
    NoteFailover {
        /// The domain update's name.
        name: String,
        /// By volume: the seq.
        positions: Vec<(VolumeId, u64)>,
    },
}

/// By volume, where it is known: the node whose replica holds the most ([`crate::DeactivationPlan::newest`]).
pub type Newest = BTreeMap<VolumeId, NodeId>;

/// How a domain update ends.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UpdateEnd {
    /// As `DomainCommand::Deactivated`.
    Deactivated {
        /// Why none of its nodes can serve any more.
        proof: String,
    },
    /// As `DomainCommand::Activated`.
    Activated,
    /// As `DomainCommand::UpdateFailed`.
    Failed {
        /// Why.
        reason: String,
    },
}
