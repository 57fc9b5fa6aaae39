//! One valid part of a policy, and when it is due.

use jiff::civil::{Date, Time, Weekday};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

/// A run at a set time starts this late at most. After that it waits for the next one.
const LATE_MAX: SignedDuration = SignedDuration::from_hours(1);
/// A schedule's status lists every run that it keeps, and must fit into one object.
const RETAIN_MAX: usize = 1000;

/// One valid part of a policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Pace {
    /// When it runs.
    pub rhythm: Rhythm,
    /// Finished runs to keep: 1 to 1,000.
    pub retain: usize,
}

/// When something runs. Times are local.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "the policy's fields say it")]
pub enum Rhythm {
    Interval {
        minutes: i64,
    },
    Daily {
        time: Time,
    },
    Weekly {
        day: Weekday,
        time: Time,
    },
    Monthly {
        date: i8,
        time: Time,
    },
    /// `next` is the expression's first time after the last run, if there was one.
    Cron {
        next: Option<Timestamp>,
        gap_seconds: i64,
    },
}

impl Pace {
    /// With its rhythm's default for a `retain` of 0.
    #[must_use]
    pub fn new(rhythm: Rhythm, retain: i64) -> Pace {
        let default = match rhythm {
            Rhythm::Interval { .. } => 10,
            Rhythm::Daily { .. } => 30,
            Rhythm::Weekly { .. } => 7,
            Rhythm::Monthly { .. } => 12,
            Rhythm::Cron { .. } => RETAIN_MAX,
        };
        let retain = usize::try_from(retain).ok().filter(|retain| *retain > 0);
        Pace {
            rhythm,
            retain: retain.unwrap_or(default).min(RETAIN_MAX),
        }
    }
}

impl Rhythm {
    /// The longest time between two of its runs.
    #[must_use]
    pub const fn gap_seconds(&self) -> i64 {
        const DAY: i64 = 86_400;
        match self {
            Rhythm::Interval { minutes } => minutes.saturating_mul(60),
            Rhythm::Daily { .. } => DAY,
            Rhythm::Weekly { .. } => 7 * DAY,
            Rhythm::Monthly { .. } => 31 * DAY,
            Rhythm::Cron { gap_seconds, .. } => *gap_seconds,
        }
    }

    /// Its key in a schedule's `status.items`.
    #[must_use]
    pub const fn key(self) -> &'static str {
        match self {
            Rhythm::Interval { .. } => "Interval",
            Rhythm::Daily { .. } => "Daily",
            Rhythm::Weekly { .. } => "Weekly",
            Rhythm::Monthly { .. } => "Monthly",
            Rhythm::Cron { .. } => "Cron",
        }
    }

    /// Whether a run should start `now`, if the last one started at `last`.
    #[must_use]
    pub fn is_due(self, last: Option<Timestamp>, now: Timestamp, zone: &TimeZone) -> bool {
        // A run that lies ahead was started by a wrong clock, and must not hold up the others.
        let last = last.filter(|last| last.duration_since(now) < LATE_MAX);
        if let Rhythm::Interval { minutes } = self {
            return last.is_none_or(|last| now.duration_since(last).as_mins() >= minutes);
        }
        if let Rhythm::Cron { next, .. } = self {
            return last.is_none() || next.is_some_and(|it| it <= now);
        }
        // Yesterday's hour may reach past midnight.
        let today = zone.to_datetime(now).date();
        let days = today.yesterday().into_iter().chain([today]);
        days.filter_map(|day| zone.to_timestamp(day.to_datetime(self.time_on(day)?)).ok())
            .filter(|set| *set <= now && now.duration_since(*set) < LATE_MAX)
            .any(|set| last.is_none_or(|last| last < set))
    }

    fn time_on(self, day: Date) -> Option<Time> {
        match self {
            Rhythm::Interval { .. } | Rhythm::Cron { .. } => None,
            Rhythm::Daily { time } => Some(time),
            Rhythm::Weekly { day: weekday, time } => (day.weekday() == weekday).then_some(time),
            Rhythm::Monthly { date, time } => {
                (day.day() == date.min(day.days_in_month())).then_some(time)
            }
        }
    }
}

/// Reads `3:04PM` or `03:04pm`.
pub(super) fn time(text: &str, policy: &str) -> Result<Time, String> {
    let number = |digits: &str, lengths: &[usize]| {
        let is_plain =
            lengths.contains(&digits.len()) && digits.bytes().all(|byte| byte.is_ascii_digit());
        digits.parse::<i8>().ok().filter(|_| is_plain)
    };
    let read = || {
        let (clock, offset) = [("AM", 0), ("am", 0), ("PM", 12), ("pm", 12)]
            .into_iter()
            .find_map(|(half, offset)| Some((text.strip_suffix(half)?, offset)))?;
        let (hour, minute) = clock.split_once(':')?;
        let hour = number(hour, &[1, 2]).filter(|hour| *hour <= 12)?;
        Time::new(hour % 12 + offset, number(minute, &[2])?, 0, 0).ok()
    };
    read().ok_or_else(|| {
        format!("Invalid time ({text}) in {policy} policy: write it as 3:04PM or 3:04pm")
    })
}

/// Reads `Sunday`, `Sun`, `sunday` or `sun`; for Thursday also `Thur` and `Thurs`.
pub(super) fn weekday(text: &str) -> Option<Weekday> {
    let days: [(Weekday, &[&str]); 7] = [
        (Weekday::Sunday, &["Sunday", "Sun"]),
        (Weekday::Monday, &["Monday", "Mon"]),
        (Weekday::Tuesday, &["Tuesday", "Tue"]),
        (Weekday::Wednesday, &["Wednesday", "Wed"]),
        (Weekday::Thursday, &["Thursday", "Thu", "Thur", "Thurs"]),
        (Weekday::Friday, &["Friday", "Fri"]),
        (Weekday::Saturday, &["Saturday", "Sat"]),
    ];
    let is_meant = |name: &&str| *name == text || name.to_lowercase() == text;
    let found = days
        .into_iter()
        .find(|(_, names)| names.iter().any(is_meant));
    found.map(|(day, _)| day)
}

#[cfg(test)]
mod tests;
