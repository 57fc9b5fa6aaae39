//! Deleted volumes that can still be brought back (decision 51).
//!
//! ```text
//!            Discard              Purge, or whatever it would hold up
//!   live ──────────────▶ deleted ───────────────────────────────────▶ gone
//!     ▲                     │
//!     └───── Undelete ──────┘
//! ```
//! A deleted volume keeps its record, so its replicas stay in sync as any others do. It has no name to be opened by.

use super::{Outcome, check_name};
use crate::answer::{Answer, Refusal};
use crate::record::{Catalog, Deletion};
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
            "deleted volume {} ({id}); it can be undeleted for {} s",
            self.check_unused(id, idle)?.name,
            keep_ms / 1000
        );
        if self.volumes.deleted().len() >= Catalog::DELETED_MAX {
            self.purge_oldest(&mut what);
        }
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
        Ok(Outcome::Audited(Answer::Done, what))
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
        let what = format!("undeleted volume {} ({id}) as {name}", volume.name);
        self.volumes.edit(id, |volume| {
            name.clone_into(&mut volume.name);
            volume.deletion = None;
        });
        Ok(Outcome::Audited(Answer::Volume(id), what))
    }

    pub(super) fn purge_volumes(&mut self, ids: &BTreeSet<VolumeId>) -> Outcome {
        match self.purge(ids.iter().copied()) {
            names if names.is_empty() => Outcome::Unchanged(Answer::Done),
            names => Outcome::Audited(Answer::Done, format!("erased the deleted volumes {names}")),
        }
    }

    /// Erases those that are in the way of another change, and adds them to its text for the audit trail.
    pub(super) fn purge_for(&mut self, what: &mut String, ids: impl IntoIterator<Item = VolumeId>) {
        let names = self.purge(ids);
        if !names.is_empty() {
            what.push_str(&format!("; erased the deleted volumes {names}"));
        }
    }

    /// Erases those that are deleted, and returns their names.
    fn purge(&mut self, ids: impl IntoIterator<Item = VolumeId>) -> String {
        let mut names = Vec::new();
        for id in ids {
            if self.is_deleted(id)
                && let Some(volume) = self.volumes.remove(&id)
            {
                names.push(format!("{} ({id})", volume.name));
            }
        }
        names.join(", ")
    }

    pub(super) fn purge_oldest(&mut self, what: &mut String) {
        let oldest = self.volumes.deleted().next().map(|(id, _)| id);
        self.purge_for(what, oldest);
    }

    /// A forced or restored catalog may have missed that a volume was undeleted, or hold a deletion that was never agreed on.
    pub(super) fn undelete_all(&mut self) {
        let deleted: Vec<VolumeId> = self.volumes.deleted().map(|(id, _)| id).collect();
        // The newest is the likeliest to be in use, so it gets the name.
        for id in deleted.into_iter().rev() {
            let old = self.volumes[&id].name.clone();
            let others = (id.0..).map(|number| format!("{old:.32}-deleted-{number}"));
            let mut names = std::iter::once(old.clone()).chain(others);
            let free = names.find(|name| self.volumes.named(name).is_none());
            self.volumes.edit(id, |volume| {
                volume.name = free.unwrap_or(old);
                volume.deletion = None;
            });
        }
    }

    /// Whether the volume was deleted, and can still be brought back.
    #[must_use]
    pub fn is_deleted(&self, id: VolumeId) -> bool {
        self.volumes
            .get(&id)
            .is_some_and(|it| it.deletion.is_some())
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
