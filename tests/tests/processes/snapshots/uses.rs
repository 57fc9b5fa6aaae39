//! What is made of snapshots: incremental copies, restores and clones; and that their space comes back.

use super::twin::Twin;
use crate::processes::rounds::{DEMO, SOON};
use isthmus_api::{ChangedBlocks, RestoreBegun};
use std::fs::File;
use std::os::unix::fs::FileExt;
use tests::Node::{self, A1, B1};
use tests::cluster::{Cluster, Options};
use tests::patience::within;
use tests::{scratch, verify};

const BYTES: u64 = 20 << 20;
const BOTH: &[Node] = &[B1, A1];

#[test]
fn snapshots_give_copies_restores_and_clones_and_then_their_space_back() {
    let mut cluster = Cluster::start(&Options::with_volume(BYTES));
    let volume = Twin::new(&cluster, DEMO, BYTES);
    volume.apply(&cluster, A1, &["write -P 1 0 16M"]);
    let monday = volume.snapshot(&cluster, "monday");
    let changes = [
        "write -P 2 512 1k",
        "write -P 3 1020k 8k",
        "discard 4M 2M",
        "write -z 9M 12k",
        "write -P 4 17M 1M",
    ];
    volume.apply(&cluster, A1, &changes);
    let tuesday = volume.snapshot(&cluster, "tuesday");
    volume.apply(&cluster, A1, &["write -P 5 8k 3M", "write -P 6 19M 4k"]);
    monday.check(&cluster, BOTH);
    tuesday.check(&cluster, BOTH);

    let backup = Twin::new(&cluster, "backup", BYTES);
    assert_eq!(copy(&cluster, &backup, "monday", &[]), 16 << 20);
    backup.copy("demo@monday").check(&cluster, &[A1]);
    let copied = copy(&cluster, &backup, "tuesday", &["--from", "monday"]);
    assert!(copied <= (1 << 20) + 6 * 4096, "{copied} bytes were copied");
    backup.copy("demo@tuesday").check(&cluster, &[A1]);

    restore_and_back(&cluster, &volume, &monday);
    clones(&mut cluster, &tuesday);
    space(&cluster);
}

/// Brings a file up to a snapshot, from the other site; the bytes that were read for it.
fn copy(cluster: &Cluster, backup: &Twin, to: &str, from: &[&str]) -> u64 {
    let words = ["get", "changed-blocks", "--volume", DEMO, "--to", to];
    let changed: ChangedBlocks = cluster.get(&[&words, from].concat()).unwrap();
    let mut source = verify::open(&cluster.nbd(B1), &format!("{DEMO}@{to}"), SOON);
    assert!(source.write(0, &[9; 4096]).is_err());
    let (file, mut copied) = (File::options().write(true).open(&backup.file).unwrap(), 0);
    for range in changed.ranges {
        let mut data = vec![0; range.length as usize];
        if !range.zero {
            source.read(range.offset, &mut data).unwrap();
            copied += range.length;
        }
        file.write_all_at(&data, range.offset).unwrap();
    }
    source.close();
    copied
}

fn restore_and_back(cluster: &Cluster, volume: &Twin, monday: &Twin) {
    let restore = ["restore", "volume", DEMO, "--snapshot", "monday"];
    let mut client = verify::open(&cluster.nbd(A1), DEMO, SOON);
    let said = cluster.refused(&restore);
    assert!(said.contains("--force"), "{said}");
    volume.check(cluster, &[A1]);

    let forced = cluster.done(&[&restore[..], &["--force", "-o", "json"]].concat());
    let RestoreBegun { before, .. } = serde_json::from_str(&forced).unwrap();
    assert!(client.write(0, &[9; 4096]).is_err());
    let kept = volume.copy(&format!("{DEMO}@{before}"));
    kept.check(cluster, BOTH);
    monday.copy(DEMO).check(cluster, BOTH);

    cluster.until_done(&["restore", "volume", DEMO, "--snapshot", &before], SOON);
    kept.copy(DEMO).check(cluster, BOTH);
}

fn clones(cluster: &mut Cluster, tuesday: &Twin) {
    cluster.done(&["create", "volume", "child", "--from-snapshot", "tuesday"]);
    let child = tuesday.copy("child");
    child.apply(cluster, B1, &["write -P 7 1536 1k", "discard 2M 1M"]);
    tuesday.check(cluster, BOTH);
    let middle = child.snapshot(cluster, "middle");
    child.apply(cluster, B1, &["write -P 8 10M 4k"]);
    cluster.done(&[
        "create",
        "volume",
        "grandchild",
        "--from-snapshot",
        "middle",
    ]);
    let grandchild = middle.copy("grandchild");
    grandchild.apply(cluster, A1, &["write -P 9 1M 512", "write -z 12M 1M"]);

    cluster.done(&["delete", "snapshot", "tuesday"]);
    cluster.done(&["delete", "snapshot", "middle"]);
    cluster.until_done(&["delete", "volume", DEMO, "--now"], SOON);
    child.check(cluster, BOTH);
    cluster.until_done(&["delete", "volume", "child", "--now"], SOON);

    cluster.until_in_sync(SOON);
    let client = verify::open(&cluster.nbd(A1), "grandchild", SOON);
    cluster.kill(A1);
    drop(client);
    cluster.deactivate(A1);
    grandchild.apply(cluster, B1, &["write -P 10 1025k 1k", "discard 14M 1M"]);
    grandchild.check(cluster, &[B1]);
    cluster.start_node(A1);
    cluster.activate(A1);
    cluster.until_in_sync(SOON);
    grandchild.check(cluster, &[A1]);

    // Its ancestors go with it.
    cluster.until_done(&["delete", "volume", "grandchild", "--now"], SOON);
    until_at_most(cluster, [0, 0]);
}

fn space(cluster: &Cluster) {
    cluster.done(&["create", "volume", "roomy", "--size", "20MiB"]);
    let volume = Twin::new(cluster, "roomy", BYTES);
    volume.apply(cluster, A1, &["write -P 1 0 16M"]);
    volume.snapshot(cluster, "old");
    volume.apply(cluster, A1, &["write -P 2 0 8M", "discard 8M 4M"]);
    let newer = volume.snapshot(cluster, "newer");
    volume.apply(cluster, A1, &["write -P 3 4M 4M"]);
    volume.check(cluster, BOTH);
    // Some space stands ready for writes, so only differences are known: 12 MiB, then 4 more.
    let before = taken(cluster);
    cluster.done(&["delete", "snapshot", "old", "--wait"]);
    until_at_most(cluster, before.map(|mib| mib - 11));
    newer.check(cluster, BOTH);
    cluster.done(&["delete", "snapshot", "newer", "--wait"]);
    until_at_most(cluster, before.map(|mib| mib - 15));
    volume.check(cluster, BOTH);
}

/// The MiB that the volumes' files take at each site.
fn taken(cluster: &Cluster) -> [u64; 2] {
    let folders = Node::DATA.map(|node| cluster.folder().join(node.name()).join("volumes"));
    folders.map(|folder| scratch::allocated_bytes(&folder) >> 20)
}

#[track_caller]
fn until_at_most(cluster: &Cluster, mib: [u64; 2]) {
    let is_so = || {
        taken(cluster)
            .iter()
            .zip(mib)
            .all(|(now, most)| *now <= most)
    };
    let done = within(SOON, || is_so().then_some(()));
    assert!(done.is_some(), "{:?} MiB, not {mib:?}", taken(cluster));
}
