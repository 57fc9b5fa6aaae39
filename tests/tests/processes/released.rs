//! What the releases left behind works with this version.

mod third;

use crate::processes::rounds::SOON;
use isthmus_catalog::Level;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use tests::cluster::Cluster;
use tests::flood::Flood;
use tests::patience::wait_until;
use tests::released::{
    self, CLONE, REGION_SECTORS, SNAPSHOT, THIRD, VOLUME, deadlock, interface, kept,
};
use tests::{Node, binaries, load, verify};

const FIRST: &str = "e5612b3";
const SECOND: &str = "ec19ccc";

fn check_exports(cluster: &Cluster, exports: &[&str]) {
    let history = released::history();
    for node in Node::DATA {
        for export in exports {
            let mut session = verify::open(&cluster.nbd(node), export, SOON);
            verify::check(&mut session, &mut load::lock(&history), 0..REGION_SECTORS);
            session.close();
        }
    }
}

/// Opens a release's data at its level, and again after the level has risen.
fn opens_whole(release: &str, level: u16, exports: &[&str]) -> Cluster {
    let mut cluster = released::open_data(&kept(release, "data.tar.xz"));
    check_exports(&cluster, exports);
    let updates = cluster.updates().expect("the API answers").items;
    assert_eq!(updates.len(), 2, "its past is there: {updates:?}");
    // What is written now is read by the release that wrote it first, until the level rises.
    let status = cluster.status().expect("the API answers");
    assert_eq!(
        (status.level, status.level_newest),
        (level, Level::NEWEST.0)
    );
    cluster.done(&["upgrade", "finish"]);
    // From here on each start says more of the node.
    cluster.stop_node(Node::B1);
    cluster.start_node(Node::B1);
    cluster.until_in_sync(SOON);
    let level = wait_until("all know it", SOON, || cluster.status());
    assert_eq!(level.level, Level::NEWEST.0);
    check_exports(&cluster, exports);
    cluster
}

#[test]
fn data_directories_of_the_first_release_killed_at_work_open_whole() {
    opens_whole(FIRST, 1, &[VOLUME]);
}

#[test]
fn data_directories_of_the_second_release_open_with_their_snapshots_clones_and_schedules() {
    opens_with_snapshots(SECOND, 2);
}

#[test]
fn data_directories_of_the_third_release_open_with_their_snapshots_clones_and_schedules() {
    opens_with_snapshots(THIRD, 3);
}

fn opens_with_snapshots(release: &str, level: u16) {
    let snapshot = format!("{VOLUME}@{SNAPSHOT}");
    let cluster = opens_whole(release, level, &[VOLUME, &snapshot, CLONE]);
    assert!(cluster.done(&["get", "schedules"]).contains("yearly"));
    let labelled = cluster.done(&["get", "volumes", "-l", "app=shop"]);
    assert!(labelled.contains(VOLUME), "{labelled}");
}

#[test]
fn journals_that_the_second_release_left_deadlocked_recover() {
    let cluster = released::open_data(&kept(SECOND, "deadlock.tar.xz"));
    // While the other volumes' records are still in doubt.
    for (volume, node) in deadlock::volumes().step_by(7) {
        let mut flood = Flood::open(&cluster.nbd(node), &volume, SOON);
        flood.send();
        flood.finish();
    }
    for (volume, node) in deadlock::volumes() {
        let mut session = verify::open(&cluster.nbd(node), &volume, SOON);
        session.write(0, &vec![1; 1 << 20]).expect("it is answered");
        session.close();
    }
    cluster.until_in_sync(SOON);
}

#[test]
fn nothing_is_gone_that_people_write_against_a_release() {
    let isthmusd = binaries::isthmusd();
    let programs = isthmusd.parent().expect("a program lies in a folder");
    let today = interface::interface(programs, binaries::workspace());
    for release in [FIRST, SECOND, THIRD] {
        let released = read(&kept(release, "interface.txt"));
        assert!(released.len() > 500, "{} lines", released.len());
        // 0.2 described this field of `NodeRuntime` in the wrong schema; no node ever sent it in a `Node`.
        let gone = released
            .difference(&today)
            .filter(|line| *line != "field Node terms");
        let gone: Vec<&String> = gone.collect();
        assert!(gone.is_empty(), "gone since {release}: {gone:#?}");
    }
}

fn read(file: &Path) -> BTreeSet<String> {
    let text = fs::read_to_string(file).expect("what was released is in the tree");
    text.lines().map(str::to_owned).collect()
}
