//! The times of snapshots and backups that hold far copies.

use super::steps::*;
use crate::processes::backups::store::{Store, back_up, backups};
use crate::processes::export::export;
use isthmus_api::{CreateBackup, ObservedJob, Snapshot, timestamp};

/// The receiver has a repository, a copy and the volume `own`.
fn receiver() -> (Pair, Store) {
    let (pair, store) = (
        Pair::start(&Options::with_volume(MIB as u64)),
        Store::start(),
    );
    store.add_to(&pair.far);
    run(&pair.far, "create volume own --size 1MiB");
    protect(&pair, "--volume demo");
    sync(&pair.near, &pair.far);
    (pair, store)
}

#[test]
fn backups_of_one_time_are_listed_in_the_order_of_their_snapshots() {
    let (pair, _store) = receiver();
    let taken = [(); 6].map(|()| back_up(&pair.far, &[DEMO, "own"]));
    assert_eq!(taken[0].time_ms, taken[5].time_ms);
    let listed = Vec::from_iter(backups(&pair.far).into_iter().map(|it| it.id));
    assert_eq!(listed, taken.map(|it| it.id));
}

/// Restores `own` under a new name, and returns its content.
fn restored(cluster: &Cluster, name: &str, flags: &str) -> blake3::Hash {
    let line = format!("restore volume {name} --volume own --repository offsite --wait {flags}");
    run(cluster, line.trim());
    content(cluster, Node::A1, name)
}

#[test]
fn a_volume_keeps_its_own_time_in_a_backup_with_an_older_copy() {
    let (pair, _store) = receiver();
    let far = &pair.far;
    let (alone, old) = (back_up(far, &["own"]), content(far, Node::A1, "own"));
    write(far, Node::A1, "own", (0, MIB), 1);
    let mixed = back_up(far, &[DEMO, "own"]);
    assert!(mixed.time_ms < alone.time_ms);
    assert_eq!(restored(far, "newest", ""), content(far, Node::A1, "own"));
    let second = timestamp::to_the_second(alone.time_ms)
        .replace(" UTC", "")
        .replace(' ', "T");
    let as_of = format!("--as-of {second}.{:03}Z", alone.time_ms % 1000);
    assert_eq!(restored(far, "earlier", &as_of), old);

    let newest_ms = || far.volume("own").unwrap().newest_backup.unwrap().time_ms;
    let own_ms = newest_ms();
    assert!(own_ms > alone.time_ms);
    let next = back_up(far, &["own"]);
    assert_eq!(next.read_bytes, 0);
    run(far, &format!("delete backup {}", next.id));
    assert_eq!(newest_ms(), own_ms);
}

#[test]
fn a_snapshot_with_an_older_copy_keeps_its_volumes_times_for_a_later_backup() {
    let (pair, _store) = receiver();
    let far = &pair.far;
    back_up(far, &["own"]);
    write(far, Node::A1, "own", (0, MIB), 1);
    run(far, "create snapshot both --volume demo --volume own");
    run(far, "hold snapshot both");
    let wanted = CreateBackup {
        repository: "offsite".into(),
        snapshot: Some("both".into()),
        ..CreateBackup::default()
    };
    let begun: ObservedJob =
        tests::http::post(far.addresses(Node::A1).api(), "/v1/backups", &wanted).unwrap();
    run(far, &format!("describe job {} --wait", begun.job.id));
    assert_eq!(restored(far, "newest", ""), content(far, Node::A1, "own"));
}

#[test]
fn a_schedule_keeps_a_copy_without_points_from_dating_its_other_volumes() {
    let (pair, _store) = receiver();
    let Pair { near, far } = &pair;
    let points = sync(near, far).points;
    run(far, "suspend protection shop");
    for point in points {
        run(far, &format!("delete snapshot --force {}", point.snapshot));
    }
    let before = back_up(far, &["own"]);
    run(
        far,
        "create schedule often --repository offsite --every 3s --keep 9 --volume demo --volume own",
    );
    let first = wait_until("the schedule has run", SOON, || {
        backups(far).into_iter().find(|it| it.set.is_some())
    });
    assert!(
        first.time_ms > before.time_ms && first.volume(DEMO).is_none(),
        "{first:?}"
    );
}

fn time_in_stream(cluster: &tests::cluster::Cluster, snapshot: &str) -> String {
    let stream = export(cluster, &format!("{snapshot} --volume demo"));
    let text = String::from_utf8_lossy(&stream);
    let (_, rest) = text.split_once(r#""taken_ms":"#).unwrap();
    String::from_iter(rest.chars().take_while(char::is_ascii_digit))
}

#[test]
fn the_streams_of_a_point_have_the_same_time_at_both_ends() {
    let (pair, _store) = receiver();
    let number = until(&pair.far, |_| true).far_point.unwrap().number;
    let [near, far] = [&pair.near, &pair.far].map(|end| {
        let mut points = until(end, |_| true).points.into_iter();
        time_in_stream(
            end,
            &points.find(|it| it.number == number).unwrap().snapshot,
        )
    });
    assert_eq!(near, far);
}

#[test]
fn streams_tell_snapshots_of_equally_old_data_apart_by_time() {
    let (pair, _store) = receiver();
    let [first, second] = ["first", "second"].map(|name| {
        run(&pair.far, &format!("create snapshot {name} --volume demo"));
        time_in_stream(&pair.far, name)
    });
    assert!(first < second, "{first:?}, {second:?}");
}

#[test]
fn diverged_data_is_not_dated_after_the_new_sources_backups() {
    let (pair, _store) = receiver();
    let Pair { near, far } = &pair;
    write(near, Node::A1, DEMO, (0, MIB), 1);
    run(far, "failover protection shop --yes");
    let backup = back_up(far, &[DEMO]);
    until(near, |it| {
        it.role == Role::Superseded && it.peer_role == Some(Role::Source)
    });
    run(near, "reverse protection shop --yes");
    let kept = until(near, |it| it.kept_snapshot.is_some())
        .kept_snapshot
        .unwrap();
    let kept: Snapshot = tests::http::get(
        near.addresses(Node::A1).api(),
        &format!("/v1/snapshots/{kept}"),
    )
    .unwrap();
    assert!(kept.created_ms < backup.time_ms);
}
