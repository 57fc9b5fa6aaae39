use super::*;
use jiff::civil::time as clock;

fn at(text: &str) -> Timestamp {
    text.parse().expect("a time")
}

/// The local times at which a schedule starts runs, if it looks every ten minutes.
fn runs(rhythm: Rhythm, from: &str, days: i64, zone: &TimeZone) -> Vec<String> {
    let mut started: Vec<Timestamp> = Vec::new();
    for step in 0..days * 144 {
        let now = at(from) + SignedDuration::from_mins(step * 10);
        if rhythm.is_due(started.last().copied(), now, zone) {
            started.push(now);
        }
    }
    let local = |time| zone.to_datetime(time).strftime("%m-%d %H:%M").to_string();
    started.into_iter().map(local).collect()
}

#[test]
fn a_month_without_the_date_runs_on_its_last_day() {
    let rhythm = Rhythm::Monthly {
        date: 31,
        time: clock(8, 0, 0, 0),
    };
    assert_eq!(
        runs(rhythm, "2028-01-01T00:00Z", 125, &TimeZone::UTC),
        ["01-31 08:00", "02-29 08:00", "03-31 08:00", "04-30 08:00"]
    );
}

#[test]
fn a_time_that_summer_time_skips_or_repeats_runs_once() {
    let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").expect("a zone");
    let rhythm = Rhythm::Daily {
        time: clock(2, 30, 0, 0),
    };
    assert_eq!(
        runs(rhythm, "2027-03-27T12:00Z", 2, &zone),
        ["03-28 03:30", "03-29 02:30"]
    );
    assert_eq!(
        runs(rhythm, "2027-10-30T12:00Z", 2, &zone),
        ["10-31 02:30", "11-01 02:30"]
    );
}

#[test]
fn a_set_time_is_due_for_an_hour_also_past_midnight() {
    let rhythm = Rhythm::Weekly {
        day: Weekday::Sunday,
        time: clock(23, 30, 0, 0),
    };
    let due = [
        "03T23:29:59",
        "03T23:30:00",
        "04T00:29:59",
        "04T00:30:00",
        "04T23:30:00",
    ]
    .map(|now| rhythm.is_due(None, at(&format!("2027-01-{now}Z")), &TimeZone::UTC));
    assert_eq!(due, [false, true, true, false, false]);
}

#[test]
fn an_interval_runs_at_once_and_survives_a_clock_that_was_ahead() {
    let rhythm = Rhythm::Interval { minutes: 600 };
    let now = "2027-01-01T00:00Z";
    assert_eq!(
        runs(rhythm, now, 1, &TimeZone::UTC),
        ["01-01 00:00", "01-01 10:00", "01-01 20:00"]
    );
    assert!(rhythm.is_due(Some(at("2099-01-01T00:00Z")), at(now), &TimeZone::UTC));
}

#[test]
fn times_and_days_are_spelled_as_stork_wants_them() {
    for (text, hour) in [
        ("12:05am", 0),
        ("12:05PM", 12),
        ("3:05pm", 15),
        ("03:05AM", 3),
    ] {
        assert_eq!(time(text, "Daily"), Ok(clock(hour, 5, 0, 0)));
    }
    for text in [
        "15:05", "13:05pm", "3:5pm", "3:05Pm", "3:60pm", "+3:05pm", "3:05 pm", "",
    ] {
        assert!(time(text, "Daily").is_err(), "{text}");
    }
    assert_eq!(weekday("thurs"), Some(Weekday::Thursday));
    assert_eq!(["Tues", "SUNDAY", ""].map(weekday), [None; 3]);
}
