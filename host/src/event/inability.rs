//! Why a replica's disk does not let it take part.

use crate::status::FaultKind;
use std::fmt;

/// Why a replica is unable. Shown, it also says what to do.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant's line covers its fields")]
pub enum Inability {
    /// It has no space for its primary's records.
    FullAsSecondary,
    /// It has no space for its clients' writes, and another member has.
    FullAsPrimary,
    /// The disk refused something that the replica can't do without.
    Refused {
        work: DiskWork,
        kind: FaultKind,
        error: String,
    },
    /// The disk has stopped completing I/O.
    DiskHangs,
    /// The node's journal could not be written.
    JournalFailed { error: String },
    /// The node's journal did not take a record.
    JournalRefuses,
    /// Records of it were lost with the journal.
    RecordsLost,
    /// It is a clone, and its origin is not whole on this node.
    OriginMissing,
    /// The gap check has found data that this replica never received.
    DataMissing,
    /// It waits for the gap check.
    Unchecked,
}

/// What a disk was asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskWork {
    /// To reserve space.
    Reserve,
    /// To apply a committed record.
    Apply,
    /// To make a checkpoint.
    Checkpoint,
    /// To read a block.
    Read,
    /// To write a block of a resync.
    Copy,
    /// To replace a bad block.
    Mend,
}

impl Inability {
    /// Which way leads back.
    #[must_use]
    pub fn kind(&self) -> FaultKind {
        match self {
            Inability::FullAsSecondary | Inability::FullAsPrimary => FaultKind::Full,
            Inability::Refused { kind, .. } => *kind,
            Inability::DiskHangs => FaultKind::Hung,
            Inability::JournalFailed { .. } | Inability::JournalRefuses => FaultKind::Failing,
            Inability::RecordsLost | Inability::DataMissing | Inability::Unchecked => {
                FaultKind::Lost
            }
            Inability::OriginMissing => FaultKind::Origin,
        }
    }
}

impl fmt::Display for Inability {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self {
            Inability::FullAsSecondary => "the disk of this node is full",
            Inability::FullAsPrimary => {
                "the disk of this node is full, and another in-sync replica has room"
            }
            Inability::Refused { work, error, .. } => &format!("{}: {error}", work.failure()),
            Inability::DiskHangs => "the disk of this node hangs",
            Inability::JournalFailed { error } => error,
            Inability::OriginMissing => {
                "the snapshot that this volume is a clone of is not whole on this node"
            }
            Inability::DataMissing => {
                "this replica lacks data that another one has, as version 0.3 could leave it after flattening a clone: it is copied again once the in-sync set is without it"
            }
            Inability::Unchecked => {
                return formatter.write_str(
                    "this replica is unchecked, and version 0.3 may have failed to copy a flattened clone to it; it serves once it is compared with the other site's replica. If that one stays away, domain-ctl explain volume shows how to go on",
                );
            }
            Inability::JournalRefuses => {
                "the journal takes no more records: it is full, or its disk failed"
            }
            Inability::RecordsLost => {
                "records of this replica were lost with the journal: it comes back by itself, compared whole, once the in-sync set is without it"
            }
        };
        let next = match self.kind() {
            FaultKind::Full => "free space: the replica then comes back by itself",
            FaultKind::Origin => {
                "it comes back by itself once the original volume's replica here has resynced"
            }
            FaultKind::Hung => {
                "check the disk: the replica comes back by itself once I/O completes"
            }
            FaultKind::Failing => "look at the disk, then restart the node",
            FaultKind::Lost => {
                "if it is the only one in the set, domain-ctl explain volume shows how to go on"
            }
        };
        write!(formatter, "{what}; {next}")
    }
}

impl DiskWork {
    fn failure(self) -> &'static str {
        match self {
            DiskWork::Reserve => "no space can be reserved",
            DiskWork::Apply => "a committed record can't be applied",
            DiskWork::Checkpoint => "a checkpoint can't be made",
            DiskWork::Read => "a block can't be read",
            DiskWork::Copy => "a copied block can't be written",
            DiskWork::Mend => "a good copy of a bad block can't be written",
        }
    }
}
