//! A replica that goes back to its older copy holds the volume as it once was, never a mixture with what it had copied since.
//!
//! Why it must hold: the copy is an image, made before the first copied block, and all that lies above it is thrown away. The operator
//! has accepted to lose the newest writes, not a file system that no crash could have left.
//!
//! How it is checked: what later reads still see of the time before is put together, and must be one cut (`cuts`).

use super::cuts::{Member, check_cut};
use super::{Kind, NEVER, Operation, Stamp};
use crate::content::{UNSEEN, ZEROES};
use isthmus_engine::VolumeId;
use std::collections::BTreeSet;

/// Checks a volume that went on from an older copy. `losses`: when each of its losses showed.
///
/// # Errors
/// A write that the copy holds, and an earlier change that it lacks.
pub fn check_older_copy(
    volume: VolumeId,
    fell_back: Stamp,
    losses: &[Stamp],
    operations: &[Operation],
) -> Result<(), String> {
    let (earlier, later): (Vec<Stamp>, Vec<Stamp>) = losses.iter().partition(|at| **at < fell_back);
    let Some(opened) = later.iter().copied().min() else {
        return Ok(());
    };
    let end = later.into_iter().filter(|at| *at > opened).min();
    let old = operations.iter().filter(|it| it.begun < opened);
    let old: BTreeSet<u64> = old.map(|it| it.number).chain([ZEROES]).collect();
    let is_after = |it: &&Operation| it.begun > opened && it.done < end.unwrap_or(NEVER);
    let mut copy = Operation::new(0, volume, Kind::Read, 0, 0);
    copy.begun = 0;
    for read in operations.iter().filter(is_after) {
        let first = read.first as usize;
        let sectors = copy.saw.len().max(first + read.saw.len());
        copy.saw.resize(sectors, UNSEEN);
        for (held, saw) in copy.saw[first..].iter_mut().zip(&read.saw) {
            if *held == UNSEEN && old.contains(saw) {
                *held = *saw;
            }
        }
    }
    check_cut(&[Member {
        image: &copy,
        operations,
        sure_from: earlier.into_iter().max().unwrap_or(0),
    }])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_writes_may_be_gone_and_no_older_one_below_them() {
        let volume = VolumeId(1);
        let operation = |number, kind, first, saw: &[u64]| {
            let mut operation = Operation::new(number, volume, kind, first, 1);
            (operation.begun, operation.done) = (number * 10, number * 10 + 1);
            operation.saw = saw.to_vec();
            operation
        };
        for (saw, is_right) in [([0, 0], true), ([1, 0], true), ([0, 2], false)] {
            let operations = [
                operation(1, Kind::Write, 0, &[]),
                operation(2, Kind::Write, 1, &[]),
                operation(5, Kind::Read, 0, &saw),
            ];
            let checked = check_older_copy(volume, 30, &[40], &operations);
            assert_eq!(checked.is_ok(), is_right, "{saw:?}");
        }
    }
}
