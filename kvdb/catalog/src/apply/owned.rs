//! Records the owner of a new job or hold, in the commit that creates it.

use super::Outcome;
use crate::answer::Refusal;
use crate::command::{Cause, JobCommand, OwnedCommand};
use crate::record::{Catalog, JobId, WorkOwner};

/// Bytes of an owner's fields together.
const OWNER_BYTES_MAX: usize = 512;

impl Catalog {
    /// A job or hold that exists already keeps its owner.
    pub(super) fn on_owned(
        &mut self,
        owner: &WorkOwner,
        command: &OwnedCommand,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        let bytes = owner.kind.len() + owner.name.len() + owner.uid.len() + owner.task.len();
        if owner.kind.is_empty() || bytes > OWNER_BYTES_MAX {
            return Err(Refusal::Invalid(format!(
                "an owner needs a kind, and has at most {OWNER_BYTES_MAX} bytes"
            )));
        }
        let (owner, last_id) = (Some(owner.clone()), self.jobs.last_id);
        let outcome = match command {
            OwnedCommand::Hold(snapshot, tag) => return self.hold(*snapshot, tag, cause, owner),
            OwnedCommand::Receive(plan) => {
                self.on_job(&JobCommand::Receive { plan: plan.clone() }, cause)?
            }
            OwnedCommand::Repository(command) => self.on_repository(command, cause)?,
        };
        if self.jobs.last_id > last_id {
            self.jobs
                .edit(JobId(self.jobs.last_id), |it| it.owner = owner);
        }
        Ok(outcome)
    }
}
