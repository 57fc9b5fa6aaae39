//! PostgreSQL with its data on one volume and its WAL on another, served at different sites.

use crate::processes::database::{self, BYTES, PARTS, Server, commit, mount};
use crate::processes::rounds::SOON;
use tests::cluster::{Cluster, Options};
use tests::length::short_or_long;
use tests::patience::wait_until;

#[test]
fn each_pair_of_clones_of_a_busy_database_starts_and_has_all_commits_before_its_point() {
    // Devices' names are this whole machine's.
    let pair = |kind: &str| PARTS.map(|part| format!("{part}-{kind}-{}", std::process::id()));
    let live = pair("live");
    let options = Options::with_volume(1 << 20)
        .and_volume(&live[0], BYTES, &[])
        .and_volume(&live[1], BYTES, &[]);
    let cluster = Cluster::start(&options);
    let home = database::home(&cluster);
    let disks = mount(&cluster, &home, &live, ["a1", "b1"], true);
    let server = Server::create(&home, &disks);
    let (answered, client) = commit(&home);
    let points = Vec::from_iter((0..short_or_long(2, 12)).map(|number| {
        let goal = answered.count() + 60;
        let before = wait_until("commits are answered", SOON, || {
            Some(answered.count()).filter(|it| *it >= goal)
        });
        let name = format!("s{number}");
        cluster.done(&["create", "snapshot", &name, "--volume", &live.join(",")]);
        (name, before..=answered.count() + 1)
    }));
    let primaries = live
        .each_ref()
        .map(|it| cluster.volume(it).unwrap().primary.unwrap());
    assert_eq!(primaries, ["a1", "b1"]);
    assert!(!client.is_finished());
    drop(server);
    client.join().unwrap();
    drop(disks);

    for ((snapshot, commits), node) in points.iter().zip(["b1", "a1"].into_iter().cycle()) {
        let clones = pair(snapshot);
        for (clone, volume) in clones.iter().zip(&live) {
            cluster.done(&[
                "create",
                "volume",
                clone,
                "--from-snapshot",
                snapshot,
                "--volume",
                volume,
            ]);
        }
        let _disks = mount(&cluster, &home, &clones, [node; 2], false);
        let last = Server::recover(&home).checked_commits();
        assert!(commits.contains(&last), "{snapshot}: {last}, {commits:?}");
    }
}
