//! Which volumes two catalogs say different things about.

use crate::record::Catalog;
use imbl::{OrdMap, ordmap};
use isthmus_engine::{SnapshotId, VolumeId};
use std::collections::BTreeSet;

/// Whom the difference between two catalogs concerns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Concerned {
    /// These volumes, and no others.
    Volumes(BTreeSet<VolumeId>),
    /// Any volume: a node, a domain or the cluster has changed.
    All,
}

impl Catalog {
    /// Whom it concerns that this catalog takes the place of `other`. What the two share as clones is not looked at.
    #[must_use]
    pub fn difference(&self, other: &Catalog) -> Concerned {
        // Every field is named, so that a new one can't be forgotten.
        let Catalog {
            cluster_id,
            generation,
            domains,
            nodes,
            lineage,
            unheard,
            level,
            volumes,
            snapshots,
            next_snapshot: _,
            unheard_images: _,
            schedules: _,
            repositories: _,
            far: _,
            upkeep: _,
            unprotected: _,
            stop_permits: _,
            joining: _,
            jobs,
            cluster_name: _,
            revision: _,
            next_volume: _,
            updates: _,
            access: _,
            audit: _,
            answers: _,
            failovers: _,
        } = self;
        let is_same_cluster = *cluster_id == other.cluster_id
            && *generation == other.generation
            && *domains == other.domains
            && *nodes == other.nodes
            && *lineage == other.lineage
            && *unheard == other.unheard
            && *level == other.level;
        if !is_same_cluster
            || self.has_passed_images_since(other)
            || other.has_passed_images_since(self)
        {
            return Concerned::All;
        }
        let mut concerned: BTreeSet<VolumeId> = differing(volumes, &other.volumes).collect();
        let flattening = [jobs, &other.jobs].map(|it| BTreeSet::from_iter(it.flattening()));
        concerned.extend(&flattening[0] ^ &flattening[1]);
        for item in snapshots.diff(&other.snapshots) {
            let records = match item {
                ordmap::DiffItem::Add(_, it) | ordmap::DiffItem::Remove(_, it) => [it, it],
                ordmap::DiffItem::Update { old, new } => [old.1, new.1],
            };
            concerned.extend(records.iter().flat_map(|it| it.members.keys()));
        }
        // Whether a group may be cut depends on all its members.
        let groups: BTreeSet<SnapshotId> = [snapshots, &other.snapshots]
            .into_iter()
            .flat_map(|it| it.cutting_members())
            .filter_map(|(volume, id)| concerned.contains(&volume).then_some(id))
            .collect();
        for record in groups.iter().filter_map(|id| snapshots.get(id)) {
            concerned.extend(record.members.keys());
        }
        Concerned::Volumes(concerned)
    }

    /// Whether an image came and went between the two. A replica may hold it, and neither says whose it was.
    fn has_passed_images_since(&self, earlier: &Catalog) -> bool {
        let mut ids = earlier.snapshot_id_min()..self.next_snapshot;
        ids.any(|id| {
            self.snapshots
                .get(&SnapshotId(id))
                .is_none_or(|it| it.is_deleted)
        })
    }
}

pub(crate) fn differing<V: PartialEq>(
    one: &OrdMap<VolumeId, V>,
    other: &OrdMap<VolumeId, V>,
) -> impl Iterator<Item = VolumeId> {
    one.diff(other).map(|item| match item {
        ordmap::DiffItem::Add(id, _)
        | ordmap::DiffItem::Remove(id, _)
        | ordmap::DiffItem::Update { new: (id, _), .. } => *id,
    })
}
