//! What the checker of half restores learns from kvdb's commits, and what the operator does about a volume that stays closed.

use super::Simulation;
use isthmus_catalog::{Catalog, Level, SnapshotCommand, VolumeRecord};
use isthmus_engine::{Position, Seq, VolumeId};
use std::sync::Arc;

impl Simulation {
    /// kvdb has committed something. Below level 4, the catalog does not mark a disk that goes back to the middle of a restore.
    pub(super) fn follow_half_restores(&mut self, before: &Catalog, after: &Catalog) {
        let began_below_fourth = (self.kvdb.versions().iter())
            .find(|it| it.cluster_id != 0)
            .is_some_and(|it| it.level < Level::FOURTH);
        // If all nodes go back, new records take the log positions of restores that never happened for them.
        let is_blind = began_below_fourth || self.scenario.all_go_back();
        if after.level < Level::THIRD || (self.scenario.has_rollbacks() && is_blind) {
            return;
        }
        for (&id, volume) in &after.volumes {
            let Some(old) = before.volumes.get(&id) else {
                // A forced generation that finds a volume knows none of its restores either.
                self.checkers.half_restores.forget(id);
                continue;
            };
            let checker = &mut self.checkers.half_restores;
            let is_accepted = old.is_half_restored()
                && !volume.is_closed_by_restore()
                && old.epoch == volume.epoch;
            if is_accepted || before.lineage != after.lineage {
                checker.forget(id);
            }
            let saved = volume
                .restore
                .and_then(|it| after.snapshots.get(&it.before));
            let cut = saved
                .filter(|it| it.is_ready())
                .and_then(|it| it.members.get(&id)?.cut);
            // A resumed restore may have an older snapshot in the place of `before`.
            if let Some(cut) = cut.filter(|_| old.restore.is_some()) {
                checker.begins(id, cut.position);
            }
            let is_received =
                |it: &Catalog| it.intake_of(id).is_some_and(|it| it.1.volumes[&id].is_done);
            if is_received(after) && !is_received(before) {
                // If the primary has died since its flush, the end is unknown, and this restore is not checked.
                let end = self.log_end(id, volume).unwrap_or_default();
                self.checkers.half_restores.ends(id, end);
            }
            let is_open =
                |it: &VolumeRecord| it.primary.is_some() && it.opened && !it.is_closed_by_restore();
            if is_open(volume)
                && !is_open(old)
                && let Some(end) = self.log_end(id, volume)
            {
                let checker = &mut self.checkers.half_restores;
                let checked = checker.serves(id, end);
                // A restore that was lost with its replicas ends where the new primary's records begin.
                checker.ends(
                    id,
                    Position {
                        epoch: volume.epoch,
                        seq: Seq::ZERO,
                    },
                );
                if let Err(what) = checked {
                    self.fail("half-restore", what);
                }
            }
        }
    }

    /// A primary says that its restore is complete.
    pub(super) fn restore_is_written(&mut self, id: VolumeId, primary: isthmus_engine::ReplicaId) {
        if let Some(status) = self.status_at(primary.node, id) {
            let end = Position {
                epoch: status.end_epoch,
                seq: status.end,
            };
            self.checkers.half_restores.ends(id, end);
        }
    }

    fn log_end(&self, id: VolumeId, volume: &VolumeRecord) -> Option<Position> {
        let status = self.status_at(volume.primary?.node, id)?;
        Some(Position {
            epoch: status.end_epoch,
            seq: status.end,
        })
    }

    /// Faults are over: the operator takes half-restored volumes as they are.
    pub(super) fn accept_half_restores(&mut self) {
        let catalog = Arc::clone(self.kvdb.catalog());
        for (&volume, _) in catalog
            .volumes
            .live()
            .filter(|(_, it)| it.is_half_restored())
        {
            self.ask_for_snapshots(SnapshotCommand::AcceptHalfRestore { volume });
        }
    }
}
