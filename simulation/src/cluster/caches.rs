//! Caches that are lost without a reboot, reboots that lose nothing, and the facts for the checker of rewinds.

use super::Simulation;
use super::node::index_of;
use crate::scenario::Micros;
use isthmus_catalog::{Durability, Level, VolumeRecord};
use isthmus_engine::{NodeId, Position, ReplicaId, VolumeId};
use isthmus_host::CacheEvidence;
use isthmus_journal::Lsn;
use isthmus_mutation::Mutation;

impl Simulation {
    /// The disk loses what was not synced, and the machine's memory stays.
    pub(super) fn remount(&mut self, index: usize, for_us: Micros) {
        if let Some(written) = self.lose_unsynced(index, for_us) {
            self.nodes[index].evidence = Some(CacheEvidence {
                at_stop: None,
                in_memory: Some(written),
            });
        }
    }

    /// The process records how far it has written, and the machine's memory is lost. Whether its last sync succeeded is up to the seed.
    pub(super) fn reboot(&mut self, index: usize, for_us: Micros) {
        if let Some(written) = self.lose_unsynced(index, for_us) {
            self.nodes[index].evidence = Some(CacheEvidence {
                at_stop: Some(written),
                in_memory: None,
            });
        }
    }

    fn lose_unsynced(&mut self, index: usize, for_us: Micros) -> Option<Lsn> {
        let written = self.nodes.get(index)?.host.as_ref()?.journal_written();
        self.die(index, true, for_us);
        Some(written)
    }

    /// A process starts: as `isthmusd` does, it keeps the id of its cache only on evidence.
    pub(super) fn judge_cache(&mut self, index: usize, recovered: Lsn) {
        let node = &mut self.nodes[index];
        let evidence = node.evidence.replace(CacheEvidence::default());
        let is_lost = evidence.is_some_and(|it| !it.shows_nothing_lost(recovered));
        node.boot += u128::from(is_lost && !Mutation::ForgetReboot.is_on());
    }

    /// The node has answered clients.
    pub(super) fn note_answered(&mut self, index: usize) {
        let replicas = self.nodes[index].host.iter().flat_map(|it| it.replicas());
        for (volume, replica) in replicas {
            let engine = replica.engine();
            let seq = engine.answered();
            if engine.answers_held()
                && engine.is_serving()
                && let Some(epoch) = engine.log().history().epoch_of(seq)
            {
                self.checkers
                    .rewinding
                    .answered(*volume, Position { epoch, seq });
            }
        }
    }

    /// kvdb has committed a change of the volume.
    pub(super) fn check_promotion(
        &mut self,
        volume: VolumeId,
        old: &VolumeRecord,
        new: &VolumeRecord,
        level: Level,
    ) {
        if new.opened && !old.opened {
            self.checkers.rewinding.forget(volume);
        }
        // Below level 3 any member may lead once all are marked. A disk that was put back or has rotted lacks more than its cache.
        let is_judged = level >= Level::THIRD
            && new.policy.durability == Durability::Flush
            && !self.scenario.has_rollbacks()
            && !self.scenario.has_rot();
        let Some(primary) = new
            .primary
            .filter(|_| is_judged && new.primary != old.primary)
        else {
            return;
        };
        let end_of = |member: &ReplicaId| -> Option<(NodeId, Position)> {
            let node = &self.nodes[index_of(member.node)];
            let engine = node.host.as_ref()?.replicas().get(&volume)?.engine();
            let (epoch, seq) = (engine.end_epoch(), engine.log().end());
            // A request of an earlier process may be committed after its node has started again.
            (node.registered && engine.me() == *member)
                .then_some((node.id, Position { epoch, seq }))
        };
        let Some(leader) = end_of(&primary) else {
            return;
        };
        let members = new.opened_set.iter().filter_map(end_of);
        if let Err(what) = self.checkers.rewinding.promoted(volume, leader, members) {
            self.fail("rewind", what);
        }
    }
}
