//! Snapshots whose class makes them backups.

use crate::csi::requests::{
    MIB, SOON, delete_volume, deletion, fill, filling, from_source, snapshot,
};
use crate::csi::used::Used;
use isthmus_api::{BackupList, JobList, SnapshotList, WorkOwner};
use isthmus_csi_interface::v1::*;
use std::fs;
use tests::Node;
use tests::cluster::Options;
use tests::csi::{self, Driver};
use tests::pair::Pair;
use tests::patience::wait_until;
use tonic::Code;

const CLASS: &[(&str, &str)] = &[("repository", "nas")];

#[test]
fn a_backup_has_the_content_of_the_first_call_and_is_restored_in_another_cluster() {
    let Pair { near, far } = Pair::start_apart(&Options::with_volume(8 << 20));
    let (url, password) = (
        format!("file://{}/nas", near.folder().display()),
        near.folder().join("password"),
    );
    fs::create_dir(near.folder().join("nas")).unwrap();
    fs::write(&password, "secret").unwrap();
    for cluster in [&near, &far] {
        cluster.done(&[
            "create",
            "repository",
            "nas",
            "--url",
            &url,
            "--password-file",
            password.to_str().unwrap(),
        ]);
    }
    let [driver, other] = Node::DATA.map(|node| Driver::start(&near, node));
    let ask = |driver: &Driver, name| {
        driver
            .done(
                driver
                    .controller()
                    .create_snapshot(snapshot(name, "demo", CLASS)),
            )
            .snapshot
            .unwrap()
    };
    near.done(&[
        "label",
        "volume",
        "demo",
        "csi.isthmus.dev/group=g",
        "app=shop",
    ]);
    fill(&near, "demo", 9, 1);
    let first = ask(&driver, "nightly");
    assert_eq!(
        (&*first.snapshot_id, first.ready_to_use),
        ("demo@nightly:nas", false)
    );
    let ids = || {
        let all = driver.done(
            driver
                .controller()
                .list_snapshots(ListSnapshotsRequest::default()),
        );
        Vec::from_iter(
            all.entries
                .into_iter()
                .map(|it| it.snapshot.unwrap().snapshot_id),
        )
    };
    assert_eq!(ids(), ["demo@nightly:nas"]);
    fill(&near, "demo", 9, 2);
    let ready = wait_until("the backup is ready", SOON, || {
        Some(ask(&other, "nightly")).filter(|it| it.ready_to_use)
    });
    assert_eq!(
        ready,
        Snapshot {
            ready_to_use: true,
            ..first
        }
    );

    assert_eq!(ids(), ["demo@nightly:nas"]);

    let unfinished = ask(&driver, "unwanted");
    other.done(
        other
            .controller()
            .delete_snapshot(deletion(&unfinished.snapshot_id)),
    );
    let backups = || near.get::<BackupList>(&["get", "backups"]).unwrap().items;
    assert_eq!(
        Vec::from_iter(backups().iter().map(|it| &it.snapshot)),
        ["nightly"]
    );
    let local: SnapshotList = near.get(&["get", "snapshots"]).unwrap();
    assert!(
        local
            .items
            .iter()
            .flat_map(|it| &it.holds)
            .all(|it| it.tag == "backup" && it.owner == Some(WorkOwner::new("backups", ""))),
        "{local:?}"
    );
    let jobs: JobList = near.get(&["get", "jobs"]).unwrap();
    let owner = Some(WorkOwner::new("csi-snapshot", "nightly:nas"));
    assert!(jobs.items.iter().any(|it| it.owner == owner), "{jobs:?}");
    delete_volume(&driver, "demo");

    let there = Driver::start(&far, Node::A1);
    let restored = Used::new(&far, Node::A1, "restored", csi::block());
    let listed = there.done(
        there
            .controller()
            .list_snapshots(ListSnapshotsRequest::default()),
    );
    assert_eq!(listed.entries[0].snapshot.as_ref(), Some(&ready));
    there.refused(
        Code::NotFound,
        there
            .controller()
            .create_volume(from_source(&restored, "demo@other:nas", 16 * MIB)),
    );
    for _ in 0..2 {
        let request = from_source(&restored, &ready.snapshot_id, 16 * MIB);
        assert_eq!(
            there
                .done(there.controller().create_volume(request))
                .volume
                .unwrap()
                .capacity_bytes,
            16 * MIB
        );
    }
    assert_eq!(filling(&far, "restored", 9), 1);
    assert_eq!(
        Vec::from_iter(far.volume("restored").unwrap().labels.keys()),
        ["app", "csi.isthmus.dev/source"]
    );
    for _ in 0..2 {
        driver.done(
            driver
                .controller()
                .delete_snapshot(deletion(&ready.snapshot_id)),
        );
    }
    assert_eq!(backups(), []);
}
