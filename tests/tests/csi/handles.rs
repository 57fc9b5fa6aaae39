//! A handle means one volume or snapshot, whatever happens to names (I21).

use crate::csi::requests::{MIB, SOON, delete_volume, deletion, fill, filling, from_source, take};
use crate::csi::used::Used;
use isthmus_api::{DeletedVolumeList, SnapshotList};
use isthmus_csi_interface::v1::*;
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tests::pair::Pair;

fn first_block_of(cluster: &Cluster, driver: &Driver, snapshot: &str) -> u8 {
    let used = Used::new(cluster, Node::A1, "restored", csi::block());
    for _ in 0..2 {
        driver.done(
            driver
                .controller()
                .create_volume(from_source(&used, snapshot, MIB)),
        );
    }
    filling(cluster, "restored", 0)
}

#[test]
fn a_late_call_does_not_reach_a_new_volume_of_the_same_name() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let driver = Driver::start(&cluster, Node::A1);
    let create = || {
        let request = CreateVolumeRequest {
            name: "db".to_owned(),
            volume_capabilities: vec![csi::block()],
            ..Default::default()
        };
        driver
            .done(driver.controller().create_volume(request))
            .volume
            .unwrap()
            .volume_id
    };
    let mut handles = vec![create()];
    for _ in 0..2 {
        handles.iter().for_each(|it| delete_volume(&driver, it));
        let new = create();
        handles.iter().for_each(|it| delete_volume(&driver, it));
        assert!(cluster.volume(&new).is_some(), "{new} after {handles:?}");
        handles.push(new);
    }
    let deleted: DeletedVolumeList = cluster.get(&["get", "volumes", "--deleted"]).unwrap();
    for volume in deleted.items {
        cluster.done(&["delete", "volume", &volume.name, "--now"]);
    }
    assert_eq!([&handles[0], &handles[2]], ["db", &create()]);
}

#[test]
fn a_snapshot_keeps_its_handle_when_its_volume_is_undeleted_under_another_name() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    let driver = Driver::start(&cluster, Node::A1);
    fill(&cluster, "demo", 0, 1);
    let taken = take(&driver, "monday", "demo", &[]);
    delete_volume(&driver, "demo");
    cluster.done(&["undelete", "volume", "demo", "--as", "older"]);
    let listed = driver.done(
        driver
            .controller()
            .list_snapshots(ListSnapshotsRequest::default()),
    );
    assert_eq!(listed.entries[0].snapshot.as_ref(), Some(&taken));
    assert_eq!(first_block_of(&cluster, &driver, &taken.snapshot_id), 1);
    driver.done(
        driver
            .controller()
            .delete_snapshot(deletion(&taken.snapshot_id)),
    );
    assert_eq!(
        cluster
            .get::<SnapshotList>(&["get", "snapshots"])
            .unwrap()
            .items,
        []
    );
}

#[test]
fn a_far_point_keeps_its_handle_when_its_copy_is_set_aside() {
    let Pair { near, far } = Pair::start(&Options::with_volume(1 << 20));
    let sync = || near.done(&["sync", "protection", "p", "--wait"]);
    fill(&near, "demo", 0, 1);
    near.done(&[
        "create",
        "protection",
        "p",
        "--peer=far",
        "--volume=demo",
        "--every=1h",
    ]);
    sync();
    let handle = format!("demo@{}", far.protection("p").unwrap().points[0].snapshot);
    near.until_done(&["delete", "volume", "demo"], SOON);
    near.done(&["create", "volume", "demo", "--size=1MiB"]);
    sync();
    assert_eq!(far.protection("p").unwrap().former_volumes.len(), 1);
    assert_eq!(
        first_block_of(&far, &Driver::start(&far, Node::A1), &handle),
        1
    );
}
