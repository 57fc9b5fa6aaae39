//! What a replica under resync held before, and what going on from that would lose (decision 52).

use crate::facts::Facts;
use isthmus_api::{OlderCopy, VolumeRole, size, timestamp};
use isthmus_engine::{Epoch, NodeId, Seq, VolumeId};

/// The last record of the whole copy that a node could go on from: its replica, or what that held before its resync.
pub fn last_record(facts: &Facts, node: NodeId, volume: VolumeId) -> Option<(Epoch, Seq)> {
    let said = facts.runtime(node, volume)?;
    let ((generation, number), seq) = match said.disk.older_copy {
        _ if matches!(said.role, VolumeRole::Stopped | VolumeRole::Unable) => return None,
        _ if said.whole => (said.last_epoch, said.last_seq),
        Some(OlderCopy::Kept {
            last_epoch,
            last_seq,
            ..
        }) => (last_epoch, last_seq),
        Some(OlderCopy::GivenUp) | None => return None,
    };
    Some((Epoch { generation, number }, Seq(seq)))
}

/// Whether the node has a whole copy, even if it can't serve it now.
pub fn has_copy(facts: &Facts, node: NodeId, volume: VolumeId) -> bool {
    let said = facts.runtime(node, volume);
    said.is_some_and(|it| it.whole || matches!(it.disk.older_copy, Some(OlderCopy::Kept { .. })))
}

/// What such an older copy lacks, if the node has one.
pub fn lack(facts: &Facts, node: NodeId, volume: VolumeId) -> Option<String> {
    let said = facts.runtime(node, volume)?;
    let Some(OlderCopy::Kept { lacks_bytes, .. }) = said.disk.older_copy else {
        return None;
    };
    let record = facts.whole_catalog.volumes.get(&volume)?;
    let writes = match record.unprotected_since_ms {
        Some(since_ms) => format!(
            "the writes of the last {} s (since {})",
            facts.now_ms.saturating_sub(since_ms) / 1000,
            timestamp::to_the_second(since_ms)
        ),
        None => "the writes since it left the in-sync set".to_owned(),
    };
    Some(format!(
        "the copy that it held before its resync, which lacks {writes}: up to {}, as far as it knows",
        size::format(lacks_bytes)
    ))
}

/// For the explanation of a volume.
pub fn fact(facts: &Facts, node: NodeId, volume: VolumeId) -> Option<String> {
    let name = facts.node_name(node);
    Some(match facts.runtime(node, volume)?.disk.older_copy? {
        OlderCopy::Kept { .. } => format!(
            "until it is in sync, {name} keeps {}; --accept-data-loss can continue from that copy",
            lack(facts, node, volume)?
        ),
        OlderCopy::GivenUp => format!(
            "{name} had no room to keep the copy from before its resync: until it is in sync it can't serve, not even with --accept-data-loss"
        ),
    })
}
