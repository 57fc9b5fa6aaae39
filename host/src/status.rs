//! What a host knows of a volume, for people and programs.

use isthmus_engine::{
    BlockRange, Epoch, Grant, NodeId, Position, ReplicaId, Seq, SlowReplica, SnapshotId, Standing,
    Time, VolumeId, Wait,
};
use std::time::Duration;

/// How far copying is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CopyProgress {
    /// Bytes that may differ when it began.
    pub total_bytes: u64,
    /// Bytes that are still to be compared or copied.
    pub left_bytes: u64,
    /// How fast, in bytes per second since it began; 0 when not known.
    pub bytes_per_second: u64,
}

/// What kind of fault keeps a replica from taking part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FaultKind {
    /// Its disk is full. It comes back by itself.
    Full,
    /// Its disk completes no I/O. It comes back by itself once the disk does.
    Hung,
    /// Its disk fails, or is read-only. It comes back with the next start of the node.
    Failing,
    /// Records of it were lost. It comes back by itself, compared whole, once the in-sync set is without it.
    Lost,
    /// It is a clone, and its origin's image is not whole on this node. It comes back by itself once that is.
    Origin,
}

/// Why a replica can't take part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicaFault {
    /// What kind.
    pub kind: FaultKind,
    /// In words, with what to do.
    pub reason: String,
    /// Since when.
    pub since: Time,
}

/// Writes that a returning replica held and its new primary never had: the primary's content takes their place.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Overwritten {
    /// Known to have been acknowledged without the primary.
    pub acknowledged: u64,
    /// Perhaps acknowledged.
    pub in_doubt: u64,
    /// Their bytes, in whole blocks; none when some were acknowledged: how long these were is not known any more.
    pub bytes: Option<u64>,
    /// When the primary's log was taken over.
    pub at: Time,
}

impl Overwritten {
    /// How many, in all.
    #[must_use]
    pub fn writes(&self) -> u64 {
        self.acknowledged + self.in_doubt
    }
}

/// What comparing a replica with the other members has come to. Counts are since this process started.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Compared {
    /// Bytes of data that were compared.
    pub bytes: u64,
    /// When the last pass ended; none if none has since the start, or the last resync.
    pub passed_at: Option<Time>,
    /// Blocks that were found to differ.
    pub found_blocks: u64,
    /// Blocks that differed, and were replaced here.
    pub mended_blocks: u64,
    /// Bytes of the granules (64 KiB) in which something differs now.
    pub differing_bytes: u64,
    /// The first few runs of these.
    pub differing: Vec<BlockRange>,
    /// Whose replicas hold something else there.
    pub differs_from: Vec<NodeId>,
}

/// The result of a request to scrub one volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScrubStart {
    /// A pass has started at the first block.
    Started,
    /// A pass was running, and continues from its position. Unless it was requested too, a whole pass follows.
    AlreadyRunning,
    /// The pace is 0.
    Disabled,
    /// The replica is not open, or its disk has a fault.
    Unable,
}

/// The progress of a replica's scrub.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScrubStatus {
    /// The block that the running pass has reached; none if no pass is running.
    pub position: Option<u64>,
    /// When the last pass ended, with the images; none if none has since this process started.
    pub finished_at: Option<Time>,
}

/// How much data an image, or the volume as it is, refers to. A clone's origin is not counted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sizes {
    /// All of it.
    pub used_bytes: u64,
    /// What nothing else refers to: deleting it frees this.
    pub exclusive_bytes: u64,
}

/// One of a replica's images.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ImageStatus {
    /// Whose it is.
    pub snapshot: SnapshotId,
    /// False while a resync brings it.
    pub is_whole: bool,
    /// As last measured.
    pub sizes: Option<Sizes>,
    /// The last bad block that a read or the scrub has met in it, until that block is read successfully.
    pub bad_block: Option<u64>,
}

/// What a replica held before its resync began.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OlderCopy {
    /// It can go on from that, if the loss is accepted.
    Kept {
        /// The last record in it.
        last: Position,
        /// At most so much differs from the volume, as far as this replica has heard.
        lacks_bytes: u64,
    },
    /// The disk could not hold both.
    GivenUp,
}

/// How far a clone's replica is with copying its origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FlatteningStatus {
    /// Through the volume. Nothing is left once the whole copy is durable.
    pub progress: CopyProgress,
    /// A block of the origin that can't be read, and holds the copy up.
    pub bad_block: Option<u64>,
}

/// A replica's images.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ImagesStatus {
    /// The oldest first.
    pub held: Vec<ImageStatus>,
    /// Of the volume as it is, as last measured. None without images and origin.
    pub live: Option<Sizes>,
    /// The space of dropped images is on its way back: bytes of the extents that are to be merged.
    pub merging: Option<CopyProgress>,
    /// The space that deleting the snapshots of each schedule would free, but for those that are held or cloned. Empty until it is measured.
    pub schedule_bytes: std::collections::BTreeMap<String, u64>,
    /// Only on a primary: how far a restore has come through the volume.
    pub restoring: Option<CopyProgress>,
    /// While a flatten job runs, or the replica catches up on one.
    pub flattening: Option<FlatteningStatus>,
    /// It is a clone, and can't read its origin on this node.
    pub lacks_origin: bool,
    /// Only while it is not whole.
    pub older_copy: Option<OlderCopy>,
}

/// What a request waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// The primary lacks the right to answer.
    Frozen(Wait),
    /// The members on these nodes have not acknowledged.
    Members(Vec<NodeId>),
    /// The link to this node is saturated.
    Link(NodeId),
    /// The volume has used its journal credit, or an earlier write changes the same block.
    EarlierWrites,
    /// A checkpoint has to free space in the journal.
    JournalSpace,
    /// A disk has no space for the data.
    DiskSpace,
    /// A group snapshot holds writes back.
    Snapshot,
    /// This node's disk has not completed an operation.
    Disk,
    /// None of the above.
    Unknown,
}

impl Obstacle {
    /// Completes "requests wait for …", with nodes as `name` calls them. `here` is the node that says so.
    pub fn words(&self, here: NodeId, name: impl Fn(NodeId) -> String) -> String {
        match self {
            Obstacle::Members(nodes) | Obstacle::Frozen(Wait::Members(nodes)) => {
                let names: Vec<String> = nodes.iter().copied().map(&name).collect();
                format!("the replica on {}", names.join(", "))
            }
            Obstacle::Frozen(Wait::Majority | Wait::Opening) => "kvdb".into(),
            Obstacle::Frozen(Wait::Rebuild) => "the rebuild at the other site".into(),
            Obstacle::Frozen(_) => "a change of the in-sync set".into(),
            Obstacle::Link(node) => {
                format!("the saturated link from {} to {}", name(here), name(*node))
            }
            Obstacle::EarlierWrites => "earlier writes to be committed".into(),
            Obstacle::JournalSpace => format!("space in the journal of {}", name(here)),
            Obstacle::DiskSpace => "free disk space".into(),
            Obstacle::Snapshot => "a group snapshot".into(),
            Obstacle::Disk => format!("the disk of {}", name(here)),
            Obstacle::Unknown => format!("an unknown cause on {}", name(here)),
        }
    }
}

/// A client's request that has waited for some seconds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overdue {
    /// When it arrived.
    pub since: Time,
    /// What it waits for.
    pub waits_for: Obstacle,
    /// Whether nothing else was completed in these seconds either.
    pub is_stalled: bool,
}

/// One volume's replica on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeStatus {
    /// Which volume.
    pub volume: VolumeId,
    /// What the replica is now.
    pub standing: Standing,
    /// The newest epoch that it has taken, durably or nearly.
    pub epoch: Epoch,
    /// Whether it is durable.
    pub epoch_is_durable: bool,
    /// Until when nothing of a lower epoch can be served with this replica's promise: none when no promise is out.
    pub promised_to: Option<NodeId>,
    /// For how long its clients' requests can't be answered; none when they can.
    pub frozen_for: Option<Duration>,
    /// The oldest request, if it is overdue.
    pub overdue: Option<Overdue>,
    /// The grants that something waits for.
    pub grants: Vec<Grant>,
    /// The end of its log.
    pub end: Seq,
    /// The epoch under which its last record was ordered.
    pub end_epoch: Epoch,
    /// Its committed position.
    pub committed: Seq,
    /// Whether its extents hold everything committed, and its journal durably says so.
    pub whole: bool,
    /// Clients attached here.
    pub clients: usize,
    /// Whether a client has come since the volume is being moved here.
    pub welcomed: bool,
    /// Copying to this replica, if it is under way or was.
    pub copying: Option<CopyProgress>,
    /// Only on a primary: replicas that copy from here.
    pub joiners: Vec<(NodeId, CopyProgress)>,
    /// Only on a primary: replicas outside of the set that are too slow to be waited for.
    pub slow: Vec<SlowReplica>,
    /// Bytes of blocks that travelled for resync, to or from this replica, since this process started.
    pub moved_bytes: u64,
    /// Bytes that each absent replica would have to compare or copy.
    pub dirty: Vec<(ReplicaId, u64)>,
    /// Blocks found bad and not yet repaired or written since, as far as this process knows.
    pub bad_blocks: u64,
    /// The first few runs of these.
    pub bad_ranges: Vec<BlockRange>,
    /// Blocks found bad since this process started.
    pub checksum_errors: u64,
    /// Of these, repaired from a peer.
    pub repaired_blocks: u64,
    /// What comparing it with the other members has come to.
    pub compared: Compared,
    /// The progress of its scrub.
    pub scrub: ScrubStatus,
    /// Why the disk does not let this replica take part, if it doesn't.
    pub fault: Option<ReplicaFault>,
    /// Since when writes that need space are refused here, if they are.
    pub short_of_space_since: Option<Time>,
    /// What it had alone when it last came back with such writes since this process started.
    pub overwritten: Option<Overwritten>,
    /// Bytes of data, with that of its images. Counted in whole slots if it has none.
    pub used_bytes: u64,
    /// Its images.
    pub images: ImagesStatus,
}
