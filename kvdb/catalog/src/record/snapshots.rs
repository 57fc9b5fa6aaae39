//! The snapshots' records, found by id, by name or by volume.

use super::snapshot::SnapshotRecord;
use imbl::{OrdMap, OrdSet};
use isthmus_engine::{SnapshotId, VolumeId};
use std::ops::{Deref, RangeInclusive};

type Records = OrdMap<SnapshotId, SnapshotRecord>;

/// Snapshots by id. Only the records are stored: the rest follows from them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshots {
    records: Records,
    /// Of those that are not deleted.
    ids: OrdMap<String, SnapshotId>,
    members: OrdSet<(VolumeId, SnapshotId)>,
    /// The members of those that are being cut.
    cutting: OrdSet<(VolumeId, SnapshotId)>,
    failed: OrdSet<SnapshotId>,
    /// How many that have not failed each volume has. Never zero.
    images: OrdMap<VolumeId, usize>,
}

impl Snapshots {
    /// The snapshot of that name, in whatever state.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<(SnapshotId, &SnapshotRecord)> {
        self.entry(*self.ids.get(name)?)
    }

    /// All that have this member, failed and deleted ones too, by rising id.
    pub fn of(
        &self,
        volume: VolumeId,
    ) -> impl DoubleEndedIterator<Item = (SnapshotId, &SnapshotRecord)> {
        (self.members.range(all_of(volume))).filter_map(|(_, id)| self.entry(*id))
    }

    /// The one that the volume is to cut next.
    #[must_use]
    pub fn cutting(&self, volume: VolumeId) -> Option<(SnapshotId, &SnapshotRecord)> {
        let (_, id) = self.cutting.range(all_of(volume)).next()?;
        self.entry(*id)
    }

    /// Each member of each snapshot that is being cut.
    pub fn cutting_members(&self) -> impl Iterator<Item = (VolumeId, SnapshotId)> {
        self.cutting.iter().copied()
    }

    /// How many snapshots of the volume hold an image, or will.
    #[must_use]
    pub fn image_count(&self, volume: VolumeId) -> usize {
        self.images.get(&volume).copied().unwrap_or_default()
    }

    /// The members of all snapshots, counted.
    #[must_use]
    pub fn member_count(&self) -> usize {
        self.members.len()
    }

    /// Adds a snapshot, or replaces its record.
    pub fn insert(&mut self, id: SnapshotId, record: SnapshotRecord) {
        self.remove(id);
        if !record.is_deleted {
            self.ids.insert(record.name.clone(), id);
        }
        let members = record.members.keys().map(|volume| (*volume, id));
        self.members.extend(members.clone());
        if record.is_cutting() {
            self.cutting.extend(members);
        }
        if record.has_failed() {
            self.failed.insert(id);
        } else {
            for volume in record.members.keys() {
                self.images.insert(*volume, self.image_count(*volume) + 1);
            }
        }
        self.records.insert(id, record);
    }

    pub(crate) fn remove(&mut self, id: SnapshotId) -> Option<SnapshotRecord> {
        let record = self.records.remove(&id)?;
        if !record.is_deleted {
            self.ids.remove(&record.name);
        }
        for volume in record.members.keys() {
            self.members.remove(&(*volume, id));
            self.cutting.remove(&(*volume, id));
            match self.image_count(*volume) - usize::from(!record.has_failed()) {
                0 => self.images.remove(volume),
                count => self.images.insert(*volume, count),
            };
        }
        self.failed.remove(&id);
        Some(record)
    }

    /// To change anything. One that is left without members goes.
    pub(crate) fn edit(&mut self, id: SnapshotId, change: impl FnOnce(&mut SnapshotRecord)) {
        if let Some(mut record) = self.remove(id) {
            change(&mut record);
            if !record.members.is_empty() {
                self.insert(id, record);
            }
        }
    }

    /// To change anything but its name, its state, and which volumes are members.
    pub(crate) fn get_mut(&mut self, id: SnapshotId) -> Option<&mut SnapshotRecord> {
        self.records.get_mut(&id)
    }

    pub(crate) fn failed(&self) -> &OrdSet<SnapshotId> {
        &self.failed
    }

    /// Whether the indexes are what the records say, and no name is used twice.
    pub(crate) fn is_indexed(&self) -> bool {
        let anew: Snapshots = self.records.clone().into_iter().collect();
        let named = self.records.values().filter(|it| !it.is_deleted);
        *self == anew && named.count() == self.ids.len()
    }

    fn entry(&self, id: SnapshotId) -> Option<(SnapshotId, &SnapshotRecord)> {
        Some((id, self.records.get(&id)?))
    }
}

fn all_of(volume: VolumeId) -> RangeInclusive<(VolumeId, SnapshotId)> {
    (volume, SnapshotId(0))..=(volume, SnapshotId(u64::MAX))
}

impl Deref for Snapshots {
    type Target = Records;

    fn deref(&self) -> &Records {
        &self.records
    }
}

impl<'a> IntoIterator for &'a Snapshots {
    type Item = (&'a SnapshotId, &'a SnapshotRecord);
    type IntoIter = <&'a Records as IntoIterator>::IntoIter;

    fn into_iter(self) -> Self::IntoIter {
        self.records.iter()
    }
}

impl FromIterator<(SnapshotId, SnapshotRecord)> for Snapshots {
    fn from_iter<I: IntoIterator<Item = (SnapshotId, SnapshotRecord)>>(records: I) -> Snapshots {
        let mut snapshots = Snapshots::default();
        for (id, record) in records {
            snapshots.insert(id, record);
        }
        snapshots
    }
}
