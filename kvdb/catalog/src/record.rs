//! What kvdb keeps, by what it is about: `cluster` (the [`Catalog`] itself), `domain`, `node`, `volume` (found through `volumes`),
//! `replica` (what is proven of a volume's replicas), `attachment` (a volume as a block device), `snapshot` (found through `snapshots`), `restore`, `schedule`, `drill`, `repository`, `peer`, `protection` and `standing` (far copies), `job` (found through `jobs`),
//! `access` (who may reach the cluster), `joining` (who may add nodes), and the `audit` trail.
//!
//! A fact about a node or a volume is a field of its record, and goes with it. Only the codec knows which version added it.

mod access;
mod attachment;
mod audit;
mod cluster;
mod domain;
mod drill;
mod identity;
mod intake;
mod job;
mod jobs;
mod joining;
mod node;
mod ownership;
mod peer;
mod protection;
mod protection_details;
mod replica;
mod repository;
mod repository_health;
mod restore;
mod schedule;
mod snapshot;
mod snapshots;
mod standing;
mod unheard;
mod upkeep;
mod volume;
mod volumes;
mod work_owner;

pub use crate::job_id::JobId;
pub use access::{
    Access, AccessRole, Credential, CredentialKind, Denial, Fingerprint, Rotation, RotationStep,
};
pub use attachment::{Attachment, AttachmentId, AttachmentState};
pub use audit::{AuditDigest, AuditRecord};
pub use cluster::{Catalog, Lineage};
pub use domain::{
    DomainRecord, DomainRole, DomainState, DomainUpdate, FailoverReport, FailoverVolume,
    UpdateAction, UpdateStatus,
};
pub use drill::{DrillFailure, DrillJob, DrillResults, DrillTarget, PeerProof, PeerProofs, Proof};
pub use identity::VolumeIdentity;
pub use intake::{
    Destination, Intake, IntakePlan, IntakeSource, IntakeVolume, NewVolume, PlannedVolume,
    Provenance,
};
pub use job::{
    EvacuationJob, ExportJob, JobEnd, JobKind, JobOutcome, JobRecord, JobStage, MovedReplica,
    Purpose, RebalancePlan, Switch,
};
pub use jobs::Jobs;
pub use joining::{JoinRights, Joining};
pub use node::{BootId, Finding, LockId, NodeEntry, NodeRecord, Renewal, Rollback, starts_counted};
pub use ownership::{Owner, Ownership};
pub use peer::{Contact, Far, Invitation, Pairing, PeerChange, PeerLimit, PeerRecord};
pub use protection::{
    Announcement, Membership, PointId, PointRecord, ProtectionPlan, ProtectionRecord,
    ProtectionState, RelocationRequest, TransferFigures, TransferRecord,
};
pub use protection_details::{
    Arrival, CopySettings, Flaw, PeerDetails, ProtectionDetails, ProtectionOptions,
};
pub use replica::{Committed, Holding, Holdings, Loss, LossCause, Mark};
pub use repository::{
    BackupPoint, BackupTask, ClientFiles, RepositoryCheck, RepositoryJob, RepositoryRecord,
    RepositorySettings, RepositoryTask, SealedSecret, VolumeBackups,
};
pub use repository_health::{CheckPlan, Incident, RepositoryHealth};
pub use restore::{HalfRestore, Restore, RestoreCourse, RestoreEnd};
pub use schedule::{
    Keep, Pace, Run, RunState, ScheduleAction, SchedulePlan, ScheduleRecord, Subjects,
};
pub use snapshot::{Cut, Hold, Origin, SnapshotMember, SnapshotRecord, SnapshotState};
pub use snapshots::Snapshots;
pub use standing::{Direction, Relation, Role, Standing};
pub use unheard::{Inventory, UnheardImages};
pub use upkeep::{FailoverPolicy, Upkeep};
pub use volume::{
    Deletion, Durability, Handover, IoLimits, OnPeerLoss, Publication, Relocation,
    UnprotectedInterval, VolumePolicy, VolumeRecord,
};
pub use volumes::Volumes;
pub use work_owner::WorkOwner;
