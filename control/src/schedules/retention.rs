//! Which of a schedule's snapshots its keep rules name. Only hours, days, weeks and months that have a snapshot count, so an outage or a
//! jump of the clocks makes nothing expire.

use super::calendar::Calendar;
use isthmus_catalog::Keep;
use isthmus_engine::SnapshotId;
use isthmus_mutation::Mutation;
use jiff::Zoned;
use std::collections::BTreeSet;

/// Numbers the hour, day, week or month of a time.
type Period = fn(&Zoned) -> i64;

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
