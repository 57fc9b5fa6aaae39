//! Which volumes two catalogs say different things about.

use crate::record::Catalog;
use imbl::{OrdMap, ordmap};
use isthmus_engine::VolumeId;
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
        if !is_same_cluster {
            return Concerned::All;
        }
        Concerned::Volumes(differing(volumes, &other.volumes).collect())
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
