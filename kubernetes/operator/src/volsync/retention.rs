//! Which backups stay, by the rules of `restic forget`. A backup stays if any rule keeps it.

use super::parameters::Parameters;
use isthmus_resources::Error;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Span, Timestamp, Zoned};

/// Numbers the period that a time is in.
type Period = fn(&Zoned) -> (i16, i16, i8);

const PERIODS: [(&str, Period); 5] = [
    ("retainHourly", |it| {
        (it.year(), it.day_of_year(), it.hour())
    }),
    ("retainDaily", |it| (it.year(), it.day_of_year(), 0)),
    ("retainWeekly", |it| {
        let week = Date::iso_week_date(it.date());
        (week.year(), 0, week.week())
    }),
    ("retainMonthly", |it| (it.year(), 0, it.month())),
    ("retainYearly", |it| (it.year(), 0, 0)),
];

/// A source's keep rules.
#[derive(Debug)]
pub struct Retention {
    last: u16,
    /// For each of [`PERIODS`].
    counts: [u16; 5],
    within: Option<Span>,
}

impl Retention {
    /// Without any rule, only the newest backup stays.
    pub fn read(parameters: &mut Parameters) -> Result<Retention, Error> {
        let last = parameters.number("retainLast", 0..=u16::MAX)?;
        let mut counts = [None; 5];
        for (count, (name, _)) in counts.iter_mut().zip(PERIODS) {
            *count = parameters.number(name, 0..=u16::MAX)?;
        }
        let within = parameters.parsed("retainWithin", "a time such as 2y5m7d3h", span)?;
        let has_rule = within.is_some() || counts.iter().any(Option::is_some);
        Ok(Retention {
            last: last.unwrap_or(u16::from(!has_rule)),
            counts: counts.map(Option::unwrap_or_default),
            within: within.filter(|it| !it.is_zero()),
        })
    }

    /// The places of the backups that no rule keeps. `times` are oldest first. If all rules are zero, every backup stays.
    pub fn surplus(&self, times: &[Timestamp], zone: &TimeZone) -> Vec<usize> {
        let times = Vec::from_iter(times.iter().map(|it| it.to_zoned(zone.clone())));
        let has_rule = self.last > 0 || self.counts != [0; 5] || self.within.is_some();
        let Some(newest) = times.last().filter(|_| has_rule) else {
            return Vec::new();
        };
        let mut stays = Vec::from_iter(times.iter().enumerate().map(|(place, time)| {
            let is_recent = |span| newest.checked_sub(span).ok().is_none_or(|it| *time > it);
            times.len() - place <= usize::from(self.last) || self.within.is_some_and(is_recent)
        }));
        for (mut left, (_, period)) in self.counts.into_iter().zip(PERIODS) {
            let mut newer = None;
            for (place, time) in times.iter().enumerate().rev() {
                let is_newest_of_period = newer.replace(period(time)) != Some(period(time));
                // A rule that has periods to spare also keeps the oldest backup.
                if left > 0 && (is_newest_of_period || place == 0) {
                    stays[place] = true;
                    left -= 1;
                }
            }
        }
        (0..times.len()).filter(|place| !stays[*place]).collect()
    }
}

/// Years, months, days and hours, such as `2y5m7d3h`.
fn span(text: &str) -> Option<Span> {
    let (mut span, mut units) = (Span::new(), String::new());
    for part in text.split_inclusive(|it: char| !it.is_ascii_digit()) {
        let unit = part.chars().next_back().filter(|it| !units.contains(*it))?;
        let count: i64 = part.strip_suffix(unit)?.parse().ok()?;
        units.push(unit);
        let longer = match unit {
            'y' => span.try_years(count),
            'm' => span.try_months(count),
            'd' => span.try_days(count),
            'h' => span.try_hours(count),
            _ => return None,
        };
        span = longer.ok()?;
    }
    Some(span)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The 3rd of January is a Sunday.
    const TIMES: [&str; 7] = [
        "2026-11-30T08:00:00Z",
        "2026-11-30T09:00:00Z",
        "2026-12-31T23:00:00Z",
        "2027-01-03T10:00:00Z",
        "2027-01-04T10:00:00Z",
        "2027-01-04T11:10:00Z",
        "2027-01-04T11:20:00Z",
    ];

    fn kept(rules: &[(&str, &str)]) -> Option<Vec<usize>> {
        let given = rules
            .iter()
            .map(|(key, value)| (format!("retain{key}"), (*value).to_owned()));
        let retention = Retention::read(&mut Parameters::new(&given.collect())).ok()?;
        let surplus = retention.surplus(&TIMES.map(|it| it.parse().unwrap()), &TimeZone::UTC);
        Some(
            (0..TIMES.len())
                .filter(|it| !surplus.contains(it))
                .collect(),
        )
    }

    #[test]
    fn a_backup_stays_if_any_rule_keeps_it() {
        assert_eq!(kept(&[]).unwrap(), [6]);
        assert_eq!(kept(&[("Last", "2")]).unwrap(), [5, 6]);
        assert_eq!(kept(&[("Hourly", "2")]).unwrap(), [4, 6]);
        assert_eq!(kept(&[("Daily", "3")]).unwrap(), [2, 3, 6]);
        assert_eq!(kept(&[("Weekly", "3")]).unwrap(), [1, 3, 6]);
        assert_eq!(kept(&[("Monthly", "2"), ("Last", "2")]).unwrap(), [2, 5, 6]);
        assert_eq!(kept(&[("Yearly", "3")]).unwrap(), [0, 2, 6]);
        assert_eq!(kept(&[("Within", "1d2h")]).unwrap(), [3, 4, 5, 6]);
        assert_eq!(kept(&[("Daily", "0")]).unwrap().len(), TIMES.len());
    }

    #[test]
    fn a_rule_that_is_not_understood_is_refused() {
        for rule in [
            ("Within", "3w"),
            ("Within", "12"),
            ("Within", "1d1d"),
            ("Daily", "-1"),
        ] {
            assert_eq!(kept(&[rule]), None, "{rule:?}");
        }
    }
}
