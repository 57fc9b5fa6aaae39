//! What may be asked of the catalog, grouped as its records are.

mod access;
mod cluster;
mod domain;
mod drill;
mod far;
mod job;
mod joining;
mod node;
mod owned;
mod replica;
mod repository;
mod schedule;
mod snapshot;
mod upkeep;
mod volume;

pub use access::AccessCommand;
pub use cluster::ClusterCommand;
pub use domain::{DomainCommand, Newest, UpdateEnd};
pub use drill::DrillCommand;
pub use far::{FarCommand, PeerCommand, ProtectionCommand};
pub use job::{IntakeStep, JobCommand, MoveStep};
pub use joining::{JoinCommand, Joiner};
pub use node::{NodeCommand, Start};
pub use owned::OwnedCommand;
pub use replica::{ReplicaCommand, Sighting};
pub use repository::{RepositoryCommand, TaskFindings, TaskResult};
pub use schedule::{DueRun, ScheduleCommand};
pub use snapshot::SnapshotCommand;
pub use upkeep::UpkeepCommand;
pub use volume::VolumeCommand;

use crate::answer::RequestId;
use crate::record::WorkOwner;
use serde::{Deserialize, Serialize};

/// A command with its id and cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// For applying it once.
    pub id: RequestId,
    /// For the audit trail.
    pub cause: Cause,
    /// What to do.
    pub command: Command,
}

/// Who asks, why and when: kept in the audit trail for what an operator asks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cause {
    /// A node's name, or `operator`.
    pub who: String,
    /// In words; may be empty.
    pub why: String,
    /// Wall-clock time of the asking node in ms since 1970.
    pub at_ms: u64,
}

/// What may be done. Every command is checked against the state it finds: commands about a volume's configuration
/// compare and set on its epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// About the cluster as a whole.
    Cluster(ClusterCommand),
    /// About a domain.
    Domain(DomainCommand),
    /// About a node.
    Node(NodeCommand),
    /// About a volume.
    Volume(VolumeCommand),
    /// About a volume's replicas.
    Replica(ReplicaCommand),
    /// About a snapshot, a clone or a restore.
    Snapshot(SnapshotCommand),
    /// About a schedule.
    Schedule(ScheduleCommand),
    /// About who may reach the cluster.
    Access(AccessCommand),
    /// About a job.
    Job(JobCommand),
    /// About a repository of backups.
    Repository(Box<RepositoryCommand>),
    /// About a peer or a protection.
    Far(Box<FarCommand>),
    /// About rebuilds, rebalancing, maintenance or capacity.
    Upkeep(Box<UpkeepCommand>),
    /// Begins a job or places a hold, and records its owner.
    Owned(Box<WorkOwner>, OwnedCommand),
    /// About a join token.
    Joining(Box<JoinCommand>),
    /// About a drill.
    Drill(Box<DrillCommand>),
    /// Changes nothing; proves that the asker reaches the leader.
    Nothing,
}

impl From<UpkeepCommand> for Command {
    fn from(command: UpkeepCommand) -> Command {
        Command::Upkeep(Box::new(command))
    }
}

impl From<JoinCommand> for Command {
    fn from(command: JoinCommand) -> Command {
        Command::Joining(Box::new(command))
    }
}

impl From<DrillCommand> for Command {
    fn from(command: DrillCommand) -> Command {
        Command::Drill(Box::new(command))
    }
}

impl Command {
    /// The same command, which also records the owner of its job or hold. A command that takes no owner is unchanged.
    #[must_use]
    pub fn owned_by(self, owner: WorkOwner) -> Command {
        let command = match self {
            Command::Snapshot(SnapshotCommand::Hold { snapshot, tag }) => {
                OwnedCommand::Hold(snapshot, tag)
            }
            Command::Job(JobCommand::Receive { plan }) => OwnedCommand::Receive(plan),
            Command::Repository(command) => OwnedCommand::Repository(command),
            other => return other,
        };
        Command::Owned(Box::new(owner), command)
    }
}
