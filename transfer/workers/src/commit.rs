//! The one way in which a worker changes the catalog.

use crate::node::Node;
use crate::seams::ProposeError;
use isthmus_advice::rejection::{Rejection, Unavailable};
use isthmus_catalog::{Answer, Cause, Command, Refusal, Request};
use isthmus_runtime::sleep;
use isthmus_transfer::VolumeError;
use std::time::Duration;

/// Longer than an election.
pub const KVDB_WITHIN: Duration = Duration::from_secs(5);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// How long a command is tried while kvdb has no majority.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Patience {
    /// For [`KVDB_WITHIN`]. The caller's next round repeats it, or the leader makes up for it.
    Brief,
    Within(Duration),
    /// Until the supervisor ends the task, because the job has ended or has another worker.
    WhileWorker,
}

/// Why a command is not known to be applied.
#[derive(Debug, thiserror::Error)]
pub enum CommitError {
    #[error("{0}")]
    Refused(Refusal),
    #[error(transparent)]
    Unanswered(ProposeError),
}

impl Node {
    /// Has a command applied, at most once.
    pub(crate) async fn commit(
        &self,
        cause: Cause,
        command: Command,
        patience: Patience,
    ) -> Result<(), CommitError> {
        let id = self.kvdb.next_request();
        let request = Request { id, cause, command };
        let within = match patience {
            Patience::Brief | Patience::WhileWorker => KVDB_WITHIN,
            Patience::Within(within) => within,
        };
        loop {
            match self.kvdb.propose(request.clone(), within).await {
                Ok(Answer::Refused(refusal)) => return Err(CommitError::Refused(refusal)),
                Ok(_) => return Ok(()),
                Err(ProposeError::Unavailable(_)) if patience == Patience::WhileWorker => {
                    sleep(RETRY_PAUSE).await
                }
                Err(error) => return Err(CommitError::Unanswered(error)),
            }
        }
    }
}

impl From<CommitError> for VolumeError {
    fn from(error: CommitError) -> VolumeError {
        match error {
            CommitError::Refused(refusal) => VolumeError::Failed(refusal.to_string()),
            CommitError::Unanswered(error) => VolumeError::Unavailable(error.to_string()),
        }
    }
}

impl From<CommitError> for Rejection {
    fn from(error: CommitError) -> Rejection {
        match error {
            CommitError::Refused(refusal) => refusal.into(),
            CommitError::Unanswered(error) => Unavailable(error.to_string()).into(),
        }
    }
}
