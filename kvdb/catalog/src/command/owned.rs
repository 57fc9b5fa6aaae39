//! The commands whose job or hold can have an owner.

use super::repository::RepositoryCommand;
use crate::record::IntakePlan;
use isthmus_engine::SnapshotId;
use serde::{Deserialize, Serialize};

/// A command inside [`crate::Command::Owned`]. It has its own type so that decoding can't recurse.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OwnedCommand {
    /// [`crate::SnapshotCommand::Hold`], with its tag.
    Hold(SnapshotId, String),
    /// [`crate::JobCommand::Receive`].
    Receive(Box<IntakePlan>),
    /// [`crate::Command::Repository`].
    Repository(Box<RepositoryCommand>),
}
