//! A backup schedule's `cron` and `ttl`, which take what RHACM's `veleroSchedule` and `veleroTtl` do.

use isthmus_notation::cron::Expression;
use isthmus_notation::duration;
use isthmus_resources::Error;
use isthmus_resources::backup_schedule::BackupScheduleSpec;
use isthmus_resources::policy::{Pace, Rhythm};
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

/// Velero's.
const CRON_TTL: SignedDuration = SignedDuration::from_hours(720);
const CRON_BYTES_MAX: usize = 256;

/// The age at which its backups expire.
pub fn ttl(spec: &BackupScheduleSpec) -> Result<Option<SignedDuration>, Error> {
    match (
        spec.ttl.trim(),
        duration::seconds(spec.ttl.trim()).and_then(|it| it.try_into().ok()),
    ) {
        ("", _) | (_, Some(0)) => Ok((!spec.cron.is_empty()).then_some(CRON_TTL)),
        (_, Some(seconds)) => Ok(Some(SignedDuration::from_secs(seconds))),
        (text, None) => Err(Error::Refused(format!(
            "ttl '{text:.40}' is not valid; use a duration such as 120h or 30d"
        ))),
    }
}

/// The pace of a cron expression whose last run began at `last`.
pub fn cron(text: &str, last: Option<Timestamp>, now: Timestamp) -> Result<Pace, Error> {
    let invalid = |why: &str| Error::Refused(format!("cron '{text:.100}' is not valid: {why}"));
    let zoned = text.trim().split_once(' ').and_then(|(first, rest)| {
        Some((
            first.trim_start_matches("CRON_").strip_prefix("TZ=")?,
            rest.trim(),
        ))
    });
    let (zone, text) = match zoned {
        Some((name, rest)) => (
            TimeZone::get(name).map_err(|_| invalid("the time zone is unknown"))?,
            rest,
        ),
        None => (TimeZone::system(), text.trim()),
    };
    if let Some(interval) = text.strip_prefix("@every ") {
        let seconds =
            duration::seconds(interval.trim()).filter(|it| (60..=366 * 86_400).contains(it));
        let gap_seconds = seconds
            .ok_or_else(|| invalid("@every takes 1m to 366d"))?
            .cast_signed();
        let next = last.and_then(|it| it.checked_add(SignedDuration::from_secs(gap_seconds)).ok());
        return Ok(Pace::new(Rhythm::Cron { next, gap_seconds }, 0));
    }
    let expression = parse(text).ok_or_else(|| {
        invalid("write minute, hour, day, month and weekday, such as '30 2 * * mon-fri'")
    })?;
    let gap = expression.gap_max(now.to_zoned(zone.clone()));
    let next = last.and_then(|it| expression.next_after(it.to_zoned(zone)));
    let rhythm = Rhythm::Cron {
        next: next.map(|it| it.timestamp()),
        gap_seconds: gap.ok_or_else(|| invalid("it matches no time"))?.as_secs(),
    };
    Ok(Pace::new(rhythm, 0))
}

/// Five fields or a macro. Kubernetes' schedules have no seconds.
pub fn parse(text: &str) -> Option<Expression> {
    let is_plain =
        text.len() <= CRON_BYTES_MAX && text.is_ascii() && text.split_whitespace().count() <= 5;
    is_plain
        .then(|| Expression::parse(text.trim()).ok())
        .flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_due(text: &str, now: &str) -> Result<bool, Error> {
        let (last, now) = (
            Some("2027-01-29T10:15:00Z".parse().unwrap()),
            now.parse().unwrap(),
        );
        Ok(cron(text, last, now)?
            .rhythm
            .is_due(last, now, &TimeZone::UTC))
    }

    #[test]
    fn a_run_is_due_at_the_first_match_after_the_last_one() {
        for (text, before, at) in [
            (
                "TZ=UTC 0 */2 * * *",
                "2027-01-29T11:59:59Z",
                "2027-01-29T12:00:00Z",
            ),
            (
                "CRON_TZ=UTC 30 2 * * mon-fri",
                "2027-02-01T02:29:59Z",
                "2027-02-03T09:00:00Z",
            ),
            (
                "CRON_TZ=UTC @daily",
                "2027-01-29T23:59:59Z",
                "2027-01-30T00:00:00Z",
            ),
            (
                "@every 1h30m",
                "2027-01-29T11:44:59Z",
                "2027-01-29T11:45:00Z",
            ),
        ] {
            assert_eq!(
                [before, at].map(|it| is_due(text, it).unwrap()),
                [false, true],
                "{text}"
            );
        }
    }

    #[test]
    fn an_expression_without_times_is_refused() {
        for text in [
            "0 0 30 2 *",
            "* * * * * *",
            "60 * * * *",
            "@every 1s",
            "CRON_TZ=Mars @daily",
        ] {
            assert!(is_due(text, "2027-01-29T12:00:00Z").is_err(), "{text}");
        }
    }
}
