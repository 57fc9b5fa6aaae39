//! A snapshot is put together from its chunks.

use isthmus_catalog::codec::{ENVELOPE_BYTES, PAYLOAD_BYTES_MAX};
use isthmus_engine::NodeId;

use crate::group::{SnapshotMeta, Vote};
use crate::wire::SnapshotChunk;

/// Bytes of a snapshot at most.
const SNAPSHOT_BYTES_MAX: u64 = (ENVELOPE_BYTES + PAYLOAD_BYTES_MAX) as u64;

/// A snapshot on its way. At most one: a node follows one leader.
pub(crate) struct Assembly {
    from: NodeId,
    pub vote: Vote,
    pub meta: SnapshotMeta,
    total_bytes: u64,
    pub data: Vec<u8>,
}

/// Adds a chunk; returns the whole when this was the last one.
pub(crate) fn assemble(
    assembly: &mut Option<Assembly>,
    from: NodeId,
    chunk: SnapshotChunk,
) -> Result<Option<Assembly>, &'static str> {
    if chunk.total_bytes > SNAPSHOT_BYTES_MAX {
        return Err("the snapshot is too large");
    }
    if chunk.offset == 0 {
        let SnapshotChunk {
            vote,
            meta,
            total_bytes,
            ..
        } = &chunk;
        *assembly = Some(Assembly {
            from,
            vote: *vote,
            meta: meta.clone(),
            total_bytes: *total_bytes,
            data: Vec::new(),
        });
    }
    let begun = assembly.as_mut().filter(|begun| {
        begun.from == from
            && begun.vote == chunk.vote
            && begun.meta == chunk.meta
            && begun.total_bytes == chunk.total_bytes
    });
    let begun = begun.ok_or("another snapshot is on its way")?;
    let is_next = begun.data.len() as u64 == chunk.offset;
    let fits = begun.data.len() as u64 + chunk.data.len() as u64 <= begun.total_bytes;
    if !is_next || !fits || chunk.data.is_empty() {
        *assembly = None;
        return Err("a piece of the snapshot is missing");
    }
    begun.data.extend_from_slice(&chunk.data);
    if (begun.data.len() as u64) < begun.total_bytes {
        Ok(None)
    } else {
        Ok(assembly.take())
    }
}
