//! Going on without quorum: a generation that is forced from what one survivor holds, and the replicas that are named in it.

use super::Outcome;
use crate::answer::{Answer, Refusal};
use crate::level::Level;
use crate::record::{Catalog, Handover, Lineage};
use isthmus_engine::{Epoch, ReplicaId, VolumeId};
use std::collections::BTreeMap;

impl Catalog {
    pub(super) fn force_generation(&mut self, id: u64) -> Result<Outcome, Refusal> {
        if id == 0 || self.lineage.0.len() >= Lineage::MAX {
            return Err(Refusal::Invalid(format!(
                "a generation has a random id other than 0, and a cluster at most {} of them",
                Lineage::MAX
            )));
        }
        let before = self.generation;
        let unheard = self.next_volume;
        let next_volume = unheard
            .checked_add(Catalog::IDS_PASSED_OVER)
            .ok_or_else(|| Refusal::Invalid("all volume ids are used up".to_owned()))?;
        let next_snapshot = self
            .snapshot_id_min()
            .saturating_add(Catalog::IDS_PASSED_OVER);
        self.generation = self.lineage.number() + 1;
        let epochs: Result<BTreeMap<VolumeId, Epoch>, Refusal> = self
            .volumes
            .iter()
            .map(|(id, volume)| Ok((*id, self.epoch_after(volume.epoch)?)))
            .collect();
        let epochs = match epochs {
            Ok(epochs) => epochs,
            Err(refusal) => {
                self.generation = before;
                return Err(refusal);
            }
        };
        for (id, epoch) in epochs {
            if let Some(volume) = self.volumes.get_mut(&id) {
                volume.epoch = epoch;
                volume.end_taken();
                volume.drop_mark();
                volume.is_set_void = true;
                volume.ruling = None;
            }
            self.volumes.set_relocation(id, None);
        }
        self.undelete_all();
        self.lineage = self.lineage.forced(id);
        self.unheard.push((unheard, next_volume));
        self.next_volume = next_volume;
        if self.level >= Level::THIRD {
            let cutting = self
                .snapshots
                .cutting_members()
                .map(|(_, id)| (id.0, id.0 + 1));
            let ids = &mut self.unheard_images.ids;
            ids.extend(cutting.collect::<std::collections::BTreeSet<_>>());
            ids.push((self.next_snapshot, next_snapshot));
        }
        if self.level > Level::FIRST {
            self.next_snapshot = next_snapshot;
        }
        for node in self.nodes.values_mut() {
            node.went_on_without.clear();
        }
        let mut what = format!(
            "forced generation {}: the in-sync sets of {} volumes count no more until a replica is named for each",
            self.lineage,
            self.volumes.len()
        );
        self.give_up_restores_and_cuts(&mut what);
        self.doubt_protections();
        Ok(Outcome::Audited(Answer::Done, what))
    }

    pub(super) fn name_replica(
        &mut self,
        id: VolumeId,
        replica: ReplicaId,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        if !self.is_unproven(id) {
            return Err(Refusal::Proven(volume.name.clone()));
        }
        self.check_may_serve(volume, replica)?;
        self.check_others_are_off(volume, replica)?;
        let what = format!(
            "named replica {replica} on {} as the one that counts of volume {}: what only others hold is given up",
            self.node_name(replica.node),
            volume.name
        );
        let epoch = self.make_the_set(id, replica, at_ms)?;
        Ok(Outcome::Audited(Answer::Epoch(epoch), what))
    }

    fn make_the_set(
        &mut self,
        id: VolumeId,
        replica: ReplicaId,
        at_ms: u64,
    ) -> Result<Epoch, Refusal> {
        let epoch = self.epoch_after(self.volume(id)?.epoch)?;
        let volume = self.volume_mut(id)?;
        volume.mark_unfinished_copies();
        volume.doubt_half_restore(replica.node);
        volume.epoch = epoch;
        volume.primary = None;
        volume.opened = true;
        volume.in_sync = [replica].into();
        volume.opened_set = [replica].into();
        // It says so itself, which is newer than what was known here.
        volume.complete.insert(replica);
        // Nobody is known to whose grants could be waited for: whoever is promoted waits for a whole lease.
        volume.handover = Handover::Taken;
        volume.granted_set.clear();
        volume.rebooted.clear();
        volume.log_ends.clear();
        volume.is_set_void = false;
        volume.suspended_for = None;
        volume.drop_mark();
        self.end_devices(id, at_ms);
        self.follow_rewind(id, at_ms);
        self.note_protection(id, at_ms);
        Ok(epoch)
    }

    /// The operator gives up the records that this replica has lost from its journal, and makes it the set.
    pub(super) fn accept_loss(
        &mut self,
        id: VolumeId,
        replica: ReplicaId,
        epoch: Epoch,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        let volume = self.volume(id)?;
        let is_idle_member = volume.primary.is_none() && volume.in_sync.contains(&replica);
        if volume.epoch != epoch || !(is_idle_member || self.is_unproven(id)) {
            return Err(Refusal::Invalid(format!(
                "volume {0} has changed meanwhile: see domain-ctl explain volume {0}",
                volume.name
            )));
        }
        let what = format!(
            "volume {} goes on from the last checkpoint of its replica on {}: later writes are given up",
            volume.name,
            self.node_name(replica.node)
        );
        self.check_may_serve(volume, replica)?;
        if self.is_unproven(id) {
            self.check_others_are_off(volume, replica)?;
        }
        let epoch = self.make_the_set(id, replica, at_ms)?;
        let volume = self.volume_mut(id)?;
        volume.loss_accepted = Some(epoch);
        if volume.restore.is_none() {
            volume.doubt_last_restore(replica.node);
        }
        Ok(Outcome::Audited(Answer::Epoch(epoch), what))
    }

    /// Whether this replica is to go on without the records that it has lost. That ends with the next promotion, before any new write.
    #[must_use]
    pub fn is_loss_accepted(&self, id: VolumeId, replica: ReplicaId) -> bool {
        (self.volumes.get(&id))
            .is_some_and(|it| it.loss_accepted == Some(it.epoch) && it.in_sync.contains(&replica))
    }

    /// Whether a volume that is not in the catalog was deleted: if not, the present generation may not have heard of it.
    #[must_use]
    pub fn was_deleted(&self, volume: VolumeId) -> bool {
        volume.0 < self.next_volume
            && !self.volumes.contains_key(&volume)
            && !self.is_unheard(volume)
    }
}
