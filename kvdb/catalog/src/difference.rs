//! Which volumes two catalogs say different things about.

use crate::evidence::Evidence;
use crate::record::Catalog;
use imbl::{OrdMap, ordmap, ordset};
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
            boots,
            lineage,
            unheard,
            diskless,
            declared_off,
            level,
            leases,
            volumes,
            rebooted,
            published,
            relocations,
            unproven,
            rulings,
            evidence,
            cluster_name: _,
            revision: _,
            next_volume: _,
            updates: _,
            audit: _,
            audit_digests: _,
            answers: _,
            failovers: _,
        } = self;
        let Evidence {
            marks,
            promotions,
            stranded,
            locks: _,
            rollbacks: _,
            unconfirmed: _,
            doubted_failovers: _,
        } = evidence;
        let is_same_cluster = *cluster_id == other.cluster_id
            && *generation == other.generation
            && *domains == other.domains
            && *nodes == other.nodes
            && *boots == other.boots
            && *lineage == other.lineage
            && *unheard == other.unheard
            && *diskless == other.diskless
            && *declared_off == other.declared_off
            && *level == other.level
            && *leases == other.leases;
        if !is_same_cluster {
            return Concerned::All;
        }
        let mut ids = BTreeSet::new();
        ids.extend(differing(volumes, &other.volumes));
        ids.extend(differing(rebooted, &other.rebooted));
        ids.extend(differing(published, &other.published));
        ids.extend(differing(relocations, &other.relocations));
        ids.extend(differing(rulings, &other.rulings));
        ids.extend(differing(marks, &other.evidence.marks));
        ids.extend(differing(promotions, &other.evidence.promotions));
        ids.extend(differing(stranded, &other.evidence.stranded));
        ids.extend(unproven.diff(&other.unproven).map(|item| match item {
            ordset::DiffItem::Add(id) | ordset::DiffItem::Remove(id) => *id,
        }));
        Concerned::Volumes(ids)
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
