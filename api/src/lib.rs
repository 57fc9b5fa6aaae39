//! The admin API's types, as JSON: what `isthmusd` answers and what it is sent; and the one [`client`] that all our programs use.
//!
//! Times are milliseconds of wall-clock time since 1970 (`*_ms`), for people; sizes are bytes. Whatever can be old says in
//! [`Observed`] or in an `observed_at_ms` when it was seen, and whatever is wrong says why (`reason`) and what to do (`next`).
//!
//! Reading order: [`observed`], [`domains`], [`volumes`], [`snapshots`], [`nodes`], [`links`], [`status`], [`verdict`], [`explain`],
//! [`failovers`], [`events`], [`recovery`], [`evacuation`], [`schedules`], [`diagnostics`], [`upgrade`], [`caller`], [`credentials`], [`authority`], [`expiry`], [`error`]; how sizes and times are written: [`size`], [`timestamp`]; and [`description`], by which tests
//! compare what is said with what is described.

mod attachments;
pub mod authority;
pub mod caller;
mod changed_blocks;
pub mod client;
pub mod clients;
pub mod comparison;
pub mod credentials;
mod deletions;
pub mod description;
pub mod diagnostics;
pub mod domains;
pub mod error;
pub mod evacuation;
pub mod events;
pub mod expiry;
pub mod explain;
pub mod failovers;
mod images;
pub mod latencies;
pub mod links;
pub mod nodes;
pub mod observed;
mod problems;
mod progress;
pub mod recovery;
mod restores;
pub mod schedules;
pub mod size;
pub mod snapshots;
pub mod status;
pub mod text;
pub mod timestamp;
pub mod upgrade;
pub mod verdict;
pub mod volumes;

pub use attachments::{AttachVolume, Attachment, DetachVolume};
pub use caller::CALLER_HEADER;
pub use changed_blocks::{ChangedBlocks, ChangedRange};
pub use client::REQUEST_ID_HEADER;
pub use clients::{NbdClient, NbdClientList};
pub use comparison::{ByteRange, Comparison, MendVolume};
pub use credentials::{
    AccessRole, ApiEndpoint, ApiEndpointList, CreateCredential, Credential, CredentialKind,
    CredentialList, CredentialState, Identity, SignCertificate, SignedCertificate,
};
pub use deletions::{DeletedVolume, DeletedVolumeList, UndeleteVolume};
pub use diagnostics::Diagnostics;
pub use domains::{
    ClusterDomain, ClusterDomainUpdate, ClusterDomainUpdateList, ClusterDomainsStatus,
    DomainChange, DomainChanged, DomainRelocate, DomainRelocated, DomainRole, DomainState,
    SyncStatus, UpdateAction, UpdateStatus,
};
pub use error::ApiError;
pub use evacuation::{EvacuateNode, Evacuation, MoveState, ReplicaMove};
pub use events::{Event, EventList, LinkEvent, SeenEvent, SeenKind};
pub use explain::{Explanation, Remedy};
pub use failovers::{FailoverReport, FailoverReportList, FailoverVolume};
pub use images::ImagesRuntime;
pub use latencies::{LatencyKind, LatencyList, LatencyPoint, LatencySeries};
pub use links::{
    KeptOut, Link, LinkAction, LinkChange, LinkList, LinkRuntime, LinkState, RoundTrip,
};
pub use nodes::{
    DiskState, FaultKind, FenceNode, Grant, KvdbView, Node, NodeFenced, NodeList, NodeRemoved,
    NodeRole, NodeRuntime, OlderCopy, Overdue, Overwritten, ReplicaFault, ReplicaProgress,
    SlowReplica, VolumeRole, VolumeRuntime,
};
pub use observed::Observed;
pub use problems::{NodeProblem, NodeProblemKind};
pub use progress::Progress;
pub use recovery::{
    KvdbSnapshot, RecoverKvdb, RecoverVolume, Recovery, ReplicaEvidence, VolumeRecovery,
};
pub use restores::{RestoreBegun, RestoreEnded, RestoreVolume, Restoring};
pub use snapshots::{
    CloneVolume, CreateSnapshot, ImageState, ObservedSnapshot, Reclaiming, Snapshot,
    SnapshotCreated, SnapshotDeleted, SnapshotList, SnapshotReplica, SnapshotState, SnapshotVolume,
};
pub use status::{
    BadBlocks, DataLoss, DiskNotice, DiskNoticeKind, KvdbStatus, Resync, SiteLoss, Status,
    VolumeProblem,
};
pub use upgrade::{FinishUpgrade, Terms, Upgrade, UpgradeNode};
pub use verdict::{Finding, Verdict, VerdictLevel};
pub use volumes::{
    AddReplica, ChangePolicy, CreateVolume, Durability, ExpandVolume, LabelVolume, OnPeerLoss,
    Origin, PublishVolume, Published, Relocate, Relocating, Replica, ReplicaState, ServiceState,
    UnpublishVolume, Volume, VolumeCreated, VolumeDeleted, VolumeList,
};
