//! A restore's job. The volumes' own records keep clients out and drive the primaries; the job follows them in the same commits.

use super::completed;
use crate::command::Cause;
use crate::record::{
    Catalog, JobId, JobKind, JobOutcome, JobRecord, JobStage, RestoreCourse, VolumeRecord,
};
use isthmus_engine::VolumeId;

impl Catalog {
    /// Gives the volume's restore a job, if it has none. Returns the text for the audit trail.
    pub(in crate::apply) fn begin_restore_job(
        &mut self,
        id: VolumeId,
        cause: &Cause,
    ) -> Option<String> {
        self.mark_restoring(id);
        let restore = self.live_volume(id).ok()?.restore?;
        if self.running_restore(id).is_some() || self.check_room_for_job().is_err() {
            return None;
        }
        let before = self.snapshots.get(&restore.before)?;
        let is_alike = |it: &VolumeId| {
            self.live_volume(*it)
                .is_ok_and(|it| it.restore == Some(restore))
        };
        let volumes = Vec::from_iter(before.members.keys().copied().filter(is_alike));
        let to = self.snapshot_name(restore.to);
        let title = format!(
            "restore {} to snapshot {to}",
            self.volumes_in_words(&volumes)
        );
        let stage = match self.volumes[&id].restore_course {
            RestoreCourse::Back { .. } => JobStage::Reverting,
            _ if before.is_ready() => JobStage::Writing,
            _ => JobStage::Snapshotting,
        };
        let since_ms = restore.since_ms;
        Some(self.begin_job(
            JobKind::Restore {
                volumes,
                since_ms,
                intake: None,
            },
            title,
            stage,
            cause,
        ))
    }

    /// Marks the replicas that are being written, and ends a group that is done. Returns how the job ends, if its restore is over.
    pub(super) fn follow_restore(
        &mut self,
        job: &JobRecord,
        volumes: &[VolumeId],
        since_ms: u64,
    ) -> Option<JobOutcome> {
        volumes.iter().for_each(|id| self.mark_restoring(*id));
        let is_written = |volume: &VolumeRecord| volume.restore_course == RestoreCourse::Written;
        if !self.restored_by(job).all(|(_, volume)| is_written(volume)) {
            return None;
        }
        for id in volumes {
            // One that another job has taken over waits for its new group.
            let is_elsewhere = self
                .running_restore(*id)
                .is_some_and(|(_, it)| it.kind != job.kind);
            if self.volumes.get(id).is_some_and(is_written) && !is_elsewhere {
                self.complete_restore(*id);
            }
        }
        let failure = |id: &VolumeId| {
            let Ok(volume) = self.live_volume(*id) else {
                let subject = if volumes.len() == 1 {
                    "it"
                } else {
                    "one of its volumes"
                };
                return Some(format!("{subject} was deleted meanwhile"));
            };
            let last = volume.last_restore.as_ref();
            let Some(last) = last.filter(|it| it.restore.since_ms == since_ms) else {
                return Some("another restore has taken its place".to_owned());
            };
            let is_cancelled = job.cancelled_by.is_some() && !volume.is_half_restored();
            last.failure.clone().filter(|_| !is_cancelled)
        };
        // A volume that stays closed is the worst news.
        let is_closed = |id: &&VolumeId| {
            self.volumes
                .get(*id)
                .is_some_and(VolumeRecord::is_half_restored)
        };
        let failure = volumes
            .iter()
            .filter(is_closed)
            .chain(volumes)
            .find_map(failure);
        Some(failure.map_or_else(|| completed(job), JobOutcome::Failed))
    }

    /// Undoes the job's restore. Returns true if it has written nothing, and is over already.
    pub(super) fn cancel_restore(&mut self, job: &JobRecord) -> bool {
        let first = self.restored_by(job).next();
        let Some((id, restore)) = first.and_then(|(id, volume)| Some((id, volume.restore?))) else {
            return true;
        };
        if !self.has_begun_writing(restore) {
            self.fail_snapshot(restore.before, "the restore was cancelled");
            return true;
        }
        self.turn_back(id, "it was cancelled");
        false
    }

    /// The volumes that a restore's job has not finished with.
    pub fn restored_by<'a>(
        &'a self,
        job: &'a JobRecord,
    ) -> impl Iterator<Item = (VolumeId, &'a VolumeRecord)> {
        let (volumes, since_ms) = match &job.kind {
            JobKind::Restore {
                volumes, since_ms, ..
            } => (volumes.as_slice(), *since_ms),
            _ => (&[][..], 0),
        };
        let live = volumes
            .iter()
            .filter_map(|id| Some((*id, self.live_volume(*id).ok()?)));
        live.filter(move |(_, it)| it.restore.is_some_and(|it| it.since_ms == since_ms))
    }

    /// The volume, and the others of its restore's job.
    pub(in crate::apply) fn restored_together(&self, id: VolumeId) -> Vec<VolumeId> {
        match self.running_restore(id) {
            Some((_, job)) => self.restored_by(job).map(|(id, _)| id).collect(),
            None => vec![id],
        }
    }

    pub(in crate::apply) fn running_restore(&self, id: VolumeId) -> Option<(JobId, &JobRecord)> {
        (self.jobs.running()).find(|(_, job)| self.restored_by(job).any(|(it, _)| it == id))
    }
}
