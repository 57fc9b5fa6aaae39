use super::super::point::tests::served;
use super::super::sample::SAVED_VOLUMES_MAX;
use super::*;
use isthmus_api::LatencyPoint;

fn note(ledger: &mut Ledger, at_seconds: u64, writes: &[(u64, &[(u64, u64)])]) {
    let totals = writes.iter().map(|(id, each)| {
        let figures = Figures {
            writes: served(each),
            ..Figures::default()
        };
        (VolumeId(*id), Totals::of(&figures))
    });
    ledger.note(at_seconds, totals.collect(), std::iter::empty());
}

/// Notes these requests of one volume, whatever came before.
fn add(ledger: &mut Ledger, at_seconds: u64, requests: (u64, u64)) {
    ledger.before.clear();
    note(ledger, at_seconds, &[(1, &[requests])]);
}

fn points(ledger: &Ledger, volume: Option<u64>, now_seconds: u64) -> Vec<LatencyPoint> {
    let all = ledger.list("a1", volume.map(VolumeId), now_seconds, |_| None);
    all.into_iter().flat_map(|it| it.points).collect()
}

fn means(ledger: &Ledger, volume: Option<u64>) -> Vec<u32> {
    let newest = ledger.ids().map(|it| it.at_seconds).max();
    let all = points(ledger, volume, newest.unwrap_or(0));
    all.iter().map(|it| it.mean_us).collect()
}

fn restored(saved: &Ledger) -> Ledger {
    let mut ledger = Ledger::default();
    for id in saved.ids() {
        ledger.restore(id, &saved.encode(id).unwrap());
    }
    ledger
}

#[test]
fn a_point_is_what_happened_since_the_sample_before() {
    let mut ledger = Ledger::default();
    note(&mut ledger, 10, &[(1, &[(10, 100)]), (2, &[(30, 300)])]);
    note(
        &mut ledger,
        20,
        &[(1, &[(10, 100), (10, 500)]), (2, &[(30, 300)])],
    );
    note(&mut ledger, 30, &[(1, &[(2, 70)])]);
    note(&mut ledger, 40, &[(1, &[(2, 70)])]);
    let all = points(&ledger, None, 40).into_iter();
    let all = all.map(|it| (it.bytes.unwrap() / 4096, it.p50_us.unwrap()));
    assert_eq!(Vec::from_iter(all), [(40, 341), (10, 384), (2, 96)]);
    assert_eq!(means(&ledger, Some(1)), [100, 500, 70]);
    assert_eq!(means(&ledger, None), [250, 500, 70]);
    assert_eq!(ledger.samples.len(), 3, "idle time has no sample");
}

#[test]
fn the_slowest_volumes_keep_their_own_points_and_all_count_for_the_node() {
    let mut ledger = Ledger::default();
    let requests = Vec::from_iter((0..5000).map(|id| [(u64::from(id >= 3000), id)]));
    let volumes = Vec::from_iter((0..).zip(requests.iter().map(|it| &it[..])));
    note(&mut ledger, 10, &volumes);
    assert_eq!(ledger.before[&VolumeId(0)], Totals(None));
    for (ledger, count) in [
        (&ledger, VOLUMES_MAX),
        (&restored(&ledger), SAVED_VOLUMES_MAX),
    ] {
        let first = 5000 - count as u64;
        assert_eq!(means(ledger, Some(first)).len(), 1);
        assert!(means(ledger, Some(first - 1)).is_empty());
        assert_eq!(points(ledger, None, 10)[0].count, 2000);
    }
}

#[test]
fn a_merged_point_has_the_percentiles_of_its_own_requests_and_all_their_bytes() {
    let mut ledger = Ledger::default();
    for at in (0..1200).step_by(10) {
        add(&mut ledger, at, (100, if at == 50 { 3000 } else { 100 }));
    }
    let all = points(&ledger, None, 1200);
    let shown = |it: LatencyPoint| (it.seconds, it.bytes, it.p50_us, it.p99_us);
    let bytes = Some(1200 * 4096);
    assert_eq!(shown(all[0]), (120, bytes, Some(98), Some(3850)));
    assert_eq!(shown(all[1]), (120, bytes, Some(96), Some(127)));
}

#[test]
fn eight_days_with_restarts_leave_a_week_with_every_request_and_its_spikes() {
    let (mut ledger, end) = (Ledger::default(), 8 * 86_400);
    let spikes = [end - 3 * 86_400, end - 3600];
    for at in (60..=end).step_by(60) {
        let requests = match spikes.contains(&at) {
            true => (1, 9000),
            false => (1, 1000),
        };
        add(&mut ledger, at, requests);
        if at % 100_020 == 0 {
            ledger = restored(&ledger);
        }
    }
    let all = points(&ledger, Some(1), end);
    assert!(all.len() <= 440 && all.is_sorted_by_key(|it| it.at_ms));
    let count: u64 = all.iter().map(|it| u64::from(it.count)).sum();
    assert_eq!(count, HISTORY_SECONDS / 60 + 1);
    let spikes = all.iter().filter(|it| it.worst_us == 9000);
    let spikes = spikes.map(|it| (it.count, it.p99_us > Some(8000)));
    assert_eq!(Vec::from_iter(spikes), [(60, true), (2, true)]);
}

#[test]
fn a_clock_that_goes_back_hides_samples_and_erases_none_until_the_limit() {
    let mut ledger = Ledger::default();
    add(&mut ledger, 1_000_000, (1, 50));
    add(&mut ledger, 500_000, (1, 70));
    assert_eq!(points(&ledger, None, 500_000).len(), 1);
    assert_eq!(means(&ledger, None), [70, 50]);
    for at in (0..1000).rev() {
        add(&mut ledger, at, (1, 90));
    }
    assert_eq!(ledger.samples.len(), SAMPLES_MAX);
    assert_eq!(points(&ledger, None, 0).len(), 1);
}

#[test]
fn a_clock_that_jumps_ahead_for_a_while_erases_nothing() {
    let mut ledger = Ledger::default();
    add(&mut ledger, 100, (1, 50));
    add(&mut ledger, 2 * HISTORY_SECONDS, (1, 70));
    assert_eq!(means(&ledger, None), [70]);
    assert_eq!(points(&ledger, None, 200)[0].mean_us, 50);
}
