//! The running jobs, and a bounded history of ended ones.

use super::job::{EvacuationJob, JobKind, JobRecord, Purpose};
use super::repository::{BackupTask, RepositoryJob};
use crate::job_id::JobId;
use imbl::{OrdMap, Vector};
use isthmus_engine::{NodeId, VolumeId};
use std::sync::Arc;

/// All jobs. Empty below level 3. Records are shared between catalogs, because an evacuation's can be large.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Jobs {
    pub(crate) running: OrdMap<JobId, Arc<JobRecord>>,
    /// In the order in which they ended.
    pub(crate) ended: Vector<(JobId, Arc<JobRecord>)>,
    /// No later job gets this number or a lower one.
    pub(crate) last_id: u64,
}

impl Jobs {
    /// Jobs that may run at once: enough to restore several of the largest groups.
    pub const RUNNING_MAX: usize = 1024;
    /// Ended jobs that are kept.
    pub const ENDED_MAX: usize = 256;
    /// Moved replicas and received volumes that the ended jobs may list together. Beyond this, the oldest jobs are dropped.
    pub const MOVES_KEPT_MAX: usize = 20_000;

    /// The job with this number.
    #[must_use]
    pub fn get(&self, id: JobId) -> Option<&JobRecord> {
        let ended = || self.ended.iter().find(|it| it.0 == id).map(|it| &it.1);
        self.running.get(&id).or_else(ended).map(Arc::as_ref)
    }

    /// The running jobs, oldest first.
    pub fn running(&self) -> impl DoubleEndedIterator<Item = (JobId, &JobRecord)> {
        self.running.iter().map(|(id, job)| (*id, job.as_ref()))
    }

    /// The ended jobs in the order in which they ended, then the running ones.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (JobId, &JobRecord)> {
        let ended = self.ended.iter().map(|(id, job)| (*id, job.as_ref()));
        ended.chain(self.running())
    }

    /// The node's newest evacuation by an operator.
    #[must_use]
    pub fn evacuation_of(&self, node: NodeId) -> Option<(JobId, &JobRecord)> {
        (self.iter()).rfind(|(_, job)| {
            job.evacuation()
                .is_some_and(|it| it.node == node && it.purpose == Purpose::Evacuate)
        })
    }

    /// The running job that moves replicas off the node, for any purpose.
    #[must_use]
    pub fn moving_off(&self, node: NodeId) -> Option<(JobId, &EvacuationJob)> {
        self.running()
            .find_map(|(id, job)| Some((id, job.evacuation().filter(|it| it.node == node)?)))
    }

    /// The volume's newest restore.
    #[must_use]
    pub fn restore_of(&self, id: VolumeId) -> Option<(JobId, &JobRecord)> {
        (self.iter())
            .rfind(|(_, job)| matches!(&job.kind, JobKind::Restore { volumes, .. } if volumes.contains(&id)))
    }

    /// The volume's newest flatten job.
    #[must_use]
    pub fn flatten_of(&self, volume: VolumeId) -> Option<(JobId, &JobRecord)> {
        (self.iter()).rfind(|(_, job)| job.kind == JobKind::Flatten { volume })
    }

    /// The clones that have a running flatten job.
    pub fn flattening(&self) -> impl Iterator<Item = VolumeId> {
        self.running().filter_map(|(_, job)| match job.kind {
            JobKind::Flatten { volume } => Some(volume),
            _ => None,
        })
    }

    /// Whether a job had this number, and runs no more.
    #[must_use]
    pub fn has_ended(&self, id: JobId) -> bool {
        id.0 <= self.last_id && !self.running.contains_key(&id)
    }

    /// The running jobs in a repository, oldest first.
    pub fn in_repository<'a>(
        &'a self,
        name: &'a str,
    ) -> impl Iterator<Item = (JobId, &'a JobRecord, &'a RepositoryJob)> {
        let jobs = self
            .running()
            .filter_map(|(id, it)| Some((id, it, it.repository_job()?)));
        jobs.filter(move |(.., job)| job.repository == name)
    }

    /// The running backups.
    pub fn backups(&self) -> impl Iterator<Item = &BackupTask> {
        self.running()
            .filter_map(|(_, it)| it.repository_job()?.backup())
    }

    pub(crate) fn edit_in_repository(
        &mut self,
        id: JobId,
        change: impl FnOnce(&mut RepositoryJob),
    ) {
        self.edit(id, |job| {
            if let JobKind::Repository(job) = &mut job.kind {
                change(job);
            }
        });
    }

    pub(crate) fn edit(&mut self, id: JobId, change: impl FnOnce(&mut JobRecord)) {
        if let Some(job) = self.running.get_mut(&id) {
            change(Arc::make_mut(job));
        }
    }

    /// Moves a job whose `end` is set to the history.
    pub(crate) fn retire(&mut self, id: JobId) {
        self.ended
            .extend(self.running.remove(&id).map(|it| (id, it)));
        let moves = |job: &JobRecord| {
            job.evacuation().map_or(0, |it| it.moved.len())
                + job.intake().map_or(0, |it| it.volumes.len())
        };
        let mut kept: usize = self.ended.iter().map(|(_, job)| moves(job)).sum();
        while (self.ended.len() > Jobs::ENDED_MAX || kept > Jobs::MOVES_KEPT_MAX)
            && let Some((_, oldest)) = self.ended.pop_front()
        {
            kept -= moves(&oldest);
        }
    }

    /// The jobs that [`Jobs::iter`] has listed.
    pub(crate) fn of(jobs: Vec<(JobId, JobRecord)>, last_id: u64) -> Jobs {
        let jobs = jobs.into_iter().map(|(id, job)| (id, Arc::new(job)));
        let (ended, running): (Vec<_>, Vec<_>) = jobs.partition(|(_, job)| job.end.is_some());
        Jobs {
            running: running.into_iter().collect(),
            ended: ended.into_iter().collect(),
            last_id,
        }
    }
}
