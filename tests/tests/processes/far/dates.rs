//! The times of snapshots and backups that hold far copies.

use super::steps::*;
use crate::processes::backups::store::{Store, back_up, backups};
use crate::processes::export::export;
use isthmus_api::Snapshot;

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

#[test]
fn a_copy_may_not_date_another_volume_before_its_last_backup() {
    let (pair, _store) = receiver();
    back_up(&pair.far, &["own"]);
    let said = refused(&pair.far, "backup volume demo own --repository offsite");
    assert_says(&said, "back them up separately");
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

#[test]
fn streams_tell_snapshots_of_equally_old_data_apart_by_time() {
    let (pair, _store) = receiver();
    let [first, second] = ["first", "second"].map(|name| {
        run(&pair.far, &format!("create snapshot {name} --volume demo"));
        let stream = export(&pair.far, &format!("{name} --volume demo"));
        let text = String::from_utf8_lossy(&stream);
        let (_, rest) = text.split_once(r#""taken_ms":"#).unwrap();
        String::from_iter(rest.chars().take_while(char::is_ascii_digit))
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
