//! The formats that release 0.3 added are used at its level, and again at the newest.

use crate::processes::rounds::{SOON, open_replica};
use std::fs::File;
use tests::Node;
use tests::cluster::{Cluster, Options};
use tests::pair::Pair;
use tests::released::archive::Archive;
use tests::released::backups::{self, REPOSITORY, SET};
use tests::released::far::{self, PROTECTION};
use tests::released::{SNAPSHOT, THIRD, VOLUME, content, extents, finish_upgrade, kept, run};

#[test]
fn volumes_with_header_logs_are_read_and_written() {
    let archive = Archive::unpack(&kept(THIRD, "extents.tar.xz"));
    extents::assert_formats(archive.folder());
    let mut cluster = archive.start();
    let check = |cluster: &Cluster, round| {
        for node in Node::DATA {
            for volume in extents::VOLUMES {
                content::check_at(cluster, node, volume, &extents::image(round));
            }
            content::check_at(
                cluster,
                node,
                &format!("layered@{SNAPSHOT}"),
                &extents::image(1),
            );
        }
    };
    check(&cluster, extents::ROUNDS);
    finish_upgrade(&cluster);
    extents::write(&cluster, extents::ROUNDS + 1);
    cluster.stop_node(Node::B1);
    cluster.start_node(Node::B1);
    cluster.until_in_sync(SOON);
    check(&cluster, extents::ROUNDS + 1);
}

#[track_caller]
fn check_backup(cluster: &Cluster, id: &str, version: u8) {
    let name = format!("restored-{version}");
    run(
        cluster,
        &format!("restore volume {name} --repository {REPOSITORY} --volume {VOLUME} --backup {id}"),
    );
    content::check(cluster, &name, version);
}

#[test]
fn a_new_cluster_restores_its_backups_and_imports_its_streams() {
    let archive = Archive::unpack(&kept(THIRD, "backups.tar.xz"));
    let cluster = Cluster::start(&Options {
        volumes: Vec::new(),
        is_second: true,
        ..Options::with_volume(0)
    });
    backups::add_repository(&cluster, archive.folder());
    let recorded = backups::list(&cluster);
    check_backup(&cluster, &recorded[0].id, 1);
    check_backup(&cluster, &recorded.last().unwrap().id, 2);
    for (name, version) in [("full.stream", 1), ("changes.stream", 2)] {
        let stream = File::open(kept(THIRD, name)).unwrap();
        let output = backups::command(&cluster, "import volume imported")
            .stdin(stream)
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        let warns = String::from_utf8_lossy(&output.stderr).contains("was rolled back");
        assert_eq!(warns, name == "changes.stream", "{output:?}");
        content::check(&cluster, "imported", version);
    }
}

#[test]
fn its_backup_set_goes_on_without_a_full_backup() {
    let archive = Archive::unpack(&kept(THIRD, "backups.tar.xz"));
    let cluster = backups::start(&archive);
    let full = backups::list(&cluster).remove(0);
    let back_up = |version| {
        content::write(&cluster, VOLUME, version);
        let next = backups::continue_set(&cluster);
        assert_eq!(next.set.as_deref(), Some(SET));
        assert!(
            (1..=full.read_bytes / 4).contains(&next.read_bytes),
            "{next:?} after {full:?}"
        );
        check_backup(&cluster, &next.id, version);
    };
    back_up(3);
    finish_upgrade(&cluster);
    back_up(4);
    check_backup(&cluster, &full.id, 1);
    cluster.done(&["check", "repository", REPOSITORY, "--read-data"]);
}

#[test]
fn its_pair_goes_on_without_a_full_copy_while_each_end_is_upgraded() {
    let Pair { near, far } = &far::start(&kept(THIRD, ""));
    let state = || far.until_protection(PROTECTION, |_| true);
    let recorded = state().points;
    let copy = |version| {
        let before = state().last_transfer.unwrap().total_bytes;
        content::write(near, VOLUME, version);
        near.done(&["sync", "protection", PROTECTION, "--wait"]);
        let after = state();
        let sent = after.last_transfer.unwrap().total_bytes - before;
        assert!((1..content::DATA_BYTES / 4).contains(&sent), "{sent} bytes");
        content::check(
            far,
            &format!("{VOLUME}@{}", after.points.last().unwrap().snapshot),
            version,
        );
    };
    copy(3);
    finish_upgrade(far);
    copy(4);
    finish_upgrade(near);
    copy(5);
    for (point, version) in [(&recorded[0], 1), (recorded.last().unwrap(), 2)] {
        content::check(far, &format!("{VOLUME}@{}", point.snapshot), version);
    }
    near.done(&["relocate", "protection", PROTECTION]);
    content::check(far, VOLUME, 5);
}

/// Reads as soon as the first node lets a client in, without waiting for any repair.
fn check_empty_clone(first: Node) {
    let archive = Archive::unpack(&kept(THIRD, "empty-clone.tar.xz"));
    let cluster = archive.launch(&archive.options());
    let (clone, image) = (tests::released::CLONE, content::image(1));
    for node in [first, first.other()] {
        content::check_at(&cluster, node, clone, &image);
    }
    cluster.until_in_sync(SOON);
    for node in Node::DATA {
        let relocate = ["relocate", "volume", clone, "--to", node.domain(), "--wait"];
        cluster.until_done(&relocate, SOON);
        // A volume without clients has no primary.
        let session = open_replica(&cluster, node, clone);
        content::check_at(&cluster, node, clone, &image);
        let primary = cluster.volume(clone).unwrap().primary;
        assert_eq!(primary.as_deref(), Some(node.name()));
        session.close();
    }
}

#[test]
fn an_empty_replica_of_a_clone_is_repaired_if_the_good_site_is_opened_first() {
    check_empty_clone(Node::A1);
}

#[test]
fn an_empty_replica_of_a_clone_is_repaired_if_its_own_site_is_opened_first() {
    check_empty_clone(Node::B1);
}
