//! Backups as they are used when nothing fails.

use super::store::*;
use crate::processes::rounds::{DEMO, SOON};
use isthmus_api::{
    BackupRestoreBegun, JobState, KvdbSnapshot, ObservedJob, REQUEST_ID_HEADER, SnapshotList,
};
use std::fs;
use tests::cluster::{Cluster, Options};
use tests::{Node, http, patience::wait_until, verify};

#[test]
fn increments_hold_only_changes_and_restic_reads_them_all() {
    let options = Options::with_volume(64 * MIB as u64).and_volume("wal", 4 * MIB as u64, &[]);
    let (cluster, store) = (Cluster::start(&options), Store::start());
    store.add_to(&cluster);
    write(&cluster, Node::A1, DEMO, (0, 12 * MIB), 1);
    write(&cluster, Node::A1, "wal", (4096, MIB), 2);
    let (old, first) = (
        content(&cluster, Node::A1, DEMO),
        back_up(&cluster, &[DEMO, "wal"]),
    );
    cluster.done(&["expand", "volume", DEMO, "--size", "80MiB"]);
    write(&cluster, Node::A1, DEMO, (70 * MIB, MIB), 3);
    let (new, second) = (
        content(&cluster, Node::A1, DEMO),
        back_up(&cluster, &[DEMO]),
    );
    assert!(
        first.read_bytes >= 13 * MIB as u64 && second.read_bytes <= 2 * MIB as u64,
        "{first:?} {second:?}"
    );

    store.restic(&["check", "--read-data"]);
    assert_eq!(
        blake3::hash(&store.restic(&["dump", &first.id, "/demo.img"])),
        old
    );
    assert_eq!(
        blake3::hash(&store.restic(&["dump", "latest", "/demo.img"])),
        new
    );
    serde_json::from_slice::<KvdbSnapshot>(&store.restic(&[
        "dump",
        "latest",
        "/.isthmus/kvdb.json",
    ]))
    .unwrap();
    assert_says(
        &cluster.done(&["status"]),
        "Backed up: 2 of 2 volumes; wal ",
    );
    wait_until("the age is exported", SOON, || {
        let page = http::text(cluster.addresses(Node::W1).api(), "/metrics").ok()?;
        let is_served = |name: &&str| page.contains(&format!("{name}{{"));
        super::SERIES.iter().all(is_served).then_some(())
    });

    // Into a new volume, which is thin.
    cluster.done(&restore("copy", &["--volume", DEMO, "--previous", "1"]));
    assert_eq!(content(&cluster, Node::B1, "copy"), old);
    let used = wait_until("its space is known", SOON, || {
        cluster.volume("copy")?.used_bytes
    });
    assert!(used <= 13 * MIB as u64, "{used}");
    assert_says(&cluster.refused(&restore("other", &[])), "--volume");
    assert_says(
        &cluster.refused(&restore(
            "other",
            &["--volume", DEMO, "--as-of", "2020-01-01"],
        )),
        "is eligible",
    );

    // In place, to the smaller size.
    assert_says(&cluster.refused(&restore(DEMO, &[])), "--in-place");
    let in_place = restore(DEMO, &["--in-place", "--backup", &first.id[..8]]);
    let session = verify::open(&cluster.nbd(Node::A1), DEMO, SOON);
    assert_says(&cluster.refused(&in_place), "was not restored");
    session.close();
    assert_says(
        &cluster.done(&in_place),
        "Keeping the present content as snapshot",
    );
    let mut expected = store.restic(&["dump", &first.id, "/demo.img"]);
    expected.resize(80 * MIB, 0);
    assert_eq!(content(&cluster, Node::A1, DEMO), blake3::hash(&expected));

    // restic deletes the backup that the next one would build on.
    store.restic(&["forget", "--prune", &first.id, &second.id]);
    let third = back_up(&cluster, &[DEMO]);
    assert_eq!(cluster.volume("wal").unwrap().newest_backup, None);
    let fourth = back_up(&cluster, &["wal"]);
    cluster.done(&["delete", "backup", &fourth.id[..8]]);
    cluster.done(&["prune", "repository", NAME]);
    cluster.done(&["check", "repository", NAME, "--read-data"]);
    store.restic(&["check", "--read-data"]);
    assert!(store.restic(&["dump", &third.id, "/demo.img"]) == expected);
    assert_eq!(cluster.volume("wal").unwrap().newest_backup, None);

    // Only the snapshot from before the restore stays.
    cluster.done(&["delete", "repository", NAME]);
    let snapshots: SnapshotList = cluster.get(&["get", "snapshots"]).unwrap();
    assert_eq!(snapshots.items.len(), 1, "{snapshots:?}");
}

#[test]
fn a_cluster_that_was_rolled_back_takes_no_backup_of_its_other_past_for_its_own() {
    let (mut cluster, store) = (
        Cluster::start(&Options::with_volume(MIB as u64)),
        Store::start(),
    );
    store.add_to(&cluster);
    let folder = cluster.folder().display().to_string();
    for (seed, copy) in [(1, "cp -a $n $n.old"), (2, "rm -r $n; mv $n.old $n")] {
        cluster.kill_at_once(&Node::ALL);
        tests::tool::run(
            "sh",
            &[
                "-ec",
                &format!("cd {folder}; for n in a1 b1 w1; do {copy}; done"),
            ],
        );
        Node::ALL.into_iter().for_each(|it| cluster.start_node(it));
        write(&cluster, Node::A1, DEMO, (0, MIB), seed);
        cluster.until_in_sync(SOON);
        let backup = back_up(&cluster, &[DEMO]);
        assert_eq!(
            blake3::hash(&store.restic(&["dump", &backup.id, "/demo.img"])),
            content(&cluster, Node::A1, DEMO)
        );
    }
    // The repository's only volume is not guessed for one that exists.
    cluster.done(&[
        "create",
        "volume",
        "other",
        "--size",
        "1MiB",
        "--block-size",
        "512",
    ]);
    assert_says(
        &cluster.refused(&restore("other", &["--in-place"])),
        "no backup has a volume other",
    );
}

#[test]
fn secrets_are_on_no_disk_in_the_clear_and_their_key_is_only_on_data_nodes() {
    let (mut cluster, store) = (
        Cluster::start(&Options::with_volume(MIB as u64)),
        Store::start(),
    );
    store.add_to(&cluster);
    back_up(&cluster, &[DEMO]);
    let keys = |cluster: &Cluster, node: Node| {
        files_under(&cluster.folder().join(node.name()).join("secret-keys"))
    };
    assert_eq!(Node::ALL.map(|it| keys(&cluster, it).len()), [1, 1, 0]);
    let folder = cluster.folder().to_str().unwrap().to_owned();
    let found = tests::tool::attempt(
        "grep",
        &[
            "-rlF",
            "-D",
            "skip",
            "-e",
            PASSWORD,
            "-e",
            test_s3::SECRET,
            &folder,
        ],
    );
    assert_eq!((found.status.code(), &found.stdout[..]), (Some(1), &[][..]));

    // One node fetches a lost key from the other. If both lose it, the secrets are entered again.
    let lose = |cluster: &mut Cluster, nodes: &[Node]| {
        cluster.kill_at_once(nodes);
        for node in nodes {
            keys(cluster, *node)
                .iter()
                .for_each(|it| fs::remove_file(it).unwrap());
            cluster.start_node(*node);
        }
    };
    lose(&mut cluster, &[Node::A1]);
    wait_until("a1 has the key again", SOON, || {
        keys(&cluster, Node::A1).pop()
    });
    lose(&mut cluster, &[Node::A1, Node::B1]);
    wait_until("status says how to go on", SOON, || {
        cluster
            .domain_ctl(&["status", "-o", "json"])
            .out
            .contains("enter the secrets again")
            .then_some(())
    });
    let (keys, password) = (store.file("s3.env"), store.file("password"));
    cluster.until_done(
        &[
            "set",
            "repository",
            NAME,
            "--credentials",
            &keys,
            "--password-file",
            &password,
        ],
        SOON,
    );
    assert_eq!(backups(&cluster).len(), 1);
}

#[test]
fn the_table_of_backups_sums_up_a_large_group() {
    let names = [DEMO, "v1", "v2", "v3", "v4", "v5", "v6"];
    let options = names[1..]
        .iter()
        .fold(Options::with_volume(MIB as u64), |it, name| {
            it.and_volume(name, MIB as u64, &[])
        });
    let (cluster, store) = (Cluster::start(&options), Store::start());
    store.add_to(&cluster);
    back_up(&cluster, &names);
    let table = cluster.done(&["get", "backups"]);
    assert_says(&table, "demo, v1, v2, v3, v4 and 2 more");
    assert_says(&table, " 7 MiB");
    let brief = http::text(cluster.addresses(Node::A1).api(), "/v1/backups?brief=true").unwrap();
    assert!(
        brief.contains(r#""v4""#) && !brief.contains(r#""v5""#),
        "{brief}"
    );
    assert_eq!(backups(&cluster)[0].volumes.len(), names.len());
}

#[test]
fn a_repeated_request_restores_once_although_a_newer_backup_exists() {
    let (cluster, store) = (
        Cluster::start(&Options::with_volume(MIB as u64)),
        Store::start(),
    );
    store.add_to(&cluster);
    let api = cluster.addresses(Node::A1).api();
    let [first, second] = [1, 2].map(|seed| {
        write(&cluster, Node::A1, DEMO, (0, MIB), seed);
        back_up(&cluster, &[DEMO]);
        let reply = tests::tool::run(
            "curl",
            &[
                "-sS",
                "--noproxy",
                "*",
                "--fail-with-body",
                "-H",
                &format!("{REQUEST_ID_HEADER}: 00000000000000ab-1"),
                "--json",
                r#"{"volumes":[{"name":"copy"}]}"#,
                &format!("http://{api}/v1/repositories/{NAME}/restore"),
            ],
        );
        let begun: BackupRestoreBegun = serde_json::from_str(&reply).unwrap();
        wait_until("the restore succeeds", SOON, || {
            let shown: ObservedJob = http::get(api, &format!("/v1/jobs/{}", begun.job)).ok()?;
            (shown.job.state == JobState::Succeeded).then_some(())
        });
        (begun.job, content(&cluster, Node::A1, "copy"))
    });
    assert_eq!(first, second);
    assert_ne!(second.1, content(&cluster, Node::A1, DEMO));
}
