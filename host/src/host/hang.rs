//! Notices a disk that has stopped completing I/O without reporting an error (decision 58).
//!
//! Only the disk's own progress counts: a primary that waits for journal space, a peer or a link has nothing in flight here. For each kind of
//! operation, the clock runs while the same one stays the oldest. A deep queue that moves is therefore not a hang.

use super::{Host, JOURNAL_TAG, context};
use crate::output::Outputs;
use isthmus_engine::Time;
use isthmus_journal::Disk;
use std::time::Duration;

/// A drive for servers retries a bad sector for up to 7 s.
pub const DISK_HANGS_AFTER: Duration = Duration::from_secs(8);
/// A checkpoint's sync may have gigabytes to write back, and clients do not wait for it directly.
const WRITE_BACK_FACTOR: u32 = 4;
const SAMPLE_PERIOD: Duration = Duration::from_millis(500);
/// A longer gap between two samples means that this process stood still, which is not the disk's fault.
const SAMPLE_GAP_MAX: Duration = Duration::from_secs(2);

/// The oldest operation of one kind, and for how long it has been that.
#[derive(Clone, Copy, Debug, Default)]
struct Oldest {
    number: Option<u64>,
    age: Duration,
}

/// The progress of the disk.
#[derive(Debug, Default)]
pub(super) struct DiskWatch {
    sampled: Time,
    /// The journal's, reads, and write-back.
    oldest: [Oldest; 3],
    hangs_since: Option<Time>,
}

impl DiskWatch {
    /// While the disk works, samples are taken when the host runs anyway.
    pub(super) fn deadline(&self) -> Option<Time> {
        self.hangs_since.map(|_| self.sampled + SAMPLE_PERIOD)
    }

    fn sample(&mut self, now: Time, disk: &impl Disk, patience: Duration) {
        let gap = now.since(self.sampled).min(SAMPLE_GAP_MAX);
        self.sampled = now;
        let mut numbers = [None; 3];
        disk.each_in_flight(&mut |op| {
            let kind = match (op.id.tag(), op.is_read) {
                (JOURNAL_TAG, _) => 0,
                (_, true) => 1,
                (_, false) => 2,
            };
            numbers[kind] = Some(op.number.min(numbers[kind].unwrap_or(u64::MAX)));
        });
        let limits = [patience, patience, patience * WRITE_BACK_FACTOR];
        let mut hangs_for = disk.is_blocked().then_some(DISK_HANGS_AFTER);
        for ((oldest, number), limit) in self.oldest.iter_mut().zip(numbers).zip(limits) {
            let is_same = number.is_some() && number == oldest.number;
            let age = if is_same {
                oldest.age + gap
            } else {
                Duration::ZERO
            };
            *oldest = Oldest { number, age };
            hangs_for = hangs_for.max((age >= limit).then_some(age));
        }
        self.hangs_since = hangs_for.map(|age| self.hangs_since.unwrap_or(now - age));
    }
}

impl<D: Disk, R> Host<D, R> {
    /// Since when the disk has hung, while it does.
    #[must_use]
    pub fn disk_hangs_since(&self) -> Option<Time> {
        self.watch.hangs_since
    }

    /// Samples the disk's progress, and lets the replicas leave a hung disk or return to one that works again.
    pub(super) fn watch_disk(&mut self, now: Time, outputs: &mut Outputs<R>) {
        if now.since(self.watch.sampled) < SAMPLE_PERIOD {
            return;
        }
        let hung_before = self.watch.hangs_since.is_some();
        // An operator who gives secondaries more time has slow disks.
        let patience = DISK_HANGS_AFTER.max(self.settings.replica_timeout * 2);
        self.watch.sample(now, &self.disk, patience);
        let hangs = self.watch.hangs_since.is_some();
        if !hangs && !hung_before {
            return;
        }
        for (volume, replica) in &mut self.replicas {
            if replica.on_disk_hang(context!(self, now, outputs), hangs) {
                self.schedule.wake(*volume);
            }
        }
    }
}
