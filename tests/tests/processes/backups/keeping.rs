//! Which backups count as the newest, and which ones keep rules spare.

use super::store::*;
use crate::processes::export::{export, import};
use crate::processes::rounds::{DEMO, SOON};
use isthmus_api::{Backup, ObservedJob};
use tests::cluster::{Cluster, Options};
use tests::{Node, patience::wait_until};

#[test]
fn keep_rules_spare_a_backup_that_is_being_restored_and_the_last_of_a_deleted_volume() {
    let cluster = Cluster::start(&Options::with_volume(8 * MIB as u64));
    let (store, run) = (Store::start(), |line: &str| {
        cluster.done(&Vec::from_iter(line.split(' ')))
    });
    store.add_to(&cluster);
    write(&cluster, Node::A1, DEMO, (0, 8 * MIB), 1);
    // Runs the schedule until a backup is written after now. Returns the backups once its keep rules are applied.
    let back_up_again = || -> Vec<Backup> {
        let newest = || Some(cluster.volume(DEMO)?.newest_backup?.id);
        let before = newest();
        run("resume schedule often");
        wait_until("a run succeeds", SOON, || {
            newest().filter(|it| Some(it) != before.as_ref())
        });
        run("suspend schedule often");
        wait_until("no run is left", SOON, || {
            (!run("get jobs")
                .lines()
                .any(|it| it.contains("back up") && !it.contains("Succeeded")))
            .then_some(())
        });
        backups(&cluster)
    };
    run("create schedule often --repository offsite --volume demo --every 1s --keep 1");
    let read = back_up_again().pop().unwrap().id;
    run(&format!(
        "restore volume copy --repository offsite --backup {read} --limit 128KiB/s --no-wait"
    ));
    assert_says(
        &cluster.refused(&["delete", "backup", &read]),
        "is restoring from backup",
    );
    let last = back_up_again();
    assert!(last.len() > 1 && last[0].id == read, "{last:?}");

    cluster.until_done(&["delete", "volume", DEMO, "--now"], SOON);
    run("create volume demo --size 4096");
    let left = back_up_again();
    assert!(left.iter().any(|it| Some(it) == last.last()), "{left:?}");
}

#[test]
fn one_fast_clock_does_not_make_an_older_backup_the_latest() {
    let options = Options {
        wall_clocks: true,
        ..Options::with_volume(4096)
    };
    let (cluster, store) = (Cluster::start(&options), Store::start());
    store.add_to(&cluster);
    cluster.set_wall_clock(Node::W1, 86_400);
    let api = format!("--api=http://{}", cluster.addresses(Node::W1).api());
    let older: ObservedJob = cluster
        .get(&[
            &api,
            "backup",
            "volume",
            DEMO,
            "--repository",
            NAME,
            "--wait",
        ])
        .unwrap();
    let newer = back_up(&cluster, &[DEMO]).id;
    let listed = Vec::from_iter(backups(&cluster).into_iter().map(|it| it.id));
    assert_eq!(listed, [older.job.backup.unwrap(), newer]);
}

#[test]
fn a_deleted_volume_keeps_no_old_backup_of_the_others() {
    let cluster = Cluster::start(&Options::with_volume(4096));
    let run = |line: &str| cluster.done(&Vec::from_iter(line.split(' ')));
    let store = Store::start();
    store.add_to(&cluster);
    run("create volume brief --size 4096");
    run(
        "create schedule often --repository offsite --volume demo --volume brief --every 1s --keep 1 --limit 9MiB/s",
    );
    assert_says(&run("describe schedule often"), "MiB/s");
    wait_until("a run succeeds", SOON, || {
        cluster.volume("brief")?.newest_backup
    });
    cluster.until_done(&["delete", "volume", "brief"], SOON);
    let alone = wait_until("its last backup has only that volume", SOON, || {
        backups(&cluster)
            .into_iter()
            .find(|it| it.volume(DEMO).is_none())
    });
    run(&format!(
        "restore volume brief --repository offsite --backup {}",
        alone.former_ids[0]
    ));
}

#[test]
fn an_automatic_check_withdraws_a_backup_until_its_pack_returns() {
    let (cluster, store) = (
        Cluster::start(&Options::with_volume(MIB as u64)),
        Store::start(),
    );
    store.add_to(&cluster);
    write(&cluster, Node::A1, DEMO, (0, MIB), 1);
    let (id, pack) = (back_up(&cluster, &[DEMO]).id, store.packs().pop().unwrap());
    assert_says(
        &cluster.done(&restore(DEMO, &["--in-place", "--dry-run"])),
        &id[..8],
    );
    std::fs::rename(&pack, store.file("away")).unwrap();
    cluster.refused(&restore("copy", &[]));
    assert!(
        cluster
            .volume(DEMO)
            .unwrap()
            .newest_backup
            .unwrap()
            .in_doubt
    );
    cluster.done(&["set", "repository", NAME, "--check-every", "1s"]);
    wait_until("the backup is withdrawn", SOON, || {
        cluster.volume(DEMO).filter(|it| it.newest_backup.is_none())
    });
    assert_says(
        &cluster.done(&["status"]),
        "the newest backup of demo in repository offsite is missing or damaged",
    );
    std::fs::rename(store.file("away"), &pack).unwrap();
    let newest = wait_until("it counts again", SOON, || {
        cluster.volume(DEMO)?.newest_backup
    });
    assert_eq!((newest.id, newest.in_doubt), (id, false));
    cluster.done(&["delete", "repository", NAME]);
}

#[test]
fn a_copy_beside_its_original_gets_none_of_its_labels_and_a_replacement_gets_all() {
    let (cluster, store) = (
        Cluster::start(&Options::with_volume(MIB as u64)),
        Store::start(),
    );
    let run = |line: &str| cluster.done(&Vec::from_iter(line.split(' ')));
    let labels = |name| cluster.volume(name).unwrap().labels.len();
    store.add_to(&cluster);
    run("create volume db --size 1MiB --label app=shop,tier=gold");
    run("backup volume db --wait");
    let checked = run("check repository offsite");
    assert!(checked.contains("checked 1 backup in "), "{checked}");
    run("restore volume beside --repository offsite --volume db");
    run("delete volume db");
    run("undelete volume db --as old");
    run("restore volume db --repository offsite");
    assert_eq!(["old", "beside", "db"].map(labels), [2, 0, 0]);

    run("delete volume old db beside --now --yes");
    assert_says(
        &run("describe repository offsite"),
        "none of a present volume",
    );
    run("restore volume db --repository offsite");
    assert_eq!(labels("db"), 2);

    // A namesake without the labels is no rival. A replacement under another name is one.
    run("delete volume db --now --yes");
    run("create volume db --size 1MiB");
    let said = cluster.domain_ctl(&restore("new", &["--volume", "db"]));
    assert_says(&said.complaints, "gets the labels app=shop tier=gold");
    run("restore volume scratch --backup latest --volume db");
    assert_eq!(["new", "scratch"].map(labels), [2, 0]);

    run("create snapshot now --volume new");
    let stream = export(&cluster, "now");
    run("delete volume new");
    run("undelete volume new --as renamed");
    import(&cluster, "imported", &stream).unwrap();
    assert_eq!(labels("imported"), 0);
}
