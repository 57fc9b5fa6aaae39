//! Backups and restores while nodes and the store fail, and with wrong input.

use super::store::*;
use crate::processes::limits::Mounted;
use crate::processes::rounds::{DEMO, SOON};
use isthmus_api::{Job, JobState, ObservedJob};
use rustix::mount::{MountFlags, mount};
use std::fs;
use tests::cluster::{Cluster, Options};
use tests::{Node, http, patience::wait_until};

fn job_when(cluster: &Cluster, id: &str, what: &str, is_so: impl Fn(&Job) -> bool) -> Job {
    wait_until(&format!("job {id} {what}"), SOON, || {
        let shown: ObservedJob = cluster.get(&["describe", "job", id])?;
        is_so(&shown.job).then_some(shown.job)
    })
}

/// Returns the job's worker.
fn under_way(cluster: &Cluster, id: &str) -> Node {
    let has_begun =
        |it: &Job| it.state == JobState::Running && it.progress.is_some_and(|it| it.done_bytes > 0);
    let worker = job_when(cluster, id, "is under way", has_begun)
        .worker
        .unwrap();
    Node::ALL
        .into_iter()
        .find(|it| it.name() == worker)
        .unwrap()
}

#[test]
fn a_backup_and_a_restore_outlive_their_workers_and_the_store() {
    let (mut cluster, mut store) = (
        Cluster::start(&Options::with_volume(32 * MIB as u64)),
        Store::start(),
    );
    store.add_to(&cluster);
    write(&cluster, Node::A1, DEMO, (0, 24 * MIB), 1);
    let expected = content(&cluster, Node::A1, DEMO);
    cluster.done(&[
        "backup",
        "volume",
        DEMO,
        "--repository",
        NAME,
        "--limit",
        "6MiB/s",
    ]);
    let worker = under_way(&cluster, "1");
    store.server = None;
    cluster.kill(worker);
    let blocked = job_when(&cluster, "1", "waits for the store", |it| {
        it.reason.contains("can't be reached")
    });
    assert_ne!(blocked.worker.as_deref(), Some(worker.name()));
    cluster.start_node(worker);
    store.restart();
    cluster.until_done(
        &["describe", "job", "1", "--wait", "--timeout", "20s"],
        SOON,
    );
    store.restic(&["check", "--read-data"]);
    assert_eq!(backups(&cluster).len(), 1);
    assert_eq!(
        blake3::hash(&store.restic(&["dump", "latest", "/demo.img"])),
        expected
    );

    cluster.until_in_sync(SOON);
    let faults = || store.server.as_ref().unwrap().faults();
    faults().failed_downloads = Some((u64::MAX, "ExpiredToken", "/data/".to_owned()));
    cluster.done(&restore("copy", &["--limit", "6MiB/s", "--no-wait"]));
    let first = job_when(&cluster, "2", "has a worker", |it| it.worker.is_some()).worker;
    job_when(&cluster, "2", "moves to the other node", |it| {
        it.worker.is_some() && it.worker != first
    });
    faults().failed_downloads = None;
    let worker = under_way(&cluster, "2");
    cluster.kill(worker);
    cluster.deactivate(worker);
    cluster.until_done(
        &["describe", "job", "2", "--wait", "--timeout", "20s"],
        SOON,
    );
    let survivor = if worker == Node::A1 {
        Node::B1
    } else {
        Node::A1
    };
    assert_eq!(content(&cluster, survivor, "copy"), expected);
    // No lock of a killed worker is in the way.
    cluster.done(&["prune", "repository", NAME, "--timeout", "20s"]);
}

#[test]
fn wrong_input_expired_keys_and_damage_are_named_and_change_nothing() {
    let (cluster, store) = (
        Cluster::start(&Options::with_volume(8 * MIB as u64)),
        Store::start(),
    );
    let faults = || store.server.as_ref().unwrap().faults();
    assert_says(
        &store
            .try_add(&cluster, "s3://other/isthmus", "password")
            .unwrap(),
        "bucket other does not exist",
    );
    assert_says(
        &store.try_add(&cluster, URL, "no-file").unwrap(),
        "No such file",
    );
    faults().ignore_conditions = true;
    assert_says(
        &store.try_add(&cluster, URL, "password").unwrap(),
        "ignores conditional writes",
    );
    faults().ignore_conditions = false;
    store.add_to(&cluster);
    faults().ignore_conditions = true;
    let change = ["set", "repository", NAME, "--limit", "1GiB/s"];
    assert_says(
        &cluster.domain_ctl(&change).complaints,
        "backups to this repository will fail: the store ignores conditional writes",
    );
    faults().ignore_conditions = false;
    let wrong = [
        "set",
        "repository",
        NAME,
        "--password-file",
        &store.file("s3.env"),
    ];
    assert_says(&cluster.refused(&wrong), "the password does not unlock");

    write(&cluster, Node::A1, DEMO, (MIB, 2 * MIB), 1);
    faults().expire_after_writes = Some(0);
    assert_says(
        &cluster.refused(&["backup", "volume", DEMO, "--repository", NAME, "--wait"]),
        "have expired",
    );
    let findings = || cluster.domain_ctl(&["status", "-o", "json"]).out;
    assert_says(
        &findings(),
        "the last backup of demo to repository offsite failed",
    );
    wait_until(
        "a volume without a backup has an age from 1970",
        SOON,
        || {
            let page = http::text(cluster.addresses(Node::W1).api(), "/metrics").ok()?;
            let line = page
                .lines()
                .find(|it| it.starts_with("isthmus_backup_age_seconds{"))?;
            (line.rsplit(' ').next()?.parse::<f64>().ok()? > 1e9).then_some(())
        },
    );
    faults().expire_after_writes = None;
    back_up(&cluster, &[DEMO]);
    assert!(!findings().contains("failed"), "{}", findings());

    fs::remove_file(store.packs().pop().unwrap()).unwrap();
    assert_says(
        &cluster.refused(&restore("copy", &[])),
        "damaged at bytes 1048576..3145728",
    );
    assert!(cluster.volume("copy").is_none());
    let accepted = cluster.domain_ctl(&restore("copy", &["--accept-damage"]));
    assert_says(
        &accepted.complaints,
        "volume copy has zeroes at bytes 1048576..3145728",
    );
    assert_says(
        &cluster.refused(&["check", "repository", NAME]),
        "1048576..3145728 of volume demo",
    );
    assert_says(&findings(), "repository offsite is damaged");
    // The next backup stores the lost data again, though it has not changed.
    back_up(&cluster, &[DEMO]);
    // A snapshot that can't be read may be the newest backup.
    let junk = format!("s3/bucket/isthmus/snapshots/{}", "0".repeat(64));
    fs::write(store.file(&junk), "junk").unwrap();
    let whole = cluster.domain_ctl(&restore("whole", &[]));
    assert_says(
        &(whole.out + &whole.complaints),
        "1 of the repository's snapshots can't be read",
    );
    assert_eq!(
        content(&cluster, Node::A1, "whole"),
        content(&cluster, Node::A1, DEMO)
    );
}

#[test]
fn a_folder_must_be_the_same_on_all_nodes_and_stay_mounted() {
    let (cluster, store) = (
        Cluster::start(&Options::with_volume(MIB as u64)),
        Store::start(),
    );
    let password = store.file("password");
    let create = |url: &str| {
        cluster.domain_ctl(&[
            "create",
            "repository",
            NAME,
            "--url",
            url,
            "--password-file",
            &password,
        ])
    };
    // Only the process with that id can resolve this path.
    let own = format!(
        "file:///proc/self/task/{}/root{}",
        cluster.process_id(Node::A1),
        store.file("local")
    );
    assert_says(&create(&own).complaints, "do not see the same folder");

    let (mounted, away) = (store.file("nas"), store.file("away"));
    assert_eq!(create(&format!("file://{mounted}")).code, Some(0));
    fs::rename(&mounted, &away).unwrap();
    fs::create_dir(&mounted).unwrap();
    cluster.done(&["backup", "volume", DEMO, "--repository", NAME]);
    job_when(&cluster, "1", "misses the share", |it| {
        it.reason.contains("is mounted")
    });
    assert_eq!(fs::read_dir(&mounted).unwrap().count(), 0);
    fs::rename(&away, &mounted).unwrap();
    cluster.done(&["describe", "job", "1", "--wait"]);

    // A share without a free byte can still be emptied.
    fs::rename(&mounted, &away).unwrap();
    fs::create_dir(&mounted).unwrap();
    mount("tmpfs", &mounted, "tmpfs", MountFlags::empty(), c"size=12m").unwrap();
    let share = Mounted(mounted.clone().into());
    tests::tool::run("cp", &["-aT", &away, &mounted]);
    fs::write(share.0.join("filler"), vec![1; 12 * MIB]).unwrap_err();
    cluster.done(&["delete", "backup", &backups(&cluster)[0].id]);
    cluster.done(&["prune", "repository", NAME]);
    assert_eq!(files_under(&share.0.join("data")).len(), 0);

    // That also holds if a backup's file is missing.
    fs::remove_file(share.0.join("filler")).unwrap();
    let id = back_up(&cluster, &[DEMO]).id;
    fs::remove_file(share.0.join("snapshots").join(id)).unwrap();
    fs::write(share.0.join("filler"), vec![1; 12 * MIB]).unwrap_err();
    cluster.done(&["delete", "backup", "missing", "--repository", NAME]);
    cluster.done(&["prune", "repository", NAME]);
    assert_eq!(files_under(&share.0.join("data")).len(), 0);
}

#[test]
fn a_backup_whose_snapshot_was_lost_with_a_site_makes_way_for_the_next() {
    let (mut cluster, store) = (
        Cluster::start(&Options::with_volume(32 * MIB as u64)),
        Store::start(),
    );
    store.add_to(&cluster);
    write(&cluster, Node::A1, DEMO, (0, MIB), 1);
    let expected = content(&cluster, Node::A1, DEMO);
    back_up(&cluster, &[DEMO]);
    cluster.stop_node(Node::B1);
    write(&cluster, Node::A1, DEMO, (0, 32 * MIB), 2);
    cluster.done(&[
        "backup",
        "volume",
        DEMO,
        "--repository",
        NAME,
        "--limit",
        "1MiB/s",
    ]);
    under_way(&cluster, "2");
    cluster.kill(Node::A1);
    cluster.start_node(Node::B1);
    cluster.until_done(
        &[
            "deactivate",
            "clusterdomain",
            "site-a",
            "--accept-data-loss",
            "--wait",
        ],
        SOON,
    );
    wait_until("the job has failed", tests::pair::WITHIN, || {
        let shown: ObservedJob = cluster.get(&["describe", "job", "2"])?;
        (shown.job.state == JobState::Failed).then_some(())
    });

    back_up(&cluster, &[DEMO]);
    write(&cluster, Node::B1, DEMO, (0, 2 * MIB), 3);
    cluster.until_done(&restore(DEMO, &["--in-place"]), SOON);
    assert_eq!(content(&cluster, Node::B1, DEMO), expected);
}

#[test]
fn a_restore_whose_volume_was_lost_with_a_site_can_be_repeated() {
    let mut cluster = Cluster::start(&Options::with_volume(8 * MIB as u64));
    let store = Store::start();
    store.add_to(&cluster);
    write(&cluster, Node::A1, DEMO, (0, 8 * MIB), 1);
    let expected = content(&cluster, Node::A1, DEMO);
    back_up(&cluster, &[DEMO]);
    cluster.stop_node(Node::B1);
    cluster.done(&restore(
        "copy",
        &["--volume", DEMO, "--limit", "128KiB/s", "--no-wait"],
    ));
    under_way(&cluster, "2");
    cluster.done(&["create", "volume", "young", "--size", "8MiB"]);
    write(&cluster, Node::A1, "young", (0, MIB), 2);
    let in_place = Vec::from_iter("--volume demo --in-place --limit 128KiB/s --no-wait".split(' '));
    cluster.done(&restore("young", &in_place));
    job_when(&cluster, "3", "runs", |it| it.state == JobState::Running);
    cluster.kill(Node::A1);
    cluster.start_node(Node::B1);
    let deactivate = "deactivate clusterdomain site-a --accept-data-loss --wait";
    cluster.until_done(&Vec::from_iter(deactivate.split(' ')), SOON);
    job_when(&cluster, "2", "has failed", |it| {
        it.state == JobState::Failed
    });

    // Its content may still return with the site, so the operator decides.
    let explanation = cluster.done(&["explain", "volume", "young"]);
    assert_says(&explanation, "domain-ctl delete volume young");
    cluster.done(&["delete", "volume", "young"]);

    for name in ["copy", "young"] {
        cluster.until_done(&restore(name, &["--volume", DEMO]), SOON);
        assert_eq!(content(&cluster, Node::B1, name), expected);
    }
}
