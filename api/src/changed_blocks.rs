//! What differs between two snapshots of a volume.

use crate::observed::Observed;
use serde::{Deserialize, Serialize};

/// One page of the ranges that were written, zeroed or trimmed between two snapshots.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedBlocks {
    /// The volume's name.
    pub volume: String,
    /// The older snapshot; none for all the data of `to`.
    pub from: Option<String>,
    /// The newer snapshot.
    pub to: String,
    /// The older snapshot's number. Names can be used again, so pages belong together only if these numbers are equal.
    pub from_id: Option<u64>,
    /// The newer snapshot's number.
    pub to_id: u64,
    /// The volume's size in `to`.
    pub bytes: u64,
    /// In ascending order, without overlaps.
    pub ranges: Vec<ChangedRange>,
    /// The `offset` of the next page; none on the last one.
    pub next_offset: Option<u64>,
    /// How far this can be trusted.
    pub observed: Observed,
}

/// Whole 4 KiB blocks that changed in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedRange {
    /// Where it begins, in bytes.
    pub offset: u64,
    /// How many bytes.
    pub length: u64,
    /// Whether it reads as zeroes in the newer snapshot, and so need not be read.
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
