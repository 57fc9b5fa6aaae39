//! After a forced generation, nodes report what their replicas hold beyond the catalog, and the catalog adopts it (decision 61).
//!
//! Replicas know ids and sizes, but no names or policies. So an adopted volume or snapshot is called `recovered-ID`. Like every volume
//! after a forced generation, an adopted one is served only once an operator has named its replica.

use super::Outcome;
use super::volumes::check_bytes;
use crate::answer::{Answer, Refusal};
use crate::level::Level;
use crate::record::{
    Catalog, Cut, Handover, Inventory, Origin, SnapshotMember, SnapshotRecord, SnapshotState,
    VolumeRecord,
};
use isthmus_engine::{Epoch, NodeId, ReplicaId, SnapshotId, VolumeId};
use std::collections::BTreeSet;

/// The block size of adopted volumes: clients that used 4096 bytes can use this one, too.
const BLOCK_BYTES: u32 = 512;

impl Catalog {
    /// Whether [`crate::ReplicaCommand::Adopt`] has something to add for this replica.
    #[must_use]
    pub fn lacks(&self, id: VolumeId, node: NodeId, found: &Inventory) -> bool {
        let Some(volume) = self.volumes.get(&id) else {
            return self.is_unheard(id);
        };
        if !volume.replicas.contains(&node) {
            // Once a replica was chosen, a resync would overwrite this one, which the operator has not seen. It stays as it is.
            return volume.is_set_void && found.epoch.generation < self.generation;
        }
        let mut images = found.images.iter();
        found.bytes > volume.bytes || images.any(|(it, _)| self.unheard_images.contains(*it, id))
    }

    /// Data nodes that may hold a replica of an adopted volume without being listed: it lists only those that have reported one.
    pub fn unlisted_holders(&self, id: VolumeId) -> impl Iterator<Item = NodeId> {
        // Only the name tells that a volume was adopted. A namesake merely gets the same caution.
        let adopted = (self.volumes.get(&id)).filter(|it| it.name.starts_with(&adopted_name(id)));
        self.nodes.keys().copied().filter(move |node| {
            self.is_data_node(*node) && adopted.is_some_and(|it| !it.replicas.contains(node))
        })
    }

    /// What becomes of data that this catalog does not know, if a generation is forced from it.
    #[must_use]
    pub fn fate_of_unknown_data(&self) -> &'static str {
        match self.level >= Level::THIRD {
            true => {
                "volumes, snapshots and growth that only replicas know of are added as their nodes start, named recovered-ID"
            }
            false => {
                "below level 3, snapshots and growth that only replicas know of are lost, and such volumes stay on disk for isthmusd salvage"
            }
        }
    }

    pub(super) fn adopt(
        &mut self,
        id: VolumeId,
        replica: ReplicaId,
        found: &Inventory,
        at_ms: u64,
    ) -> Result<Outcome, Refusal> {
        if self.generation == 0 || !self.lacks(id, replica.node, found) {
            return Ok(Outcome::done(false));
        }
        self.check_adoption(id, replica, found)?;
        let mut added = Vec::new();
        if !self.volumes.contains_key(&id) {
            let volume = self.volume_for(id, replica, found, at_ms)?;
            self.note_heard_of(id);
            self.insert_under_free_name(id, volume);
            added.push("the volume itself".to_owned());
        } else if !self.volumes[&id].replicas.contains(&replica.node) {
            self.volumes.set_replica(id, replica.node, true);
            added.push("a replica".to_owned());
        }
        self.note_protection(id, at_ms);
        let volume = self.volume_mut(id)?;
        if found.bytes > volume.bytes {
            volume.bytes = found.bytes;
            added.push(format!("a size of {} bytes", found.bytes));
        }
        for (snapshot, cut) in &found.images {
            if self.unheard_images.contains(*snapshot, id) {
                let name = self.adopt_image(id, *snapshot, *cut, at_ms);
                added.extend(name.map(|name| format!("snapshot {name}")));
            }
        }
        let what = format!(
            "{} holds more of volume {} than the catalog knew; added {}",
            self.node_name(replica.node),
            self.volumes[&id].name,
            added.join(", ")
        );
        Ok(Outcome::Audited(Answer::Done, what))
    }

    fn check_adoption(
        &self,
        id: VolumeId,
        replica: ReplicaId,
        found: &Inventory,
    ) -> Result<(), Refusal> {
        check_bytes(found.bytes)?;
        let (known, node) = (self.volumes.get(&id), replica.node);
        let neighbours = known.iter().flat_map(|volume| &volume.replicas);
        let neighbours =
            neighbours.filter(|it| **it != node && self.domain_of(**it) == self.domain_of(node));
        let origin = known.map_or(found.origin, |volume| volume.origin);
        let images = found.images.len();
        let why = if !self.is_registered(replica) || self.is_diskless(node) {
            "its node has not registered this store"
        } else if origin.is_some_and(|it| it.volume >= id || !self.has_origin(it, &[node].into())) {
            "its origin is not in the catalog yet"
        } else if found.images.iter().any(|(_, cut)| cut.bytes > found.bytes) {
            "a snapshot is larger than its volume"
        } else if neighbours.count() >= usize::from(Catalog::REPLICAS_PER_DOMAIN_MAX)
            || (known.is_none() && self.volumes.len() >= Catalog::VOLUMES_MAX)
            || origin
                .is_some_and(|it| self.origins_of(it.volume).count() >= Catalog::CLONE_DEPTH_MAX)
            || self.snapshots.image_count(id) + images > Catalog::VOLUME_SNAPSHOTS_MAX
            || self.snapshots.len() + images > Catalog::SNAPSHOTS_MAX
            || self.snapshots.member_count() + images > Catalog::IMAGES_MAX
        {
            "a limit on replicas, volumes or snapshots is reached"
        } else {
            return Ok(());
        };
        Err(Refusal::Invalid(format!(
            "replica {replica} of volume {id} can't be adopted: {why}"
        )))
    }

    fn volume_for(
        &self,
        id: VolumeId,
        replica: ReplicaId,
        found: &Inventory,
        at_ms: u64,
    ) -> Result<VolumeRecord, Refusal> {
        Ok(VolumeRecord {
            name: adopted_name(id),
            bytes: found.bytes,
            block_bytes: BLOCK_BYTES,
            created_ms: at_ms,
            epoch: self.epoch_after(Epoch {
                generation: self.generation,
                ..found.epoch
            })?,
            opened: true,
            served: true,
            is_set_void: true,
            in_sync: [replica].into(),
            opened_set: [replica].into(),
            complete: [replica].into(),
            handover: Handover::Taken,
            replicas: [replica.node].into(),
            origin: found.origin,
            ..VolumeRecord::default()
        })
    }

    /// Returns the snapshot's name, unless an operator has deleted it since another member was adopted.
    fn adopt_image(
        &mut self,
        id: VolumeId,
        snapshot: SnapshotId,
        cut: Cut,
        at_ms: u64,
    ) -> Option<String> {
        self.unheard_images.note_heard_of(snapshot, id);
        let known = self.snapshots.get(&snapshot).cloned();
        let is_full = |it: &SnapshotRecord| it.members.len() >= Catalog::GROUP_VOLUMES_MAX;
        let mut record = match known {
            Some(record) if record.is_deleted || (record.is_ready() && is_full(&record)) => {
                return None;
            }
            Some(record) if record.is_ready() => record,
            // The forced generation has failed it, though it may have become ready.
            failed => SnapshotRecord {
                name: match failed {
                    Some(failed) => failed.name,
                    None => self.free_snapshot_name(&format!("recovered-{}", snapshot.0), snapshot),
                },
                created_ms: at_ms,
                state: SnapshotState::Ready,
                members: [].into(),
                schedule: None,
                is_deleted: false,
                holds: [].into(),
                original_ms: None,
                later_times: [].into(),
                original_names: [].into(),
                provenances: [].into(),
            },
        };
        let (cut, has_held) = (Some(cut), true);
        record.members.insert(id, SnapshotMember { cut, has_held });
        let name = record.name.clone();
        self.snapshots.insert(snapshot, record);
        Some(name)
    }

    /// Whether a clone of this image may have replicas on these nodes.
    pub(super) fn has_origin(&self, origin: Origin, nodes: &BTreeSet<NodeId>) -> bool {
        let snapshot = self.snapshots.get(&origin.snapshot);
        snapshot.is_some_and(|it| it.is_ready() && it.members.contains_key(&origin.volume))
            && (self.volumes.get(&origin.volume)).is_some_and(|it| nodes.is_subset(&it.replicas))
    }

    pub(super) fn is_unheard(&self, id: VolumeId) -> bool {
        (self.unheard.iter()).any(|(from, to)| (*from..*to).contains(&id.0))
    }

    /// The volume is in the catalog from now on: if it is erased, its replicas go.
    pub(super) fn note_heard_of(&mut self, id: VolumeId) {
        let parts = (self.unheard.iter())
            .flat_map(|&(from, to)| [(from, to.min(id.0)), (from.max(id.0 + 1), to)]);
        self.unheard = parts.filter(|(from, to)| from < to).collect();
    }

    pub(super) fn insert_under_free_name(&mut self, id: VolumeId, mut volume: VolumeRecord) {
        if volume.deletion.is_none() {
            volume.name = free_name(&volume.name, id.0, |it| self.volumes.named(it).is_none());
        }
        self.volumes.insert(id, volume);
    }

    pub(super) fn free_snapshot_name(&self, name: &str, id: SnapshotId) -> String {
        free_name(name, id.0, |it| self.snapshots.named(it).is_none())
    }
}

fn adopted_name(id: VolumeId) -> String {
    format!("recovered-{}", id.0)
}

/// `name`, or else `name-NUMBER` with the first free number from `id` on.
fn free_name(name: &str, id: u64, is_free: impl Fn(&str) -> bool) -> String {
    let others = (id..).map(|number| format!("{name:.40}-{number}"));
    let mut names = std::iter::once(name.to_owned()).chain(others);
    names.find(|it| is_free(it)).unwrap_or_default()
}
