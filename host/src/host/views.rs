//! The catalog as one replica's protocol sees it.

use crate::replica::Course;
use isthmus_catalog::{Catalog, DomainState, Durability, Handover, OnPeerLoss, VolumeRecord};
use isthmus_engine::{Configuration, ReplicaId, View, VolumeId};
use isthmus_mutation::Mutation;
use std::collections::BTreeSet;

/// Where the volume's primary is being moved, as `me` sees it.
pub(super) fn course(catalog: &Catalog, volume: VolumeId, me: ReplicaId) -> Course {
    match catalog.relocation(volume) {
        None => Course::Stays,
        Some(relocation) if relocation.to == me.node => Course::Comes,
        Some(relocation) => Course::Leaves(relocation.to),
    }
}

/// A volume's record as the protocol sees it.
pub(super) fn view(catalog: &Catalog, record: &VolumeRecord) -> View {
    let registered = record.replicas.iter().filter_map(|node| {
        let known = catalog.nodes.get(node)?;
        let active = catalog.domains.get(&known.domain)?.state == DomainState::Active;
        let incarnation = known.incarnation?;
        let replica = ReplicaId {
            node: *node,
            incarnation,
        };
        (active && catalog.is_registered(replica)).then_some(replica)
    });
    View {
        configuration: Configuration {
            epoch: record.epoch,
            primary: record.primary,
            opened: record.opened,
            in_sync: record.in_sync.clone(),
        },
        released: record.handover == Handover::Released,
        granted_set: record.granted_set.clone(),
        eligible: match record.is_set_void {
            false => registered.collect(),
            true => BTreeSet::new(),
        },
        complete: record.complete.clone(),
        domains: record
            .replicas
            .iter()
            .filter_map(|node| Some((*node, catalog.nodes.get(node)?.domain)))
            .collect(),
        may_degrade: record.policy.on_peer_loss == OnPeerLoss::Degrade,
        awaits_rebuild: record.awaits_rebuild() && !Mutation::ServeDuringSuspension.is_on(),
        answers_held: record.policy.durability == Durability::Flush,
        rebooted: record.rebooted.clone(),
        preferred_domain: record.policy.preferred_domain,
        lease_max: catalog.lease_max(),
        unbroken_since: record.mark.map(|mark| mark.unbroken_since),
    }
}
