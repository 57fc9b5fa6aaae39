//! Finds the point that `--to-point` means.

use crate::arguments::peers::clock_seconds;
use crate::arguments::time_ms;
use crate::timestamp;
use isthmus_api::ProtectionPoint;

const DAY_MS: u64 = 86_400_000;

/// The point with this number or snapshot, or the newest one up to this time. `points` are the oldest first.
///
/// # Errors
/// Why there is none, for the user.
pub fn choose<'a>(
    points: &'a [ProtectionPoint],
    text: &str,
    now_ms: u64,
) -> Result<&'a ProtectionPoint, String> {
    let text = text.trim();
    let (oldest, newest) =
        (points.first().zip(points.last())).ok_or("this cluster has no point of it")?;
    if let Some(point) = points
        .iter()
        .rfind(|it| it.snapshot == text || text.parse() == Ok(it.number))
    {
        return Ok(point);
    }
    let until_ms = match clock_seconds(text.trim_end_matches("UTC")) {
        // The source's clock may be ahead.
        Some(seconds) => Some(last_occurrence_ms(seconds, now_ms.max(newest.at_ms)) + 999),
        // `time_ms` would read a wrong time of day as a duration, and eight digits as a date.
        None if text.chars().all(|it| it.is_ascii_digit() || it == ':') => None,
        None => time_ms(text).ok(),
    };
    let until_ms = until_ms.ok_or_else(|| {
        format!("'{text}' is neither the number or snapshot of a point here, nor a time such as 14:59:57, '2027-01-31 17:00' (both UTC) or 6h (ago)")
    })?;
    points
        .iter()
        .rfind(|it| it.at_ms <= until_ms)
        .ok_or_else(|| {
            let [wanted, oldest] = [until_ms, oldest.at_ms].map(timestamp::to_the_second);
            format!("no point is as old as {wanted}: the oldest was cut at {oldest}")
        })
}

/// The newer point that a failover would take instead, since it asks by number. A source can use a number again while the point
/// that has it is lost here. A point that was fetched again keeps its number and time, and hides nothing.
pub fn hidden_by<'a>(
    points: &'a [ProtectionPoint],
    point: &ProtectionPoint,
) -> Option<&'a ProtectionPoint> {
    let newest = points.iter().rfind(|it| it.number == point.number);
    newest.filter(|it| it.at_ms != point.at_ms)
}

/// When a clock in UTC last showed this time of day.
fn last_occurrence_ms(seconds: u32, now_ms: u64) -> u64 {
    let ago_ms = (now_ms % DAY_MS + DAY_MS - u64::from(seconds) * 1000) % DAY_MS;
    now_ms.saturating_sub(ago_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2027-01-31 00:00:00 UTC.
    const MIDNIGHT_MS: u64 = 1_801_353_600_000;

    fn chosen(text: &str) -> Result<u64, String> {
        let times = [
            (7, MIDNIGHT_MS - 29_500),
            (8, MIDNIGHT_MS + 500),
            (9, MIDNIGHT_MS + 30_500),
        ];
        let points = times.map(|(number, at_ms)| ProtectionPoint {
            number,
            at_ms,
            snapshot: format!("shop-{number}"),
            volumes: 1,
            received_ms: None,
            flaw: None,
        });
        choose(&points, text, MIDNIGHT_MS + 29_000).map(|it| it.number)
    }

    #[test]
    fn a_point_is_named_by_its_number_its_snapshot_or_a_time() {
        for (text, number) in [
            ("8", 8),
            ("shop-7", 7),
            ("00:00:30", 9),
            ("00:00:29 UTC", 8),
            ("0:00", 8),
            ("23:59:30", 7),
            ("2027-01-31 00:00:00 UTC", 8),
            ("2027-01-31T00:59:59+01:00", 7),
            ("2027-01-30", 7),
        ] {
            assert_eq!(chosen(text), Ok(number), "{text}");
        }
    }

    #[test]
    fn no_other_point_stands_in_for_a_missing_one() {
        for text in ["6", "20270131", "shop-6", "25:00:00", "yesterday", ""] {
            assert!(
                chosen(text)
                    .unwrap_err()
                    .contains("is neither the number or snapshot"),
                "{text}"
            );
        }
        assert!(
            chosen("23:59:29")
                .unwrap_err()
                .ends_with("2027-01-30 23:59:30 UTC")
        );
    }
}
