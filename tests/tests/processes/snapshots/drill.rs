//! `domain-ctl drill`.

use super::twin::Twin;
use crate::processes::attaching::machine::Machine;
use crate::processes::rounds::{DEMO, SOON, check_at, history, load_at, steady};
use isthmus_api::{DeletedVolumeList, SnapshotList, VolumeList};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::fs;
use std::process::{Child, Stdio};
use tests::Node::{A1, B1};
use tests::cluster::{Cluster, Options};
use tests::length::short_or_long;
use tests::load::Pattern;
use tests::patience::wait_until;
use tests::{binaries, tool};

const BYTES: u64 = 8 << 20;

#[test]
fn a_drill_serves_clones_at_the_other_site_tells_the_truth_and_leaves_nothing() {
    let mut cluster = Cluster::start(&Options::with_volume(BYTES).and_volume("files", BYTES, &[]));
    let files = Twin::new(&cluster, "files", BYTES);
    files.apply(&cluster, A1, &["write -P 7 1M 3M"]);
    let history = history(0xd211);
    let pattern = Pattern {
        depth: 1,
        sectors: (1, 8),
        ..steady(BYTES / 512, 1)
    };
    let production = load_at(&cluster, A1, &history, &pattern, 100);

    let report = drill(&cluster, &[], 0);
    assert_eq!(report["snapshot_taken_by_drill"], true);
    assert_eq!(column(&report, "node"), json!(["b1", "b1"]));
    assert_eq!(report["volumes"][1]["read_bytes"], 3 << 20);
    assert_eq!(names(&cluster), [DEMO, "files"]);

    // The newest point that covers the volumes is taken, and a check's writes stay in the clone.
    tool::run("mkfs.ext4", &["-qF", files.file.to_str().unwrap()]);
    cluster.done(&["create", "snapshot", "blank", "--volume", "files"]);
    let (file, uri) = (files.file.to_str().unwrap(), cluster.nbd(A1).uri("files"));
    tool::run(
        "qemu-img",
        &["convert", "-n", "-f", "raw", "-O", "raw", file, &uri],
    );
    let point = files.snapshot(&cluster, "made");
    cluster.done(&["create", "snapshot", "other", "--volume", DEMO]);
    cluster.done(&["label", "volume", "files", "app=shop"]);
    let check = "test -b {} && test {volume} = files && e2fsck -fn {} && mkfs.ext4 -qF '{}'";
    let said = cluster.done(&["drill", "site-b", "-l", "app=shop", "--check", check]);
    println!("{said}");
    assert!(said.contains("with snapshot made, taken "), "{said}");
    point.check(&cluster, &[B1]);
    let report = drill(
        &cluster,
        &["--snapshot", "blank", "--check", "e2fsck -fn {}"],
        1,
    );
    assert_eq!(column(&report, "check_exit_code"), json!([8]));
    let compare = format!("qemu-img compare -f raw -F raw {{nbd}} '{file}'");
    let report = drill(&cluster, &["--check", &compare], 1);
    assert_eq!(column(&report, "passed"), json!([false, true]));
    drill(
        &cluster,
        &["--volume", DEMO, "--check", "sleep 600", "--timeout", "1s"],
        1,
    );
    let all = [DEMO, "files", "@blank", "@made", "@other"];
    assert_eq!(names(&cluster), all);

    // One that runs is left alone by another, and clears up at Ctrl-C.
    let running = Waiting::begin(&cluster);
    let with_its = names(&cluster);
    assert_eq!(with_its.len(), all.len() + 3);
    drill(&cluster, &["--volume", "files"], 0);
    assert_eq!(names(&cluster), with_its);
    let devices = running.devices();
    assert_eq!(running.end(Signal::INT), Some(1));
    assert_eq!(names(&cluster), all);
    assert!(devices.iter().all(|it| fs::read_link(it).is_err()));

    let killed = Waiting::begin(&cluster);
    let devices = killed.devices();
    assert_eq!(killed.end(Signal::KILL), None);
    let left: VolumeList = cluster
        .get(&["get", "volumes", "-l", "isthmus.dev/drill"])
        .unwrap();
    assert_eq!(left.items.len(), 2);
    // As if it had been killed before it could label a clone; and somebody's own clone.
    let run = &left.items[0].labels["isthmus.dev/drill"];
    for name in [&format!("{run}-late"), "drill-1"] {
        cluster.done(&["create", "volume", name, "--from-snapshot", "made"]);
    }
    drill(&cluster, &["--volume", "files"], 0);
    cluster.done(&["delete", "volume", "drill-1", "--now"]);
    assert_eq!(names(&cluster), all);
    assert!(devices.iter().all(|it| fs::read_link(it).is_err()));

    production.until_more(100, SOON);
    assert_eq!(cluster.volume(DEMO).unwrap().primary.unwrap(), "a1");
    assert_eq!(production.finish().refused, 0);
    check_at(&cluster, A1, &history, BYTES / 512);

    cluster.kill(B1);
    let said = cluster.refused(&["drill", "site-b"]);
    assert!(said.contains("no node of site-b answers"), "{said}");
}

#[test]
fn the_examples_pass_a_mounted_file_system_and_fail_a_damaged_one() {
    let volume = format!("example-{}", std::process::id());
    let cluster = Cluster::start(&Options::with_volume(BYTES).and_volume(&volume, 320 << 20, &[]));
    let a1 = Machine::new(&cluster, "a1", &volume);
    let help = cluster.done(&["drill", "--help"]);
    let page = fs::read_to_string(binaries::workspace().join("docs/protect/drill.md")).unwrap();
    // Each damage is one that the checker could repair.
    let ext4 = (
        "mkfs.ext4 -qF",
        "e2fsck",
        "debugfs -w -R 'sif file links_count 5'",
    );
    let xfs = (
        "mkfs.xfs -qf",
        "xfs_repair",
        "xfs_db -x -c 'path /file' -c 'write core.nlinkv2 5'",
    );
    for (mkfs, checker, damage) in short_or_long(vec![ext4], vec![ext4, xfs]) {
        let check = help.split('\'').find(|it| it.contains(checker)).unwrap();
        assert!(page.contains(check), "{check}");
        let device = a1.done("attach");
        tool::run("sh", &["-c", &format!("{mkfs} {device}")]);
        a1.mount(&device);
        fs::write(a1.mount_point.join("file"), "data").unwrap();
        let orphan = tempfile::tempfile_in(&a1.mount_point).unwrap();
        orphan.sync_all().unwrap();
        drill(&cluster, &["--volume", &volume, "--check", check], 0);
        drop(orphan);
        a1.unmount();
        tool::run(
            "sh",
            &["-c", &format!("{damage} {device} && sync {device}")],
        );
        let report = drill(&cluster, &["--volume", &volume, "--check", check], 1);
        assert!(report["volumes"][0]["check_exit_code"].is_number());
    }
}

#[track_caller]
fn drill(cluster: &Cluster, flags: &[&str], code: i32) -> Value {
    let said = cluster.domain_ctl(&[&["drill", "site-b", "-o", "json"], flags].concat());
    assert_eq!(said.code, Some(code), "{said:#?}");
    let report: Value = serde_json::from_str(&said.out).unwrap_or_else(|_| panic!("{said:#?}"));
    assert_eq!(report["passed"], code == 0, "{said:#?}");
    assert_eq!(report["left"], json!([]));
    report
}

fn column(report: &Value, field: &str) -> Value {
    let volumes = report["volumes"].as_array().unwrap();
    volumes.iter().map(|it| it[field].clone()).collect()
}

/// Of all volumes, deleted ones and snapshots.
fn names(cluster: &Cluster) -> Vec<String> {
    let volumes: VolumeList = cluster.get(&["get", "volumes"]).unwrap();
    let deleted: DeletedVolumeList = cluster.get(&["get", "volumes", "--deleted"]).unwrap();
    let snapshots: SnapshotList = cluster.get(&["get", "snapshots"]).unwrap();
    (volumes.items.into_iter().map(|it| it.name))
        .chain(deleted.items.into_iter().map(|it| it.name))
        .chain(snapshots.items.iter().map(|it| format!("@{}", it.name)))
        .collect()
}

/// A drill of all volumes whose first check has begun, and goes on as long as the drill does.
struct Waiting {
    process: Child,
    run: String,
}

impl Waiting {
    fn begin(cluster: &Cluster) -> Waiting {
        let mark = cluster.folder().join("checking");
        let check =
            "test -b {} && echo $ISTHMUS_DRILL > \"$MARK\" && tail -f /dev/null -s 0.1 --pid $PPID";
        let process = std::process::Command::new(binaries::domain_ctl())
            .env(
                "ISTHMUS_API",
                format!("http://{}", cluster.addresses(A1).api()),
            )
            .env("MARK", &mark)
            .args(["drill", "site-b", "--check", check])
            .stdin(Stdio::null())
            .spawn();
        let mut waiting = Waiting {
            process: process.unwrap(),
            run: String::new(),
        };
        waiting.run = wait_until("the check has begun", SOON, || {
            let text = fs::read_to_string(&mark).ok()?;
            text.strip_suffix('\n').map(str::to_owned)
        });
        fs::remove_file(mark).unwrap();
        waiting
    }

    fn devices(&self) -> [String; 2] {
        let devices = [DEMO, "files"].map(|it| format!("/dev/isthmus/{}-{it}", self.run));
        assert!(devices.iter().all(|it| fs::read_link(it).is_ok()));
        devices
    }

    fn end(mut self, signal: Signal) -> Option<i32> {
        kill_process(Pid::from_child(&self.process), signal).unwrap();
        wait_until("the drill ends", SOON, || self.process.try_wait().unwrap()).code()
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        if matches!(self.process.try_wait(), Ok(None)) {
            // It removes its devices.
            let _ = kill_process(Pid::from_child(&self.process), Signal::TERM);
            let _ = self.process.wait();
        }
    }
}
