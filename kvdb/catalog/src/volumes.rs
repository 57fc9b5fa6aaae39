//! The volumes' records, found by id or by name, and counted by node.

use crate::record::VolumeRecord;
use imbl::OrdMap;
use isthmus_engine::{NodeId, VolumeId};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::BTreeMap;
use std::ops::Deref;

type Records = OrdMap<VolumeId, VolumeRecord>;

/// Volumes by id. Only the records are stored: the rest follows from them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Volumes {
    records: Records,
    ids: OrdMap<String, VolumeId>,
    /// Never zero.
    replicas: BTreeMap<NodeId, usize>,
}

impl Volumes {
    /// The volume of that name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<(VolumeId, &VolumeRecord)> {
        let id = self.ids.get(name)?;
        Some((*id, self.records.get(id)?))
    }

    /// How many volumes have a replica on the node.
    #[must_use]
    pub fn replicas_on(&self, node: NodeId) -> usize {
        self.replicas.get(&node).copied().unwrap_or_default()
    }

    /// Adds a volume, or replaces its record.
    pub fn insert(&mut self, id: VolumeId, record: VolumeRecord) {
        self.remove(&id);
        self.ids.insert(record.name.clone(), id);
        for node in &record.replicas {
            *self.replicas.entry(*node).or_default() += 1;
        }
        self.records.insert(id, record);
    }

    pub(crate) fn remove(&mut self, id: &VolumeId) -> Option<VolumeRecord> {
        let record = self.records.remove(id)?;
        self.ids.remove(&record.name);
        self.replicas.retain(|node, count| {
            *count -= usize::from(record.replicas.contains(node));
            *count > 0
        });
        Some(record)
    }

    /// To change anything but a volume's name and the nodes of its replicas.
    pub(crate) fn get_mut(&mut self, id: &VolumeId) -> Option<&mut VolumeRecord> {
        self.records.get_mut(id)
    }

    /// Sets whether the node holds a replica of the volume.
    pub(crate) fn set_replica(&mut self, id: VolumeId, node: NodeId, holds: bool) {
        if let Some(mut record) = self.remove(&id) {
            match holds {
                true => record.replicas.insert(node),
                false => record.replicas.remove(&node),
            };
            self.insert(id, record);
        }
    }

    /// Whether names and counts are what the records say.
    pub(crate) fn is_indexed(&self) -> bool {
        let mut replicas = BTreeMap::new();
        for node in self.records.values().flat_map(|record| &record.replicas) {
            *replicas.entry(*node).or_default() += 1;
        }
        replicas == self.replicas
            && self.ids.len() == self.records.len()
            && (self.records.iter()).all(|(id, record)| self.ids.get(&record.name) == Some(id))
    }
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

impl Serialize for Volumes {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        self.records.serialize(to)
    }
}

impl<'de> Deserialize<'de> for Volumes {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Volumes, D::Error> {
        let mut volumes = Volumes::default();
        for (id, record) in BTreeMap::deserialize(from)? {
            volumes.insert(id, record);
        }
        Ok(volumes)
    }
}
