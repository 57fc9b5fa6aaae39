//! Cron expressions: `croner` reads and searches them, and `jiff` tells it what the wall clock shows.

use croner::parser::{CronParser, FixedTimeRule, Year};
use croner::{
    CivilDate, CivilDateTime, CivilTime, Cron, CronDateTime, CronError, Resolution, Weekday,
};
use jiff::civil::DateTime;
use jiff::tz::AmbiguousOffset;
use jiff::{SignedDuration, Zoned};
use std::cmp::Ordering;
use std::iter::successors;

/// Matches among which the longest gap is looked for. Every 10 minutes on weekdays, they span a weekend.
const GAPS_SEEN: usize = 1024;

/// An expression that was understood.
#[derive(Clone, Debug)]
pub struct Expression(Cron);

impl Expression {
    /// Reads five fields, six with seconds, or a macro such as `@daily`.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn parse(text: &str) -> Result<Expression, CronError> {
        // As in Vixie cron, `30 2,14 * * *` names fixed times, which run once whatever the clocks do.
        let parser = CronParser::builder().fixed_time_rule(FixedTimeRule::NoWildcard);
        let parser = parser.year(Year::Disallowed).sloppy_ranges(true).build();
        parser.parse(text).map(Expression)
    }

    /// The first match in a later second.
    #[must_use]
    pub fn next_after(&self, time: Zoned) -> Option<Zoned> {
        let found = self.0.find_next_occurrence(&Moment(time), false);
        found.ok().map(|it| it.0)
    }

    /// The longest time between two of the next matches; none if there are fewer than two.
    #[must_use]
    pub fn gap_max(&self, now: Zoned) -> Option<SignedDuration> {
        let times = successors(self.next_after(now), |it| self.next_after(it.clone()));
        let times = Vec::from_iter(times.take(GAPS_SEEN));
        times
            .windows(2)
            .map(|it| it[0].duration_until(&it[1]))
            .max()
    }
}

/// `croner` knows another version of `jiff` only.
#[derive(Clone)]
struct Moment(Zoned);

impl CronDateTime for Moment {
    fn to_civil(&self) -> CivilDateTime {
        let (time, part) = (&self.0, |it: i8| u32::from(it.unsigned_abs()));
        CivilDateTime::new(
            CivilDate::from_parts_unchecked(
                time.year().into(),
                part(time.month()),
                part(time.day()),
            ),
            CivilTime::from_parts_unchecked(
                part(time.hour()),
                part(time.minute()),
                part(time.second()),
            ),
        )
    }

    fn civil_weekday(&self) -> Weekday {
        let days = self.0.weekday().to_sunday_zero_offset();
        Weekday::from_days_from_sunday(days.unsigned_abs().into())
    }

    fn resolve_civil(&self, civil: CivilDateTime) -> Result<Resolution<Moment>, CronError> {
        let shown = wall_clock(civil).ok_or(CronError::InvalidDate)?;
        let candidates = self.0.time_zone().to_ambiguous_zoned(shown);
        let moment = |it: Result<Zoned, _>| it.map(Moment).map_err(|_| CronError::InvalidTime);
        Ok(match candidates.offset() {
            AmbiguousOffset::Unambiguous { .. } => {
                Resolution::Single(moment(candidates.earlier())?)
            }
            AmbiguousOffset::Fold { .. } => Resolution::Ambiguous(
                moment(candidates.clone().earlier())?,
                moment(candidates.later())?,
            ),
            AmbiguousOffset::Gap { .. } => Resolution::Gap,
        })
    }

    fn checked_add_seconds(&self, seconds: i64) -> Option<Moment> {
        let later = self.0.checked_add(SignedDuration::from_secs(seconds));
        later.ok().map(Moment)
    }

    fn cmp_instant(&self, other: &Moment) -> Ordering {
        self.0.timestamp().cmp(&other.0.timestamp())
    }
}

fn wall_clock(civil: CivilDateTime) -> Option<DateTime> {
    let part = |it: u32| i8::try_from(it).ok();
    let (year, month, day) = (
        civil.year().try_into().ok()?,
        part(civil.month())?,
        part(civil.day())?,
    );
    let (hour, minute, second) = (
        part(civil.hour())?,
        part(civil.minute())?,
        part(civil.second())?,
    );
    DateTime::new(year, month, day, hour, minute, second, 0).ok()
}
