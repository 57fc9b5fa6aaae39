//! Times for people, in UTC: `2026-11-22 10:04:05 UTC`. Only storkctl's tables use its own layout.

use jiff::Timestamp;

/// `22 Nov 26 10:04 UTC`; empty for 0, which stands for "not known".
#[must_use]
pub fn rfc822(ms: u64) -> String {
    written(ms, "%d %b %y %H:%M UTC")
}

/// `2026-11-22 10:04:05 UTC`; empty for 0, which stands for "not known".
#[must_use]
pub fn to_the_second(ms: u64) -> String {
    written(ms, "%Y-%m-%d %H:%M:%S UTC")
}

/// A time beyond jiff's range is shown as its end, in the year 9999.
fn written(ms: u64, format: &str) -> String {
    if ms == 0 {
        return String::new();
    }
    let time = i64::try_from(ms).ok().map(Timestamp::from_millisecond);
    let time = time.and_then(Result::ok).unwrap_or(Timestamp::MAX);
    time.strftime(format).to_string()
}

/// `10:04:05`, with the date where that is more than a day ago.
#[must_use]
pub fn lately(now_ms: u64, then_ms: u64) -> String {
    let whole = to_the_second(then_ms);
    match now_ms.saturating_sub(then_ms) < 86_400_000 {
        true => whole.split(' ').nth(1).unwrap_or_default().to_owned(),
        false => whole,
    }
}

/// How long ago, in the largest unit that fits: `5s`, `12m`, `3h`, `40d`.
#[must_use]
pub fn age(now_ms: u64, then_ms: u64) -> String {
    let seconds = now_ms.saturating_sub(then_ms) / 1000;
    match seconds {
        0..120 => format!("{seconds}s"),
        120..7200 => format!("{}m", seconds / 60),
        7200..172_800 => format!("{}h", seconds / 3600),
        _ => format!("{}d", seconds / 86_400),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_written_as_go_writes_rfc822() {
        assert_eq!(rfc822(1_795_341_840_000), "22 Nov 26 10:04 UTC");
        assert_eq!(rfc822(951_782_400_000), "29 Feb 00 00:00 UTC");
        assert_eq!(rfc822(1), "01 Jan 70 00:00 UTC");
        assert_eq!(rfc822(0), "");
    }

    #[test]
    fn events_are_told_apart_to_the_second() {
        assert_eq!(to_the_second(1_795_341_845_999), "2026-11-22 10:04:05 UTC");
        assert_eq!(to_the_second(0), "");
        assert_eq!(to_the_second(u64::MAX), "9999-12-30 22:00:00 UTC");
        assert_eq!(rfc822(u64::MAX), "30 Dec 99 22:00 UTC");
    }

    #[test]
    fn ages_have_one_unit() {
        assert_eq!(age(10_000, 5_000), "5s");
        assert_eq!(age(5_000, 10_000), "0s");
        assert_eq!(age(3_600_000, 0), "60m");
        assert_eq!(age(86_400_000 * 40, 0), "40d");
    }
}
