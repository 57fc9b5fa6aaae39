//! Holds (decision 68). A held snapshot is not deleted. A deleted volume with a held snapshot is not erased: it becomes overdue, as one
//! that clones need, and goes with the last hold.

use super::{Outcome, check_name, cut};
use crate::answer::{Answer, Refusal};
use crate::command::Cause;
use crate::record::{Catalog, Hold, SnapshotRecord, WorkOwner};
use isthmus_engine::{SnapshotId, VolumeId};
use isthmus_mutation::Mutation;

/// Holds that a message names.
const NAMED_MAX: usize = 5;

impl Catalog {
    pub(super) fn hold(
        &mut self,
        id: SnapshotId,
        tag: &str,
        cause: &Cause,
        owner: Option<WorkOwner>,
    ) -> Result<Outcome, Refusal> {
        check_name("hold", tag)?;
        let record = self.snapshots.get(&id);
        let record = record.ok_or_else(|| Refusal::UnknownSnapshot(id.to_string()))?;
        for member in record.members.keys() {
            self.image(id, *member)?;
        }
        if record.holds.contains_key(tag) {
            return Ok(Outcome::done(false));
        }
        if self.hold_count() >= Catalog::HOLDS_MAX {
            return Err(Refusal::Invalid(format!(
                "a cluster has at most {} holds: release some, see domain-ctl get snapshots",
                Catalog::HOLDS_MAX
            )));
        }
        let what = format!("holds snapshot {} ({id}) with the tag {tag}", record.name);
        let hold = Hold {
            who: cut(&cause.who),
            why: cut(&cause.why),
            owner,
            since_ms: cause.at_ms,
        };
        (self.snapshots).edit(id, |it| _ = it.holds.insert(tag.to_owned(), hold));
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn release_hold(&mut self, id: SnapshotId, tag: &str) -> Outcome {
        let Some(record) = (self.snapshots.get(&id)).filter(|it| it.holds.contains_key(tag)) else {
            return Outcome::done(false);
        };
        let mut what = format!("released the hold {tag} on snapshot {} ({id})", record.name);
        let members = Vec::from_iter(record.members.keys().copied());
        self.snapshots.edit(id, |it| _ = it.holds.remove(tag));
        self.purge_unheld(&mut what, members);
        Outcome::Audited(Answer::Done, what)
    }

    /// Erases those of these volumes that were kept only for a hold that has ended.
    pub(super) fn purge_unheld(&mut self, what: &mut String, mut volumes: Vec<VolumeId>) {
        volumes.retain(|id| self.is_overdue(*id));
        self.purge_for(what, volumes);
        self.purge_excess(what, Catalog::DELETED_MAX);
    }

    /// The volume's snapshots that are held.
    pub fn held_snapshots(&self, volume: VolumeId) -> impl Iterator<Item = &SnapshotRecord> {
        let records = self.snapshots.of(volume).map(|(_, record)| record);
        records.filter(|it| !it.holds.is_empty())
    }

    /// Whether a snapshot of the volume is held.
    #[must_use]
    pub fn is_held(&self, volume: VolumeId) -> bool {
        self.held_snapshots(volume).next().is_some()
    }

    /// Whether a hold, a restore or a drill keeps the snapshot from being deleted.
    #[must_use]
    pub fn is_snapshot_needed(&self, id: SnapshotId) -> bool {
        let is_held = (self.snapshots.get(&id)).is_some_and(|it| !it.holds.is_empty());
        (is_held && !Mutation::PruneHeldSnapshots.is_on())
            || self.restored_with(id).is_some()
            || self.is_drilled(id)
    }

    pub(crate) fn hold_count(&self) -> usize {
        self.snapshots.values().map(|it| it.holds.len()).sum()
    }
}

impl SnapshotRecord {
    /// `backup by alice, audit by bob`; none without holds.
    #[must_use]
    pub fn describe_holds(&self) -> Option<String> {
        let holds = self.holds.iter().take(NAMED_MAX);
        let mut named = Vec::from_iter(holds.map(|(tag, it)| format!("{tag} by {}", it.who)));
        if self.holds.len() > NAMED_MAX {
            named.push(format!("and {} more", self.holds.len() - NAMED_MAX));
        }
        (!named.is_empty()).then(|| named.join(", "))
    }
}
