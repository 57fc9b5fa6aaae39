//! Volumes are put back to a snapshot: each primary cuts `before`, writes back what differs, and says when that is over.
//!
//! ```text
//!   Restore ──▶ Forward ── done ──▶ Written ── the whole group is done ──▶ restored
//!                  │                   │
//!                  └─ cancelled, or a volume of the group has failed ──▶ Back ── done ──▶ as before
//!                                                                          └─── failed ──▶ half restored, see `half_restores`
//! ```
//! Below level 3 there are no groups, and a failure ends the restore.

use super::snapshots::Taker;
use super::{Outcome, cut};
use crate::answer::{Answer, Refusal};
use crate::level::Level;
use crate::record::{Catalog, JobStage, Restore, RestoreCourse, RestoreEnd, VolumeRecord};
use isthmus_engine::{SnapshotId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;

impl Catalog {
    pub(super) fn restore_volumes(
        &mut self,
        ids: &BTreeSet<VolumeId>,
        to: SnapshotId,
        before: &str,
        force: bool,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let mut running = None;
        for id in ids {
            running = running.or(self.live_volume(*id)?.restore.map(|it| (*id, it)));
            self.image(to, *id)?;
        }
        let group = Vec::from_iter(ids.iter().copied());
        let mut what = format!(
            "restores {} to snapshot {}",
            self.volumes_in_words(&group),
            self.snapshot_name(to)
        );
        if let Some((id, running)) = running {
            if !self.check_redirection(&group, id, to)? {
                return Ok(Outcome::done(false));
            }
            what.push_str(&format!(" instead of {}", self.snapshot_name(running.to)));
            self.aim_restore(&group, (to, running.before), at_ms);
            return Ok(Outcome::Audited(Answer::Done, what));
        }
        what.push_str(&format!("; what it holds now is kept as snapshot {before}"));
        self.check_restorable(ids, force, &mut what)?;
        let before = self.begin_snapshot(before, ids, Taker::Restore, at_ms)?;
        self.aim_restore(&group, (to, before), at_ms);
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// Whether a restore of these volumes may begin. Adds the users that it ends to the text for the audit trail.
    pub(super) fn check_restorable(
        &self,
        ids: &BTreeSet<VolumeId>,
        force: bool,
        what: &mut String,
    ) -> Result<(), Refusal> {
        for id in ids {
            let volume = self.volume(*id)?;
            if let Some((_, other)) = self.snapshots.cutting(*id) {
                return Err(Refusal::Invalid(format!(
                    "snapshot {} of volume {} is being taken: try again when it is ready",
                    other.name, volume.name
                )));
            }
            self.check_room_for_job()?;
            self.check_unheld_by_clients(*id, force, what)?;
        }
        Ok(())
    }

    /// Refuses a volume that is attached or published. With `force`, its users are added to the text for the audit trail instead.
    pub(super) fn check_unheld_by_clients(
        &self,
        id: VolumeId,
        force: bool,
        what: &mut String,
    ) -> Result<(), Refusal> {
        let volume = self.volume(id)?;
        if !force {
            self.check_unattached(volume, |_, _| true)?;
            self.check_unpublished(volume)?;
        }
        for node in volume.holders() {
            what.push_str(&format!("; taken from {}", self.node_name(node)));
        }
        Ok(())
    }

    /// Whether the running restore of `id` has to change to get to `to`. A group changes its target only as a whole.
    fn check_redirection(
        &self,
        group: &[VolumeId],
        id: VolumeId,
        to: SnapshotId,
    ) -> Result<bool, Refusal> {
        let volume = self.volume(id)?;
        let is_going_back = matches!(volume.restore_course, RestoreCourse::Back { .. });
        self.check_not_receiving(id)?;
        let is_alike = |it: &VolumeId| self.volumes[it].restore == volume.restore;
        let is_whole = is_going_back
            || self
                .restored_together(id)
                .iter()
                .all(|it| group.contains(it));
        if !is_whole || !group.iter().all(is_alike) {
            let job = self.running_restore(id).map(|(job, _)| job.to_string());
            return Err(Refusal::Invalid(format!(
                "volume {} is being restored, but not with the same volumes: wait until that has ended, or run domain-ctl cancel job {}",
                volume.name,
                job.unwrap_or_default()
            )));
        }
        Ok(is_going_back || volume.restore.is_some_and(|it| it.to != to))
    }

    /// Begins a restore, or gives one another target. With the new time, a primary's late word about the earlier target ends nothing.
    pub(super) fn aim_restore(
        &mut self,
        group: &[VolumeId],
        (to, before): (SnapshotId, SnapshotId),
        at_ms: u64,
    ) {
        let last_ms = |id: &VolumeId| {
            let volume = self.volumes.get(id)?;
            let last = volume.last_restore.as_ref().map(|it| it.restore);
            Some(volume.restore.or(last)?.since_ms)
        };
        let last_ms = group.iter().filter_map(last_ms).max().unwrap_or(0);
        let since_ms = at_ms.max(last_ms.saturating_add(1));
        for id in group {
            self.volumes.edit(*id, |volume| {
                // A device that came back would have cached what is no longer there.
                volume.attachments.clear();
                volume.published = None;
                volume.restore = Some(Restore {
                    to,
                    before,
                    since_ms,
                });
                volume.restore_course = RestoreCourse::Forward;
            });
        }
    }

    pub(super) fn end_restore(
        &mut self,
        id: VolumeId,
        meant: (SnapshotId, u64),
        failure: Option<&str>,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        let Some(restore) = (volume.restore_to_write()).filter(|it| (it.to, it.since_ms) == meant)
        else {
            return Ok(Outcome::done(false));
        };
        let (name, before) = (&volume.name, self.snapshot_name(restore.before));
        let to = self.snapshot_name(restore.to);
        let may_go_back = self.level >= Level::THIRD
            && restore.to != restore.before
            && !Mutation::ServeFailedRestore.is_on();
        let what = match (failure, self.has_begun_writing(restore)) {
            (None, false) => {
                return Err(Refusal::Invalid(format!(
                    "volume {name} is not restored before snapshot {before} is ready"
                )));
            }
            (Some(why), false) => return Ok(self.fail_snapshot(restore.before, why)),
            (None, true)
                if volume.restore_course == RestoreCourse::Forward
                    && self.restored_together(id).len() > 1 =>
            {
                self.volume_mut(id)?.restore_course = RestoreCourse::Written;
                return Ok(Outcome::done(true));
            }
            (None, true) => {
                let what = format!("restored volume {name} to snapshot {to}");
                self.complete_restore(id);
                what
            }
            (Some(why), true) if may_go_back => {
                let what = format!(
                    "the restore of volume {name} to snapshot {to} failed, and is being undone: {}",
                    cut(why)
                );
                self.turn_back(id, &format!("of volume {name}: {why}"));
                what
            }
            (Some(why), true) => {
                let what = format!(
                    "the restore of volume {name} to snapshot {to} failed, and may be half done (snapshot {before} has what it held): {}",
                    cut(why)
                );
                let failure = format!(
                    "it may be half done (snapshot {before} has what the volume held): {why}"
                );
                self.volumes.edit(id, |volume| {
                    volume.end_restore(Some(&failure));
                    (volume.half_restores).retain(|_, _| !Mutation::ServeFailedRestore.is_on());
                });
                what
            }
        };
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// The volume's set holds the restore's target.
    pub(super) fn complete_restore(&mut self, id: VolumeId) {
        let Some(volume) = self.volumes.get_mut(&id) else {
            return;
        };
        let Some(restore) = volume.restore else {
            return;
        };
        let (failure, frees_before) = match &volume.restore_course {
            RestoreCourse::Back { why, frees_before } => {
                (Some(format!("it was undone, because {why}")), *frees_before)
            }
            RestoreCourse::Forward | RestoreCourse::Written | RestoreCourse::Receiving => {
                (None, false)
            }
        };
        volume.settle_half_restores(restore, failure.is_some());
        volume.end_restore(failure.as_deref());
        if frees_before {
            self.leave_snapshot(id, restore.before);
        }
    }

    /// Takes the volume out of the snapshot, unless a clone or a hold needs its image.
    pub(super) fn leave_snapshot(&mut self, id: VolumeId, snapshot: SnapshotId) {
        if !self.volumes.is_cloned(id, snapshot) {
            self.snapshots.edit(snapshot, |record| {
                if record.holds.is_empty() {
                    record.members.remove(&id);
                }
            });
        }
    }

    /// Turns the restore of the volume's group towards the snapshot that it took first (I17).
    pub(super) fn turn_back(&mut self, id: VolumeId, why: &str) {
        let group = self.restored_together(id);
        let volume = self.volumes.get(&id);
        let is_turned =
            volume.is_some_and(|it| matches!(it.restore_course, RestoreCourse::Back { .. }));
        let Some(restore) = volume.and_then(|it| it.restore).filter(|_| !is_turned) else {
            return;
        };
        let to = match Mutation::CancelKeepsRestoring.is_on() {
            true => restore.to,
            false => restore.before,
        };
        let course = RestoreCourse::Back {
            why: cut(why),
            frees_before: restore.to != restore.before
                || volume.is_some_and(VolumeRecord::is_receiving),
        };
        for id in group {
            self.volumes.edit(id, |volume| {
                // It keeps its time, by which its caller finds out how it ended.
                volume.restore = Some(Restore { to, ..restore });
                volume.restore_course = course.clone();
            });
        }
        if let Some((job, _)) = self.running_restore(id) {
            self.jobs.edit(job, |job| {
                (job.stage, job.fence) = (JobStage::Reverting, job.fence.saturating_add(1));
            });
        }
    }

    pub(super) fn has_begun_writing(&self, restore: Restore) -> bool {
        (self.snapshots.get(&restore.before)).is_some_and(|it| it.is_ready())
    }

    /// A forced or restored catalog may have missed that a restore ended. To go on with it would overwrite all that was written since.
    pub(super) fn give_up_restores_and_cuts(&mut self, what: &mut String) {
        if self.level >= Level::THIRD {
            self.doubt_all_restores();
        }
        for (_, id) in Vec::from_iter(self.snapshots.cutting_members()) {
            self.fail_snapshot(id, "a generation was forced while it was being taken");
        }
        let restoring = self.volumes.iter().filter(|(_, it)| it.restore.is_some());
        let restoring: Vec<VolumeId> = restoring.map(|(id, _)| *id).collect();
        if !restoring.is_empty() {
            what.push_str("; these were being restored, and may be half done: ");
            what.push_str(&self.volume_names(&restoring).join(", "));
        }
        for id in restoring {
            let why = "a generation was forced; it may be half done";
            self.volumes
                .edit(id, |volume| volume.end_restore(Some(why)));
        }
    }

    pub(super) fn check_not_restoring(&self, volume: &VolumeRecord) -> Result<(), Refusal> {
        if let Some((id, _)) = self
            .volumes
            .named(&volume.name)
            .filter(|_| volume.is_receiving())
        {
            self.check_not_receiving(id)?;
        }
        if let Some(restore) = volume.restore {
            return Err(Refusal::Restoring {
                volume: volume.name.clone(),
                snapshot: self.snapshot_name(restore.to),
            });
        }
        match volume.is_half_restored() {
            true => Err(Refusal::Invalid(volume.half_restore_refusal())),
            false => Ok(()),
        }
    }

    /// `volume db`, or `volumes db, wal`.
    pub(super) fn volumes_in_words(&self, ids: &[VolumeId]) -> String {
        const NAMED_MAX: usize = 3;
        let names = self
            .volume_names(&ids[..ids.len().min(NAMED_MAX)])
            .join(", ");
        match ids.len() {
            1 => format!("volume {names}"),
            ..=NAMED_MAX => format!("volumes {names}"),
            count => format!("volumes {names} and {} more", count - NAMED_MAX),
        }
    }

    /// A volume whose restore uses this snapshot.
    #[must_use]
    pub fn restored_with(&self, id: SnapshotId) -> Option<&VolumeRecord> {
        let members = self.snapshots.get(&id)?.members.keys();
        (members.filter_map(|member| self.volumes.get(member)))
            .find(|volume| volume.restore.is_some_and(|it| it.uses(id)))
    }

    /// A snapshot's name, or its number where it has none.
    #[must_use]
    pub fn snapshot_name(&self, id: SnapshotId) -> String {
        let record = self.snapshots.get(&id).filter(|it| !it.is_deleted);
        record.map_or_else(|| id.to_string(), |it| it.name.clone())
    }
}

impl VolumeRecord {
    /// The restore that its primary has to work on.
    #[must_use]
    pub fn restore_to_write(&self) -> Option<Restore> {
        (self.restore)
            .filter(|_| self.restore_course != RestoreCourse::Written && !self.is_receiving())
    }

    /// Whether a job's worker writes content from outside to it.
    #[must_use]
    pub fn is_receiving(&self) -> bool {
        self.restore_course == RestoreCourse::Receiving
    }

    /// Keeps how the restore ended, for whoever waits for it.
    pub(super) fn end_restore(&mut self, failure: Option<&str>) {
        if let Some(restore) = self.restore.take() {
            let failure = failure.map(cut);
            self.restore_course = RestoreCourse::Forward;
            self.last_restore = Some(RestoreEnd { restore, failure });
        }
    }
}
