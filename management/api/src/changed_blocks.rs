//! What differs between two snapshots of a volume.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// One page of the ranges that were written, zeroed or trimmed between two snapshots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ChangedBlocks {
    /// The volume's name.
    pub volume: String,
    /// The older snapshot; null if the page lists all data of `to`.
    pub from: Option<String>,
    /// The newer snapshot.
    pub to: String,
    /// The older snapshot's ID. Names can be reused, so pages belong together only if `from_id` and `to_id` are equal.
    pub from_id: Option<u64>,
    /// The newer snapshot's ID.
    pub to_id: u64,
    /// The volume's size in the newer snapshot.
    pub bytes: u64,
    /// The changed ranges, ascending and without overlaps. A page may be empty.
    pub ranges: Vec<ChangedRange>,
    /// The `offset` of the next page; null on the last one.
    pub next_offset: Option<u64>,
    /// When this was observed, and whether a majority confirmed it.
    pub observed: Observed,
}

/// Whole 4 KiB blocks that changed in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct ChangedRange {
    /// The first byte.
    pub offset: u64,
    /// The length in bytes.
    pub length: u64,
    /// Whether the range reads as zeroes in the newer snapshot.
    pub zero: bool,
}

impl ChangedRange {
    /// Adds it behind these, as a part of the last one if it continues that.
    pub fn append_to(self, ranges: &mut Vec<ChangedRange>) {
        match ranges.last_mut() {
            Some(last)
                if last.zero == self.zero
                    && last.offset.checked_add(last.length) == Some(self.offset) =>
            {
                last.length = last.length.saturating_add(self.length);
            }
            _ => ranges.push(self),
        }
    }
}
