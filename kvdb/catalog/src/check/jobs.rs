//! What holds of jobs.

use crate::level::Level;
use crate::record::{Catalog, JobKind, Jobs};

impl Catalog {
    pub(super) fn check_job_rules(&self, broken: &mut Vec<String>) {
        if self.jobs.running.len() > Jobs::RUNNING_MAX || self.jobs.ended.len() > Jobs::ENDED_MAX {
            broken.push("there are too many jobs".to_owned());
        }
        for (id, job) in self.jobs.running() {
            let mut rule = |holds: bool, text: &str| {
                if !holds {
                    broken.push(format!("job {id}: {text}: {job:?}"));
                }
            };
            rule(id.0 <= self.jobs.last_id, "job ids are never reused");
            rule(job.end.is_none(), "a running job has no end");
            rule(job.stages().contains(&job.stage), "its stage fits its kind");
            match &job.kind {
                JobKind::Export(_) => rule(job.worker.is_some(), "an export has a worker"),
                JobKind::Evacuation(it) => rule(
                    self.nodes.contains_key(&it.node)
                        && self.jobs.moving_off(it.node).map(|it| it.0) == Some(id),
                    "an evacuation is the only one of a member",
                ),
                // Version 0.3 leaves such a job until the next commit, so level 3 must too. The leader then ends it.
                JobKind::Flatten { volume }
                    if self.level < Level::FOURTH
                        && !self.far.protections.is_empty()
                        && self.was_deleted(*volume) => {}
                JobKind::Flatten { volume } => rule(
                    (self.volumes.get(volume)).is_some_and(|it| it.origin.is_some())
                        && self.jobs.flatten_of(*volume).map(|it| it.0) == Some(id),
                    "a flatten job is the only one of a clone",
                ),
                JobKind::Drill(it) => rule(
                    (it.target.repository()).is_none_or(|it| self.repositories.contains_key(it)),
                    "its repository exists",
                ),
                JobKind::Repository(it) => {
                    let is_known = self.repositories.contains_key(&it.repository);
                    rule(is_known, "its repository exists");
                    let snapshot = it.backup().and_then(|it| Some((it, it.snapshot?)));
                    rule(
                        snapshot.is_none_or(|(task, id)| {
                            let members = self.snapshots.get(&id).map(|it| &it.members);
                            // A far point may have more volumes than its backup.
                            members
                                .is_some_and(|it| task.volumes.iter().all(|id| it.contains_key(id)))
                        }),
                        "a backup runs only while its snapshot is whole",
                    );
                }
                JobKind::Restore { .. } => {
                    let mut restores = self
                        .restored_by(job)
                        .filter_map(|(_, it)| it.restore)
                        .peekable();
                    rule(
                        restores.peek().is_some(),
                        "a restore's job runs only while the restore does",
                    );
                    rule(
                        job.cancelled_by.is_none() || restores.all(|it| it.to == it.before),
                        "a cancelled restore goes back to its first snapshot",
                    );
                }
            }
        }
    }
}
