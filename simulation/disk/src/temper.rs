//! A disk that is unwell: it does all that it is asked for, and some of it late, because of what real ones write back, try again or collect
//! inside. A drive for servers tries a bad sector for up to 7 s before it says so, and Linux waits 30 s for one that answers nothing:
//! until then nobody is told of an error, so nothing but time tells a sick disk from a well one.

use crate::random::Random;
use isthmus_journal::DiskOp;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The folder with the volumes' files, and the one with the journal, as a data node has them.
const VOLUMES: &str = "volumes/";
const JOURNAL: &str = "journal/";
/// What is read with one try, or with many.
const SECTOR_BYTES: u64 = 4096;
const MILLISECOND: u64 = 1_000_000;

/// What a disk does late.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ailment {
    /// Syncs of the volumes' files: what others wrote is written back first. The journal's small durable writes pass it.
    SlowSyncs {
        /// One in so many.
        one_in: u64,
    },
    /// Reads of some places of the volumes' files, each time: they are tried again and again, with success.
    WeakSectors {
        /// One 4 KiB in so many.
        one_in: u64,
    },
    /// Anything, each operation by itself: the drive is about to fail.
    Struggles {
        /// One in so many.
        one_in: u64,
    },
    /// Everything at once: the drive resets itself, or collects what was deleted.
    Stalls {
        /// From one stall to the next, on average.
        every_ms: u64,
    },
    /// The same, where the journal has a device of its own, and only that one stalls.
    JournalStalls {
        /// From one stall to the next, on average.
        every_ms: u64,
    },
    /// Nothing completes until the ailment is over, however long that is: a dead controller, or a lost path with queueing.
    Hangs {
        /// Whether only reads hang.
        only_reads: bool,
    },
}

/// Where it is going.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Course {
    /// It stays as it is.
    Steady,
    /// From nearly well to the worst.
    Worsening,
    /// From the worst to nearly well.
    Recovering,
}

/// An ailment for a while. Two disks with the same one stall at the same moments.
#[derive(Debug)]
pub struct Temper {
    ailment: Ailment,
    course: Course,
    longest: u64,
    lasts: Range<u64>,
    /// No operation is held up beyond this.
    deadline: u64,
    places: u64,
    random: Random,
    stall: Range<u64>,
}

impl Temper {
    /// The disk does things up to `longest_ms` late while `lasts` (nanoseconds).
    #[must_use]
    pub fn new(
        ailment: Ailment,
        course: Course,
        longest_ms: u64,
        lasts: Range<u64>,
        seed: u64,
    ) -> Temper {
        let mut random = Random::new(seed);
        Temper {
            ailment,
            course,
            longest: longest_ms * MILLISECOND,
            deadline: u64::MAX,
            places: random.next_u64(),
            random,
            stall: lasts.start..lasts.start,
            lasts,
        }
    }

    /// The same, but all that it holds up is released by this time.
    #[must_use]
    pub fn released_by(self, deadline: u64) -> Temper {
        Temper { deadline, ..self }
    }

    /// Whether it has passed.
    #[must_use]
    pub fn is_over(&self, now: u64) -> bool {
        now >= self.lasts.end
    }

    /// How much later something is done that is asked for now, in nanoseconds.
    pub fn holds_up(&mut self, now: u64, path: &str, op: &DiskOp) -> u64 {
        if !self.lasts.contains(&now) {
            return 0;
        }
        let delay = match self.ailment {
            Ailment::SlowSyncs { one_in } => {
                match matches!(op, DiskOp::Sync { .. }) && path.starts_with(VOLUMES) {
                    true => self.at_times(now, one_in),
                    false => 0,
                }
            }
            Ailment::Hangs { only_reads: true } if !matches!(op, DiskOp::Read { .. }) => 0,
            Ailment::Hangs { .. } => self.lasts.end - now,
            Ailment::Struggles { one_in } => self.at_times(now, one_in),
            Ailment::WeakSectors { one_in } => match op {
                DiskOp::Read { offset, length, .. } if path.starts_with(VOLUMES) => {
                    let sectors =
                        *offset / SECTOR_BYTES..(offset + *length as u64).div_ceil(SECTOR_BYTES);
                    self.tries(now, path, sectors, one_in.max(1))
                }
                _ => 0,
            },
            Ailment::JournalStalls { .. } if !path.starts_with(JOURNAL) => 0,
            Ailment::Stalls { every_ms } | Ailment::JournalStalls { every_ms } => {
                self.rest_of_stall(now, every_ms.max(1) * MILLISECOND)
            }
        };
        delay.min(self.deadline.saturating_sub(now))
    }

    /// The longest delay that begins now.
    fn longest(&self, now: u64) -> u64 {
        let (gone, whole) = (now - self.lasts.start, self.lasts.end - self.lasts.start);
        let share = match self.course {
            Course::Steady => whole,
            Course::Worsening => gone,
            Course::Recovering => whole - gone,
        };
        (u128::from(self.longest) * u128::from(share) / u128::from(whole)) as u64
    }

    fn at_times(&mut self, now: u64, one_in: u64) -> u64 {
        match self.random.chance(1, one_in.max(1)) {
            true => self.some_time(now),
            false => 0,
        }
    }

    /// Mostly far less than the longest.
    fn some_time(&mut self, now: u64) -> u64 {
        let bound = self.longest(now) >> self.random.below(4);
        self.random.below(bound + 1)
    }

    /// A drive tries one sector after the other: the weak ones add up, up to the longest time after which it would report an error.
    fn tries(&self, now: u64, path: &str, sectors: Range<u64>, one_in: u64) -> u64 {
        let file = path.bytes().fold(self.places, |name, byte| {
            (name ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
        });
        let longest = self.longest(now);
        let times = sectors.map(|sector| {
            let mut place = Random::new(file ^ sector);
            match place.chance(1, one_in) {
                true => longest >> place.below(4),
                false => 0,
            }
        });
        times.sum::<u64>().min(longest)
    }

    fn rest_of_stall(&mut self, now: u64, every: u64) -> u64 {
        while self.stall.end <= now {
            let start = self.stall.end + self.random.below(2 * every) + 1;
            let bound = self.lasts.end;
            let length = self.some_time(start.min(bound));
            self.stall = start..start + length;
        }
        match self.stall.contains(&now) {
            true => self.stall.end - now,
            false => 0,
        }
    }
}
