//! Marks follow what is committed of each volume; a stranded volume goes to a replica that is proven good enough (I13).

use super::Outcome;
use crate::command::{Answer, Refusal};
use crate::evidence::{Committed, Holding, Mark, Sighting};
use crate::level::Level;
use crate::record::Catalog;
use isthmus_engine::{Epoch, ReplicaId, VolumeId};
use std::collections::BTreeSet;

impl Catalog {
    /// A promotion begins: whoever is a member when it opens has taken this epoch.
    pub(super) fn mark_promotion(&mut self, id: VolumeId, epoch: Epoch) {
        if self.level > Level::FIRST {
            self.evidence.promotions.insert(id, epoch);
        }
    }

    /// The volume may be written from now on.
    pub(super) fn mark_opening(&mut self, id: VolumeId) {
        if let Some(epoch) = self.evidence.promotions.remove(&id) {
            let mark = self.mark_mut(id);
            (mark.epoch, mark.is_final, mark.restored_with_all) = (epoch, false, 0);
        }
    }

    /// What the volume held before counts no more.
    pub(super) fn drop_mark(&mut self, id: VolumeId) {
        self.evidence.marks.remove(&id);
        self.evidence.promotions.remove(&id);
        self.evidence.stranded.remove(&id);
    }

    /// Whether a replica's word of what is committed would move the volume's mark. Only a serving primary makes the first one: members that
    /// were never reconciled may differ.
    #[must_use]
    pub fn moves_mark(&self, id: VolumeId, replica: ReplicaId, committed: Committed) -> bool {
        let Some(volume) = self.volumes.get(&id) else {
            return false;
        };
        let counts = volume.in_sync.contains(&replica) && !self.unproven.contains(&id);
        match self.evidence.marks.get(&id) {
            Some(mark) => counts && committed.last.seq > mark.committed.last.seq,
            None => volume.opened && volume.primary == Some(replica),
        }
    }

    fn mark_mut(&mut self, id: VolumeId) -> &mut Mark {
        let unbroken_since = self.volumes.get(&id).map_or(Epoch::ZERO, |it| it.epoch);
        (self.evidence.marks.entry(id)).or_insert(Mark {
            unbroken_since,
            ..Mark::default()
        })
    }

    /// Refuses a primary that went back: it would throw out those that hold what it lacks.
    fn check_reaches_mark(
        &self,
        id: VolumeId,
        primary: ReplicaId,
        committed: Committed,
    ) -> Result<(), Refusal> {
        match self.evidence.marks.get(&id) {
            Some(mark) if committed.last.seq < mark.committed.last.seq => {
                Err(Refusal::NotInSync(primary))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn move_mark(&mut self, id: VolumeId, replica: ReplicaId, committed: Committed) -> bool {
        let moves = self.moves_mark(id, replica, committed);
        if moves {
            let mark = self.mark_mut(id);
            (mark.committed, mark.is_final) = (committed, false);
        }
        moves
    }

    pub(super) fn shrink_at(
        &mut self,
        (id, epoch, primary): (VolumeId, Epoch, ReplicaId),
        leaving: &BTreeSet<ReplicaId>,
        committed: Committed,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        self.check_reaches_mark(id, primary, committed)?;
        let outcome = self.shrink(id, epoch, primary, leaving, at_ms)?;
        self.move_mark(id, primary, committed);
        Ok(outcome)
    }

    pub(super) fn release_at(
        &mut self,
        (id, epoch, primary): (VolumeId, Epoch, ReplicaId),
        committed: Committed,
    ) -> Result<Outcome, Refusal> {
        self.check_reaches_mark(id, primary, committed)?;
        if self.led_by(id, epoch, primary)?.opened {
            self.move_mark(id, primary, committed);
            if let Some(mark) = self.evidence.marks.get_mut(&id) {
                mark.is_final = mark.committed.last == committed.last;
            }
        }
        self.release(id, epoch, primary)
    }

    /// Takes what is about the volumes' present epochs, and passes over the rest.
    pub(super) fn note_marks(
        &mut self,
        replica: ReplicaId,
        sightings: &[(VolumeId, Epoch, Sighting)],
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        if !self.is_registered(replica) {
            return Err(Refusal::NotInSync(replica));
        }
        let (mut is_new, mut settled) = (false, Vec::new());
        for (id, epoch, sighting) in sightings.iter().copied() {
            let volume = self.volumes.get(&id);
            if !volume.is_some_and(|it| it.epoch == epoch && it.replicas.contains(&replica.node)) {
                continue;
            }
            match (sighting, self.evidence.stranded.get_mut(&id)) {
                (Sighting::Committed(committed), _) => {
                    is_new |= self.move_mark(id, replica, committed);
                }
                (Sighting::Holds(holding), Some(holdings)) => {
                    holdings.retain(|other, _| other.node != replica.node || *other == replica);
                    is_new |= holdings.insert(replica, holding) != Some(holding);
                    settled.extend(self.settle(id, at_ms));
                }
                (Sighting::Holds(_), None) => {}
            }
        }
        // Losses first: the text is cut where it is long.
        settled.sort();
        Ok(match settled.is_empty() {
            true => Outcome::done(is_new),
            false => Outcome::Audited(Answer::Done, settled.join("; ")),
        })
    }

    /// Lets a stranded volume go on where no operator has to decide. Returns what happened, for the audit trail.
    fn settle(&mut self, id: VolumeId, at_ms: u64) -> Option<String> {
        let (volume, mark) = (self.volumes.get(&id)?, self.evidence.marks.get(&id)?);
        let holdings = self.evidence.stranded.get(&id)?;
        let may_serve = |replica: &ReplicaId| self.check_may_serve(volume, *replica).is_ok();
        let said = holdings.iter().filter(|(replica, _)| may_serve(replica));
        let (&best, &holding) = said.max_by_key(|(_, holding)| **holding)?;
        let mut candidates = volume.complete.iter().filter(|replica| may_serve(replica));
        let all_have_said = candidates.all(|replica| holdings.contains_key(replica));
        let (name, node) = (&volume.name, self.node_name(best.node));
        let what = match holding {
            Holding::Marked(last) if mark.is_final && last == mark.committed.last => {
                format!(
                    "volume {name} goes on from {node}, which holds every write that kvdb knows of"
                )
            }
            Holding::Marked(_) | Holding::Older(_)
                if mark.restored_with_all >= 2 && all_have_said =>
            {
                format!(
                    "LOSS: all nodes were restored; volume {name} goes on from the newest copy, on {node}, without later writes"
                )
            }
            Holding::Marked(_) | Holding::Older(_) | Holding::Nothing => return None,
        };
        self.name_replica(id, best, at_ms).ok().map(|_| what)
    }
}
