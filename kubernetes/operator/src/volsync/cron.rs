//! The schedules that VolSync's definitions admit: five numeric cron fields, or a macro such as `@daily`.

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

/// Two 29ths of February are at most eight years apart.
const DAYS_SEARCHED_MAX: usize = 8 * 366 + 1;
/// More than any day has, whatever the clocks do.
const DAY_MINUTES_MAX: i64 = 26 * 60;

/// A parsed schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cron {
    minutes: Field,
    hours: Field,
    days: Field,
    months: Field,
    weekdays: Field,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Field {
    /// One bit for each value.
    values: u64,
    /// Whether it was written as `*`.
    is_any: bool,
}

impl Cron {
    /// None if this is no schedule.
    pub fn parse(text: &str) -> Option<Cron> {
        let text = match text.trim() {
            "@hourly" => "0 * * * *",
            "@daily" => "0 0 * * *",
            "@weekly" => "0 0 * * 0",
            "@monthly" => "0 0 1 * *",
            "@yearly" | "@annually" => "0 0 1 1 *",
            other => other,
        };
        let [minutes, hours, days, months, weekdays] = Vec::from_iter(text.split_whitespace())[..]
        else {
            return None;
        };
        Some(Cron {
            minutes: Field::parse(minutes, 0, 59)?,
            hours: Field::parse(hours, 0, 23)?,
            days: Field::parse(days, 1, 31)?,
            months: Field::parse(months, 1, 12)?,
            weekdays: Field::parse(weekdays, 0, 6)?,
        })
    }

    /// The first later time at which the zone's wall clock matches; none if there is no such day.
    pub fn next_after(&self, time: Timestamp, zone: &TimeZone) -> Option<Timestamp> {
        let days = zone
            .to_datetime(time)
            .date()
            .series(jiff::Span::new().days(1));
        let mut days = days.take(DAYS_SEARCHED_MAX).filter(|it| self.has_day(*it));
        days.find_map(|day| {
            let midnight = day.to_zoned(zone.clone()).ok()?.timestamp();
            let minutes = (0..DAY_MINUTES_MAX).map(SignedDuration::from_mins);
            let times = minutes.filter_map(|it| midnight.checked_add(it).ok());
            times.filter(|it| *it > time).find(|it| {
                let shown = zone.to_datetime(*it);
                shown.date() == day
                    && self.hours.has(shown.hour())
                    && self.minutes.has(shown.minute())
            })
        })
    }

    fn has_day(&self, date: Date) -> bool {
        let by_day = self.days.has(date.day());
        let by_weekday = self.weekdays.has(date.weekday().to_sunday_zero_offset());
        // As in every cron: if both fields are restricted, either one is enough.
        self.months.has(date.month())
            && match self.days.is_any || self.weekdays.is_any {
                true => by_day && by_weekday,
                false => by_day || by_weekday,
            }
    }
}

impl Field {
    fn parse(text: &str, min: u8, max: u8) -> Option<Field> {
        let mut values = 0;
        for part in text.split(',') {
            let (range, step) = match part.split_once('/') {
                Some((range, step)) => (range, Some(step.parse().ok().filter(|it| *it > 0)?)),
                None => (part, None),
            };
            let (first, last): (u8, u8) = match range.split_once('-') {
                Some((first, last)) => (first.parse().ok()?, last.parse().ok()?),
                None if range == "*" => (min, max),
                None if step.is_some() => (range.parse().ok()?, max),
                None => (range.parse().ok()?, range.parse().ok()?),
            };
            if first < min || first > last || last > max {
                return None;
            }
            for value in (first..=last).step_by(step.unwrap_or(1)) {
                values |= 1_u64 << value;
            }
        }
        let is_any = matches!(text, "*" | "*/1");
        Some(Field { values, is_any })
    }

    fn has(self, value: i8) -> bool {
        self.values & (1 << value) != 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(text: &str, after: &str, zone: &TimeZone) -> Option<String> {
        let found = Cron::parse(text)?.next_after(after.parse().unwrap(), zone);
        found.map(|it| it.to_string())
    }

    #[test]
    fn the_next_time_is_the_first_later_match() {
        for (text, expected) in [
            ("* * * * *", "2027-01-29T10:16:00Z"),
            ("*/15 * * * *", "2027-01-29T10:30:00Z"),
            ("5/20 8-9 * * *", "2027-01-30T08:05:00Z"),
            ("0 3,22 * * *", "2027-01-29T22:00:00Z"),
            ("0 0 15 * 1", "2027-02-01T00:00:00Z"),
            ("0 0 29 2 *", "2028-02-29T00:00:00Z"),
            ("@hourly", "2027-01-29T11:00:00Z"),
            ("@weekly", "2027-01-31T00:00:00Z"),
            ("@annually", "2028-01-01T00:00:00Z"),
        ] {
            let found = next(text, "2027-01-29T10:15:00Z", &TimeZone::UTC);
            assert_eq!(found.as_deref(), Some(expected), "{text}");
        }
    }

    #[test]
    fn a_schedule_follows_the_wall_clock() {
        let berlin = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let found = next("0 4 * * *", "2027-03-27T03:00:00Z", &berlin);
        assert_eq!(found.as_deref(), Some("2027-03-28T02:00:00Z"));
    }

    #[test]
    fn an_impossible_schedule_has_no_next_time() {
        for text in [
            "60 * * * *",
            "*/0 * * * *",
            "5-1 * * * *",
            "* * * *",
            "0 0 30 2 *",
        ] {
            assert_eq!(
                next(text, "2027-01-29T10:15:00Z", &TimeZone::UTC),
                None,
                "{text}"
            );
        }
    }
}
