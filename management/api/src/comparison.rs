//! What the scrub finds when it compares replicas, and an operator's answer.

use serde::{Deserialize, Serialize};

/// The result of comparing a replica with the other in-sync replicas. Counts start when its node starts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct Comparison {
    /// When the last pass ended, in ms since 1970; null if no pass has ended since the node's start or the last resync.
    pub passed_at_ms: Option<u64>,
    /// Blocks that were found to differ.
    pub found_blocks: u64,
    /// Differing blocks that were replaced on this replica.
    pub mended_blocks: u64,
    /// Bytes that differ now, in steps of 64 KiB.
    pub differing_bytes: u64,
    /// The first 8 ranges that differ.
    pub differing: Vec<ByteRange>,
    /// The IDs of the nodes whose replicas hold other data in these ranges.
    pub differs_from: Vec<u32>,
}

/// A part of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ByteRange {
    /// Its first byte.
    pub offset: u64,
    /// Its length in bytes.
    pub bytes: u64,
}

impl ByteRange {
    /// `bytes 0-4095, 8192-12287`: the first and last byte of each range.
    #[must_use]
    pub fn list(ranges: &[ByteRange]) -> String {
        let last = |it: &ByteRange| it.offset.saturating_add(it.bytes).saturating_sub(1);
        let each = ranges
            .iter()
            .map(|it| format!("{}-{}", it.offset, last(it)));
        format!("bytes {}", each.collect::<Vec<_>>().join(", "))
    }
}

/// Chooses the correct replica for the blocks in which a volume's replicas differ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct MendVolume {
    /// The node with the correct replica.
    pub from: String,
    /// The reason to record in the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}
