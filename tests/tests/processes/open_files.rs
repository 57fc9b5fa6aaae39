//! The files of volumes: few are open, they are made aside, and only the node's user may read them.

use crate::processes::rounds::SOON;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use tests::cluster::{Cluster, Options};
use tests::lossy::Faults;
use tests::nbd::Session;
use tests::patience::wait_until;
use tests::quickstart::Quickstart;
use tests::{Node, turn, verify};

const SITES: [Node; 2] = [Node::A1, Node::B1];

fn limit_files(cluster: &Cluster, node: Node, files: u64) {
    let limit = Rlimit {
        current: Some(files),
        maximum: Some(files),
    };
    let id = Pid::from_raw(cluster.process_id(node).cast_signed());
    prlimit(id, Resource::Nofile, limit).unwrap();
}

fn open_for_volumes(cluster: &Cluster, node: Node) -> usize {
    let all = fs::read_dir(format!("/proc/{}/fd", cluster.process_id(node))).unwrap();
    let paths = all.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
    paths
        .filter(|path| path.iter().any(|name| name == "volumes"))
        .count()
}

fn until_closed(cluster: &Cluster) {
    wait_until("idle volumes have no open files", SOON, || {
        (SITES.map(|node| open_for_volumes(cluster, node)) == [0, 0]).then_some(())
    });
}

#[track_caller]
fn assert_holds(session: &mut Session, byte: u8) {
    let mut block = [0; 4096];
    session.read(0, &mut block).unwrap();
    assert!(block == [byte; 4096]);
}

#[test]
fn more_volumes_than_may_be_open_are_served_started_and_deleted() {
    let mut cluster = Cluster::start(&Options::with_volume(1 << 20));
    for node in SITES {
        limit_files(&cluster, node, 200);
    }
    let volumes: Vec<_> = (1..=60).map(|byte| (byte, format!("v{byte}"))).collect();
    for (_, name) in &volumes {
        cluster.done(&["create", "volume", name, "--size", "1MiB"]);
    }
    for (byte, name) in &volumes {
        let mut session = verify::open(&cluster.nbd(Node::A1), name, SOON);
        session.write(0, &[*byte; 4096]).unwrap();
        session.close();
        assert!(open_for_volumes(&cluster, Node::A1) <= 100);
    }
    cluster.until_in_sync(SOON);
    cluster.kill(Node::B1);
    cluster.start_node(Node::B1);
    limit_files(&cluster, Node::B1, 200);
    cluster.until_in_sync(SOON);
    for (byte, name) in &volumes {
        let mut session = verify::open(&cluster.nbd(Node::B1), name, SOON);
        assert_holds(&mut session, *byte);
        session.close();
    }
    until_closed(&cluster);
    for (_, name) in &volumes {
        cluster.until_done(&["delete", "volume", name, "--now"], SOON);
    }
    let folder = cluster.folder().join("b1/volumes");
    wait_until("only demo is left", SOON, || {
        (fs::read_dir(&folder).unwrap().count() == 1).then_some(())
    });
}

#[test]
fn a_closed_volume_is_served_when_all_descriptors_are_taken() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20));
    let mut session = verify::open(&cluster.nbd(Node::A1), "demo", SOON);
    until_closed(&cluster);
    let id = cluster.process_id(Node::A1);
    let is_free = |number: &u64| fs::read_link(format!("/proc/{id}/fd/{number}")).is_err();
    limit_files(&cluster, Node::A1, (0..1024).find(is_free).unwrap());
    session.write(0, &[7; 4096]).unwrap();
    assert_holds(&mut session, 7);
}

#[test]
fn a_volume_is_served_while_the_making_of_another_one_waits_for_the_disk() {
    let cluster = Cluster::start(&Options::with_volume(16 << 20).on_lossy_disks(2 << 30));
    let mut session = verify::open(&cluster.nbd(Node::A1), "demo", SOON);
    let disk = cluster.disk(Node::A1);
    let has = |below: &str| disk.paths().iter().any(|path| path.starts_with(below));
    disk.set_faults(Faults {
        below: "volumes/2/".into(),
        sync_takes: SOON * 10,
        ..Faults::none()
    });
    for name in ["held", "queued", "kept"] {
        cluster.done(&["create", "volume", name, "--size", "1MiB"]);
    }
    wait_until("the making begins", SOON, || {
        has("volumes/2/").then_some(())
    });
    session.write(0, &[7; 4096]).unwrap();
    assert_holds(&mut session, 7);
    for name in ["held", "queued"] {
        cluster.done(&["delete", "volume", name, "--now"]);
    }
    assert!(!has("volumes/2/superblock"));
    std::thread::scope(|scope| {
        let endpoint = cluster.nbd(Node::A1);
        let early = scope.spawn(move || Session::open(&endpoint, "kept"));
        cluster.done(&["status"]);
        disk.set_faults(Faults::none());
        assert_holds(
            &mut early
                .join()
                .unwrap()
                .expect("a client waits for the making"),
            0,
        );
    });
    wait_until("what was deleted meanwhile is gone", SOON, || {
        (!has("volumes/2") && !has("volumes/3")).then_some(())
    });
}

fn not_private(path: &Path) -> Vec<PathBuf> {
    // A running node renames files.
    let Ok(metadata) = path.metadata() else {
        return Vec::new();
    };
    let private = if metadata.is_dir() { 0o700 } else { 0o600 };
    let below = fs::read_dir(path).into_iter().flatten();
    below
        .flat_map(|entry| not_private(&entry.unwrap().path()))
        .chain((metadata.permissions().mode() & 0o777 != private).then(|| path.to_owned()))
        .collect()
}

#[test]
fn what_a_node_makes_is_private() {
    let cluster = Cluster::start(&Options::with_volume(1 << 20));
    verify::open(&cluster.nbd(Node::A1), "demo", SOON).close();
    assert_eq!(
        not_private(&cluster.folder().join("a1")),
        [] as [PathBuf; 0]
    );
}

#[test]
fn a_readable_folder_becomes_private_but_for_what_others_have_put_there() {
    let _turn = turn::take();
    let parent = tests::scratch::folder(false);
    let folder = parent.path().join("data");
    let run = || {
        let quickstart = Quickstart::start(&folder, &[]);
        quickstart.until("Ctrl-C");
        assert_eq!(quickstart.stop(), Some(0));
        not_private(&folder)
    };
    assert_eq!(run(), [] as [PathBuf; 0]);
    let opened = Command::new("chmod")
        .args(["-R", "go+rX"])
        .arg(&folder)
        .status();
    assert!(opened.unwrap().success());
    let notes = folder.join("a1/notes");
    fs::write(&notes, "").unwrap();
    fs::set_permissions(&notes, Permissions::from_mode(0o644)).unwrap();
    assert_eq!(run(), [notes]);
}
