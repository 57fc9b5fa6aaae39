//! When a sync is due.

use super::object::{self, Status, TriggerSpec};
use crate::backups::timing;
use isthmus_notation::cron::Expression;
use isthmus_resources::Error;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use std::time::Duration;

/// What begins a sync.
#[derive(Clone, Debug)]
pub enum Trigger {
    /// One sync for each new value.
    Manual(String),
    /// One at once, and then one at the first scheduled time after each.
    Schedule(Box<Expression>),
    /// One after the other.
    Continuous,
}

impl Trigger {
    /// `manual` wins over `schedule`.
    pub fn read(spec: &TriggerSpec, now: Timestamp) -> Result<Trigger, Error> {
        if !spec.manual.is_empty() {
            return Ok(Trigger::Manual(spec.manual.clone()));
        }
        if spec.schedule.is_empty() {
            return Ok(Trigger::Continuous);
        }
        let cron = timing::parse(&spec.schedule).map(Box::new);
        let cron = cron.filter(|it| it.next_after(now.to_zoned(TimeZone::system())).is_some());
        cron.map(Trigger::Schedule).ok_or_else(|| {
            Error::Refused(format!(
                "the schedule '{:.100}' matches no time; write minute, hour, day, month and weekday (0 to 6), such as '30 2 * * 1-5'",
                spec.schedule
            ))
        })
    }

    /// The first scheduled time after the last sync.
    pub fn next(&self, status: &Status) -> Option<Timestamp> {
        let last = object::time(status.last_sync_time.as_deref())?;
        match self {
            Trigger::Schedule(cron) => Some(
                cron.next_after(last.to_zoned(TimeZone::system()))?
                    .timestamp(),
            ),
            Trigger::Manual(_) | Trigger::Continuous => None,
        }
    }

    /// The time until the next sync: zero if it is due, none if only the user can begin one. `rest` separates continuous syncs.
    pub fn due_in(&self, status: &Status, now: Timestamp, rest: Duration) -> Option<Duration> {
        let Some(last) = object::time(status.last_sync_time.as_deref()) else {
            return Some(Duration::ZERO);
        };
        let due = match self {
            Trigger::Manual(value) if status.last_manual_sync.as_ref() == Some(value) => None,
            // A sync's work is named after the second in which it begins.
            Trigger::Manual(_) if last == now => now.checked_add(Duration::from_secs(1)).ok(),
            Trigger::Manual(_) => Some(now),
            Trigger::Schedule(_) => self.next(status),
            Trigger::Continuous => last.checked_add(rest).ok(),
        };
        Some(Duration::try_from(now.duration_until(due?)).unwrap_or_default())
    }

    /// The longest time between two scheduled syncs in the near future.
    pub fn gap_max(&self, now: Timestamp) -> Option<Duration> {
        let Trigger::Schedule(cron) = self else {
            return None;
        };
        Some(
            cron.gap_max(now.to_zoned(TimeZone::system()))?
                .unsigned_abs(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn due_in(schedule: &str, manual: &str, now: &str) -> Option<u64> {
        let spec = TriggerSpec {
            schedule: schedule.to_owned(),
            manual: manual.to_owned(),
        };
        let status = Status {
            last_sync_time: Some("2027-01-29T10:15:10Z".to_owned()),
            last_manual_sync: Some("done".to_owned()),
            ..Status::default()
        };
        let now = format!("2027-01-29T{now}Z").parse().unwrap();
        let (trigger, rest) = (Trigger::read(&spec, now).unwrap(), Duration::from_secs(10));
        assert_eq!(
            trigger.due_in(&Status::default(), now, rest),
            Some(Duration::ZERO)
        );
        trigger.due_in(&status, now, rest).map(|it| it.as_secs())
    }

    #[test]
    fn the_first_sync_is_due_at_once_and_later_ones_by_the_trigger() {
        assert_eq!(due_in("*/5 * * * *", "", "10:19:00"), Some(60));
        assert_eq!(due_in("*/5 * * * *", "", "13:01:00"), Some(0));
        assert_eq!(due_in("*/5 * * * *", "done", "13:01:00"), None);
        assert_eq!(due_in("*/5 * * * *", "new", "10:15:11"), Some(0));
        assert_eq!(due_in("", "new", "10:15:10"), Some(1));
        assert_eq!(due_in("", "", "10:15:13"), Some(7));
    }
}
