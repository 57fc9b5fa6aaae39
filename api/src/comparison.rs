//! What the scrub finds when it compares replicas, and an operator's answer.

use serde::{Deserialize, Serialize};

/// What comparing a replica with the other in-sync ones has come to. Counts are since its node was started.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Comparison {
    /// When the last pass ended, in ms since 1970; none if none has since the node's start, or the last resync.
    pub passed_at_ms: Option<u64>,
    /// Blocks that were found to differ.
    pub found_blocks: u64,
    /// Blocks that differed, and were replaced here.
    pub mended_blocks: u64,
    /// Bytes in which something differs now, in steps of 64 KiB.
    pub differing_bytes: u64,
    /// Where: the first 8 ranges.
    pub differing: Vec<ByteRange>,
    /// The ids of the nodes whose replicas hold something else there.
    pub differs_from: Vec<u32>,
}

/// A part of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ByteRange {
    /// Its first byte.
    pub offset: u64,
    /// Its length.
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

/// Says which replica is right where those of a volume differ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct MendVolume {
    /// The name of its node.
    pub from: String,
    /// Why, for the audit trail; at most 512 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}
