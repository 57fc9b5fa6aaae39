//! The changed blocks between two images cover every sector that differs, in ascending order; those said to be zero are zero.
//!
//! Why it must hold: the list is made from the maps without reading data, and a backup or a restore copies nothing else. Every write and
//! every clearing between two cuts leaves a trace in a layer between them, which a merge or a resync must keep. The list may name more than
//! differs: a block can be written with what it held.

use super::images::describe;
use crate::content::{SECTOR_BYTES, ZEROES};
use isthmus_host::Changed;

/// Checks all pages of the changes from one content to another. The older one is zero beyond its end.
///
/// # Errors
/// The first range or sector that is wrong.
pub fn check_changes(older: &[u64], newer: &[u64], changes: &[Changed]) -> Result<(), String> {
    let mut copy = older.to_vec();
    copy.resize(newer.len(), ZEROES);
    let mut reached = 0;
    for changed in changes {
        let first = (changed.offset / SECTOR_BYTES) as usize;
        let end = ((changed.offset + changed.length) / SECTOR_BYTES) as usize;
        if first < reached || end <= first || end > newer.len() {
            return Err(format!("{changed:?} is empty, out of order or too far"));
        }
        reached = end;
        match changed.is_zero {
            true => copy[first..end].fill(ZEROES),
            false => copy[first..end].copy_from_slice(&newer[first..end]),
        }
    }
    match (0..newer.len()).find(|sector| copy[*sector] != newer[*sector]) {
        None => Ok(()),
        Some(sector) => Err(format!(
            "sector {sector} holds {}, and a copy made by them {}",
            describe(newer[sector]),
            describe(copy[sector])
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sector(sector: u64, is_zero: bool) -> Changed {
        Changed {
            offset: sector * SECTOR_BYTES,
            length: SECTOR_BYTES,
            is_zero,
        }
    }

    #[test]
    fn too_much_is_fine_and_a_gap_or_a_wrong_zero_is_not() {
        let check = |changes: &[Changed]| check_changes(&[1, 2], &[1, 0, 3], changes).is_ok();
        assert!(check(&[sector(1, true), sector(2, false)]));
        assert!(check(&[
            sector(0, false),
            sector(1, false),
            sector(2, false)
        ]));
        assert!(!check(&[sector(2, false)]));
        assert!(!check(&[
            sector(0, true),
            sector(1, true),
            sector(2, false)
        ]));
        assert!(!check(&[sector(2, false), sector(1, true)]));
    }
}
