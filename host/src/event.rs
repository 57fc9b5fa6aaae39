//! What happened to a replica. Programs decide by the value; `words` has the line for people.

mod inability;
mod kind;
mod words;

pub use inability::{DiskWork, Inability};

use isthmus_engine::{Damage, Epoch, NodeId, Wait};
use std::time::Duration;

/// What happened to a volume's replica on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant's line covers its fields")]
pub enum Event {
    /// It is primary, and serves.
    Serving { epoch: Epoch },
    /// It is primary no more.
    Demoted,
    /// The in-sync set is another one; `protected` if each site is in it.
    SetChanged {
        left: Vec<NodeId>,
        came: Vec<NodeId>,
        protected: bool,
    },
    /// A replica stays out of the set until it has kept pace for `probation`.
    TooSlow { node: NodeId, probation: Duration },
    /// Requests wait, and have `waited` so far.
    Frozen { waited: Duration, why: Wait },
    /// Requests are answered again.
    Thawed { waited: Duration },
    /// A resync begins, with `bytes` to compare.
    ResyncBegun { source: NodeId, bytes: u64 },
    /// Writes that it held alone give way to the primary's content.
    Overwritten {
        primary: NodeId,
        acknowledged: u64,
        in_doubt: u64,
    },
    /// The disk is full: what it held before the resync goes.
    OlderCopyGivenUp,
    /// By an operator's word it goes on from what it held before the resync.
    FellBack { lacks_bytes: u64 },
    /// The first comparison after a resync is over.
    Compared { differing_bytes: u64 },
    /// Blocks differ from those of other members, and nothing says who is right.
    Different { place: Place, others: Vec<NodeId> },
    /// Blocks differed from the source of its resync, and are taken from there.
    DifferentFromSource { place: Place, source: NodeId },
    /// Blocks are taken from the replica that an operator named.
    MendedByRuling { place: Place, source: NodeId },
    /// Nothing differs any more.
    EqualAgain,
    /// Blocks fail their checksums, or can't be read.
    BadBlocks { count: u64, first: u64 },
    /// Bad blocks were fetched from a peer.
    Repaired {
        count: u64,
        first: u64,
        source: NodeId,
    },
    /// A comparison replaced bad blocks.
    RepairedByComparison { place: Place, source: NodeId },
    /// Writes that need space are refused.
    NoSpace { wanted_mib: u32, error: String },
    /// They are taken again.
    SpaceBack,
    /// A checkpoint failed, and is tried again.
    CheckpointFailed { error: String },
    /// Its disk does not let it take part.
    Unable { reason: Inability },
    /// It takes part again.
    Able,
    /// The journal keeps the records of an unable replica no longer.
    RecordsGivenUp,
    /// The same for a replica that can't be opened.
    RecordsOfClosedGivenUp,
    /// The node's journal could not be trusted, and is made anew.
    JournalLost { error: String },
    /// A rule was broken: it takes no part any more.
    Stopped { reason: Damage },
    /// It could not be made, which is tried again.
    NotMade { reason: String },
    /// It was damaged, and an empty one takes its place.
    MadeAnew { reason: String },
    /// Its files could not be removed.
    NotRemoved { error: String },
}

/// Where some blocks are; others may lie between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Place {
    /// How many.
    pub blocks: u32,
    /// The first byte of the first.
    pub first_byte: u64,
    /// The last byte of the last.
    pub last_byte: u64,
}

impl Event {
    /// Whether an operator has to know.
    #[must_use]
    pub fn is_trouble(&self) -> bool {
        match self {
            Event::SetChanged { protected, .. } => !protected,
            Event::Frozen { .. }
            | Event::Overwritten { .. }
            | Event::OlderCopyGivenUp
            | Event::FellBack { .. }
            | Event::Different { .. }
            | Event::DifferentFromSource { .. }
            | Event::BadBlocks { .. }
            | Event::NoSpace { .. }
            | Event::Unable { .. }
            | Event::JournalLost { .. }
            | Event::Stopped { .. } => true,
            Event::Serving { .. }
            | Event::Demoted
            | Event::TooSlow { .. }
            | Event::Thawed { .. }
            | Event::ResyncBegun { .. }
            | Event::Compared { .. }
            | Event::MendedByRuling { .. }
            | Event::EqualAgain
            | Event::Repaired { .. }
            | Event::RepairedByComparison { .. }
            | Event::SpaceBack
            | Event::CheckpointFailed { .. }
            | Event::Able
            | Event::RecordsGivenUp
            | Event::RecordsOfClosedGivenUp
            | Event::NotMade { .. }
            | Event::MadeAnew { .. }
            | Event::NotRemoved { .. } => false,
        }
    }

    /// Whether replicas were found to differ though no write explains it.
    #[must_use]
    pub fn is_difference(&self) -> bool {
        matches!(
            self,
            Event::Different { .. }
                | Event::DifferentFromSource { .. }
                | Event::Unable {
                    reason: Inability::DataMissing
                }
        )
    }
}
