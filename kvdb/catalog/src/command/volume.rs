//! Commands about a volume: what it is, and where it is used.

use crate::record::{AttachmentId, Durability, OnPeerLoss, Owner, VolumePolicy};
use isthmus_engine::{DomainId, Epoch, NodeId, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

/// What may be done with a volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VolumeCommand {
    /// Makes a thin volume, with its replicas where [`crate::Catalog::place`] puts them. All are empty, and so in sync.
    Create {
        /// Its name: 1 to 63 of `a-z 0-9 . _ -`, beginning with a letter or digit.
        name: String,
        /// Its size in bytes: more than 0, a multiple of 4096, at most `Catalog::VOLUME_BYTES_MAX`.
        bytes: u64,
        /// 512 or 4096.
        block_bytes: u32,
        /// What its operator chose.
        policy: VolumePolicy,
        /// 1 to `Catalog::REPLICAS_PER_DOMAIN_MAX`, each on a node of its own.
        replicas_per_domain: u8,
    },
    /// As `Create`, with a disk selector and the state of the disks. Needs level 3.
    CreatePlaced {
        /// Its name.
        name: String,
        /// Its size in bytes.
        bytes: u64,
        /// 512 or 4096.
        block_bytes: u32,
        /// What its operator chose.
        policy: VolumePolicy,
        /// How its nodes are chosen.
        placement: Box<crate::placement::Placement>,
    },
    /// Makes a volume larger, on all replicas, also on those that are away: each takes the new size when it hears of it.
    Expand {
        /// Which volume.
        volume: VolumeId,
        /// Its size in bytes from now on: as in `Create`, and not less than now.
        bytes: u64,
    },
    /// Changes what an operator chose for a volume, where something is given. `Flush` can't be taken back: what was acknowledged under it
    /// may be in a kernel's memory still.
    ChangePolicy {
        /// Which volume.
        volume: VolumeId,
        /// What happens when a replica is lost.
        on_peer_loss: Option<OnPeerLoss>,
        /// What an acknowledgement means.
        durability: Option<Durability>,
        /// The domain that should go on when only the link between the sites is cut: given, and perhaps none.
        preferred_domain: Option<Option<DomainId>>,
    },
    /// An orchestrator will use the volume on this node: clients come there only. Refused while it is published to another node, unless
    /// that one's domain is inactive (which is proven), or another node is primary already. The node is in an
    /// active data domain; where it holds no replica, it forwards its clients.
    Publish {
        /// Which volume.
        volume: VolumeId,
        /// Where.
        node: NodeId,
        /// Whether it only reads there.
        read_only: bool,
    },
    /// The orchestrator uses the volume there no more. Refused while that node may still serve a client: it is primary and not said to be
    /// idle, or its domain is being deactivated. For a node without a replica: while there is a primary that is not said to be idle. Not published
    /// there: fine.
    Unpublish {
        /// Which volume.
        volume: VolumeId,
        /// Where.
        node: NodeId,
        /// The node says that it has no client of the volume (it may be primary to bring another replica back); of a node without a
        /// replica, the volume's primary says so.
        idle: bool,
    },
    /// The node's machine will use the volume as a block device. This ends the node's earlier attachment, if any. Refused while the volume is
    /// published, or has another attachment, unless both are shared. Needs level 2.
    Attach {
        /// Which volume.
        volume: VolumeId,
        /// Whose machine.
        node: NodeId,
        /// Whether it admits other shared attachments.
        shared: bool,
        /// Whether it only reads.
        read_only: bool,
        /// These attachments end in the same step.
        replaces: BTreeSet<AttachmentId>,
    },
    /// An orchestrator's shared attachment. Unlike `Attach`, it keeps the one that the node has, so a late repeat cuts off no device. It ends
    /// the shared attachments in domains that are not active. Needs level 3.
    Share {
        /// Which volume.
        volume: VolumeId,
        /// Whose machine.
        node: NodeId,
        /// Whether it only reads.
        read_only: bool,
    },
    /// As `Publish` or `Share`, in the name of an orchestrator. Needs level 4.
    PublishFor {
        /// Which volume.
        volume: VolumeId,
        /// Where.
        node: NodeId,
        /// Whether it is a shared attachment.
        shared: bool,
        /// Whether it only reads there.
        read_only: bool,
        /// The orchestrator.
        owner: Owner,
    },
    /// As `Attach`, but it evicts every other holder, and keeps it out. Needs level 4.
    TakeOver {
        /// Which volume.
        volume: VolumeId,
        /// Whose machine.
        node: NodeId,
        /// Whether it admits other shared attachments.
        shared: bool,
        /// Whether it only reads.
        read_only: bool,
        /// The node's attachment, if that is to go on instead of a new one.
        keeps: Option<AttachmentId>,
    },
    /// As `Attach`, but beside one exclusive attachment, and also for a machine that was evicted. Needs level 4.
    HandOver {
        /// Which volume.
        volume: VolumeId,
        /// Whose machine.
        node: NodeId,
        /// Whether it is shared, as the present attachments must be then.
        shared: bool,
        /// Whether it only reads.
        read_only: bool,
    },
    /// The first holder of a hand-over will resend no acknowledged write. Needs level 4.
    ConfirmHandOver {
        /// Which volume.
        volume: VolumeId,
        /// The second holder's attachment.
        attachment: AttachmentId,
    },
    /// Ends an attachment: no primary serves it once it has heard of this. Ended already: fine. Needs level 2.
    Detach {
        /// Which volume.
        volume: VolumeId,
        /// Which attachment.
        attachment: AttachmentId,
    },
    /// Moves the primary of a volume to a node whose replica is in sync, in an active domain. Refused for a volume that is published to
    /// another node with a replica.
    Relocate {
        /// Which volume.
        volume: VolumeId,
        /// Where to.
        to: NodeId,
    },
    /// Moves a primary back to the site of its clients. Does nothing if the epoch has changed, or an operator has chosen the primary's
    /// site. Needs level 3.
    Return {
        /// Which volume.
        volume: VolumeId,
        /// The epoch for which this was decided.
        epoch: Epoch,
        /// Where to.
        to: NodeId,
    },
    /// A move is over: a client has come, or nobody came in time.
    EndRelocation {
        /// Which volume.
        volume: VolumeId,
        /// Where it was moved to.
        to: NodeId,
    },
    /// An operator's word: where the replicas of a volume are known to differ now, the one on this node is right. It is in sync. Needs level 2.
    Mend {
        /// Which volume.
        volume: VolumeId,
        /// Whose replica is right.
        from: NodeId,
    },
    /// Deletes a volume that has no primary, or an idle one.
    Delete {
        /// Which.
        volume: VolumeId,
        /// The epoch of a primary that says that it has no client: it only brings another replica back.
        idle: Option<Epoch>,
    },
    /// Deletes it in the same way, but keeps its data for a while. Needs level 2, as do the following.
    Discard {
        /// Which.
        volume: VolumeId,
        /// As for `Delete`.
        idle: Option<Epoch>,
        /// For how long.
        keep_ms: u64,
    },
    /// Brings a discarded volume back.
    Undelete {
        /// Which.
        volume: VolumeId,
        /// Its name from now on, which must be free.
        name: String,
    },
    /// Erases discarded volumes. Others are left alone.
    Purge {
        /// Which.
        volumes: BTreeSet<VolumeId>,
    },
    /// Changes the given fields of a volume's [`crate::IoLimits`]. Needs level 3.
    Limit {
        /// Which volume.
        volume: VolumeId,
        /// Requests a second.
        iops: Option<u64>,
        /// Bytes a second.
        bytes_per_second: Option<u64>,
        /// For how long unused allowance is saved.
        burst_seconds: Option<u64>,
    },
    /// Sets and removes labels.
    Label {
        /// Of which volume.
        volume: VolumeId,
        /// By key: the new value, or none to remove it.
        changes: BTreeMap<String, Option<String>>,
    },
}
