//! A backup's files are missing or damaged, or a backup lacks a volume.

use super::store::*;
use crate::processes::far::steps::{refused, run};
use crate::processes::rounds::{DEMO, SOON};
use std::fs;
use std::path::Path;
use tests::cluster::{Cluster, Options};
use tests::pair::Pair;
use tests::{Node, patience::wait_until};

/// With two backups of different data. Also returns the id of the newer one.
fn backed_up() -> (Cluster, Store, String) {
    let (cluster, store) = (
        Cluster::start(&Options::with_volume(4 * MIB as u64)),
        Store::start(),
    );
    store.add_to(&cluster);
    let [_, newer] = [1, 2].map(|seed| {
        write(&cluster, Node::A1, DEMO, (0, 4 * MIB), seed);
        back_up(&cluster, &[DEMO]).id
    });
    (cluster, store, newer)
}

fn path(store: &Store, folder: &str, id: &str) -> String {
    store.file(&format!("s3/bucket/isthmus/{folder}/{id}"))
}

#[test]
fn a_restore_and_the_status_say_that_the_newest_backup_is_missing() {
    let (cluster, store, id) = backed_up();
    fs::remove_file(path(&store, "snapshots", &id)).unwrap();
    let said = cluster.domain_ctl(&restore(DEMO, &["--in-place"]));
    wait_until("the status warns", SOON, || {
        backups(&cluster);
        cluster
            .domain_ctl(&["status"])
            .out
            .contains("is missing")
            .then_some(())
    });
    assert_says(&(said.out + &said.complaints), "an older one is used");
}

#[test]
fn a_prune_spares_the_newest_backup_without_its_receipt_until_it_is_given_up() {
    let (cluster, store, id) = backed_up();
    for folder in ["snapshots", "isthmus/receipts"] {
        fs::remove_file(path(&store, folder, &id)).unwrap();
    }
    let count = store.packs().len();
    for _ in 0..2 {
        run(&cluster, "prune repository offsite");
        assert_eq!(store.packs().len(), count);
    }
    run(&cluster, "delete backup missing --repository offsite");
    run(&cluster, "prune repository offsite");
    assert!(store.packs().len() < count);
    store.restic(&["check", "--read-data"]);
}

#[test]
fn a_backup_whose_file_is_damaged_can_be_deleted() {
    let (cluster, store, id) = backed_up();
    fs::write(path(&store, "snapshots", &id), "rotten").unwrap();
    assert_says(&refused(&cluster, "check repository offsite"), &id);
    assert!(
        !refused(
            &cluster,
            "restore volumes --all --in-place --repository offsite"
        )
        .contains("--skip-existing")
    );
    run(
        &cluster,
        &format!("delete backup {id} --repository offsite"),
    );
    run(&cluster, "prune repository offsite");
    run(&cluster, "check repository offsite");
}

#[test]
fn a_scheduled_backup_names_the_volume_that_was_being_restored() {
    let (cluster, _store, _) = backed_up();
    run(&cluster, "create volume wal --size 1MiB");
    write(&cluster, Node::A1, DEMO, (0, 4 * MIB), 3);
    cluster.done(&restore(
        DEMO,
        &["--in-place", "--limit", "128KiB/s", "--no-wait"],
    ));
    run(
        &cluster,
        "create schedule often --repository offsite --every 3s --keep 9 --volume demo --volume wal",
    );
    let first = wait_until("the schedule has run", SOON, || {
        backups(&cluster).into_iter().find(|it| it.set.is_some())
    });
    assert_eq!(first.left_out, [DEMO]);
}

#[test]
fn a_later_backup_does_not_end_the_protection_of_one_that_has_only_its_data_left() {
    let (cluster, store, _) = backed_up();
    let earlier = store.packs();
    write(&cluster, Node::A1, DEMO, (0, 4 * MIB), 3);
    let id = back_up(&cluster, &[DEMO]).id;
    for folder in ["snapshots", "isthmus/receipts"] {
        fs::remove_file(path(&store, folder, &id)).unwrap();
    }
    let added = store.packs().into_iter().filter(|it| !earlier.contains(it));
    let (data, trees): (Vec<_>, Vec<_>) =
        added.partition(|it| fs::metadata(it).unwrap().len() > MIB as u64);
    trees.iter().for_each(|it| fs::remove_file(it).unwrap());

    write(&cluster, Node::A1, DEMO, (0, 4 * MIB), 4);
    back_up(&cluster, &[DEMO]);
    run(&cluster, "prune repository offsite");
    assert!(fs::exists(&data[0]).unwrap());
}

/// An older backup loses its file and receipt, and `harm` meets its small packs, which have its trees.
fn assert_prune_is_postponed(harm: impl Fn(&Path)) {
    let (cluster, store, _) = backed_up();
    let earlier = store.packs();
    write(&cluster, Node::A1, DEMO, (0, 4 * MIB), 3);
    let id = back_up(&cluster, &[DEMO]).id;
    let mut added = store.packs();
    added.retain(|it| !earlier.contains(it));
    let data = added.pop().unwrap();
    write(&cluster, Node::A1, DEMO, (0, 4 * MIB), 4);
    back_up(&cluster, &[DEMO]);
    for folder in ["snapshots", "isthmus/receipts"] {
        fs::remove_file(path(&store, folder, &id)).unwrap();
    }
    added.iter().for_each(|it| harm(it));

    run(&cluster, "prune repository offsite");
    assert!(fs::exists(&data).unwrap());
    run(&cluster, "delete backup missing --repository offsite");
    run(&cluster, "prune repository offsite");
    assert!(!fs::exists(&data).unwrap());
}

#[test]
fn a_prune_spares_a_backup_whose_trees_are_only_in_the_index() {
    assert_prune_is_postponed(|pack| fs::remove_file(pack).unwrap());
}

#[test]
fn a_damaged_folder_of_a_missing_backup_fails_no_prune() {
    assert_prune_is_postponed(|pack| {
        let mut bytes = fs::read(pack).unwrap();
        bytes[20] ^= 1;
        fs::write(pack, bytes).unwrap();
    });
}

#[test]
fn the_status_warns_while_prunes_are_postponed() {
    let (cluster, store, _) = backed_up();
    store.restic(&["forget", "--prune", &backups(&cluster)[0].id]);
    let warns = || cluster.domain_ctl(&["status"]).out.contains("last prune");
    assert!(run(&cluster, "prune repository offsite").contains("is postponed"));
    wait_until("the status warns", SOON, || warns().then_some(()));
    run(&cluster, "delete backup missing --repository offsite");
    run(&cluster, "prune repository offsite");
    wait_until("the warning ends", SOON, || (!warns()).then_some(()));
}

#[test]
fn a_deletion_by_another_cluster_postpones_no_prune() {
    let (pair, store) = (
        Pair::start_apart(&Options::with_volume(MIB as u64)),
        Store::start(),
    );
    let Pair { near, far } = &pair;
    store.add_to(near);
    store.add_to(far);
    let id = back_up(near, &[DEMO]).id;
    run(far, &format!("delete backup {id} --repository offsite"));
    run(near, "prune repository offsite");
    assert_eq!(store.packs().len(), 0);
}

#[test]
fn damage_that_a_read_only_store_could_not_record_is_not_forgotten() {
    let (cluster, store, id) = backed_up();
    let data = content(&cluster, Node::A1, DEMO);
    for pack in store.packs().iter().rev().take(2) {
        let mut bytes = fs::read(pack).unwrap();
        bytes[100] ^= 1;
        fs::write(pack, bytes).unwrap();
    }
    let set_read_only = |it| store.server.as_ref().unwrap().faults().read_only = it;
    set_read_only(true);
    cluster.refused(&restore("first", &["--volume", DEMO]));
    assert_says(&refused(&cluster, "check repository offsite"), &id[..8]);
    assert!(backups(&cluster).pop().unwrap().damaged);

    set_read_only(false);
    run(
        &cluster,
        "create schedule often --repository offsite --volume demo --every 1s --keep 1",
    );
    wait_until("the keep rules wait", SOON, || {
        let jobs = run(&cluster, "get jobs -o json");
        jobs.contains("keep rules wait for a check").then_some(())
    });
    run(&cluster, "suspend schedule often");
    cluster.done(&restore("second", &["--volume", DEMO]));
    assert_eq!(content(&cluster, Node::A1, "second"), data);
}
