//! Points in time: `2027-01-31 17:00:00 UTC` as we print it, RFC 3339, a date, or a duration ago.

use jiff::civil::{Date, DateTime};
use jiff::{Timestamp, tz::TimeZone};

/// A time as it was typed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Time {
    /// This long before now.
    Ago { ms: u64 },
    /// The milliseconds since 1970 that the text covers: one, a second, or a day.
    At { first_ms: u64, last_ms: u64 },
}

impl Time {
    /// A time without a zone is in UTC.
    pub fn parse(text: &str) -> Result<Time, &'static str> {
        if let Some(seconds) = isthmus_notation::duration::seconds(text) {
            let ms = seconds.saturating_mul(1000);
            return Ok(Time::Ago { ms });
        }
        if matches!(text, "yesterday" | "today") {
            return Err(
                "that depends on the time zone: use a date like 2027-01-31 (that day in UTC), or 1d (ago)",
            );
        }
        let civil = text.trim_end_matches("UTC").trim_end();
        let in_utc = |time: DateTime| Some(time.to_zoned(TimeZone::UTC).ok()?.timestamp());
        let rest_of_second_ms = if text.contains('.') { 0 } else { 999 };
        let (time, rest_ms) = match text.parse::<Timestamp>() {
            Ok(time) => (Some(time), rest_of_second_ms),
            _ if civil.contains(':') => (civil.parse().ok().and_then(in_utc), rest_of_second_ms),
            _ => {
                let midnight = civil.parse::<Date>().ok().map(DateTime::from);
                (midnight.and_then(in_utc), 86_399_999)
            }
        };
        let first_ms = time.and_then(|it| u64::try_from(it.as_millisecond()).ok());
        let first_ms = first_ms.ok_or(
            "use a time like 2027-01-31T18:00:00+01:00, '2027-01-31 17:00' (UTC) or 6h (ago)",
        )?;
        let last_ms = first_ms + rest_ms;
        Ok(Time::At { first_ms, last_ms })
    }

    /// The first millisecond that it covers.
    pub fn first_ms(self, now_ms: u64) -> u64 {
        match self {
            Time::Ago { ms } => now_ms.saturating_sub(ms),
            Time::At { first_ms, .. } => first_ms,
        }
    }
}

/// The last millisecond that the text covers, so that a time from `get backups` includes that backup.
pub fn time_ms(text: &str) -> Result<u64, String> {
    Ok(match Time::parse(text)? {
        Time::At { last_ms, .. } => last_ms,
        ago @ Time::Ago { .. } => {
            let ms = ago.first_ms(Timestamp::now().as_millisecond().unsigned_abs());
            ms - ms % 1000 + 999
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_covers_its_whole_second_and_a_date_its_whole_day() {
        for text in [
            "2027-01-31T18:00:00+01:00",
            "2027-01-31 17:00",
            "2027-01-31 17:00:00 UTC",
        ] {
            assert_eq!(time_ms(text), Ok(1_801_414_800_999), "{text}");
        }
        assert_eq!(time_ms("2027-01-31T17:00:00.250Z"), Ok(1_801_414_800_250));
        assert_eq!(time_ms("2027-01-31"), Ok(1_801_439_999_999));
        assert!(time_ms("yesterday").is_err() && time_ms("1960-01-01").is_err());
    }
}
