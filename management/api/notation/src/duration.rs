//! Durations such as `90s`, `15min`, `1h30m`, `2 days` and `1w`.

use jiff::SpanRelativeTo;
use jiff::fmt::friendly::SpanParser;

const SECONDS_A_YEAR: u64 = 365 * 86_400;

/// The duration in seconds. A day has 24 hours, and a year 365 days.
///
/// None without a unit (but for `0`), if it is negative or not whole seconds, and for months, which have no fixed length.
#[must_use]
pub fn seconds(text: &str) -> Option<u64> {
    let text = text.trim();
    if text == "0" {
        return Some(0);
    }
    let span = SpanParser::new().parse_span(text).ok()?;
    let years = u64::try_from(span.get_years()).ok()?;
    let rest = span
        .years(0)
        .to_duration(SpanRelativeTo::days_are_24_hours());
    let rest = rest.ok().filter(|it| it.subsec_nanos() == 0)?;
    Some(years * SECONDS_A_YEAR + u64::try_from(rest.as_secs()).ok()?)
}

/// The same for a timeout, where a number without a unit means seconds.
#[must_use]
pub fn timeout_seconds(text: &str) -> Option<u64> {
    text.parse().ok().or_else(|| seconds(text))
}

/// `90s`, `15m` or `7d`: exact, in the largest unit that fits.
#[must_use]
pub fn interval(seconds: u64) -> String {
    let mut units = [(86_400, 'd'), (3600, 'h'), (60, 'm')].into_iter();
    let unit = units.find(|(scale, _)| seconds.is_multiple_of(*scale));
    let (scale, unit) = unit.unwrap_or((1, 's'));
    format!("{}{unit}", seconds / scale)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_spellings_are_read() {
        for (text, expected) in [
            ("0", 0),
            ("0s", 0),
            ("90s", 90),
            ("5m", 300),
            ("15min", 900),
            ("1h30m", 5400),
            ("1.5h", 5400),
            (" 1 hour 30 minutes ", 5400),
            ("3650d", 315_360_000),
            ("1w", 604_800),
            ("1y1d", 31_622_400),
        ] {
            assert_eq!(seconds(text), Some(expected), "{text}");
        }
        assert_eq!(timeout_seconds("90"), Some(90));
    }

    #[test]
    fn ambiguous_and_impossible_durations_are_refused() {
        let huge = "99999999999999999999h";
        for text in ["", "90", "h", "1mo", "-5m", "1y ago", "500ms", "1h 2", huge] {
            assert_eq!(seconds(text), None, "{text}");
        }
    }
}
