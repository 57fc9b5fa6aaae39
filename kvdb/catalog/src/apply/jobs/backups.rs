//! A backup's snapshot (decision 73).
//!
//! ```text
//!   taken with the job ──▶ ready: held ── the backup is written ──▶ the base of its volumes ──▶ deleted when no volume needs it
//! ```
//! Invariant: a snapshot has the hold [`RepositoryRecord::HOLD_TAG`] of a repository only while a running job reads it, or a volume has it
//! as its base. An operator may delete it all the same, so a base is looked up before each use.

use crate::answer::{Answer, Refusal};
use crate::apply::snapshots::Taker;
use crate::apply::{Outcome, cut};
use crate::command::Cause;
use crate::level::Level;
use crate::record::{
    BackupPoint, BackupTask, Catalog, ClientFiles, Hold, JobId, JobOutcome, RepositoryJob,
    RepositoryRecord, RepositoryTask, SnapshotRecord, SnapshotState, VolumeBackups,
};
use isthmus_engine::{SnapshotId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::{BTreeMap, BTreeSet};

/// Bases leave a quarter of the cluster's holds to running jobs and to operators.
const HOLDS_WITH_BASES_MAX: usize = Catalog::HOLDS_MAX / 4 * 3;
/// The holder in a backup's holds. No user's name has a space.
const HOLDER: &str = "the backup jobs";

impl Catalog {
    /// The volume's newest backup in a repository and the snapshot that it was made from, if that snapshot still exists.
    #[must_use]
    pub fn backup_base(
        &self,
        repository: &str,
        id: VolumeId,
    ) -> Option<(&BackupPoint, SnapshotId)> {
        let backups = self.repositories.get(repository)?.volumes.get(&id)?;
        let base = backups.base.filter(|it| self.image(*it, id).is_ok())?;
        Some((backups.newest.as_ref()?, base))
    }

    /// Whether the snapshot is held only for the next backup, and so goes with its volume.
    #[must_use]
    pub fn is_only_base(&self, snapshot: &SnapshotRecord) -> bool {
        let is_read = (self.jobs.backups()).any(|it| it.snapshot_name == snapshot.name);
        snapshot.is_only_for_backups() && !is_read
    }

    /// The volume's newest backup, with the name of its repository.
    #[must_use]
    pub fn newest_backup(&self, id: VolumeId) -> Option<(&str, &BackupPoint)> {
        let each = self.repositories.iter();
        each.filter_map(|(name, it)| Some((name.as_str(), it.volumes.get(&id)?.newest.as_ref()?)))
            .max_by_key(|(_, it)| it.at_ms)
    }

    /// `run`: the schedule that begins it, and the name of that run. Returns the job, and the text for the audit trail.
    pub(in crate::apply) fn begin_backup(
        &mut self,
        name: &str,
        volumes: &BTreeSet<VolumeId>,
        run: Option<(&str, &str)>,
        bytes_per_second_max: Option<u64>,
        cause: &Cause,
    ) -> Result<(JobId, String), Refusal> {
        self.repository(name)?;
        self.check_room_for_job()?;
        let number = SnapshotId(self.jobs.last_id.saturating_add(1));
        let point = self.point_of_copies(volumes);
        let snapshot_name = match (point, run) {
            (Some(point), _) => self.snapshot_name(point.snapshot),
            (None, Some((_, run))) => run.to_owned(),
            (None, None) => self.free_snapshot_name(&format!("backup-{}", number.0), number),
        };
        if point.is_none() {
            self.begin_snapshot(&snapshot_name, volumes, Taker::Operator, cause.at_ms)?;
        }
        let task = BackupTask {
            volumes: Vec::from_iter(volumes.iter().copied()),
            snapshot_name,
            snapshot: None,
            schedule: run.map(|(schedule, _)| schedule.to_owned()),
            bytes_per_second_max,
            backup: None,
            files: None,
        };
        Ok(self.begin_backup_job(name, task, cause))
    }

    /// The snapshot needs a hold, because backups delete a snapshot that only they have held.
    pub(in crate::apply) fn back_up_snapshot(
        &mut self,
        name: &str,
        snapshot: &str,
        files: Option<&ClientFiles>,
        bytes_per_second_max: Option<u64>,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        self.repository(name)?;
        let found = self.snapshots.named(snapshot);
        let (id, record) = found.ok_or_else(|| Refusal::UnknownSnapshot(cut(snapshot)))?;
        let is_same = |job: &RepositoryJob| {
            job.repository == name
                && job
                    .backup()
                    .is_some_and(|it| it.snapshot == Some(id) && it.files.as_ref() == files)
        };
        let running =
            (self.jobs.running()).find(|(_, it)| it.repository_job().is_some_and(is_same));
        if let Some((job, _)) = running {
            return Ok(Outcome::Unchanged(Answer::Job(job)));
        }
        let tag = RepositoryRecord::HOLD_TAG;
        let is_tag_taken = record.holds.contains_key(tag) && !record.is_for_backups();
        if is_tag_taken || record.holds.keys().all(|it| it == tag) {
            return Err(Refusal::Conflict(format!(
                "snapshot {snapshot} needs a hold to be backed up, with a tag other than {tag}: run domain-ctl hold snapshot {snapshot}"
            )));
        }
        if self.hold_count() >= Catalog::HOLDS_MAX {
            return Err(Refusal::Conflict(format!(
                "the cluster has {} holds, and a backup needs one more: release some",
                Catalog::HOLDS_MAX
            )));
        }
        self.check_room_for_job()?;
        let task = BackupTask {
            volumes: Vec::from_iter(record.members.keys().copied()),
            snapshot_name: snapshot.to_owned(),
            snapshot: None,
            schedule: None,
            bytes_per_second_max,
            backup: None,
            files: files.cloned(),
        };
        let (job, what) = self.begin_backup_job(name, task, cause);
        Ok(Outcome::Audited(Answer::Job(job), what))
    }

    /// Begins a backup without volumes.
    pub(in crate::apply) fn back_up_files(
        &mut self,
        name: &str,
        files: &ClientFiles,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        self.repository(name)?;
        let task = BackupTask {
            volumes: Vec::new(),
            snapshot_name: String::new(),
            snapshot: None,
            schedule: None,
            bytes_per_second_max: None,
            backup: None,
            files: Some(files.clone()),
        };
        if let Some((job, ..)) = self
            .jobs
            .in_repository(name)
            .find(|it| it.2.backup() == Some(&task))
        {
            return Ok(Outcome::Unchanged(Answer::Job(job)));
        }
        self.check_room_for_job()?;
        let (job, what) = self.begin_backup_job(name, task, cause);
        Ok(Outcome::Audited(Answer::Job(job), what))
    }

    fn begin_backup_job(&mut self, name: &str, task: BackupTask, cause: &Cause) -> (JobId, String) {
        let content = match (&task.files, &task.volumes[..]) {
            (_, []) => "files".to_owned(),
            (Some(_), volumes) => format!("files and {}", self.volumes_in_words(volumes)),
            (None, volumes) => self.volumes_in_words(volumes),
        };
        let title = format!("back up {content} to repository {name}");
        self.begin_repository_job(name, RepositoryTask::Backup(task), title, cause)
    }

    /// Holds the job's snapshot once it is ready. Returns how the job ends, if another change has ended it.
    pub(super) fn follow_repository_job(
        &mut self,
        (id, job): (JobId, &RepositoryJob),
        is_forced: bool,
        at_ms: u64,
    ) -> Option<JobOutcome> {
        let failed = |why: String| Some(JobOutcome::Failed(why));
        if is_forced {
            return failed("a generation was forced".to_owned());
        }
        let task = job.backup().filter(|it| !it.volumes.is_empty())?;
        let name = &task.snapshot_name;
        let Some((snapshot, record)) = self.snapshots.named(name) else {
            return failed(format!("its snapshot {name} was deleted"));
        };
        if record.members.len() < task.volumes.len() {
            return failed("one of its volumes was erased".to_owned());
        }
        match &record.state {
            SnapshotState::Failed { why } => return failed(format!("its snapshot failed: {why}")),
            SnapshotState::Ready if task.snapshot.is_none() => {}
            SnapshotState::Ready | SnapshotState::Cutting { .. } => return None,
        }
        if self.hold_count() >= Catalog::HOLDS_MAX {
            let limit = Catalog::HOLDS_MAX;
            return failed(format!("the cluster has {limit} holds, which is the limit"));
        }
        let hold = Hold {
            who: HOLDER.to_owned(),
            why: match self.level >= Level::FOURTH {
                true => format!(
                    "the next backup to {} sends only what changed since this snapshot",
                    job.repository
                ),
                false => format!(
                    "job {id} reads it, and the next backup to {} sends only what changed since",
                    job.repository
                ),
            },
            owner: None,
            since_ms: at_ms,
        };
        let tag = RepositoryRecord::HOLD_TAG.to_owned();
        (self.snapshots).edit(snapshot, |it| _ = it.holds.insert(tag, hold));
        self.jobs.edit_in_repository(id, |job| {
            if let RepositoryTask::Backup(task) = &mut job.task {
                task.snapshot = Some(snapshot);
            }
        });
        None
    }

    /// Makes the backup the newest of its volumes, and its snapshot their base.
    pub(super) fn note_backup(
        &mut self,
        news: &mut String,
        name: &str,
        task: &BackupTask,
        id: &str,
    ) {
        let Some(snapshot) = task.snapshot.and_then(|it| self.snapshots.get(&it)) else {
            return;
        };
        let (created_ms, later_times) = (snapshot.created_ms, snapshot.later_times.clone());
        let base = (task.snapshot).filter(|_| self.hold_count() <= HOLDS_WITH_BASES_MAX);
        self.edit_health(name, |it| {
            task.volumes.iter().for_each(|id| _ = it.lost.remove(id))
        });
        let mut replaced = BTreeSet::new();
        for volume in &task.volumes {
            let at_ms = later_times.get(volume).copied().unwrap_or(created_ms);
            self.edit_backups(name, &[*volume], |backups| {
                backups.failed = None;
                // An older snapshot may be backed up after a newer one.
                if backups.base > task.snapshot {
                    return;
                }
                replaced.extend(std::mem::replace(&mut backups.base, base));
                if backups.newest.is_none() || !Mutation::AdvanceBaseAlone.is_on() {
                    backups.newest = Some(BackupPoint {
                        id: id.to_owned(),
                        at_ms,
                    });
                }
            });
        }
        if !Mutation::KeepReplacedBase.is_on() {
            self.release_backup_snapshots(news, replaced);
        }
    }

    pub(super) fn note_missing_backups(
        &mut self,
        news: &mut String,
        name: &str,
        missing: &BTreeMap<VolumeId, (String, Option<BackupPoint>)>,
    ) {
        let mut bases = BTreeSet::new();
        for (volume, (id, left)) in missing {
            self.edit_backups(name, &[*volume], |backups| {
                if backups.newest.as_ref().is_some_and(|it| it.id == *id) {
                    backups.newest.clone_from(left);
                    bases.extend(backups.base.take());
                }
            });
        }
        self.release_backup_snapshots(news, bases);
    }

    /// Cleans up after a backup job that has just left the running ones.
    pub(super) fn end_backup(&mut self, what: &mut String, id: JobId) {
        let Some(record) = self.jobs.get(id).cloned() else {
            return;
        };
        let job = record.repository_job();
        let (Some((job, task)), Some(end)) = (job.zip(job.and_then(|it| it.backup())), &record.end)
        else {
            return;
        };
        let state = end.outcome.as_run_state(id);
        match &task.schedule {
            Some(schedule) => self.end_scheduled_backup(schedule, &task.snapshot_name, state),
            // A client reports its own failures, and a backup by hand would not replace its backup.
            None if matches!(end.outcome, JobOutcome::Failed(_)) && task.files.is_none() => {
                // A partial backup has failed only for the volumes that it lacks.
                let written = task.backup.as_ref().filter(|_| self.level >= Level::FOURTH);
                self.edit_backups(&job.repository, &task.volumes, |it| {
                    if it.newest.as_ref().is_none_or(|it| Some(&it.id) != written) {
                        it.failed = Some(id);
                    }
                });
            }
            None => {}
        }
        match (task.snapshot, self.snapshots.named(&task.snapshot_name)) {
            (Some(snapshot), _) => self.release_backup_snapshots(what, [snapshot].into()),
            (None, Some((snapshot, _))) if !self.is_kept_as_point(snapshot) => {
                self.drop_snapshot(snapshot)
            }
            (None, _) => {}
        }
    }

    pub(in crate::apply) fn drop_bases(&mut self, volumes: &BTreeSet<VolumeId>) -> Outcome {
        let (volumes, mut bases) = (Vec::from_iter(volumes.iter().copied()), BTreeSet::new());
        for (name, record) in self.repositories.clone() {
            let mut known = volumes.clone();
            known.retain(|id| record.volumes.get(id).is_some_and(|it| it.base.is_some()));
            self.edit_backups(&name, &known, |it| bases.extend(it.base.take()));
        }
        if bases.is_empty() {
            return Outcome::done(false);
        }
        let mut what = format!(
            "deleted the snapshots kept for incremental backups of {}; their next backups read all data",
            self.volumes_in_words(&volumes)
        );
        self.release_backup_snapshots(&mut what, bases);
        Outcome::Audited(Answer::Done, cut(&what))
    }

    /// A base must not keep a deleted volume from being erased.
    pub(in crate::apply) fn forget_backups_of(&mut self, id: VolumeId) {
        let mut bases = BTreeSet::new();
        for name in Vec::from_iter(self.repositories.keys().cloned()) {
            self.edit_health(&name, |it| _ = it.lost.remove(&id));
            let record = self.repositories.get_mut(&name);
            bases.extend(record.and_then(|it| it.volumes.remove(&id)?.base));
        }
        self.release_backup_snapshots(&mut String::new(), bases);
    }

    /// A forced or restored catalog may hold snapshots for repositories and volumes that it no longer has.
    pub(super) fn release_orphaned_bases(&mut self, what: &mut String) {
        for (name, mut record) in self.repositories.clone() {
            let live = (record.volumes.into_iter()).filter(|(id, _)| self.live_volume(*id).is_ok());
            record.volumes = live.collect();
            let lost = record.health.lost.into_iter();
            record.health.lost = lost
                .filter(|it| record.volumes.contains_key(&it.0))
                .collect();
            self.repositories.insert(name, record);
        }
        let held = self.snapshots.iter().filter(|(_, it)| it.is_for_backups());
        self.release_backup_snapshots(what, held.map(|(id, _)| *id).collect());
    }

    /// Cuts these snapshots down to the volumes that backups still need. One that an operator or a restore uses only loses its hold.
    pub(in crate::apply) fn release_backup_snapshots(
        &mut self,
        what: &mut String,
        snapshots: BTreeSet<SnapshotId>,
    ) {
        for id in snapshots {
            let Some(record) = self.snapshots.get(&id).filter(|it| it.is_for_backups()) else {
                continue;
            };
            if self.jobs.backups().any(|it| it.snapshot == Some(id)) {
                continue;
            }
            let members = Vec::from_iter(record.members.keys().copied());
            let is_base_of = |volume: &VolumeId| {
                let mut each = self.repositories.values();
                each.any(|it| it.volumes.get(volume).is_some_and(|it| it.base == Some(id)))
                    && !Mutation::ReleaseNewestBase.is_on()
            };
            let mut needed = BTreeSet::from_iter(members.iter().copied().filter(is_base_of));
            let is_shared = record.holds.len() > 1 || self.restored_with(id).is_some() || self.is_kept_as_point(id)
                // A received point outlives its protection (I22).
                || (self.level >= Level::FOURTH && !record.provenances.is_empty());
            match (needed.is_empty(), is_shared) {
                (true, true) => {
                    (self.snapshots).edit(id, |it| _ = it.holds.remove(RepositoryRecord::HOLD_TAG));
                }
                (true, false) => self.drop_snapshot(id),
                (false, true) => {}
                (false, false) => {
                    needed.extend(members.iter().filter(|it| self.volumes.is_cloned(**it, id)));
                    (self.snapshots).edit(id, |it| it.members.retain(|it, _| needed.contains(it)));
                }
            }
            self.purge_unheld(what, members);
        }
    }

    /// Changes the records of those of these volumes that are live.
    pub(super) fn edit_backups(
        &mut self,
        name: &str,
        volumes: &[VolumeId],
        mut change: impl FnMut(&mut VolumeBackups),
    ) {
        for id in volumes {
            if self.live_volume(*id).is_ok()
                && let Some(record) = self.repositories.get_mut(name)
            {
                change(record.volumes.entry(*id).or_default());
            }
        }
    }
}

impl SnapshotRecord {
    /// Whether backups hold it, and nobody else does. It is then deleted once they no longer need it.
    #[must_use]
    pub fn is_only_for_backups(&self) -> bool {
        self.is_for_backups() && self.holds.len() == 1
    }

    /// Whether the backup jobs hold it.
    #[must_use]
    pub fn is_for_backups(&self) -> bool {
        let hold = self.holds.get(RepositoryRecord::HOLD_TAG);
        hold.is_some_and(|it| it.who == HOLDER)
    }
}
