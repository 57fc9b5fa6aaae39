//! What the data path says about itself.

use super::freezes::Freezes;
use super::inputs::Ticket;
use crate::pages::Span;
use crate::serve::DataPathState;
use isthmus_disk::FileDisk;
use isthmus_engine::{Time, VolumeId};
use isthmus_host::{Host, ImageStatus, VolumeStatus};

/// The state of some volumes, having acted on the catalog up to `revision`.
pub fn state(
    host: &Host<FileDisk, Ticket>,
    freezes: &Freezes,
    now: Time,
    revision: u64,
    span: Span,
) -> DataPathState {
    let open = host.replicas().range(span.first..).take(span.count);
    let closed = host.closed().range(span.first..).take(span.count);
    DataPathState {
        acted_on_revision: revision,
        freezes: freezes.list(),
        disk_hangs_for: host.disk_hangs_since().map(|since| now.since(since)),
        at: now,
        snapshots_read: Vec::new(),
        open: open.map(|(_, replica)| replica.status(now)).collect(),
        closed: closed.map(|(id, reason)| (*id, reason.clone())).collect(),
    }
}

/// The snapshots that the replicas of these volumes hold.
pub fn images(
    host: &Host<FileDisk, Ticket>,
    volumes: &[VolumeId],
    now: Time,
) -> Vec<(VolumeId, ImageStatus)> {
    let replicas = volumes.iter().filter_map(|it| host.replicas().get(it));
    let each = replicas.flat_map(|replica| {
        let VolumeStatus { volume, images, .. } = replica.status(now);
        images.held.into_iter().map(move |image| (volume, image))
    });
    each.collect()
}
