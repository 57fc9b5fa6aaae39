//! What tells a replica that is current from one that went back in time (I13, decision 34).

use isthmus_engine::{Epoch, NodeId, Position, ReplicaId, Seq};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What every member of a volume's last opened set holds at least.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    /// From this epoch on no loss was accepted, and no store of another past came: each holds whatever any replica has committed since.
    pub unbroken_since: Epoch,
    /// An epoch that each has taken durably.
    pub epoch: Epoch,
    /// Records that each holds durably.
    pub committed: Committed,
    /// Whether the primary released the volume there: nothing later was acknowledged.
    pub is_final: bool,
    /// Members that have left since the volume was opened, because they were restored together with all nodes.
    pub restored_with_all: u8,
}

/// How far a volume's records are committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Committed {
    /// The last of them.
    pub last: Position,
    /// Their running digest, where it is known: where it begins, and its value.
    pub digest: Option<(Position, u64)>,
}

/// What a replica of a stranded volume holds. The more, the greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Holding {
    /// Nothing that could be served.
    Nothing,
    /// The volume as it was at this record, before the mark.
    Older(Position),
    /// All that the mark names, and records up to this one.
    Marked(Position),
}

/// What each replica of a stranded volume has said that it holds.
pub type Holdings = BTreeMap<ReplicaId, Holding>;

/// A volume went on although acknowledged writes may be missing (I17).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Loss {
    /// When, in ms of wall-clock time since 1970.
    pub at_ms: u64,
    /// Why.
    pub cause: LossCause,
    /// The nodes whose replicas count from then on.
    pub survivors: BTreeSet<NodeId>,
}

/// Why acknowledged writes may be missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LossCause {
    /// Every member of a `flush` volume may have lost its cache. Only writes that were not flushed can be missing.
    Caches {
        /// The last record that any member still had.
        last: Seq,
    },
    /// An operator accepted the loss with a deactivation.
    Accepted {
        /// Since when a site had been out of sync, in ms since 1970.
        unprotected_since_ms: Option<u64>,
    },
    /// All nodes were restored from older copies. From level 4.
    Restored,
}
