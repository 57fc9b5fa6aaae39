//! Snapshots: taken, cut by their members' primaries, and deleted.
//!
//! ```text
//!   Take ──▶ Cutting ── one member: NoteCut; a group: all NoteCut, then all NoteHeld ──▶ Ready ── Delete ──▶ gone, or kept for clones
//!             │ ▲ │
//!             └─┘ └── Fail, the last Void, a member's deletion, a forced generation ──▶ Failed
//!        Void, or the start of a member's node: a new id
//! ```

use super::{Outcome, check_name, cut};
use crate::answer::{Answer, Refusal};
use crate::level::Level;
use crate::record::{Catalog, Cut, RunState, SnapshotMember, SnapshotRecord, SnapshotState};
use isthmus_engine::{BLOCK_BYTES, NodeId, SnapshotId, VolumeId};
use std::collections::BTreeSet;

/// Who takes a snapshot.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Taker<'a> {
    Operator,
    Schedule(&'a str),
    /// A restore, before it writes. It may take a half-restored volume.
    Restore,
    /// A restore from outside, once it has written everything.
    FinishedIntake,
}

impl Catalog {
    pub(super) fn take_snapshot(
        &mut self,
        name: &str,
        volumes: &BTreeSet<VolumeId>,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let id = self.begin_snapshot(name, volumes, Taker::Operator, at_ms)?;
        let names = self.volume_names(&Vec::from_iter(volumes.iter().copied()));
        let what = format!("takes snapshot {name} ({id}) of {}", names.join(", "));
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn begin_snapshot(
        &mut self,
        name: &str,
        volumes: &BTreeSet<VolumeId>,
        taker: Taker<'_>,
        at_ms: u64,
    ) -> Result<SnapshotId, Refusal> {
        check_name("snapshot", name)?;
        let namesake = self.snapshots.named(name);
        if namesake.is_some_and(|(_, it)| !it.has_failed()) {
            return Err(Refusal::SnapshotExists(name.to_owned()));
        }
        let namesake = namesake.map(|(id, _)| id);
        self.check_members(volumes, taker)?;
        let id = self.new_snapshot_id()?;
        if let Some(failed) = namesake {
            self.snapshots.remove(failed);
        }
        let (created_ms, later_times) = match taker {
            Taker::FinishedIntake => (at_ms, [].into()),
            _ => self.data_times(volumes, at_ms),
        };
        let record = SnapshotRecord {
            name: name.to_owned(),
            created_ms,
            state: SnapshotState::Cutting { attempt: 0 },
            members: (volumes.iter().map(|id| (*id, SnapshotMember::default()))).collect(),
            schedule: match taker {
                Taker::Schedule(name) => Some(name.to_owned()),
                _ => None,
            },
            is_deleted: false,
            holds: [].into(),
            original_ms: (created_ms != at_ms).then_some(at_ms),
            later_times,
            original_names: [].into(),
            provenances: [].into(),
        };
        self.snapshots.insert(id, record);
        Ok(id)
    }

    /// Whether the catalog would begin a snapshot of these volumes now.
    #[must_use]
    pub fn may_take_snapshot(&self, volumes: &BTreeSet<VolumeId>) -> bool {
        self.check_members(volumes, Taker::Operator).is_ok()
    }

    fn check_members(&self, volumes: &BTreeSet<VolumeId>, taker: Taker<'_>) -> Result<(), Refusal> {
        if !(1..=Catalog::GROUP_VOLUMES_MAX).contains(&volumes.len()) {
            return Err(Refusal::Invalid(format!(
                "a snapshot covers 1 to {} volumes, not {}",
                Catalog::GROUP_VOLUMES_MAX,
                volumes.len()
            )));
        }
        for id in volumes {
            let volume = self.live_volume(*id)?;
            if self.is_unproven(*id) {
                return Err(Refusal::Unproven(volume.name.clone()));
            }
            if matches!(taker, Taker::Operator | Taker::Schedule(_)) {
                self.check_not_restoring(volume)?;
            }
            if self.snapshots.image_count(*id) >= Catalog::VOLUME_SNAPSHOTS_MAX {
                return Err(Refusal::Invalid(format!(
                    "volume {0} has {1} snapshots, which is the most (deleted ones count while clones need them): delete some, see domain-ctl get snapshots --volume {0}",
                    volume.name,
                    Catalog::VOLUME_SNAPSHOTS_MAX
                )));
            }
        }
        if self.snapshots.len() >= Catalog::SNAPSHOTS_MAX
            || self.snapshots.member_count() + volumes.len() > Catalog::IMAGES_MAX
        {
            return Err(Refusal::Invalid(format!(
                "a cluster has at most {} snapshots, which cover {} volumes when added up: delete some, see domain-ctl get snapshots",
                Catalog::SNAPSHOTS_MAX,
                Catalog::IMAGES_MAX
            )));
        }
        Ok(())
    }

    /// A generation that was forced at the first level could not note the ids that it passed over.
    pub(crate) fn snapshot_id_min(&self) -> u64 {
        let passed_over = u64::from(self.generation) * Catalog::IDS_PASSED_OVER;
        self.next_snapshot.max(passed_over + 1)
    }

    fn new_snapshot_id(&mut self) -> Result<SnapshotId, Refusal> {
        let id = self.snapshot_id_min();
        self.next_snapshot = (id.checked_add(1))
            .ok_or_else(|| Refusal::Invalid("all snapshot ids are used up".to_owned()))?;
        Ok(SnapshotId(id))
    }

    /// The volume's part in a snapshot that is still being cut.
    fn cutting_member(&self, id: SnapshotId, volume: VolumeId) -> Option<SnapshotMember> {
        let record = self.snapshots.get(&id).filter(|it| it.is_cutting())?;
        record.members.get(&volume).copied()
    }

    pub(super) fn note_cut(
        &mut self,
        id: SnapshotId,
        volume: VolumeId,
        cut: Cut,
    ) -> Result<Outcome, Refusal> {
        let member = self.cutting_member(id, volume);
        if member.is_none_or(|it| it.cut.is_some()) {
            return Ok(Outcome::done(false));
        }
        let sizes = BLOCK_BYTES..=self.volume(volume)?.bytes;
        if !sizes.contains(&cut.bytes) || !cut.bytes.is_multiple_of(BLOCK_BYTES) {
            return Err(Refusal::Invalid(format!(
                "volume {volume} never had {} bytes",
                cut.bytes
            )));
        }
        // One volume alone has nobody to wait for.
        let has_held = self.snapshots[&id].members.len() == 1;
        let cut = Some(cut);
        Ok(self.note_member(id, volume, SnapshotMember { cut, has_held }))
    }

    pub(super) fn note_held(
        &mut self,
        id: SnapshotId,
        volume: VolumeId,
    ) -> Result<Outcome, Refusal> {
        let Some(mut member) = self.cutting_member(id, volume).filter(|it| !it.has_held) else {
            return Ok(Outcome::done(false));
        };
        let record = &self.snapshots[&id];
        if record.members.values().any(|it| it.cut.is_none()) {
            return Err(Refusal::Invalid(format!(
                "not all volumes of snapshot {} are cut yet",
                record.name
            )));
        }
        member.has_held = true;
        Ok(self.note_member(id, volume, member))
    }

    fn note_member(&mut self, id: SnapshotId, volume: VolumeId, member: SnapshotMember) -> Outcome {
        let Some(record) = self.snapshots.get_mut(id) else {
            return Outcome::done(false);
        };
        record.members.insert(volume, member);
        if record.members.values().all(|it| it.has_held) {
            self.snapshots
                .edit(id, |it| it.state = SnapshotState::Ready);
            self.end_run(id, RunState::Succeeded);
        }
        Outcome::done(true)
    }

    pub(super) fn void_snapshot(
        &mut self,
        id: SnapshotId,
        volume: VolumeId,
    ) -> Result<Outcome, Refusal> {
        if self.cutting_member(id, volume).is_none_or(|it| it.has_held) {
            return Ok(Outcome::done(false));
        }
        let attempt = match self.snapshots[&id].state {
            SnapshotState::Cutting { attempt } if attempt < Catalog::ATTEMPTS_MAX - 1 => {
                attempt + 1
            }
            _ => {
                let (attempts, late) = (Catalog::ATTEMPTS_MAX, &self.volume(volume)?.name);
                // The text is stored, so it must match that of 0.2 while such a node can be a member.
                let what = match self.level >= Level::THIRD {
                    true => format!(
                        "its volumes could not be snapshotted together in {attempts} attempts (volume {late} timed out waiting for the others)"
                    ),
                    false => format!(
                        "in {attempts} attempts its volumes could not all be cut within the time for which writes may wait (at last, volume {late} had to go on)"
                    ),
                };
                let why = format!(
                    "{what}: check the disks and the link with domain-ctl status, then take it again"
                );
                return Ok(self.fail_snapshot(id, &why));
            }
        };
        self.cut_again(id, attempt)?;
        Ok(Outcome::done(true))
    }

    /// No node can tell its start from a rollback of all machines, before which these snapshots may have been finished and copied. With
    /// the same id and time but other data, they would be wrong bases for increments. So they are cut again, and get a new time.
    pub(super) fn restart_cuts_on(&mut self, node: NodeId, at_ms: u64) {
        if self.level < Level::FOURTH {
            return;
        }
        let is_on_node = |volume| {
            self.volumes
                .get(&volume)
                .is_some_and(|it| it.replicas.contains(&node))
        };
        let cutting = self
            .snapshots
            .cutting_members()
            .filter(|it| is_on_node(it.0));
        for id in BTreeSet::from_iter(cutting.map(|it| it.1)) {
            let record = self.snapshots[&id].clone();
            let volumes = BTreeSet::from_iter(record.members.keys().copied());
            if !self.may_cut_again(&record) {
                continue;
            }
            if let SnapshotState::Cutting { attempt } = record.state
                && attempt < Catalog::ATTEMPTS_MAX - 1
                && let Ok(new) = self.cut_again(id, attempt + 1)
            {
                let times = self.data_times(&volumes, at_ms);
                self.snapshots
                    .edit(new, |it| (it.created_ms, it.later_times) = times);
                self.date_cutting_point(&record.name, at_ms);
            } else {
                self.fail_snapshot(
                    id,
                    "its volumes' nodes restarted while it was being taken: take it again",
                );
            }
        }
    }

    /// False while one of its volumes is being restored. That keeps clients out, and no snapshot may move behind the restore's own.
    #[must_use]
    pub fn may_cut_again(&self, record: &SnapshotRecord) -> bool {
        let mut volumes = record.members.keys().filter_map(|it| self.volumes.get(it));
        volumes.all(|it| it.restore.is_none())
    }

    /// Discards the cuts so far, and returns the snapshot's new id.
    fn cut_again(&mut self, id: SnapshotId, attempt: u8) -> Result<SnapshotId, Refusal> {
        let mut record = self.snapshots[&id].clone();
        let new = self.new_snapshot_id()?;
        record.state = SnapshotState::Cutting { attempt };
        (record.members.values_mut()).for_each(|it| *it = SnapshotMember::default());
        for member in record.members.keys() {
            let restore = self
                .volumes
                .get_mut(member)
                .and_then(|it| it.restore.as_mut());
            if let Some(restore) = restore.filter(|it| it.before == id) {
                restore.before = new;
                if restore.to == id {
                    restore.to = new;
                }
            }
        }
        self.redirect_drills(id, new);
        self.snapshots.remove(id);
        self.snapshots.insert(new, record);
        Ok(new)
    }

    pub(super) fn fail_snapshot(&mut self, id: SnapshotId, why: &str) -> Outcome {
        let Some(record) = self.snapshots.get(&id).filter(|it| it.is_cutting()) else {
            return Outcome::done(false);
        };
        let (why, is_scheduled) = (cut(why), record.schedule.is_some());
        let mut what = format!("snapshot {} ({id}) failed", record.name);
        for member in Vec::from_iter(record.members.keys().copied()) {
            let Some(volume) = self.volumes.get_mut(&member) else {
                continue;
            };
            if volume.restore.is_some_and(|it| it.before == id) {
                let failure =
                    format!("nothing was changed, because the snapshot before it failed: {why}");
                volume.end_restore(Some(&failure));
                what.push_str(&format!(", so volume {} is not restored", volume.name));
            }
        }
        self.end_run(id, RunState::Failed { why: why.clone() });
        if self.snapshots.failed().len() >= Catalog::FAILED_SNAPSHOTS_MAX
            && let Some(oldest) = self.snapshots.failed().get_min().copied()
        {
            self.snapshots.remove(oldest);
        }
        what.push_str(&format!(": {why}"));
        self.snapshots.edit(id, |record| {
            record.state = SnapshotState::Failed { why };
            (record.members.values_mut()).for_each(|it| *it = SnapshotMember::default());
        });
        // A schedule has its own list of runs, which would push all else out of the audit trail.
        match is_scheduled {
            true => Outcome::done(true),
            false => Outcome::Audited(Answer::Done, what),
        }
    }

    /// Fails all that the volume has yet to cut.
    pub(super) fn fail_snapshots_of(&mut self, volume: VolumeId, why: &str) {
        while let Some((id, _)) = self.snapshots.cutting(volume) {
            self.fail_snapshot(id, why);
        }
    }

    pub(super) fn delete_snapshot(&mut self, name: &str, force: bool) -> Result<Outcome, Refusal> {
        let found = self.snapshots.named(name);
        let (id, record) = found.ok_or_else(|| Refusal::UnknownSnapshot(cut(name)))?;
        if let Some(volume) = self.restored_with(id) {
            return Err(Refusal::Invalid(format!(
                "the restore of volume {0} uses snapshot {name}: wait until it has ended, see domain-ctl describe volume {0}",
                volume.name
            )));
        }
        let (holds, members) = (
            record.describe_holds(),
            Vec::from_iter(record.members.keys().copied()),
        );
        if let Some(holds) = holds.as_ref().filter(|_| !force) {
            return Err(Refusal::Invalid(format!(
                "snapshot {name} is held ({holds}): release it with domain-ctl release snapshot {name} --tag TAG, or delete it with --force"
            )));
        }
        let why = "its snapshot was deleted before it was ready".to_owned();
        self.end_run(id, RunState::Failed { why });
        self.drop_snapshot(id);
        let mut what = format!("deleted snapshot {name} ({id})");
        if self.snapshots.contains_key(&id) {
            what.push_str("; its data stays as long as clones need it");
        }
        if let Some(holds) = holds {
            what.push_str(&format!("; these holds were overridden: {holds}"));
            self.purge_unheld(&mut what, members);
        }
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// Takes its name, and all members that no clone needs.
    pub(super) fn drop_snapshot(&mut self, id: SnapshotId) {
        let volumes = &self.volumes;
        self.snapshots.edit(id, |record| {
            record
                .members
                .retain(|volume, _| volumes.is_cloned(*volume, id));
            (record.name, record.schedule, record.is_deleted) = (String::new(), None, true);
            record.holds.clear();
        });
    }

    /// A snapshot that has a name, is ready and covers the volume.
    pub(super) fn image(
        &self,
        id: SnapshotId,
        volume: VolumeId,
    ) -> Result<(&SnapshotRecord, Cut), Refusal> {
        let record = self.snapshots.get(&id).filter(|it| !it.is_deleted);
        let record = record.ok_or_else(|| Refusal::UnknownSnapshot(id.to_string()))?;
        let name = &record.name;
        let cut = record.members.get(&volume).and_then(|it| it.cut);
        Err(Refusal::Invalid(match (&record.state, cut) {
            (SnapshotState::Ready, Some(cut)) => match self.job_creating(volume, id) {
                None => return Ok((record, cut)),
                Some(job) => format!(
                    "snapshot {name} has no data of volume {}, which job {job} is creating: wait until that has ended, see domain-ctl describe job {job}",
                    self.volume(volume)?.name
                ),
            },
            (SnapshotState::Ready, None) => format!(
                "snapshot {name} does not cover volume {}: see domain-ctl describe snapshot {name}",
                self.volume(volume)?.name
            ),
            (SnapshotState::Cutting { .. }, _) => {
                format!("snapshot {name} is still being taken: wait until it is ready")
            }
            (SnapshotState::Failed { why }, _) => {
                format!("snapshot {name} failed, and holds no data: {why}")
            }
        }))
    }

    /// Whether the members' primaries are to cut it now. Each volume cuts in the order of the ids, so no two groups wait for each other.
    #[must_use]
    pub fn may_cut(&self, id: SnapshotId) -> bool {
        let is_prepared = |member: &VolumeId| {
            let volume = self.volumes.get(member);
            volume.is_some_and(|it| it.primary.is_some() && it.opened)
                && self.snapshots.cutting(*member).map(|(next, _)| next) == Some(id)
        };
        (self.snapshots.get(&id)).is_some_and(|it| it.members.keys().all(is_prepared))
    }

    /// Whether the volume's image of this id is needed no more. Of an id that this catalog has not heard of, it says no.
    #[must_use]
    pub fn is_image_dropped(&self, id: SnapshotId, volume: VolumeId) -> bool {
        let record = self.snapshots.get(&id).filter(|it| !it.has_failed());
        id.0 < self.next_snapshot
            && record.is_none_or(|it| !it.members.contains_key(&volume))
            && !self.unheard_images.contains(id, volume)
    }
}
