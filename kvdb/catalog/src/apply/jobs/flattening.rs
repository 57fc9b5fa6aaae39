//! A flatten job (decision 64). While it runs, each replica copies what the clone inherits. Its last commit removes the clone's origin.

use crate::answer::{Answer, Refusal};
use crate::apply::Outcome;
use crate::command::Cause;
use crate::record::{Catalog, JobId, JobKind, JobOutcome, JobStage};
use isthmus_engine::VolumeId;

impl Catalog {
    /// Whether the volume has a running flatten job.
    #[must_use]
    pub fn is_flattening(&self, id: VolumeId) -> bool {
        self.jobs.flattening().any(|it| it == id)
    }

    /// Whether the volume may ever have had a flatten job. Only a complete history of jobs can rule that out.
    #[must_use]
    pub fn may_be_flattened(&self, id: VolumeId) -> bool {
        let is_complete = self.jobs.iter().count() as u64 == self.jobs.last_id;
        !is_complete || self.jobs.flatten_of(id).is_some()
    }

    pub(super) fn begin_flatten(
        &mut self,
        id: VolumeId,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        if self.is_flattening(id) {
            return Ok(Outcome::done(false));
        }
        if volume.origin.is_none() {
            return Err(Refusal::Invalid(format!(
                "volume {} is not a clone, so there is nothing to flatten",
                volume.name
            )));
        }
        if self.is_dispensable(id) {
            return Err(Refusal::UnknownVolume(id));
        }
        self.check_room_for_job()?;
        let title = format!("flatten volume {}", volume.name);
        let kind = JobKind::Flatten { volume: id };
        let what = self.begin_job(kind, title, JobStage::Flattening, cause);
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// How the job ends, if another change has ended it. A deleted clone is still flattened if a live volume reads from it.
    pub(super) fn flatten_outcome(&self, id: VolumeId, is_forced: bool) -> Option<JobOutcome> {
        let why = if is_forced {
            "a generation was forced"
        } else if !self.volumes.contains_key(&id) || self.is_dispensable(id) {
            "the volume was deleted meanwhile"
        } else {
            return None;
        };
        Some(JobOutcome::Failed(why.to_owned()))
    }

    pub(super) fn finish_flatten(
        &mut self,
        job: JobId,
        id: VolumeId,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        // Until a volume has been opened, a member that has no replica yet makes an empty one and counts as whole.
        let Some(origin) = volume.origin.filter(|_| volume.served) else {
            let why = format!("volume {} has not been opened yet", volume.name);
            return Err(Refusal::Invalid(why));
        };
        self.volumes.edit(id, |it| it.origin = None);
        let mut what = self.end_job(job, JobOutcome::Succeeded, at_ms);
        let overdue = self.release_origin(origin);
        self.purge_for(&mut what, overdue);
        Ok(Outcome::Audited(Answer::Done, what))
    }
}
