//! Deleted volumes that can still be brought back (decision 51).
//!
//! ```text
//!            Discard              Purge, or whatever it would hold up
//!   live ──────────────▶ deleted ───────────────────────────────────▶ gone
//!     ▲                     │
//!     └───── Undelete ──────┘
//! ```
//! A deleted volume keeps its record, so its replicas stay in sync as any others do. It has no name to be opened by.
//! One that clones or holds need is never erased: it becomes *overdue*, and goes with the last of them.

use super::{Outcome, check_name};
use crate::answer::{Answer, Refusal};
use crate::record::{Catalog, Deletion, Origin};
use isthmus_engine::{Epoch, VolumeId};
use std::collections::BTreeSet;

/// The agreed time is renewed when it is this old.
const AGREED_AGE_MS_MAX: u64 = 3_600_000;

impl Catalog {
    pub(super) fn discard_volume(
        &mut self,
        id: VolumeId,
        idle: Option<Epoch>,
        keep_ms: u64,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let mut what = format!(
            "deleted volume {} ({id}); it can be undeleted for {}",
            self.check_unused(id, idle)?.name,
            self.time_in_words(keep_ms / 1000)
        );
        self.purge_excess(&mut what, Catalog::DELETED_MAX - 1);
        self.mark_deleted(id, at_ms, keep_ms);
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn mark_deleted(&mut self, id: VolumeId, at_ms: u64, keep_ms: u64) {
        let why = format!("volume {} was deleted", self.volume_names(&[id]).concat());
        self.fail_snapshots_of(id, &why);
        self.forget_backups_of(id);
        self.leave_protection(id);
        // A clock that is behind must not make it expire early.
        let at_ms = match self.access.agreed_ms {
            agreed_ms if at_ms < agreed_ms => agreed_ms.saturating_add(AGREED_AGE_MS_MAX),
            _ => at_ms,
        };
        self.volumes.edit(id, |volume| {
            volume.relocation = None;
            volume.deletion = Some(Deletion {
                at_ms,
                until_ms: at_ms.saturating_add(keep_ms),
            });
        });
    }

    pub(super) fn undelete_volume(&mut self, id: VolumeId, name: &str) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        if volume.deletion.is_none() {
            return Err(Refusal::VolumeExists(volume.name.clone()));
        }
        check_name("volume", name)?;
        if self.volumes.named(name).is_some() {
            return Err(Refusal::VolumeExists(name.to_owned()));
        }
        // Below level 4, every node must decide as 0.3 does, and only the planner checks this.
        if self.level >= crate::level::Level::FOURTH {
            self.check_provisioning(volume.lasting_replicas(), volume.bytes)?;
        }
        let what = format!("undeleted volume {} ({id}) as {name}", volume.name);
        self.rename_volume(id, name);
        self.volumes.edit(id, |volume| volume.deletion = None);
        Ok(Outcome::Audited(Answer::Volume(id), what))
    }

    pub(super) fn purge_volumes(&mut self, ids: &BTreeSet<VolumeId>) -> Outcome {
        let mut kept: Vec<VolumeId> = ids.iter().copied().collect();
        kept.retain(|id| !self.is_overdue(*id));
        let erased = self.purge(ids.iter().copied());
        kept.retain(|id| self.is_overdue(*id));
        let mut what = Vec::new();
        if !erased.is_empty() {
            what.push(format!("erased the deleted volumes {erased}"));
        }
        if !kept.is_empty() {
            let names = self.volume_names(&kept).join(", ");
            let is_held = kept.iter().any(|id| self.is_held(*id));
            let users = if is_held { "holds or clones" } else { "clones" };
            what.push(format!(
                "the deleted volumes {names} stay only as long as {users} need them"
            ));
        }
        match what.is_empty() {
            true => Outcome::Unchanged(Answer::Done),
            false => Outcome::Audited(Answer::Done, what.join("; ")),
        }
    }

    /// Erases those that are in the way of another change, and adds them to its text for the audit trail.
    pub(super) fn purge_for(&mut self, what: &mut String, ids: impl IntoIterator<Item = VolumeId>) {
        let names = self.purge(ids);
        if !names.is_empty() {
            what.push_str(&format!("; erased the deleted volumes {names}"));
        }
    }

    /// Erases those that are deleted, as far as clones allow, and returns the names of those that went.
    fn purge(&mut self, ids: impl IntoIterator<Item = VolumeId>) -> String {
        let names: Vec<String> = ids.into_iter().flat_map(|id| self.erase(id)).collect();
        names.join(", ")
    }

    /// Erases a deleted volume, then each overdue origin whose last clone has gone by that, and names them. One that clones need becomes
    /// overdue instead, and leaves the snapshots that nothing needs.
    pub(super) fn erase(&mut self, id: VolumeId) -> Vec<String> {
        let mut names = Vec::new();
        let mut next = Some(id).filter(|id| self.is_deleted(*id));
        while let Some(id) = next.take() {
            if self.is_volume_needed(id) {
                self.volumes.edit(id, |volume| {
                    (volume.deletion.iter_mut()).for_each(|it| it.until_ms = it.at_ms);
                });
            } else if let Some(volume) = self.volumes.remove(&id) {
                names.push(format!("{} ({id})", volume.name));
                next = volume.origin.and_then(|origin| self.release_origin(origin));
            }
            self.leave_snapshots(id);
        }
        names
    }

    /// A clone of this image has gone. Returns its volume, if that is overdue.
    pub(super) fn release_origin(&mut self, origin: Origin) -> Option<VolumeId> {
        if (self.snapshots.get(&origin.snapshot)).is_some_and(|it| it.is_deleted) {
            self.drop_snapshot(origin.snapshot);
        }
        let deletion = self.volumes.get(&origin.volume)?.deletion?;
        deletion.is_overdue().then_some(origin.volume)
    }

    fn leave_snapshots(&mut self, id: VolumeId) {
        let restore = self.volumes.get(&id).and_then(|it| it.restore);
        let unneeded = self
            .snapshots
            .of(id)
            .filter(|(_, record)| record.holds.is_empty())
            .map(|(snapshot, _)| snapshot)
            .filter(|snapshot| {
                !self.volumes.is_cloned(id, *snapshot)
                    && !restore.is_some_and(|it| it.uses(*snapshot))
            });
        for snapshot in Vec::from_iter(unneeded) {
            self.snapshots
                .edit(snapshot, |it| it.members.retain(|member, _| *member != id));
        }
    }

    /// Erases the oldest that no clone needs, until at most so many of them are left, and the cluster has not too many volumes.
    pub(super) fn purge_excess(&mut self, what: &mut String, kept_max: usize) {
        while self.volumes.len() > Catalog::VOLUMES_MAX
            || (self.volumes.deleted().len() > kept_max && self.erasable().count() > kept_max)
        {
            let Some((oldest, _)) = self.erasable().next() else {
                return;
            };
            self.purge_for(what, [oldest]);
        }
    }

    /// A forced or restored catalog may have missed that a volume was undeleted.
    pub(super) fn undelete_all(&mut self) {
        let deleted: Vec<VolumeId> = self.volumes.deleted().map(|(id, _)| id).collect();
        // The newest is the likeliest to be in use, so it gets the name.
        for id in deleted.into_iter().rev() {
            let old = self.volumes[&id].name.clone();
            let others = (id.0..).map(|number| format!("{old:.32}-deleted-{number}"));
            let mut names = std::iter::once(old.clone()).chain(others);
            let free = names.find(|name| self.volumes.named(name).is_none());
            self.rename_volume(id, &free.unwrap_or(old));
            self.volumes.edit(id, |volume| volume.deletion = None);
        }
    }

    /// Whether the volume was deleted, and can still be brought back.
    #[must_use]
    pub fn is_deleted(&self, id: VolumeId) -> bool {
        self.volumes
            .get(&id)
            .is_some_and(|it| it.deletion.is_some())
    }

    pub(super) fn is_overdue(&self, id: VolumeId) -> bool {
        let deletion = self.volumes.get(&id).and_then(|it| it.deletion);
        deletion.is_some_and(|it| it.is_overdue())
    }

    /// Whether a clone or a hold keeps the volume from being erased.
    #[must_use]
    pub fn is_volume_needed(&self, id: VolumeId) -> bool {
        self.clones_of(id).next().is_some() || self.is_held(id)
    }

    /// The deleted volumes that nothing needs, in the order of their deletion.
    pub fn erasable(&self) -> impl Iterator<Item = (VolumeId, Deletion)> {
        (self.volumes.deleted()).filter(|(id, _)| !self.is_volume_needed(*id))
    }

    /// The catalog as people see it.
    #[must_use]
    pub fn without_deleted(&self) -> Catalog {
        let mut shown = self.clone();
        for (id, _) in self.volumes.deleted() {
            shown.volumes.remove(&id);
        }
        shown
    }
}
