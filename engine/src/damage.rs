//! Why a replica has stopped (I10). Operators search their logs for these words: keep them.

use crate::ids::{Epoch, NodeId, Position, Seq};
use std::fmt;

/// What the engine or its host has found, though the rules exclude it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant's line covers its fields")]
pub enum Damage {
    /// kvdb counts it as in sync before it has copied everything.
    InSyncUncopied { epoch: Epoch },
    /// kvdb opened its epoch before it asked for that.
    OpenedUnasked,
    /// It is to rewind into what is committed, or past its end.
    RewindOutsideLog {
        primary: NodeId,
        to: Seq,
        ours: Reach,
    },
    /// It is to join a set that it is in.
    JoinWhileInSync { primary: NodeId, epoch: Epoch },
    /// It is sent a record for a position at which it holds another one.
    OtherRecordHeld { primary: NodeId, position: Position },
    /// A peer's log shows that this one has lost records (I13).
    RecordsLost {
        peer: NodeId,
        theirs: Reach,
        ours: Reach,
    },
    /// A member's log and this one part before the end of what is committed.
    LogsDiverge {
        member: NodeId,
        epoch: Epoch,
        theirs: Reach,
        ours: Reach,
        common: Option<Seq>,
    },
    /// Its digest of what is committed is not the primary's.
    DigestsDiffer {
        primary: NodeId,
        through: Seq,
        ours: u64,
        theirs: u64,
    },
    /// Its records can't be replayed.
    JournalUnsound { error: String },
    /// An earlier start found records gone, and left the file `mark`.
    MarkedShort { mark: String },
    /// kvdb counts it as in sync, and its folder is gone.
    FolderLost { folder: String },
}

/// How far a log goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reach {
    /// Its last record.
    pub end: Seq,
    /// Its last committed one.
    pub committed: Seq,
}

impl Damage {
    /// For people, with nodes as `name` calls them.
    pub fn words(&self, name: impl Fn(NodeId) -> String) -> String {
        match self {
            Damage::InSyncUncopied { epoch } => format!(
                "kvdb counts this replica as in sync at epoch {epoch}, but it has not copied everything"
            ),
            Damage::OpenedUnasked => {
                "kvdb opened an epoch whose primary had not asked for it".into()
            }
            Damage::RewindOutsideLog { primary, to, ours } => format!(
                "the primary on {} rewinds to {to}, but this log is committed up to {} and ends at {}",
                name(*primary),
                ours.committed,
                ours.end
            ),
            Damage::JoinWhileInSync { primary, epoch } => format!(
                "the primary on {} lets this replica join, but it is in the in-sync set of epoch {epoch}",
                name(*primary)
            ),
            Damage::OtherRecordHeld { primary, position } => format!(
                "the primary on {} sends {position}, but another record is held there",
                name(*primary)
            ),
            Damage::RecordsLost { peer, theirs, ours } => format!(
                "the log on {} ({theirs}) shows that ours ({ours}) has lost records",
                name(*peer)
            ),
            Damage::LogsDiverge {
                member,
                epoch,
                theirs,
                ours,
                common,
            } => format!(
                "{} is in the in-sync set of epoch {epoch}, but its log ({theirs}) and ours ({ours}) have only {common:?} in common",
                name(*member)
            ),
            Damage::DigestsDiffer {
                primary,
                through,
                ours,
                theirs,
            } => format!(
                "up to record {through} this replica has committed other records than the primary on {} (digest {ours:016x}, there {theirs:016x}); \
                 keep the logs, and copies of both replicas if you can; once the in-sync set is without this one, restart its node: it is then compared whole",
                name(*primary)
            ),
            Damage::JournalUnsound { error } => {
                format!("the journal of this replica makes no sense: {error}")
            }
            Damage::MarkedShort { mark } => format!(
                "acknowledged records were gone from its journal at an earlier start; it comes back, compared whole, with the next start of this node after the in-sync set is without it; \
                 if no other replica is left, remove {mark} from the data directory and start the node: then what it lacks is lost"
            ),
            Damage::FolderLost { folder } => format!(
                "kvdb counts the replica on this node as in sync, but {folder} is not there: it was lost. Empty the data directory, so that the node comes back as a new replica"
            ),
        }
    }
}

impl fmt::Display for Damage {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.words(|node| node.to_string()))
    }
}

impl fmt::Display for Reach {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "end {}, committed {}", self.end, self.committed)
    }
}
