//! A volume is put back to one of its snapshots: its primary cuts `before`, writes back what differs, and says when that is over.

use super::{Outcome, cut};
use crate::answer::{Answer, Refusal};
use crate::level::Level;
use crate::record::{Catalog, Restore, RestoreEnd, VolumeRecord};
use isthmus_engine::{SnapshotId, VolumeId};

impl Catalog {
    pub(super) fn restore_volume(
        &mut self,
        id: VolumeId,
        to: SnapshotId,
        before: &str,
        force: bool,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let volume = self.live_volume(id)?;
        let (snapshot, _) = self.image(to, id)?;
        let mut what = format!(
            "restores volume {} to snapshot {}",
            volume.name, snapshot.name
        );
        if let Some(running) = volume.restore {
            let job = self.running_restore(id);
            if running.to == to && job.is_none_or(|(_, it)| it.cancelled_by.is_none()) {
                return Ok(Outcome::done(false));
            }
            what.push_str(&format!(" instead of {}", self.snapshot_name(running.to)));
            self.volume_mut(id)?.restore = Some(Restore {
                to,
                before: running.before,
                since_ms: at_ms.max(running.since_ms.saturating_add(1)),
            });
            return Ok(Outcome::Audited(Answer::Done, what));
        }
        if let Some((_, other)) = self.snapshots.cutting(id) {
            return Err(Refusal::Invalid(format!(
                "snapshot {} of volume {} is being taken: try again when it is ready",
                other.name, volume.name
            )));
        }
        self.check_room_for_job()?;
        if !force {
            self.check_unattached(volume, |_, _| true)?;
            self.check_unpublished(volume)?;
        }
        what.push_str(&format!("; what it holds now is kept as snapshot {before}"));
        let users = (volume.attachments.keys().copied()).chain(volume.published.map(|it| it.node));
        for node in users {
            what.push_str(&format!("; taken from {}", self.node_name(node)));
        }
        let before = self.begin_snapshot(before, &[id].into(), None, at_ms)?;
        let volume = self.volume_mut(id)?;
        // A device that came back would have cached what is no longer there.
        volume.attachments.clear();
        volume.published = None;
        let last_ms = (volume.last_restore.as_ref()).map_or(0, |it| it.restore.since_ms);
        volume.restore = Some(Restore {
            to,
            before,
            since_ms: at_ms.max(last_ms.saturating_add(1)),
        });
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn end_restore(
        &mut self,
        id: VolumeId,
        to: SnapshotId,
        since_ms: u64,
        failure: Option<&str>,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        let Some(restore) = (volume.restore).filter(|it| (it.to, it.since_ms) == (to, since_ms))
        else {
            return Ok(Outcome::done(false));
        };
        if let Some(why) = failure.filter(|_| to == restore.before && self.level >= Level::THIRD) {
            return Ok(self.note_failed_revert(id, why));
        }
        let (name, before) = (&volume.name, self.snapshot_name(restore.before));
        let to = self.snapshot_name(to);
        let has_begun = (self.snapshots.get(&restore.before)).is_some_and(|it| it.is_ready());
        let what = match (failure, has_begun) {
            (None, true) => format!("restored volume {name} to snapshot {to}"),
            (None, false) => {
                return Err(Refusal::Invalid(format!(
                    "volume {name} is not restored before snapshot {before} is ready"
                )));
            }
            (Some(why), true) => format!(
                "the restore of volume {name} to snapshot {to} failed, and may be half done (snapshot {before} has what it held): {}",
                cut(why)
            ),
            (Some(why), false) => return Ok(self.fail_snapshot(restore.before, why)),
        };
        let failure = failure.map(|why| {
            format!("it may be half done (snapshot {before} has what the volume held): {why}")
        });
        self.volume_mut(id)?.end_restore(failure.as_deref());
        Ok(Outcome::Audited(Answer::Done, what))
    }

    /// A forced or restored catalog may have missed that a restore ended. To go on with it would overwrite all that was written since.
    pub(super) fn give_up_restores_and_cuts(&mut self, what: &mut String) {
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
        match volume.restore {
            None => Ok(()),
            Some(restore) => Err(Refusal::Restoring {
                volume: volume.name.clone(),
                snapshot: self.snapshot_name(restore.to),
            }),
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
    /// Keeps how the restore ended, for whoever waits for it.
    pub(super) fn end_restore(&mut self, failure: Option<&str>) {
        if let Some(restore) = self.restore.take() {
            let failure = failure.map(cut);
            self.last_restore = Some(RestoreEnd { restore, failure });
        }
    }
}
