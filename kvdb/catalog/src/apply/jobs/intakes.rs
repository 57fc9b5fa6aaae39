//! Restores whose content comes from outside (decision 72). They are restores to their own snapshot `before`, which a worker overwrites.
//!
//! ```text
//!   Receive ──▶ `before` is cut ──▶ the worker writes ── Finish ──▶ the result is cut, if asked for ──▶ all volumes open
//!                     └───────────────────┴── cancelled or failed ──────────┴──▶ new volumes are erased, the others go back
//! ```

use crate::answer::{Answer, Refusal};
use crate::apply::snapshots::Taker;
use crate::apply::{Outcome, check_name, cut};
use crate::command::{Cause, IntakeStep};
use crate::level::Level;
use crate::record::{
    Catalog, Destination, Intake, IntakePlan, IntakeSource, IntakeVolume, JobId, JobKind,
    JobOutcome, JobRecord, JobStage, Lineage, PlannedVolume, Provenance, RestoreCourse,
    SnapshotState, VolumeRecord,
};
use isthmus_engine::{BLOCK_BYTES, SnapshotId, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

impl Catalog {
    /// The running job that writes content from outside to this volume.
    #[must_use]
    pub fn intake_of(&self, id: VolumeId) -> Option<(JobId, &Intake)> {
        let since_ms = self
            .volumes
            .get(&id)
            .filter(|it| it.is_receiving())?
            .restore?
            .since_ms;
        self.jobs.running().find_map(|(job, record)| {
            let is_current =
                matches!(record.kind, JobKind::Restore { since_ms: its, .. } if its == since_ms);
            let intake = record
                .intake()
                .filter(|it| is_current && it.volumes.contains_key(&id))?;
            Some((job, intake))
        })
    }

    /// Whether the worker with this fencing number may write to the volume now.
    ///
    /// # Errors
    /// Why it may not.
    pub fn check_intake_writer(
        &self,
        (job, fence): (JobId, u64),
        id: VolumeId,
    ) -> Result<(), Refusal> {
        if Mutation::AdmitStaleWorker.is_on()
            && self.jobs.get(job).is_some_and(|it| it.fence > fence)
        {
            return Ok(());
        }
        let record = self.fenced_job(job, fence)?;
        let part = record.intake().and_then(|it| it.volumes.get(&id));
        let why = if record.stage != JobStage::Writing || part.is_none_or(|it| it.is_done) {
            "it has nothing to write there now"
        } else if !record.worker.is_some_and(|it| self.in_active_domain(it)) {
            "its worker is not in an active domain"
        } else {
            return Ok(());
        };
        Err(Refusal::Invalid(format!(
            "job {job} may not write to volume {id}: {why}"
        )))
    }

    /// The name of the volume's image in every cluster. A copy keeps the name of its original.
    #[must_use]
    pub fn provenance(&self, snapshot: SnapshotId, volume: VolumeId) -> Provenance {
        let copied = (self.snapshots.get(&snapshot)).and_then(|it| it.provenances.get(&volume));
        copied.cloned().unwrap_or_else(|| Provenance {
            cluster_id: self.cluster_id,
            lineage: self.lineage.0.clone(),
            snapshot_id: snapshot.0,
            volume_id: volume.0,
        })
    }

    pub(in crate::apply) fn begin_intake(
        &mut self,
        plan: &IntakePlan,
        cause: &Cause,
    ) -> Result<Outcome, Refusal> {
        // A refusal of a later volume must not leave the earlier ones behind.
        let mut changed = self.clone();
        let outcome = changed.add_intake(plan, cause)?;
        *self = changed;
        Ok(outcome)
    }

    fn add_intake(&mut self, plan: &IntakePlan, cause: &Cause) -> Result<Outcome, Refusal> {
        if !(1..=Catalog::GROUP_VOLUMES_MAX).contains(&plan.volumes.len()) {
            return Err(Refusal::Invalid(format!(
                "a restore covers 1 to {} volumes, not {}",
                Catalog::GROUP_VOLUMES_MAX,
                plan.volumes.len()
            )));
        }
        if let Some(name) = &plan.snapshot {
            check_name("snapshot", name)?;
        }
        let (mut volumes, mut what) = (BTreeMap::new(), String::new());
        for planned in &plan.volumes {
            let (id, part) = self.prepare_volume(planned, &mut what, cause.at_ms)?;
            if volumes.insert(id, part).is_some() {
                return Err(Refusal::Invalid(format!(
                    "volume {} is named twice",
                    self.volume(id)?.name
                )));
            }
        }
        let (ids, group) = (
            BTreeSet::from_iter(volumes.keys().copied()),
            Vec::from_iter(volumes.keys().copied()),
        );
        let named = self.volumes_in_words(&group);
        let (title, worker) = match &plan.source {
            IntakeSource::Stream { node } if !self.nodes.contains_key(node) => {
                return Err(Refusal::UnknownNode(*node));
            }
            IntakeSource::Stream { node } => (format!("import {named}"), Some(*node)),
            IntakeSource::Peer { protection, point } => (
                format!("receive point {} of protection {protection}", point.number),
                None,
            ),
            IntakeSource::Backup {
                repository, backup, ..
            } => {
                check_name("repository", repository)?;
                if backup.len() > Catalog::TEXT_BYTES_MAX {
                    return Err(Refusal::Invalid("the backup's id is too long".to_owned()));
                }
                (
                    format!("restore {named} from backup {backup:.8} in repository {repository}"),
                    None,
                )
            }
        };
        let name = self.unused_snapshot_name(&format!(
            "{:.40}-before-restore-{}",
            self.volume(group[0])?.name,
            self.snapshot_id_min()
        ));
        if plan.keeps_before && volumes.values().any(|it| !it.is_new) {
            what.push_str(&format!("; the earlier content is kept as snapshot {name}"));
        }
        self.check_restorable(&ids, plan.force, &mut what)?;
        let before = self.begin_snapshot(&name, &ids, Taker::Restore, cause.at_ms)?;
        if plan.snapshot.is_some() {
            // So that the limits do not refuse it after all data was written.
            self.clone().begin_snapshot(
                &self.unused_snapshot_name(&name),
                &ids,
                Taker::Restore,
                cause.at_ms,
            )?;
        }
        self.aim_restore(&group, (before, before), cause.at_ms);
        for id in &group {
            (self.volumes).edit(*id, |it| it.restore_course = RestoreCourse::Receiving);
        }
        let first = group[0];
        let kind = JobKind::Restore {
            since_ms: self.volume(first)?.restore.map_or(0, |it| it.since_ms),
            volumes: group,
            intake: Some(Box::new(Intake {
                source: plan.source.clone(),
                volumes,
                keeps_before: plan.keeps_before,
                snapshot: plan.snapshot.clone(),
                is_finished: false,
                note: String::new(),
                failure: None,
            })),
        };
        let begun = self.begin_job(kind, title, JobStage::Snapshotting, cause);
        (self.jobs).edit(JobId(self.jobs.last_id), |it| it.worker = worker);
        Ok(Outcome::Audited(Answer::Volume(first), begun + &what))
    }

    /// Creates or grows the volume.
    fn prepare_volume(
        &mut self,
        planned: &PlannedVolume,
        what: &mut String,
        at_ms: u64,
    ) -> Result<(VolumeId, IntakeVolume), Refusal> {
        check_name("volume", &planned.name_in_source)?;
        crate::apply::volumes::check_bytes(planned.bytes)?;
        if (planned.provenance.as_ref()).is_some_and(|it| it.lineage.len() > Lineage::MAX) {
            return Err(Refusal::Invalid(
                "the source's lineage is too long".to_owned(),
            ));
        }
        let (id, outcome) = match &planned.destination {
            Destination::New(new) => {
                let id = VolumeId(self.next_volume);
                let created = self.create_volume(
                    &new.name,
                    planned.bytes,
                    new.block_bytes,
                    &new.policy,
                    &crate::Placement::new(new.replicas_per_domain, new.disk_selector.clone()),
                    at_ms,
                )?;
                let labels =
                    (new.labels.iter()).map(|(key, value)| (key.clone(), Some(value.clone())));
                self.label_volume(id, &labels.collect())?;
                (id, created)
            }
            &Destination::Existing(id) => {
                let volume = self.live_volume(id)?;
                if volume.restore.is_some() {
                    self.check_not_restoring(volume)?;
                }
                (id, self.expand_volume(id, planned.bytes.max(volume.bytes))?)
            }
        };
        if let Outcome::Audited(_, text) = outcome {
            what.push_str(&format!("; {text}"));
        }
        let part = IntakeVolume {
            name_in_source: planned.name_in_source.clone(),
            bytes: planned.bytes,
            provenance: planned.provenance.clone(),
            is_new: matches!(planned.destination, Destination::New(_)),
            offset: 0,
            is_done: false,
        };
        Ok((id, part))
    }

    pub(in crate::apply) fn unused_snapshot_name(&self, wanted: &str) -> String {
        let numbered = (2..).map(|number| format!("{wanted:.52}-{number}"));
        let mut names = std::iter::once(format!("{wanted:.63}"))
            .chain(numbered.take(Catalog::SNAPSHOTS_MAX + 1));
        (names.find(|it| self.snapshots.named(it).is_none())).unwrap_or_default()
    }

    pub(super) fn advance_intake(
        &mut self,
        (id, fence): (JobId, u64),
        step: &IntakeStep,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let job = self.fenced_job(id, fence)?;
        let invalid = |why: &str| Refusal::Invalid(format!("job {id} {why}"));
        let old = job.intake().filter(|_| job.stage == JobStage::Writing);
        let old = old.ok_or_else(|| invalid("receives nothing now"))?;
        let mut new = old.clone();
        let no_member = || invalid("does not cover that volume");
        match step {
            &IntakeStep::Reached { volume, offset } => {
                let part = new.volumes.get_mut(&volume).ok_or_else(no_member)?;
                if offset > self.volume(volume)?.bytes || !offset.is_multiple_of(BLOCK_BYTES) {
                    return Err(invalid("can't resume at that offset"));
                }
                part.offset = part.offset.max(offset);
            }
            IntakeStep::Done(volume) => {
                new.volumes.get_mut(volume).ok_or_else(no_member)?.is_done = true
            }
            IntakeStep::Finish { .. } | IntakeStep::FinishFrom { .. } if old.is_finished => {}
            IntakeStep::Finish { .. } | IntakeStep::FinishFrom { .. }
                if old.volumes.values().any(|it| !it.is_done) =>
            {
                return Err(invalid("has volumes that are not done"));
            }
            IntakeStep::Finish { note } | IntakeStep::FinishFrom { note, .. } => {
                (new.is_finished, new.note) = (true, cut(note));
                new.snapshot = new.snapshot.map(|it| self.unused_snapshot_name(&it));
            }
        }
        if new == *old {
            return Ok(Outcome::done(false));
        }
        if let Some(name) = new
            .snapshot
            .as_ref()
            .filter(|_| new.is_finished && !old.is_finished)
        {
            let snapshot = self.begin_snapshot(
                name,
                &new.volumes.keys().copied().collect(),
                Taker::FinishedIntake,
                at_ms,
            )?;
            let provenances =
                (new.volumes.iter()).filter_map(|(id, it)| Some((*id, it.provenance.clone()?)));
            (self.snapshots).edit(snapshot, |it| it.provenances = provenances.collect());
            if let &IntakeStep::FinishFrom { original_ms, .. } = step {
                self.snapshots
                    .edit(snapshot, |it| it.original_ms = original_ms);
            }
        }
        if let IntakeStep::FinishFrom { originals, .. } = step {
            for (&volume, &original) in originals.iter().filter(|it| new.volumes.contains_key(it.0))
            {
                self.volumes
                    .edit(volume, |it| it.restored_from = Some(original));
            }
        }
        let note = (!new.note.is_empty()).then(|| format!("job {id}: {}", new.note));
        self.edit_intake(id, |it| *it = new);
        Ok(note.map_or(Outcome::done(true), |it| Outcome::Audited(Answer::Done, it)))
    }

    /// [`Catalog::follow_intake`] undoes the job in the same commit.
    pub(in crate::apply) fn fail_intake(&mut self, id: JobId, why: &str) -> Outcome {
        let mut is_new = false;
        self.edit_intake(id, |intake| {
            is_new = intake.failure.is_none();
            intake.failure.get_or_insert_with(|| cut(why));
        });
        Outcome::done(is_new)
    }

    /// Returns true if nothing is left to undo.
    pub(super) fn cancel_intake(&mut self, id: JobId, at_ms: u64) -> bool {
        self.fail_intake(id, "it was cancelled");
        self.undo_intake(id, false, at_ms);
        (self.jobs.get(id)).is_none_or(|job| self.restored_by(job).next().is_none())
    }

    /// The volume may have lost writes that the worker believes done. The worker loses its right, and the next one begins the volume again.
    pub(in crate::apply) fn void_intake(&mut self, volume: VolumeId) {
        let Some((id, intake)) = self.intake_of(volume) else {
            return;
        };
        if intake.is_finished || matches!(intake.source, IntakeSource::Stream { .. }) {
            let why = format!(
                "{} may have lost writes meanwhile",
                self.volumes_in_words(&[volume])
            );
            self.fail_intake(id, &why);
            return;
        }
        (self.jobs).edit(id, |job| job.fence = job.fence.saturating_add(1));
        self.edit_intake(id, |intake| {
            if let Some(part) = intake.volumes.get_mut(&volume) {
                (part.offset, part.is_done) = (0, false);
            }
        });
    }

    /// Takes the job as far as its volumes and snapshots allow. Returns how it ends, if it is over.
    pub(super) fn follow_intake(
        &mut self,
        id: JobId,
        is_forced: bool,
        at_ms: u64,
    ) -> Option<JobOutcome> {
        let job = Arc::clone(self.jobs.running.get(&id)?);
        let intake = job.intake()?;
        intake
            .volumes
            .keys()
            .for_each(|it| self.mark_restoring(*it));
        let Some(why) = intake
            .failure
            .clone()
            .or_else(|| self.intake_failure(intake))
        else {
            return self.continue_intake(id, intake);
        };
        self.fail_intake(id, &why);
        self.undo_intake(id, is_forced, at_ms);
        if self.restored_by(&job).next().is_some() {
            return None;
        }
        let mut volumes = intake.volumes.keys().filter_map(|it| self.volumes.get(it));
        Some(
            match volumes.find(|it| it.is_half_restored() && it.last_restore.is_some()) {
                Some(volume) => {
                    JobOutcome::Failed(format!("{why}; {}", volume.half_restore_refusal()))
                }
                None if job.cancelled_by.is_some() => JobOutcome::Cancelled,
                None => JobOutcome::Failed(why),
            },
        )
    }

    fn continue_intake(&mut self, id: JobId, intake: &Intake) -> Option<JobOutcome> {
        let restore = self.volumes.get(intake.volumes.keys().next()?)?.restore?;
        let stage = match self.has_begun_writing(restore) {
            true => JobStage::Writing,
            false => JobStage::Snapshotting,
        };
        if self.jobs.get(id)?.stage != stage {
            self.jobs.edit(id, |job| job.stage = stage);
        }
        let is_ready =
            |name: &String| (self.snapshots.named(name)).is_some_and(|(_, it)| it.is_ready());
        if !intake.is_finished || !intake.snapshot.iter().all(is_ready) {
            return None;
        }
        for (volume, part) in &intake.volumes {
            self.complete_restore(*volume);
            if part.is_new || !intake.keeps_before {
                self.leave_snapshot(*volume, restore.before);
            }
        }
        Some(JobOutcome::Succeeded)
    }

    /// What another command has done that keeps the job from succeeding.
    fn intake_failure(&self, intake: &Intake) -> Option<String> {
        let of_volume = |(id, part): (&VolumeId, &IntakeVolume)| {
            let Ok(volume) = self.live_volume(*id) else {
                return Some(format!(
                    "the volume for {} was deleted meanwhile",
                    part.name_in_source
                ));
            };
            match &volume.restore_course {
                RestoreCourse::Receiving => None,
                RestoreCourse::Back { why, .. } => Some(why.clone()),
                RestoreCourse::Forward | RestoreCourse::Written => Some(
                    (volume.last_restore.as_ref())
                        .and_then(|it| it.failure.clone())
                        .unwrap_or_default(),
                ),
            }
        };
        intake.volumes.iter().find_map(of_volume).or_else(|| {
            let name = intake.snapshot.as_ref().filter(|_| intake.is_finished)?;
            match self.snapshots.named(name).map(|(_, it)| &it.state) {
                None => Some(format!("snapshot {name} of the result was deleted")),
                Some(SnapshotState::Failed { why }) => {
                    Some(format!("snapshot {name} of the result failed: {why}"))
                }
                Some(SnapshotState::Cutting { .. } | SnapshotState::Ready) => None,
            }
        })
    }

    /// Erases the new volumes and turns the others back; a repeat changes nothing. A forced catalog may have missed the job's success and
    /// later writes of clients, so it erases nothing.
    fn undo_intake(&mut self, id: JobId, is_forced: bool, at_ms: u64) {
        let Some(intake) = self.jobs.get(id).and_then(JobRecord::intake).cloned() else {
            return;
        };
        let why = intake.failure.unwrap_or_default();
        for (volume, part) in intake.volumes {
            if self.intake_of(volume).is_some_and(|(job, _)| job == id) {
                // If `before` is among these, nothing was written, and this ends the restore.
                self.fail_snapshots_of(volume, &why);
                self.volumes.edit(volume, |volume: &mut VolumeRecord| {
                    if volume.is_receiving() {
                        let (why, frees_before) = (why.clone(), true);
                        volume.restore_course = RestoreCourse::Back { why, frees_before };
                    }
                });
            }
            if part.is_new && !is_forced && self.volumes.contains_key(&volume) {
                self.mark_deleted(volume, at_ms, 0);
                self.erase(volume);
            }
        }
        if self
            .jobs
            .get(id)
            .is_some_and(|it| it.stage != JobStage::Reverting)
        {
            self.jobs.edit(id, |job| {
                (job.stage, job.fence) = (JobStage::Reverting, job.fence.saturating_add(1));
            });
        }
    }

    /// The job that creates the volume, if this snapshot is from before its first write. That empty image is no version of the volume's
    /// data, so nothing may copy it or keep it beyond the job.
    pub(in crate::apply) fn job_creating(
        &self,
        id: VolumeId,
        snapshot: SnapshotId,
    ) -> Option<JobId> {
        let (job, intake) = self.intake_of(id)?;
        let is_empty = intake.volumes[&id].is_new && self.volumes[&id].restore?.before == snapshot;
        (is_empty && self.level >= Level::FOURTH).then_some(job)
    }

    pub(in crate::apply) fn check_not_receiving(&self, id: VolumeId) -> Result<(), Refusal> {
        self.receiving_refusal(id)
            .map_or(Ok(()), |it| Err(Refusal::Invalid(it)))
    }

    /// What a client or a command is told of a volume that receives content from outside.
    #[must_use]
    pub fn receiving_refusal(&self, id: VolumeId) -> Option<String> {
        let (job, intake) = self.intake_of(id)?;
        Some(format!(
            "volume {} is being {}: wait until that has ended, see domain-ctl describe job {job}",
            self.volumes.get(&id)?.name,
            intake.source.participle()
        ))
    }

    pub(in crate::apply) fn edit_intake(&mut self, id: JobId, change: impl FnOnce(&mut Intake)) {
        self.jobs.edit(id, |job| {
            if let JobKind::Restore {
                intake: Some(intake),
                ..
            } = &mut job.kind
            {
                change(intake);
            }
        });
    }
}
