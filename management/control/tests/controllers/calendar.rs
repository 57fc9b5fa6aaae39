use isthmus_catalog::{Keep, Pace};
use isthmus_control::schedules::calendar::Due;
use isthmus_control::schedules::{Calendar, retention};
use isthmus_engine::SnapshotId;

const BERLIN: &str = "Europe/Berlin";

fn ms(time: &str) -> u64 {
    let time: jiff::Timestamp = time.parse().unwrap();
    time.as_millisecond().try_into().unwrap()
}

fn cron(expression: &str, zone: &str) -> Calendar {
    Calendar::new(&Pace::Cron(expression.to_owned()), zone).unwrap()
}

fn check(expression: &str, zone: &str, after: &str, wanted: &[&str]) {
    let calendar = cron(expression, zone);
    // A look comes a little after the time that it settles.
    let times = std::iter::successors(Some(ms(after)), |it| calendar.next_after(it + 7));
    let times = times.skip(1).take(wanted.len()).map(|it| calendar.show(it));
    assert_eq!(times.collect::<Vec<_>>(), wanted, "{expression}");
}

#[test]
fn a_fixed_time_runs_once_on_the_days_on_which_the_clocks_change() {
    let spring = ["2027-03-28T03:00:00+02:00", "2027-03-29T02:30:00+02:00"];
    check("30 2 * * *", BERLIN, "2027-03-27T12:00Z", &spring);
    check("30 2,14 * * *", BERLIN, "2027-03-27T20:00Z", &spring[..1]);
    let autumn = ["2027-10-31T02:30:00+02:00", "2027-11-01T02:30:00+01:00"];
    check("30 2 * * *", BERLIN, "2027-10-30T12:00Z", &autumn);
    check(
        "30 2 * * *",
        BERLIN,
        "2027-10-31T02:10+01:00",
        &["2027-11-01T02:30:00+01:00"],
    );
    check(
        "0 0 * * *",
        "America/Santiago",
        "2027-09-04T12:00Z",
        &["2027-09-05T01:00:00-03:00"],
    );
}

#[test]
fn an_hourly_time_runs_in_each_hour_that_there_is() {
    let spring = ["2027-03-28T01:30:00+01:00", "2027-03-28T03:30:00+02:00"];
    check("30 * * * *", BERLIN, "2027-03-28T00:00Z", &spring);
    let autumn = [
        "2027-10-31T02:30:00+02:00",
        "2027-10-31T02:30:00+01:00",
        "2027-10-31T03:30:00+01:00",
    ];
    check("30 * * * *", BERLIN, "2027-10-31T00:00Z", &autumn);
}

#[test]
fn days_are_those_of_cron() {
    for (expression, days) in [
        ("0 0 31 * *", ["2027-03-31", "2027-05-31"]),
        ("0 0 L * *", ["2027-02-28", "2027-03-31"]),
        ("0 0 29 feb *", ["2028-02-29", "2032-02-29"]),
        ("0 0 * * 7", ["2027-02-07", "2027-02-14"]),
        ("0 0 6 * tue", ["2027-02-02", "2027-02-06"]),
        ("@monthly", ["2027-03-01", "2027-04-01"]),
    ] {
        let times = days.map(|day| format!("{day}T00:00:00+00:00"));
        check(
            expression,
            "utc",
            "2027-02-01T00:00Z",
            &[&times[0], &times[1]],
        );
    }
    assert_eq!(
        cron("0 0 30 2 *", "UTC").next_after(ms("2027-02-01T00:00Z")),
        None
    );
}

#[test]
fn what_means_nothing_is_refused() {
    for expression in [
        "",
        "* * * *",
        "61 * * * *",
        "*/0 * * * *",
        "0 0 * * ß",
        "@reboot",
        "0 0 0 * * * 2030",
    ] {
        assert!(
            Calendar::new(&Pace::Cron(expression.to_owned()), "UTC").is_err(),
            "{expression}"
        );
    }
    for zone in ["", "Berlin", "../../etc/passwd"] {
        assert!(Calendar::new(&Pace::Every { seconds: 1 }, zone).is_err());
    }
}

#[test]
fn only_the_last_time_runs_and_only_if_it_is_recent() {
    let at = |time: &str| ms(&format!("2027-02-01T{time}Z"));
    let every = |seconds| Calendar::new(&Pace::Every { seconds }, "UTC").unwrap();
    let due = |missed, run_ms| Due { missed, run_ms };
    for calendar in [every(900), cron("*/15 * * * *", "UTC")] {
        let since_ten = |now| calendar.due(at("10:00"), at(now));
        assert_eq!(since_ten("10:14:59"), due(None, None));
        assert_eq!(since_ten("10:15"), due(None, Some(at("10:15"))));
        assert_eq!(
            since_ten("11:04"),
            due(Some((3, at("10:45"))), Some(at("11:00")))
        );
        assert_eq!(since_ten("11:06"), due(Some((4, at("11:00"))), None));
    }
    for calendar in [every(60), cron("* * * * *", "UTC")] {
        let wanted = due(Some((59, at("10:59"))), Some(at("11:00")));
        assert_eq!(calendar.due(at("10:00"), at("11:00:30")), wanted);
        // However long the outage was.
        assert_eq!(calendar.due(0, at("11:00:30")).run_ms, wanted.run_ms);
    }
}

#[test]
fn each_keep_rule_names_the_newest_of_the_periods_that_have_one() {
    let times = [
        "2026-11-30T12:00+01:00",
        "2026-12-31T12:00+01:00",
        "2027-01-03T23:30+01:00", // The last hour of a week, which began in the year before.
        "2027-01-04T00:30+01:00", // In UTC, the same day.
        "2027-10-31T02:20+02:00",
        "2027-10-31T02:10+01:00",
        "2027-10-31T02:40+01:00",
    ];
    let taken: Vec<_> = (0..).map(SnapshotId).zip(times.map(ms)).collect();
    let kept = |[last, hourly, daily, weekly, monthly]: [u16; 5]| {
        let keep = Keep {
            last,
            hourly,
            daily,
            weekly,
            monthly,
        };
        let surplus = retention::surplus(keep, &cron("@daily", BERLIN), &taken);
        Vec::from_iter((0..7).filter(|id| !surplus.contains(&SnapshotId(*id))))
    };
    assert_eq!(kept([0, 0, 0, 0, 0]), [6]);
    assert_eq!(kept([2, 0, 0, 0, 0]), [5, 6]);
    assert_eq!(kept([0, 2, 0, 0, 0]), [4, 6]);
    assert_eq!(kept([0, 0, 3, 0, 0]), [2, 3, 6]);
    assert_eq!(kept([0, 0, 0, 4, 0]), [0, 2, 3, 6]);
    assert_eq!(kept([2, 0, 0, 0, 3]), [1, 3, 5, 6]);
}
