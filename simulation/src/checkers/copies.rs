//! A clone begins as its origin's image, and a restored volume as the image that it was put back to; beyond the image's end both are zero.
//! From then on they are volumes like any other.
//!
//! Why it must hold: a clone reads through to the image wherever it has not written or cleared. A restore writes every block that differs
//! from the image while clients are shut out, and ends when all that is durable: nothing that was asked for before can show afterwards.
//!
//! How it is checked: the copy is one more write of the whole volume. `sectors` needs a value of its own from each write, and a copy brings
//! old ones back, so a later read that sees what the image holds is taken to have seen the copy.

use super::{Kind, NEVER, Operation, Stamp};
use crate::content::ZEROES;
use isthmus_engine::VolumeId;
use std::collections::BTreeMap;

/// The number of the first copy's write. No client's number is as high, and no image's.
const COPIES_FROM: u64 = 1_000_000_000_000;

/// How an image came into a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Copying {
    /// It is a clone. No loss takes that back.
    Cloned,
    /// A restore has ended well.
    Restored,
    /// A restore was given up: each block has been put back or not.
    Interrupted,
}

#[derive(Debug)]
struct Copy {
    number: u64,
    how: Copying,
    at: Stamp,
    content: Vec<u64>,
}

/// The copies into each volume, in order.
#[derive(Debug, Default)]
pub struct Copies {
    copies: BTreeMap<VolumeId, Vec<Copy>>,
    count: u64,
}

impl Copies {
    /// A volume holds this content now, which is as long as the volume.
    pub fn copied(&mut self, at: Stamp, volume: VolumeId, how: Copying, content: Vec<u64>) {
        self.count += 1;
        self.copies.entry(volume).or_default().push(Copy {
            number: COPIES_FROM + self.count,
            how,
            at,
            content,
        });
    }

    /// Adds the copies to a volume's operations, and lets its reads see them.
    pub fn explain(&self, volume: VolumeId, operations: &mut Vec<Operation>) {
        let Some(copies) = self.copies.get(&volume) else {
            return;
        };
        for read in operations.iter_mut() {
            let before = copies.partition_point(|copy| copy.at < read.begun);
            let sectors = read.saw.iter_mut().zip(read.first as usize..);
            for (saw, sector) in sectors.filter(|(saw, _)| **saw != ZEROES) {
                let mut newest_first = copies[..before].iter().rev();
                let brought = newest_first.find(|copy| copy.content.get(sector) == Some(saw));
                *saw = brought.map_or(*saw, |copy| copy.number);
            }
        }
        operations.extend(copies.iter().flat_map(|copy| copy.changes(volume)));
    }
}

impl Copy {
    /// A write for each run of data, and a zeroing for each run between.
    fn changes(&self, volume: VolumeId) -> impl Iterator<Item = Operation> {
        let runs = (self.content).chunk_by(|one, next| (*one == ZEROES) == (*next == ZEROES));
        runs.scan(0, move |first, run| {
            let kind = match run[0] {
                ZEROES => Kind::Zero,
                _ => Kind::Write,
            };
            let mut change = Operation::new(self.number, volume, kind, *first, run.len() as u64);
            *first += change.count;
            (change.begun, change.void) = (self.at, self.at);
            change.done = match self.how {
                Copying::Cloned | Copying::Restored => self.at,
                Copying::Interrupted => NEVER,
            };
            change.durably = true;
            change.is_inherited = self.how == Copying::Cloned;
            Some(change)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::sectors::Sectors;
    use super::*;

    const VOLUME: VolumeId = VolumeId(1);

    /// Writes 1 and 2 went to two sectors; an image with write 1 and zeroes is copied; then reads see this.
    fn is_right(how: Copying, reads: &[[u64; 2]]) -> bool {
        let operation = |kind, number: u64, saw: &[u64]| {
            let mut operation = Operation::new(number, VOLUME, kind, 0, 2);
            (operation.begun, operation.done) = (number * 10, number * 10 + 1);
            operation.saw = saw.to_vec();
            operation
        };
        let mut operations = Vec::from([1, 2].map(|number| operation(Kind::Write, number, &[])));
        operations.extend((reads.iter().zip(4..)).map(|(saw, at)| operation(Kind::Read, at, saw)));
        let mut copies = Copies::default();
        copies.copied(30, VOLUME, how, vec![1, ZEROES]);
        copies.explain(VOLUME, &mut operations);
        Sectors::new(operations.iter()).check().is_ok()
    }

    #[test]
    fn a_restore_brings_all_back_and_an_interrupted_one_some_of_it_once() {
        assert!(is_right(Copying::Restored, &[[1, 0]]));
        assert!(!is_right(Copying::Restored, &[[1, 2]]));
        assert!(!is_right(Copying::Restored, &[[2, 0]]));
        assert!(is_right(Copying::Interrupted, &[[1, 2], [1, 2]]));
        assert!(!is_right(Copying::Interrupted, &[[2, 2], [1, 2]]));
    }
}
