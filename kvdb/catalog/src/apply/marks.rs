//! Marks follow what is committed of each volume; a stranded volume goes to a replica that is proven good enough (I13).

use super::Outcome;
use crate::answer::{Answer, Refusal};
use crate::command::Sighting;
use crate::level::Level;
use crate::record::{Catalog, Committed, Holding, Loss, LossCause, Mark, VolumeRecord};
use isthmus_engine::{Epoch, ReplicaId, SnapshotId, VolumeId};
use std::collections::BTreeSet;

impl VolumeRecord {
    /// The volume may be written from now on.
    pub(super) fn mark_opening(&mut self) {
        if let Some(epoch) = self.promotion.take() {
            let mark = self.mark_mut();
            (mark.epoch, mark.is_final, mark.restored_with_all) = (epoch, false, 0);
        }
    }

    /// What the volume held before counts no more.
    pub(super) fn drop_mark(&mut self) {
        (self.mark, self.promotion, self.stranded) = (None, None, None);
    }

    fn mark_mut(&mut self) -> &mut Mark {
        self.mark.get_or_insert(Mark {
            unbroken_since: self.epoch,
            ..Mark::default()
        })
    }
}

impl Catalog {
    /// Whether a replica's word of what is committed would move the volume's mark. Only a serving primary makes the first one: members that
    /// were never reconciled may differ.
    #[must_use]
    pub fn moves_mark(&self, id: VolumeId, replica: ReplicaId, committed: Committed) -> bool {
        let Some(volume) = self.volumes.get(&id) else {
            return false;
        };
        let counts = volume.in_sync.contains(&replica) && !volume.is_set_void;
        match volume.mark {
            Some(mark) => counts && committed.last.seq > mark.committed.last.seq,
            None => volume.opened && volume.primary == Some(replica),
        }
    }

    /// Whether the volume may have gone back in time since this snapshot of it was cut.
    pub(super) fn may_be_set_back(&self, id: VolumeId, snapshot: SnapshotId) -> bool {
        let cut = (self.snapshots.get(&snapshot)).and_then(|it| it.members.get(&id)?.cut);
        cut.is_some_and(|cut| {
            self.mark(id)
                .is_none_or(|it| it.unbroken_since > cut.position.epoch)
        })
    }

    /// Refuses a primary that went back: it would throw out those that hold what it lacks.
    fn check_reaches_mark(
        &self,
        id: VolumeId,
        primary: ReplicaId,
        committed: Committed,
    ) -> Result<(), Refusal> {
        match self.mark(id) {
            Some(mark) if committed.last.seq < mark.committed.last.seq => {
                Err(Refusal::NotInSync(primary))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn move_mark(&mut self, id: VolumeId, replica: ReplicaId, committed: Committed) -> bool {
        let moves = self.moves_mark(id, replica, committed);
        if moves && let Some(volume) = self.volumes.get_mut(&id) {
            let mark = volume.mark_mut();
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
            if let Some(mark) = &mut self.volume_mut(id)?.mark {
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
            match (sighting, &mut self.volume_mut(id)?.stranded) {
                (Sighting::Committed(committed), _) => {
                    is_new |= self.move_mark(id, replica, committed);
                }
                (Sighting::Holds(holding), Some(holdings)) => {
                    holdings.retain(|other, _| other.node != replica.node || *other == replica);
                    is_new |= holdings.insert(replica, holding) != Some(holding);
                    settled.extend(self.settle(id, at_ms));
                }
                (Sighting::Holds(holding), None) => {
                    let volume = self.volume_mut(id)?;
                    if volume.compares_logs() && volume.opened_set.contains(&replica) {
                        is_new |= volume.log_ends.insert(replica, holding) != Some(holding);
                        settled.extend(self.choose_longest_log(id, at_ms));
                    }
                }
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
        let (volume, mark) = (self.volumes.get(&id)?, self.mark(id)?);
        let holdings = self.stranded(id)?;
        let may_serve = |replica: &ReplicaId| self.check_may_serve(volume, *replica).is_ok();
        let said = holdings.iter().filter(|(replica, _)| may_serve(replica));
        let (&best, &holding) = said.max_by_key(|(_, holding)| **holding)?;
        let mut candidates = volume.complete.iter().filter(|replica| may_serve(replica));
        let all_have_said = candidates.all(|replica| holdings.contains_key(replica));
        let (name, node) = (&volume.name, self.node_name(best.node));
        let is_whole = mark.is_final && holding == Holding::Marked(mark.committed.last);
        let what = match holding {
            _ if is_whole => {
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
        self.name_replica(id, best, at_ms).ok()?;
        // One audit record has room for only a few volumes.
        if !is_whole && self.level >= Level::FOURTH {
            let (cause, survivors) = (LossCause::Restored, [best.node].into());
            let volume = self.volumes.get_mut(&id)?;
            (volume.loss, volume.is_loss_acknowledged) = (
                Some(Loss {
                    at_ms,
                    cause,
                    survivors,
                }),
                false,
            );
        }
        Some(what)
    }
}
