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
        let epoch = self.epoch_after(volume.epoch)?;
        let what = format!(
            "named replica {replica} on {} as the one that counts of volume {}: what only others hold is given up",
            self.node_name(replica.node),
            volume.name
        );
        let volume = self.volume_mut(id)?;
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
        volume.is_set_void = false;
        // A mounted file system would corrupt a volume that went back in time.
        volume.attachments.clear();
        volume.drop_mark();
        self.note_protection(id, at_ms);
        Ok(Outcome::Audited(Answer::Epoch(epoch), what))
    }

    /// This catalog, which was saved earlier, in the place of `held`, from which a generation is then forced. What `held` has beyond it is
    /// given up, but replicas of volumes that only `held` knows are kept where they are, and so is the audit trail.
    ///
    /// # Errors
    /// When this catalog is not one of an earlier time of the same cluster: another id, or a lineage that does not lead to `lineage`.
    pub fn restored_over(
        mut self,
        held: &Catalog,
        cluster_id: u64,
        lineage: &Lineage,
    ) -> Result<Catalog, Refusal> {
        if self.cluster_id != cluster_id {
            return Err(Refusal::OtherCluster(cluster_id));
        }
        if self.lineage != *lineage && !lineage.descends_from(&self.lineage) {
            return Err(Refusal::Invalid(format!(
                "the snapshot is of generation {}, from which the present one ({lineage}) was not forced",
                self.lineage
            )));
        }
        if held.next_volume > self.next_volume {
            self.unheard.push((self.next_volume, held.next_volume));
            self.next_volume = held.next_volume;
        }
        if self.level > Level::FIRST {
            self.next_snapshot = self.next_snapshot.max(held.next_snapshot);
        }
        self.generation = lineage.number();
        self.lineage = lineage.clone();
        if held.revision > self.revision {
            // What was done since is undone, not unsaid.
            self.audit = held.audit.clone();
            self.revision = held.revision;
        }
        Ok(self)
    }

    /// Whether a volume that is not in the catalog was deleted: if not, the present generation may not have heard of it.
    #[must_use]
    pub fn was_deleted(&self, volume: VolumeId) -> bool {
        let is_unheard = |(from, to): &(u64, u64)| (*from..*to).contains(&volume.0);
        volume.0 < self.next_volume
            && !self.volumes.contains_key(&volume)
            && !self.unheard.iter().any(is_unheard)
    }
}
