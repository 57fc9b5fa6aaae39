//! The types with which openraft is used here.

use isthmus_catalog::{Answer, Request, RequestId};
use openraft::entry::RaftEntry;
use openraft::impls::leader_id_adv::LeaderId;
use openraft::impls::{BoxedErrorSource, InlineBatch, ProgressResponder};
use openraft::vote::RaftLeaderId;
use openraft::{EmptyNode, EntryPayload, OptionalSend, RaftTypeConfig};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::marker::PhantomData;

use crate::runtime::{Runtime, Tokio};

pub use isthmus_catalog::members::MemberId;

/// A request as an entry of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal(pub Request);

impl fmt::Display for Proposal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "request {}/{}", self.0.id.client, self.0.id.number)
    }
}

/// openraft over the catalog's requests and answers, on the runtime `R`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Types<R>(PhantomData<R>);

impl<R: Runtime> RaftTypeConfig for Types<R> {
    type D = Proposal;
    type R = Answer;
    type NodeId = MemberId;
    type Node = EmptyNode;
    type Term = u64;
    type LeaderId = LeaderId<u64, MemberId>;
    type Vote = Vote;
    type Payload = EntryPayload<Proposal, MemberId, EmptyNode>;
    type Entry = Entry;
    type AsyncRuntime = R::Async;
    type Responder<T>
        = ProgressResponder<Self, T>
    where
        T: OptionalSend + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: OptionalSend + 'static;
    type ErrorSource = BoxedErrorSource;
}

type Committed = <LeaderId<u64, MemberId> as RaftLeaderId>::Committed;
pub(crate) type Vote = openraft::impls::Vote<LeaderId<u64, MemberId>>;
pub(crate) type Entry = openraft::Entry<Committed, EntryPayload<Proposal, MemberId, EmptyNode>>;
// The same on every runtime.
pub(crate) type LogId = openraft::alias::LogIdOf<Types<Tokio>>;
pub(crate) type Membership = openraft::alias::StoredMembershipOf<Types<Tokio>>;
pub(crate) type SnapshotMeta = openraft::alias::SnapshotMetaOf<Types<Tokio>>;
pub(crate) type Snapshot = openraft::alias::SnapshotOf<Types<Tokio>, bytes::Bytes>;

/// Names an entry in all pasts: a leader that went back may give the same log id to another request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EntryName {
    pub id: LogId,
    /// None where it is not known, or the entry is Raft's own.
    pub request: Option<RequestId>,
}

impl EntryName {
    pub(crate) fn of(entry: &Entry) -> EntryName {
        let request = match &entry.payload {
            EntryPayload::Normal(proposal) => Some(proposal.0.id),
            EntryPayload::Blank | EntryPayload::Membership(_) => None,
        };
        EntryName {
            id: entry.log_id(),
            request,
        }
    }
}

/// The codec's kinds of this crate.
pub(crate) mod kind {
    use isthmus_catalog::codec::Kind;

    pub(crate) const MESSAGE: Kind = Kind(16);
    pub(crate) const REPLY: Kind = Kind(17);
    pub(crate) const VOTE: Kind = Kind(18);
    pub(crate) const ENTRY: Kind = Kind(19);
    pub(crate) const LOG_ID: Kind = Kind(20);
    pub(crate) const SNAPSHOT: Kind = Kind(21);
}
