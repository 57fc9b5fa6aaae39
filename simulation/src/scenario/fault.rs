//! The faults that a scenario can plan.

use super::Micros;
use isthmus_simulated_disk::{Ailment, Course};
use serde::{Deserialize, Serialize};

/// A fault and its time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedFault {
    /// When it begins.
    pub at_us: Micros,
    /// What.
    #[serde(flatten)]
    pub fault: Fault,
}

/// A fault. Nodes are named by their index: 0 is a1, 1 is b1, 2 is the witness w1 (which holds no volumes), 3 and 4 are a2 and b2, where there
/// are any. `for_us` is its length.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "fault")]
#[allow(missing_docs, reason = "the fields say the same everywhere: see above")]
pub enum Fault {
    /// A node's process is killed; the machine's page cache stays.
    Kill { node: usize, for_us: Micros },
    /// A node loses power.
    PowerLoss { node: usize, for_us: Micros },
    /// A node's file system drops what was not synced, and is mounted again. The machine keeps its boot id.
    Remount { node: usize, for_us: Micros },
    /// A node is stopped in order, and its machine is rebooted.
    Reboot { node: usize, for_us: Micros },
    /// All data nodes lose power at once; those of site-a come back after the first time, those of site-b after the second one.
    PowerLossAtBoth { for_us: [Micros; 2] },
    /// A node's process is stopped for a while (SIGSTOP).
    Pause { node: usize, for_us: Micros },
    /// The link between the sites is cut in both directions.
    Cut { for_us: Micros },
    /// The link is cut in one direction: what `from` sends is lost.
    CutOneWay { from: usize, for_us: Micros },
    /// The link breaks and comes back at once.
    Flap,
    /// The link takes longer by so much.
    SlowLink { by_us: u64, for_us: Micros },
    /// A site is cut off from the other one and from kvdb.
    Isolate { node: usize, for_us: Micros },
    /// A node doesn't reach kvdb.
    KvdbUnreachable { node: usize, for_us: Micros },
    /// What the witness sends to a node is lost; with `both`, what the node sends to it, too.
    CutWitness {
        node: usize,
        both: bool,
        for_us: Micros,
    },
    /// So many of a thousand of kvdb's messages are lost.
    KvdbLoss { per_mille: u64, for_us: Micros },
    /// Nobody reaches kvdb.
    KvdbDown { for_us: Micros },
    /// Power is lost in the middle of a checkpoint: right after so many changes from now to files that checkpoints write (with
    /// `commit`, only those are counted that make a checkpoint current).
    PowerLossInCheckpoint {
        node: usize,
        changes: u64,
        commit: bool,
        for_us: Micros,
    },
    /// A node makes a checkpoint of every volume, as it does by itself after more writes than a run has.
    Checkpoint { node: usize },
    /// A node is killed when so many of its frames of resyncs have arrived, from now on.
    KillInResync {
        node: usize,
        frames: u64,
        for_us: Micros,
    },
    /// Bits of what a node's extents hold turn over.
    FlipBits { node: usize, count: u64 },
    /// The next writes to a node's extents are reported as done and lost, or land `blocks` blocks away where that is not 0.
    StrayWrites {
        node: usize,
        count: u64,
        blocks: u64,
    },
    /// A node's extents and journal find no more space.
    FullDisk { node: usize, for_us: Micros },
    /// A node's disk takes no more changes, until it is mended and the node started again.
    ReadOnlyDisk { node: usize, for_us: Micros },
    /// The same for kvdb's log on that disk too. The node's probe finds it, whether or not anybody writes.
    DeadDisk { node: usize, for_us: Micros },
    /// A disk takes so many times as long.
    SlowDisk {
        node: usize,
        times: u64,
        for_us: Micros,
    },
    /// A disk does all that it is asked for, and some of it up to so much later.
    SickDisk {
        node: usize,
        ailment: Ailment,
        course: Course,
        longest_ms: u64,
        for_us: Micros,
    },
    /// One frame in so many that `from`'s site sends to the other one comes up to so much later, and what follows it in its lane waits for it.
    LateFrames {
        from: usize,
        one_in: u64,
        longest_ms: u64,
        for_us: Micros,
    },
    /// What `from`'s site sends to the other one comes in bursts: so often, all that was sent since the one before.
    Bursts {
        from: usize,
        every_ms: u64,
        for_us: Micros,
    },
    /// A node finds the link to the other one too slow for a replica behind it, whatever it is like.
    SlowPeer { node: usize, for_us: Micros },
    /// A disk is replaced by an empty one, where no volume would be lost by it.
    ReplaceDisk { node: usize, for_us: Micros },
    /// A snapshot is taken of all that a node stores, whether it runs or not.
    Snapshot { node: usize },
    /// These nodes lose power, and each starts from its last snapshot: after this time, or up to twice as long.
    Restore { nodes: NodeSet, for_us: Micros },
    /// A data node is cut off for good and runs on; a clone starts from its last snapshot.
    Clone { node: usize, for_us: Micros },
    /// These nodes are cut off from those (where none are named, from all others), also for kvdb; `one_way`: only what they send is lost.
    Partition {
        apart: NodeSet,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<NodeSet>,
        one_way: bool,
        for_us: Micros,
    },
    /// The node that is primary of the volume with this index is killed, or loses power.
    LosePrimary {
        volume: usize,
        power: bool,
        for_us: Micros,
    },
}

impl Fault {
    /// The one node that it strikes, if it is about one (`Isolate` and `CutOneWay` are about its site).
    pub(crate) fn node_mut(&mut self) -> Option<&mut usize> {
        match self {
            Fault::Kill { node, .. }
            | Fault::PowerLoss { node, .. }
            | Fault::Remount { node, .. }
            | Fault::Reboot { node, .. }
            | Fault::Pause { node, .. }
            | Fault::KvdbUnreachable { node, .. }
            | Fault::CutWitness { node, .. }
            | Fault::PowerLossInCheckpoint { node, .. }
            | Fault::Checkpoint { node }
            | Fault::KillInResync { node, .. }
            | Fault::FlipBits { node, .. }
            | Fault::StrayWrites { node, .. }
            | Fault::FullDisk { node, .. }
            | Fault::ReadOnlyDisk { node, .. }
            | Fault::DeadDisk { node, .. }
            | Fault::SlowDisk { node, .. }
            | Fault::SickDisk { node, .. }
            | Fault::Snapshot { node }
            | Fault::Clone { node, .. }
            | Fault::SlowPeer { node, .. }
            | Fault::ReplaceDisk { node, .. } => Some(node),
            Fault::PowerLossAtBoth { .. }
            | Fault::Cut { .. }
            | Fault::CutOneWay { .. }
            | Fault::Flap
            | Fault::Restore { .. }
            | Fault::SlowLink { .. }
            | Fault::LateFrames { .. }
            | Fault::Bursts { .. }
            | Fault::Isolate { .. }
            | Fault::KvdbLoss { .. }
            | Fault::KvdbDown { .. }
            | Fault::Partition { .. }
            | Fault::LosePrimary { .. } => None,
        }
    }
}

/// Some of the nodes, written as a list of their indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<usize>", into = "Vec<usize>")]
pub struct NodeSet(u8);

/// Some of the first eight volumes, in the same way.
pub type VolumeSet = NodeSet;

impl NodeSet {
    /// These; an index that no node has counts for nothing.
    pub fn of(nodes: impl IntoIterator<Item = usize>) -> NodeSet {
        let nodes = nodes.into_iter().filter(|node| *node < 8);
        NodeSet(nodes.fold(0, |set, node| set | 1 << node))
    }

    /// Whether this node is one of them.
    #[must_use]
    pub fn contains(self, node: usize) -> bool {
        node < 8 && self.0 & 1 << node != 0
    }
}

impl From<Vec<usize>> for NodeSet {
    fn from(nodes: Vec<usize>) -> NodeSet {
        NodeSet::of(nodes)
    }
}

impl From<NodeSet> for Vec<usize> {
    fn from(set: NodeSet) -> Vec<usize> {
        (0..8).filter(|node| set.contains(*node)).collect()
    }
}
