//! Commands about a volume's replicas: which there are, which is primary, which are in sync.

use crate::record::{Committed, Holding};
use isthmus_engine::{Epoch, NodeId, ReplicaId, VolumeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// What may be done with a volume's replicas.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaCommand {
    /// A node is to hold a replica of a volume, too (new epoch): a node with a store in a data domain. It is not in the set before a primary has brought it
    /// in sync. It has one already: fine.
    Add {
        /// Which volume.
        volume: VolumeId,
        /// Where.
        node: NodeId,
    },
    /// As `Add`, and notes that the new replica is to replace another one in its domain, which `Remove` takes away later. Until then the
    /// domain may have one replica more than the limit. Needs level 2.
    Replace {
        /// Which volume.
        volume: VolumeId,
        /// The node that is to lose its replica.
        old: NodeId,
        /// The node that takes over.
        new: NodeId,
    },
    /// Makes `candidate` the volume's primary, under a new epoch, not opened yet. Refused when another is primary, when the
    /// candidate is not in the set that counts (`in_sync`; before `opened`, `opened_set` less inactive domains), or its
    /// domain is not active.
    Promote {
        /// Which volume.
        volume: VolumeId,
        /// The epoch that the candidate saw.
        expected: Epoch,
        /// Who wants to be primary.
        candidate: ReplicaId,
    },
    /// The primary of exactly this epoch has reconciled its set, and serves.
    Opened {
        /// Which volume.
        volume: VolumeId,
        /// The epoch that it opens.
        epoch: Epoch,
        /// Its primary.
        primary: ReplicaId,
    },
    /// The primary of exactly this epoch takes replicas out of the set (new epoch). It can't take itself out.
    Shrink {
        /// Which volume.
        volume: VolumeId,
        /// The epoch that the primary serves or opens.
        epoch: Epoch,
        /// Its primary.
        primary: ReplicaId,
        /// Who leaves.
        leaving: BTreeSet<ReplicaId>,
        /// What a serving primary has committed; refused if that is behind the volume's mark. Needs level 2.
        committed: Option<Committed>,
    },
    /// The primary of exactly this epoch is about to copy over a replica that is not in the set: from now on, and until it is in
    /// the set again, the replica is not complete. Refused for a replica in the set. The epoch stays.
    BeginCopy {
        /// Which volume.
        volume: VolumeId,
        /// The epoch that the primary serves.
        epoch: Epoch,
        /// Its primary.
        primary: ReplicaId,
        /// Who is copied to.
        joining: ReplicaId,
    },
    /// The primary of exactly this epoch adds a replica to the set (new epoch). Refused when the replica's domain is not
    /// active, its node has no replica of the volume, or its incarnation is not the node's registered one.
    Grow {
        /// Which volume.
        volume: VolumeId,
        /// The epoch that the primary serves.
        epoch: Epoch,
        /// Its primary.
        primary: ReplicaId,
        /// Who joins.
        joining: ReplicaId,
    },
    /// The primary of exactly this epoch starts a new epoch with the same set, which leaves an asked-for joiner out (I6).
    Renew {
        /// Which volume.
        volume: VolumeId,
        /// The epoch that the primary serves.
        epoch: Epoch,
        /// Its primary.
        primary: ReplicaId,
    },
    /// The primary of exactly this epoch says that rebooted members hold all that was acknowledged again. The epoch stays.
    CaughtUp {
        /// Which volume.
        volume: VolumeId,
        /// The epoch that the primary serves.
        epoch: Epoch,
        /// Its primary.
        primary: ReplicaId,
        /// Who.
        replicas: BTreeSet<ReplicaId>,
    },
    /// The primary of exactly this epoch serves no more and has given every grant back: nobody is primary now.
    /// The epoch stays, `handover` becomes `Released`, and `in_sync` stays the set that counts. A primary that never opened
    /// gives its promotion up the same way; `handover` and `granted_set` then still speak of the primary before it.
    Release {
        /// Which volume.
        volume: VolumeId,
        /// The epoch that it served.
        epoch: Epoch,
        /// Its primary.
        primary: ReplicaId,
        /// What it has committed, if that is all that it ordered. Needs level 2.
        committed: Option<Committed>,
    },
    /// What a node's replicas have committed, or hold of stranded volumes. Needs level 2.
    NoteMarks {
        /// The node and its store.
        replica: ReplicaId,
        /// Each with the volume's epoch that it is about.
        sightings: Vec<(VolumeId, Epoch, Sighting)>,
    },
    /// A returning replica held writes that no member of the in-sync set ever had, and loses them: changes nothing but the audit trail.
    NoteOverwritten {
        /// Which volume.
        volume: VolumeId,
        /// The replica's node.
        node: NodeId,
        /// How many.
        writes: u64,
        /// Of these, known to have been acknowledged by that replica alone.
        acknowledged_writes: u64,
        /// Their bytes; none when that is not known any more.
        bytes: Option<u64>,
    },
    /// The replica that counts of a volume whose set is unproven, by the operator's word: the set is this one alone, whatever others
    /// hold beyond it. It says of itself that it holds the volume whole. Its domain is active.
    Name {
        /// Which volume.
        volume: VolumeId,
        /// Which of its replicas.
        replica: ReplicaId,
    },
    /// A node is to hold no replica of a volume any more (new epoch): it leaves every set, and what it holds is removed. Refused for the
    /// primary, where the volume is published, and unless another replica in the same domain is in sync and on a node in `answering`; one that
    /// never held anything whole needs only to have another one beside it.
    Remove {
        /// Which volume.
        volume: VolumeId,
        /// Where.
        node: NodeId,
        /// The nodes that answer now and whose replicas of the volume are whole and able to serve, as the asking node knows.
        answering: BTreeSet<NodeId>,
    },
    /// As `Name`, for a replica that has lost records from its journal: it goes on from its last checkpoint. Also for a member of a valid
    /// set without a primary. Level 3.
    AcceptLoss {
        /// Which volume.
        volume: VolumeId,
        /// Which of its replicas.
        replica: ReplicaId,
        /// The volume's epoch as the operator saw it.
        epoch: Epoch,
    },
    /// A replica holds more than the catalog of a forced generation knows. Level 3.
    Adopt {
        /// Which volume.
        volume: VolumeId,
        /// The replica.
        replica: ReplicaId,
        /// What it holds.
        found: Box<crate::Inventory>,
    },
}

/// What a node says of one of its replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sighting {
    /// So much is committed.
    Committed(Committed),
    /// The volume is stranded, and the replica holds this.
    Holds(Holding),
}
