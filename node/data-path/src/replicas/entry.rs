//! Whether a node that holds a replica serves a client itself, or forwards it (decision 21): pure.
//!
//! A client tries the replica first, so that opening an idle volume makes that the primary.

use super::inputs::AttachError;
use crate::export_name::Manner;
use isthmus_catalog::{Catalog, Level, VolumeRecord};
use isthmus_engine::{NodeId, VolumeId};
use isthmus_transport::forwarding::Intent;

/// Whether a client is forwarded although the replica here is usable.
///
/// A device finds the primary by itself, unless it asks to be forwarded. Below level 4, the primary may run version 0.3, which would admit
/// a forwarded writer beside its own.
pub fn may_forward(catalog: &Catalog, manner: Manner, is_asked: bool) -> bool {
    match manner {
        Manner::Attachment(_) => is_asked,
        Manner::Alone | Manner::Shared | Manner::Inspect => catalog.level >= Level::FOURTH,
    }
}

/// Whether the replica here need not be tried first: the volume is in use or on its way elsewhere.
pub fn forwards_first(record: &VolumeRecord, me: NodeId, intent: Option<Intent>) -> bool {
    is_served_elsewhere(record, me) && (intent.is_some_and(Intent::resumes) || is_placed(record))
}

/// Whether a client of `node` makes that node the primary if the volume has no other clients.
pub fn can_lead(catalog: &Catalog, volume: VolumeId, node: NodeId) -> bool {
    catalog.volumes.get(&volume).is_some_and(|record| {
        let mut members = record.in_sync.iter();
        members.any(|it| it.node == node && !catalog.is_rebooted(volume, *it))
            && !is_placed(record)
            && !record.is_closed()
    })
}

/// Whether to forward a client that the replica here has refused.
pub fn forwards_after(
    record: &VolumeRecord,
    me: NodeId,
    may_forward: bool,
    error: &AttachError,
) -> bool {
    let mut members = record.in_sync.iter();
    match error {
        AttachError::Unusable(_) => members.any(|it| it.node != me),
        AttachError::Denied(_) | AttachError::Yielding(_) | AttachError::Idle => false,
        AttachError::Client(_) | AttachError::OtherEpoch { .. } if may_forward => {
            is_served_elsewhere(record, me)
        }
        // The client of a published volume can connect nowhere else, so it is forwarded during a resync at every level.
        AttachError::Client(_) | AttachError::OtherEpoch { .. } => {
            record.published.is_some_and(|it| it.node == me) && members.all(|it| it.node != me)
        }
    }
}

/// Whether a move or a holder decides where the volume is served.
fn is_placed(record: &VolumeRecord) -> bool {
    record.relocation.is_some() || record.holders().next().is_some()
}

/// Whether another node is the volume's primary, or will have to be.
fn is_served_elsewhere(record: &VolumeRecord, me: NodeId) -> bool {
    let target = record.relocation.map(|it| it.to);
    match target.or(record.primary.map(|it| it.node)) {
        Some(node) => node != me,
        None => record.in_sync.iter().all(|it| it.node != me),
    }
}
