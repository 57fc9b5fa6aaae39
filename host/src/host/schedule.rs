//! Which volumes have something to do, and when the others will: a volume that is idle costs nothing.

use super::scrub::ScrubQueue;
use isthmus_engine::{Time, VolumeId};
use std::collections::{BTreeMap, BTreeSet};

/// Who is to be looked at.
#[derive(Debug, Default)]
pub(super) struct Schedule {
    /// Something was handed to these, or they wait for what nobody announces (room in the journal, a disk that takes more).
    /// Ascending, each once. Not a tree: it is filled and emptied for every batch of requests.
    awake: Vec<VolumeId>,
    /// When time matters to whom.
    pub(super) ticks: Alarms,
    /// When an extent of whom may be read to find bad blocks.
    pub(super) scrubs: ScrubQueue,
    /// These were awake, and are not in `unseen` yet.
    stirred: BTreeSet<VolumeId>,
    unseen: Unseen,
    /// How often a volume was looked at.
    pub(super) looks: u64,
}

/// Volumes that may have changed since they were last looked at for something. A replica changes only while it is awake.
#[derive(Debug, Default)]
pub(super) struct Unseen {
    /// Since they were held against a catalog.
    pub(super) by_catalog: BTreeSet<VolumeId>,
    /// Since kvdb was found to know all that they hold.
    pub(super) by_marks: BTreeSet<VolumeId>,
}

/// When a volume has to be looked at again.
pub(super) struct Needs {
    pub(super) stays_awake: bool,
    pub(super) tick: Option<Time>,
    /// With whether it is urgent.
    pub(super) scrub: Option<(Time, bool)>,
}

impl Schedule {
    /// This volume is to be looked at in the next round.
    pub(super) fn wake(&mut self, volume: VolumeId) {
        if let Err(at) = self.awake.binary_search(&volume) {
            self.awake.insert(at, volume);
        }
    }

    /// These are to be looked at in the next round.
    pub(super) fn wake_all(&mut self, volumes: impl Iterator<Item = VolumeId>) {
        add(&mut self.awake, volumes);
    }

    /// Those whose time has come are to be looked at.
    pub(super) fn wake_due(&mut self, now: Time) {
        let due = self.ticks.by_time.iter();
        let due = due.take_while(|(at, _)| *at <= now);
        add(&mut self.awake, due.map(|(_, volume)| *volume));
    }

    /// The first that is awake after `last`.
    pub(super) fn next_awake(&self, last: Option<VolumeId>) -> Option<VolumeId> {
        let at = self.awake.partition_point(|volume| Some(*volume) <= last);
        self.awake.get(at).copied()
    }

    /// All that are awake.
    pub(super) fn awake(&self) -> impl Iterator<Item = VolumeId> + '_ {
        self.awake.iter().copied()
    }

    /// Ends a round: each that is awake gets its alarms, and stays awake only if it says so.
    pub(super) fn let_sleep(&mut self, needs_of: impl Fn(VolumeId) -> Option<Needs>) {
        self.looks += self.awake.len() as u64;
        self.stirred.extend(&self.awake);
        self.awake.retain(|volume| {
            needs_of(*volume).is_some_and(|needs| {
                self.ticks.set(*volume, needs.tick);
                self.scrubs.set(*volume, needs.scrub);
                needs.stays_awake
            })
        });
    }

    /// Who may have changed, up to now.
    pub(super) fn unseen(&mut self) -> &mut Unseen {
        for volume in std::mem::take(&mut self.stirred).iter().chain(&self.awake) {
            self.unseen.by_catalog.insert(*volume);
            self.unseen.by_marks.insert(*volume);
        }
        &mut self.unseen
    }

    /// The volume is gone.
    pub(super) fn forget(&mut self, volume: VolumeId) {
        self.awake.retain(|awake| *awake != volume);
        self.ticks.set(volume, None);
        self.scrubs.set(volume, None);
    }
}

fn add(awake: &mut Vec<VolumeId>, more: impl Iterator<Item = VolumeId>) {
    let before = awake.len();
    awake.extend(more);
    if awake.len() > before {
        awake.sort();
        awake.dedup();
    }
}

/// One time for each volume, at most.
#[derive(Debug, Default)]
pub(super) struct Alarms {
    by_volume: BTreeMap<VolumeId, Time>,
    by_time: BTreeSet<(Time, VolumeId)>,
}

impl Alarms {
    /// Sets a volume's time, or that it has none.
    pub(super) fn set(&mut self, volume: VolumeId, at: Option<Time>) {
        let before = match at {
            Some(at) => self.by_volume.insert(volume, at),
            None => self.by_volume.remove(&volume),
        };
        if before == at {
            return;
        }
        if let Some(before) = before {
            self.by_time.remove(&(before, volume));
        }
        if let Some(at) = at {
            self.by_time.insert((at, volume));
        }
    }

    /// The earliest.
    pub(super) fn first(&self) -> Option<Time> {
        self.by_time.first().map(|(at, _)| *at)
    }

    /// All that have a time.
    pub(super) fn volumes(&self) -> impl ExactSizeIterator<Item = VolumeId> + '_ {
        self.by_volume.keys().copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_that_is_awake_comes_once_whatever_its_number() {
        let mut schedule = Schedule::default();
        schedule.wake_all([u64::MAX, 0, 0].map(VolumeId).into_iter());
        schedule.wake(VolumeId(7));
        schedule.wake(VolumeId(7));
        let (mut seen, mut last) = (Vec::new(), None);
        while let Some(volume) = schedule.next_awake(last) {
            seen.push(volume.0);
            last = Some(volume);
        }
        assert_eq!(seen, [0, 7, u64::MAX]);
    }

    #[test]
    fn a_volume_has_one_time_at_most_and_none_when_it_is_gone() {
        let mut schedule = Schedule::default();
        schedule.ticks.set(VolumeId(1), Some(Time(5)));
        schedule.ticks.set(VolumeId(2), Some(Time(3)));
        schedule.ticks.set(VolumeId(1), Some(Time(9)));
        assert_eq!(schedule.ticks.first(), Some(Time(3)));
        schedule.wake_due(Time(5));
        assert_eq!(Vec::from_iter(schedule.awake()), [VolumeId(2)]);
        schedule.forget(VolumeId(2));
        assert_eq!(schedule.ticks.first(), Some(Time(9)));
        schedule.ticks.set(VolumeId(1), None);
        assert_eq!(schedule.ticks.first(), None);
    }
}
