//! Snapshots whose class makes them backups.

use crate::csi::requests::{
    MIB, SOON, delete_volume, deletion, fill, fill_with_noise, filling, from_source, map, snapshot,
    strings,
};
use crate::csi::used::Used;
use isthmus_api::{BackupList, JobKind, JobList, SnapshotList, WorkOwner};
use isthmus_csi_interface::v1::group_controller_client::GroupControllerClient;
use isthmus_csi_interface::v1::*;
use std::{fs, thread};
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::csi::{self, Driver};
use tests::pair::Pair;
use tests::patience::wait_until;
use tonic::Code;

const CLASS: &[(&str, &str)] = &[("repository", "nas")];

/// All clusters share a folder beside the first one.
fn add_repository(clusters: &[&Cluster]) {
    let folder = clusters[0].folder();
    let (url, password) = (
        format!("file://{}/nas", folder.display()),
        folder.join("password"),
    );
    fs::create_dir(folder.join("nas")).unwrap();
    fs::write(&password, "secret").unwrap();
    for cluster in clusters {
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
}

fn listed(driver: &Driver) -> Vec<Snapshot> {
    let request = ListSnapshotsRequest::default();
    let all = driver.done(driver.controller().list_snapshots(request));
    all.entries.into_iter().flat_map(|it| it.snapshot).collect()
}

#[test]
fn a_backup_has_the_content_of_the_first_call_and_is_restored_in_another_cluster() {
    let Pair { near, far } = Pair::start_apart(&Options::with_volume(8 << 20));
    add_repository(&[&near, &far]);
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
    let ids = || Vec::from_iter(listed(&driver).into_iter().map(|it| it.snapshot_id));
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
    assert_eq!(listed(&there).first(), Some(&ready));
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

#[test]
fn a_group_backup_is_deleted_member_by_member() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    add_repository(&[&cluster]);
    let drivers = Node::DATA.map(|node| Driver::start(&cluster, node));
    let (driver, volumes) = (&drivers[0], ["a", "b", "c", "d"]);
    for (byte, name) in (1..).zip(volumes) {
        Used::new(&cluster, Node::A1, name, csi::block()).create(driver, MIB);
        fill(&cluster, name, 0, byte);
    }
    let groups = || GroupControllerClient::new(driver.channel());
    let [velero, other] = ["velero", "other"].map(|name| {
        let request = CreateVolumeGroupSnapshotRequest {
            name: name.to_owned(),
            source_volume_ids: strings(&volumes),
            parameters: map(CLASS),
        };
        wait_until("the backup is ready", SOON, || {
            let answer = driver.done(groups().create_volume_group_snapshot(request.clone()));
            answer.group_snapshot.filter(|it| it.ready_to_use)
        })
    });
    // The snapshotter deletes only a snapshot that names no group.
    let members = listed(driver);
    assert_eq!(members.len(), 8);
    assert!(members.iter().all(|it| it.group_snapshot_id.is_empty()));
    let delete = |driver: &Driver, id: &str| {
        wait_until("the member is deleted", SOON, || {
            driver
                .run(driver.controller().delete_snapshot(deletion(id)))
                .ok()
        });
    };

    // A group can still be deleted whole when it has lost a member.
    delete(driver, "a@other:nas");
    let whole = DeleteVolumeGroupSnapshotRequest {
        group_snapshot_id: other.group_snapshot_id,
        snapshot_ids: other
            .snapshots
            .into_iter()
            .map(|it| it.snapshot_id)
            .collect(),
    };
    driver.done(groups().delete_volume_group_snapshot(whole));

    thread::scope(|scope| {
        for (driver, member) in drivers.iter().zip(&velero.snapshots) {
            scope.spawn(|| delete(driver, &member.snapshot_id));
        }
    });
    let left = Vec::from_iter(listed(driver).into_iter().map(|it| it.snapshot_id));
    assert_eq!(left, ["c@velero:nas", "d@velero:nas"]);
    delete(driver, "c@velero:nas");
    cluster.done(&["prune", "repository", "nas"]);
    cluster.done(&["check", "repository", "nas"]);
    let restored = Used::new(&cluster, Node::A1, "restored", csi::block());
    let restore = |id| {
        let mut controller = driver.controller();
        driver.run(controller.create_volume(from_source(&restored, id, MIB)))
    };
    assert_eq!(restore("c@velero:nas").unwrap_err().code(), Code::NotFound);
    restore("d@velero:nas").unwrap();
    assert_eq!(filling(&cluster, "restored", 0), 4);

    delete(driver, "d@velero:nas");
    let backups: BackupList = cluster.get(&["get", "backups"]).unwrap();
    let snapshots: SnapshotList = cluster.get(&["get", "snapshots"]).unwrap();
    assert_eq!((backups.items, snapshots.items), (vec![], vec![]));
    cluster.done(&["check", "repository", "nas"]);
}

#[test]
fn a_backup_that_does_not_fit_its_class_is_downloaded_once() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20));
    add_repository(&[&cluster]);
    let driver = Driver::start(&cluster, Node::A1);
    fill(&cluster, "demo", 0, 1);
    wait_until("the backup is ready", SOON, || {
        let request = snapshot("nightly", "demo", CLASS);
        let answer = driver.done(driver.controller().create_snapshot(request));
        answer.snapshot.filter(|it| it.ready_to_use)
    });
    let request = |capability| {
        let used = Used::new(&cluster, Node::A1, "restored", capability);
        from_source(&used, "demo@nightly:nas", 16 * MIB)
    };
    for _ in 0..3 {
        let mut controller = driver.controller();
        let call = controller.create_volume(request(csi::mounted("ext4")));
        let said = driver.refused(Code::InvalidArgument, call);
        assert!(said.contains("neither ext4 nor xfs"), "{said}");
    }
    let jobs: JobList = cluster.get(&["get", "jobs"]).unwrap();
    let restores = jobs.items.iter().filter(|it| it.kind == JobKind::Restore);
    assert_eq!(restores.count(), 1, "{jobs:?}");
    driver.done(driver.controller().create_volume(request(csi::block())));
    assert_eq!(filling(&cluster, "restored", 0), 1);
}

#[test]
fn the_members_of_an_unfinished_group_backup_can_be_deleted() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    add_repository(&[&cluster]);
    cluster.done(&["set", "repository", "nas", "--limit", "128KiB/s"]);
    let driver = Driver::start(&cluster, Node::A1);
    Used::new(&cluster, Node::A1, "log", csi::block()).create(&driver, 16 * MIB);
    fill_with_noise(&cluster, "log", 16);
    let request = CreateVolumeGroupSnapshotRequest {
        name: "velero".to_owned(),
        source_volume_ids: strings(&["demo", "log"]),
        parameters: map(CLASS),
    };
    driver.done(GroupControllerClient::new(driver.channel()).create_volume_group_snapshot(request));
    let members = listed(&driver);
    assert!(members.iter().all(|it| it.group_snapshot_id.is_empty()));
    let request = deletion("demo@velero:nas");
    driver.refused(Code::Aborted, driver.controller().delete_snapshot(request));

    let jobs: JobList = cluster.get(&["get", "jobs"]).unwrap();
    cluster.done(&["cancel", "job", &jobs.items[0].id]);
    for member in members {
        driver.done(
            driver
                .controller()
                .delete_snapshot(deletion(&member.snapshot_id)),
        );
    }
    assert_eq!(listed(&driver), []);
}
