//! The last copy of a volume: `isthmusd salvage`, and a sole survivor whose kvdb log is damaged.

use crate::processes::rounds::{DEMO, SOON};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use tests::cluster::{Cluster, Options};
use tests::patience::wait_until;
use tests::{Node, binaries, verify};

const MIB: usize = 1 << 20;

/// The exit code, the standard output and the standard error.
fn isthmusd(cluster: &Cluster, words: &str) -> (i32, String, String) {
    let mut command = Command::new(binaries::isthmusd());
    let output = command
        .current_dir(cluster.folder())
        .args(words.split(' '))
        .output()
        .unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (
        output.status.code().unwrap(),
        text(output.stdout),
        text(output.stderr),
    )
}

fn put(cluster: &Cluster, volume: &str, offset: usize, fill: u8) {
    let mut session = verify::open(&cluster.nbd(Node::A1), volume, SOON);
    session.write(offset as u64, &[fill; 8192]).unwrap();
    session.close();
}

fn image(bytes: usize, writes: &[(usize, u8)]) -> Vec<u8> {
    let mut image = vec![0; bytes];
    writes
        .iter()
        .for_each(|(at, fill)| image[*at..][..8192].fill(*fill));
    image
}

/// Each file below the folder, with its length and the time of its last change.
fn files(folder: &Path) -> BTreeMap<PathBuf, (u64, i64, i64)> {
    let paths = fs::read_dir(folder).unwrap().map(|it| it.unwrap().path());
    let all = paths.flat_map(|path| match fs::metadata(&path).unwrap() {
        found if found.is_dir() => files(&path),
        found => [(path, (found.len(), found.ctime(), found.ctime_nsec()))].into(),
    });
    all.collect()
}

/// Flips bits in the first place of a journal that holds these bytes.
fn damage(journal: &Path, pattern: &[u8], mask: u8) {
    let path = journal.join("segment-0000");
    let file = fs::File::options()
        .read(true)
        .write(true)
        .open(path)
        .unwrap();
    let mut bytes = vec![0; 2 * MIB];
    file.read_exact_at(&mut bytes, 0).unwrap();
    let at = bytes
        .windows(pattern.len())
        .position(|it| it == pattern)
        .unwrap()
        + pattern.len()
        - 1;
    file.write_all_at(&[bytes[at] ^ mask], at as u64).unwrap();
}

/// `demo` has grown, and has a snapshot and a clone. All is still in the journals.
fn written() -> Cluster {
    let cluster = Cluster::start(&Options::with_volume(8 << 20));
    put(&cluster, DEMO, 0, 0xa1);
    cluster.done(&["create", "volume", "marker-in-the-log", "--size", "8MiB"]);
    cluster.done(&["create", "snapshot", "tonight", "--volume", DEMO]);
    cluster.done(&["create", "volume", "copy", "--from-snapshot", "tonight"]);
    cluster.done(&["expand", "volume", DEMO, "--size", "16MiB"]);
    put(&cluster, "copy", MIB, 0xc1);
    put(&cluster, DEMO, 0, 0xa2);
    put(&cluster, DEMO, 16 * MIB - 8192, 0xa3);
    cluster
}

fn demo() -> Vec<u8> {
    image(16 * MIB, &[(0, 0xa2), (16 * MIB - 8192, 0xa3)])
}

#[test]
fn salvage_copies_volumes_snapshots_and_clones_and_changes_nothing() {
    let mut cluster = written();
    let (code, _, said) = isthmusd(&cluster, "salvage a1");
    assert!(code == 1 && said.contains("in use"), "{said}");
    cluster.kill_at_once(&Node::ALL);
    let folder = cluster.folder().to_owned();
    let before = files(&folder.join("a1"));

    let (code, list, _) = isthmusd(&cluster, "salvage a1");
    assert!(
        code == 0 && list.contains("demo@tonight") && list.contains("clone of 1@1"),
        "{list}"
    );
    for (source, expected) in [
        ("demo", demo()),
        ("demo@tonight", image(8 * MIB, &[(0, 0xa1)])),
        ("copy", image(8 * MIB, &[(0, 0xa1), (MIB, 0xc1)])),
    ] {
        let (code, _, said) = isthmusd(&cluster, &format!("salvage a1 {source} out --overwrite"));
        assert!(code == 0 && said.contains("100%"), "{said}");
        assert!(
            fs::read(folder.join("out")).unwrap() == expected,
            "{source}"
        );
        assert!(
            fs::metadata(folder.join("out")).unwrap().blocks() < 1024,
            "it is sparse"
        );
    }
    for (words, why) in [
        ("demo out", "exists"),
        ("demo a1/out", "inside"),
        ("other new", "no volume"),
    ] {
        let (code, _, said) = isthmusd(&cluster, &format!("salvage a1 {words}"));
        assert!(code == 1 && said.contains(why), "{said}");
    }
    assert_eq!(files(&folder.join("a1")), before);

    // Without kvdb, and with a bad block.
    fs::remove_dir_all(folder.join("a1/raft")).unwrap();
    damage(&folder.join("a1/journal"), &[0xa2; 64], 0xff);
    let (code, report, _) = isthmusd(&cluster, "salvage a1 1 bad -o json");
    let report: Value = serde_json::from_str(&report).unwrap();
    assert_eq!(
        (code, &report["bad_ranges"]),
        (3, &json!([{"offset": 0, "bytes": 4096}]))
    );
    let mut expected = demo();
    expected[..4096].fill(0);
    assert!(fs::read(folder.join("bad")).unwrap() == expected);
}

#[test]
fn a_sole_survivor_with_a_damaged_kvdb_log_goes_on_with_all_that_its_replicas_hold() {
    let mut cluster = written();
    cluster.kill_at_once(&Node::ALL);
    let log = cluster.folder().join("a1/raft/journal");
    let recover = "recover-kvdb --config a1.toml --others-are-off";
    damage(&log, b"marker-in-the-log", 1);
    let (code, _, said) = isthmusd(&cluster, recover);
    assert!(
        code == 1 && said.contains("not damaged"),
        "one bit is corrected: {said}"
    );

    damage(&log, b"marker-in-the", 0xff);
    cluster.start_node(Node::A1);
    assert_eq!(cluster.ended_by_itself(Node::A1, SOON), Some(1));
    let said = fs::read_to_string(cluster.folder().join("a1.log")).unwrap();
    assert!(said.contains("isthmusd recover-kvdb"), "{said}");
    let (code, _, said) = isthmusd(&cluster, recover);
    assert_eq!(code, 0, "{said}");
    cluster.start_node(Node::A1);
    wait_until("the clone is adopted", SOON, || {
        cluster.volume("recovered-3")
    });
    let refusal = cluster.refused(&["recover", "volume", "recovered-3", "--from", "a1"]);
    assert!(refusal.contains("b1 may hold a newer replica"), "{refusal}");
    cluster.done(&[
        "recover",
        "volume",
        "--all",
        "--from",
        "a1",
        "--accept-data-loss",
    ]);
    for (export, expected) in [
        (DEMO, demo()),
        ("demo@recovered-1", image(8 * MIB, &[(0, 0xa1)])),
        ("recovered-3", image(8 * MIB, &[(0, 0xa1), (MIB, 0xc1)])),
    ] {
        let mut found = vec![0; expected.len()];
        let mut session = verify::open(&cluster.nbd(Node::A1), export, SOON);
        session.read(0, &mut found).unwrap();
        assert!(found == expected, "{export}");
    }
}
