//! A replica's wish as a command for kvdb.

use isthmus_catalog::{Command, ReplicaCommand};
use isthmus_engine::{Proposal, ProposalKind, ReplicaId, VolumeId};

/// The command by which the replica `me` of `volume` asks kvdb for what its engine proposes.
///
/// # Panics
/// When a growth, or a copy, names nobody.
#[must_use]
pub fn command_of(volume: VolumeId, me: ReplicaId, proposal: &Proposal) -> Command {
    let (epoch, primary) = (proposal.epoch, me);
    match proposal.kind {
        ProposalKind::Promote => Command::Replica(ReplicaCommand::Promote {
            volume,
            expected: epoch,
            candidate: me,
        }),
        ProposalKind::Opened => Command::Replica(ReplicaCommand::Opened {
            volume,
            epoch,
            primary,
        }),
        ProposalKind::Shrink => Command::Replica(ReplicaCommand::Shrink {
            volume,
            epoch,
            primary,
            leaving: proposal.replicas.clone(),
            committed: None,
        }),
        ProposalKind::CaughtUp => Command::Replica(ReplicaCommand::CaughtUp {
            volume,
            epoch,
            primary,
            replicas: proposal.replicas.clone(),
        }),
        ProposalKind::BeginCopy => Command::Replica(ReplicaCommand::BeginCopy {
            volume,
            epoch,
            primary,
            joining: joining(proposal),
        }),
        ProposalKind::Grow => Command::Replica(ReplicaCommand::Grow {
            volume,
            epoch,
            primary,
            joining: joining(proposal),
        }),
        ProposalKind::Renew => Command::Replica(ReplicaCommand::Renew {
            volume,
            epoch,
            primary,
        }),
        ProposalKind::Release => Command::Replica(ReplicaCommand::Release {
            volume,
            epoch,
            primary,
            committed: None,
        }),
    }
}

fn joining(proposal: &Proposal) -> ReplicaId {
    let joining = proposal.replicas.first();
    *joining.expect("a growth names who joins, a copy who is copied to")
}
