//! The volumes' records, found by id or by name, and counted by node.

use super::volume::{Deletion, Relocation, VolumeRecord};
use imbl::{OrdMap, OrdSet};
use isthmus_engine::{NodeId, SnapshotId, VolumeId};
use std::collections::BTreeMap;
use std::ops::Deref;

type Records = OrdMap<VolumeId, VolumeRecord>;

/// Volumes by id. Only the records are stored: the rest follows from them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Volumes {
    records: Records,
    /// Of those that are not deleted.
    ids: OrdMap<String, VolumeId>,
    deleted: OrdSet<(Deletion, VolumeId)>,
    /// Never zero.
    replicas: BTreeMap<NodeId, usize>,
    /// Those with a relocation: each commit looks at them.
    moving: OrdSet<VolumeId>,
    /// Origin, snapshot, clone.
    clones: OrdSet<(VolumeId, SnapshotId, VolumeId)>,
}

impl Volumes {
    /// The volume of that name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<(VolumeId, &VolumeRecord)> {
        let id = self.ids.get(name)?;
        Some((*id, self.records.get(id)?))
    }

    /// The volumes that are not deleted.
    pub fn live(&self) -> impl Iterator<Item = (&VolumeId, &VolumeRecord)> {
        self.records.iter().filter(|(_, it)| it.deletion.is_none())
    }

    /// The deleted ones, in the order of their deletion.
    pub fn deleted(&self) -> impl ExactSizeIterator<Item = (VolumeId, Deletion)> {
        self.deleted.iter().map(|(deletion, id)| (*id, *deletion))
    }

    /// How many volumes have a replica on the node.
    #[must_use]
    pub fn replicas_on(&self, node: NodeId) -> usize {
        self.replicas.get(&node).copied().unwrap_or_default()
    }

    /// The planned moves that are under way.
    pub fn relocations(&self) -> impl Iterator<Item = (VolumeId, Relocation)> {
        (self.moving.iter()).filter_map(|id| Some((*id, self.records.get(id)?.relocation?)))
    }

    /// The clones of a volume, each after the snapshot that it was made from.
    pub fn clones_of(&self, origin: VolumeId) -> impl Iterator<Item = (SnapshotId, VolumeId)> {
        let from = self.clones.range((origin, SnapshotId(0), VolumeId(0))..);
        from.map_while(move |(of, snapshot, clone)| (*of == origin).then_some((*snapshot, *clone)))
    }

    /// All clones, deleted ones too.
    pub fn clones(&self) -> impl Iterator<Item = VolumeId> {
        self.clones.iter().map(|(_, _, clone)| *clone)
    }

    /// Whether a clone reads this image.
    #[must_use]
    pub fn is_cloned(&self, origin: VolumeId, snapshot: SnapshotId) -> bool {
        let all = (origin, snapshot, VolumeId(0))..=(origin, snapshot, VolumeId(u64::MAX));
        self.clones.range(all).next().is_some()
    }

    /// Adds a volume, or replaces its record.
    pub fn insert(&mut self, id: VolumeId, record: VolumeRecord) {
        self.remove(&id);
        match record.deletion {
            None => drop(self.ids.insert(record.name.clone(), id)),
            Some(deletion) => drop(self.deleted.insert((deletion, id))),
        }
        for node in &record.replicas {
            *self.replicas.entry(*node).or_default() += 1;
        }
        self.moving.extend(record.relocation.map(|_| id));
        self.clones.extend(clone_entry(id, &record));
        self.records.insert(id, record);
    }

    pub(crate) fn remove(&mut self, id: &VolumeId) -> Option<VolumeRecord> {
        let record = self.records.remove(id)?;
        match record.deletion {
            None => drop(self.ids.remove(&record.name)),
            Some(deletion) => drop(self.deleted.remove(&(deletion, *id))),
        }
        self.moving.remove(id);
        if let Some(entry) = clone_entry(*id, &record) {
            self.clones.remove(&entry);
        }
        self.replicas.retain(|node, count| {
            *count -= usize::from(record.replicas.contains(node));
            *count > 0
        });
        Some(record)
    }

    /// To change anything but a volume's name, deletion, origin and relocation, and the nodes of its replicas.
    pub(crate) fn get_mut(&mut self, id: &VolumeId) -> Option<&mut VolumeRecord> {
        self.records.get_mut(id)
    }

    /// To change anything.
    pub(crate) fn edit(&mut self, id: VolumeId, change: impl FnOnce(&mut VolumeRecord)) {
        if let Some(mut record) = self.remove(&id) {
            change(&mut record);
            self.insert(id, record);
        }
    }

    /// Sets whether the node holds a replica of the volume.
    pub(crate) fn set_replica(&mut self, id: VolumeId, node: NodeId, holds: bool) {
        self.edit(id, |record| {
            match holds {
                true => record.replicas.insert(node),
                false => record.replicas.remove(&node),
            };
        });
    }

    /// Begins or ends a move. Returns the one before.
    pub(crate) fn set_relocation(
        &mut self,
        id: VolumeId,
        relocation: Option<Relocation>,
    ) -> Option<Relocation> {
        let record = self.records.get_mut(&id)?;
        match relocation {
            Some(_) => self.moving.insert(id),
            None => self.moving.remove(&id),
        };
        std::mem::replace(&mut record.relocation, relocation)
    }

    /// Whether names, moves and counts are what the records say.
    pub(crate) fn is_indexed(&self) -> bool {
        let mut replicas = BTreeMap::new();
        for node in self.records.values().flat_map(|record| &record.replicas) {
            *replicas.entry(*node).or_default() += 1;
        }
        let moving = self
            .records
            .iter()
            .filter(|(_, it)| it.relocation.is_some());
        let clones = self
            .records
            .iter()
            .filter_map(|(id, it)| clone_entry(*id, it));
        replicas == self.replicas
            && self.clones == clones.collect()
            && moving.map(|(id, _)| id).eq(&self.moving)
            && self.ids.len() + self.deleted.len() == self.records.len()
            && self
                .records
                .iter()
                .all(|(id, record)| match record.deletion {
                    None => self.ids.get(&record.name) == Some(id),
                    Some(deletion) => self.deleted.contains(&(deletion, *id)),
                })
    }
}

fn clone_entry(id: VolumeId, record: &VolumeRecord) -> Option<(VolumeId, SnapshotId, VolumeId)> {
    record.origin.map(|it| (it.volume, it.snapshot, id))
}

impl Deref for Volumes {
    type Target = Records;

    fn deref(&self) -> &Records {
        &self.records
    }
}

impl<'a> IntoIterator for &'a Volumes {
    type Item = (&'a VolumeId, &'a VolumeRecord);
    type IntoIter = <&'a Records as IntoIterator>::IntoIter;

    fn into_iter(self) -> Self::IntoIter {
        self.records.iter()
    }
}

impl FromIterator<(VolumeId, VolumeRecord)> for Volumes {
    fn from_iter<I: IntoIterator<Item = (VolumeId, VolumeRecord)>>(records: I) -> Volumes {
        let mut volumes = Volumes::default();
        for (id, record) in records {
            volumes.insert(id, record);
        }
        volumes
    }
}
