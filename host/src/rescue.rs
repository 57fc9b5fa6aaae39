//! What becomes of a journal record that fails its checksum (decision 60).
//!
//! | Damage | Replayed as |
//! | --- | --- |
//! | only in a write's blocks | the same write, with those blocks bad |
//! | one bit elsewhere | the corrected record |
//! | anything else | [`UNREADABLE`]: this replica has lost its records, and no other |
//!
//! The last groups may have been torn by a crash. There, only a single flipped bit counts as damage.

use crate::lives::owner_of;
use crate::wire::{self, HEAD_BYTES, decode_record};
use bytes::Bytes;
use isthmus_engine::{RecordKind, VolumeId, joined_checksum};
use isthmus_journal::DamagedRecord;

/// Stands for a record that can't be used. No real record is empty.
pub(crate) const UNREADABLE: Bytes = Bytes::new();

/// See [`isthmus_journal::Rescue`].
pub(crate) fn rescue(damaged: &DamagedRecord) -> Option<Bytes> {
    let (volume, _) = owner_of(damaged.stream);
    let flagged = wire::with_bad_blocks(&damaged.payload);
    // One torn write of 1 MiB in 512 looks like a flipped bit. The blocks' own checksums tell the two apart.
    let is_sound = |record: &Bytes| decode_record(record, volume).is_ok();
    let write = damaged.with_bit_flipped().filter(is_sound);
    let rescued = if has_sound_head(damaged, &flagged, volume) {
        (damaged.was_durable || write.is_some()).then_some(flagged)
    } else {
        let other = || damaged.corrected().filter(|it| !wire::is_record(it));
        (write.or_else(other)).or(damaged.was_durable.then_some(UNREADABLE))
    };
    if rescued.is_some() {
        tracing::warn!(%volume, "a record in the journal is damaged; check the disk");
    }
    rescued
}

/// Whether the record is a write whose damage is all in its blocks. CRCs are linear, so the record's checksum can be computed from its
/// head alone, which holds the checksums of the blocks.
fn has_sound_head(damaged: &DamagedRecord, flagged: &Bytes, volume: VolumeId) -> bool {
    let record = decode_record(flagged, volume).ok();
    let Some(record) = record.filter(|it| it.entry.kind == RecordKind::Write) else {
        return false;
    };
    let checksums = &record.payload.checksums;
    let head = &damaged.payload[..HEAD_BYTES + 4 * checksums.len()];
    joined_checksum(head, volume, record.entry.range.start, checksums) == damaged.checksum
}
