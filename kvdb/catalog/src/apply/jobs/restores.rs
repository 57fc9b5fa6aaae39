//! A restore's job. The volume's own record keeps clients out and drives the primary; the job follows it in the same commits.

use super::completed;
use crate::answer::Answer;
use crate::apply::{Outcome, cut};
use crate::command::Cause;
use crate::record::{Catalog, JobId, JobKind, JobOutcome, JobRecord, JobStage};
use isthmus_engine::VolumeId;
use isthmus_mutation::Mutation;

impl Catalog {
    /// Gives the volume's restore a job, if it has none. Returns the text for the audit trail.
    pub(super) fn begin_restore_job(&mut self, id: VolumeId, cause: &Cause) -> Option<String> {
        let volume = self.live_volume(id).ok()?;
        let restore = volume.restore?;
        if self.running_restore(id).is_some() || self.check_room_for_job().is_err() {
            return None;
        }
        let to = self.snapshot_name(restore.to);
        let title = format!("restore volume {} to snapshot {to}", volume.name);
        let stage = match self.snapshots.get(&restore.before)?.is_ready() {
            true => JobStage::Writing,
            false => JobStage::Snapshotting,
        };
        let kind = JobKind::Restore {
            volume: id,
            since_ms: restore.since_ms,
        };
        Some(self.begin_job(kind, title, stage, cause))
    }

    /// How the job ends, if its restore is over.
    pub(super) fn restore_outcome(
        &self,
        job: &JobRecord,
        id: VolumeId,
        since_ms: u64,
    ) -> Option<JobOutcome> {
        let failed = |why: &str| Some(JobOutcome::Failed(why.to_owned()));
        let Ok(volume) = self.live_volume(id) else {
            return failed("it was deleted meanwhile");
        };
        match (volume.restore, &volume.last_restore) {
            (Some(restore), _) if restore.since_ms == since_ms => None,
            (_, Some(last)) if last.restore.since_ms == since_ms => match &last.failure {
                None => Some(completed(job)),
                Some(why) => failed(why),
            },
            _ => failed("another restore has taken its place"),
        }
    }

    /// Turns the restore towards the snapshot that it took first (I17). Returns true if it has written nothing, and is over already.
    pub(super) fn revert_restore(&mut self, job: JobId, id: VolumeId, at_ms: u64) -> bool {
        let Some(mut restore) = self.volumes.get(&id).and_then(|it| it.restore) else {
            return true;
        };
        if (self.snapshots.get(&restore.before)).is_some_and(|it| it.is_cutting()) {
            self.fail_snapshot(restore.before, "the restore was cancelled");
            return true;
        }
        // With the new time, the primary's late word about the earlier target ends nothing.
        let since_ms = at_ms.max(restore.since_ms.saturating_add(1));
        restore.since_ms = since_ms;
        if !Mutation::CancelKeepsRestoring.is_on() {
            restore.to = restore.before;
        }
        self.volumes.edit(id, |it| it.restore = Some(restore));
        self.jobs.edit(job, |it| {
            it.kind = JobKind::Restore {
                volume: id,
                since_ms,
            }
        });
        false
    }

    /// The way back has failed. The restore stays, and keeps clients from the half-restored volume until an operator acts (I17).
    pub(in crate::apply) fn note_failed_revert(&mut self, id: VolumeId, why: &str) -> Outcome {
        let Some((id, job)) = self.running_restore(id).filter(|it| it.1.fault.is_none()) else {
            return Outcome::done(false);
        };
        let what = format!("job {id} ({}) can't go back: {}", job.title, cut(why));
        self.jobs.edit(id, |job| job.fault = Some(cut(why)));
        Outcome::Audited(Answer::Done, what)
    }

    pub(in crate::apply) fn running_restore(&self, id: VolumeId) -> Option<(JobId, &JobRecord)> {
        self.jobs
            .restore_of(id)
            .filter(|(_, job)| job.end.is_none())
    }
}
