//! Which of a schedule's snapshots its keep rules name. Only hours, days, weeks and months that have a snapshot count, so an outage or a
//! jump of the clocks makes nothing expire.

use super::calendar::Calendar;
use isthmus_catalog::{Catalog, Keep};
use isthmus_engine::{SnapshotId, VolumeId};
use isthmus_mutation::Mutation;
use jiff::Zoned;
use std::collections::{BTreeMap, BTreeSet};

/// Numbers the hour, day, week or month of a time.
type Period = fn(&Zoned) -> i64;

/// Those that no rule names for any of their volumes. A volume that later runs lack, such as a deleted one, so keeps its last snapshots.
#[must_use]
pub fn surplus_for_all(
    catalog: &Catalog,
    keep: Keep,
    calendar: &Calendar,
    taken: &[(SnapshotId, u64)],
) -> BTreeSet<SnapshotId> {
    let mut going = surplus(keep, calendar, taken);
    let can_return = |id: &&VolumeId| {
        let deletion = catalog.volumes.get(*id).and_then(|it| it.deletion);
        deletion.is_none_or(|it| !it.is_overdue()) && !Mutation::PruneDeletedVolumes.is_on()
    };
    let mut series: BTreeMap<VolumeId, Vec<(SnapshotId, u64)>> = BTreeMap::new();
    for snapshot in taken.iter().filter(|_| !going.is_empty()) {
        let members = catalog
            .snapshots
            .get(&snapshot.0)
            .into_iter()
            .flat_map(|it| it.members.keys());
        (members.filter(can_return)).for_each(|id| series.entry(*id).or_default().push(*snapshot));
    }
    // The rules name nothing more in a series that only began later.
    for own in BTreeSet::from_iter(series.values().filter(|it| !taken.ends_with(it))) {
        let unnamed = surplus(keep, calendar, own);
        for (id, _) in own.iter().filter(|(id, _)| !unnamed.contains(id)) {
            going.remove(id);
        }
    }
    going
}

/// A backup, as the keep rules see it.
#[derive(Clone, Debug)]
pub struct Candidate<V> {
    /// Its volumes, each with the time of its data.
    pub volumes: Vec<(V, u64)>,
    /// True for a damaged backup, or a duplicate (I22).
    pub replaces_none: bool,
}

/// For each of the `backups`, in the order in which they were written, the volumes that a rule keeps in it. A volume that later backups
/// lack so keeps its last ones.
///
/// A clock may go back, and a far copy may return to older data. So the rules apply both in this order and by the time of the data.
/// A kept backup is also kept among any subset of the `backups`, so concurrent jobs can't each delete the one that the other relies on.
#[must_use]
pub fn kept_volumes<V: Ord + Copy>(
    keep: Keep,
    calendar: &Calendar,
    backups: &[Candidate<V>],
) -> Vec<BTreeSet<V>> {
    let mut series: BTreeMap<V, Vec<(SnapshotId, u64)>> = BTreeMap::new();
    for (backup, place) in backups.iter().zip(0..) {
        for (volume, at_ms) in &backup.volumes {
            series
                .entry(*volume)
                .or_default()
                .push((SnapshotId(place), *at_ms));
        }
    }
    // The volumes of a group share one series.
    let mut groups: BTreeMap<_, Vec<V>> = BTreeMap::new();
    for (volume, own) in series {
        groups.entry(own).or_default().push(volume);
    }
    let mut kept = vec![BTreeSet::new(); backups.len()];
    for (all, volumes) in groups {
        let sound = Vec::from_iter(
            all.iter()
                .copied()
                .filter(|it| !backups[it.0.0 as usize].replaces_none),
        );
        let mut by_time = [all.clone(), sound.clone()];
        by_time.iter_mut().for_each(|it| it.sort_by_key(|it| it.1));
        for own in [all, sound].into_iter().chain(by_time) {
            let unnamed = surplus(keep, calendar, &own);
            for (id, _) in own.iter().filter(|(id, _)| !unnamed.contains(id)) {
                kept[id.0 as usize].extend(&volumes);
            }
        }
    }
    kept
}

/// Those that no rule names. `taken` has the ready ones with their times, oldest first. The newest always stays.
#[must_use]
pub fn surplus(
    keep: Keep,
    calendar: &Calendar,
    taken: &[(SnapshotId, u64)],
) -> BTreeSet<SnapshotId> {
    let newest_first = || taken.iter().rev();
    let last = keep
        .last
        .saturating_sub(Mutation::KeepOneTooFew.is_on().into());
    let older = newest_first().skip(last.max(1).into());
    let mut surplus: BTreeSet<SnapshotId> = older.map(|(id, _)| *id).collect();
    let rules: [(u16, Period); 4] = [
        (keep.hourly, hour),
        (keep.daily, day),
        (keep.weekly, week),
        (keep.monthly, month),
    ];
    for (count, period) in rules {
        let mut periods = BTreeSet::new();
        for (id, at_ms) in newest_first() {
            if periods.len() == usize::from(count) || surplus.is_empty() {
                break;
            }
            if periods.insert(calendar.local(*at_ms).as_ref().map(period)) {
                surplus.remove(id);
            }
        }
    }
    surplus
}

/// When it began: an hour that the wall clock shows twice is two.
fn hour(time: &Zoned) -> i64 {
    time.timestamp().as_second() - i64::from(time.minute()) * 60 - i64::from(time.second())
}

fn day(time: &Zoned) -> i64 {
    month(time) * 100 + i64::from(time.day())
}

fn week(time: &Zoned) -> i64 {
    let date = time.date().iso_week_date();
    i64::from(date.year()) * 100 + i64::from(date.week())
}

fn month(time: &Zoned) -> i64 {
    i64::from(time.year()) * 100 + i64::from(time.month())
}
